package bench

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/bench/result"
)

// idleTime is how long the nodes are observed without load. Their metrics count CPU time in steps of 10 ms.
const idleTime = 2 * time.Second

// metrics are a node's metrics at one moment, summed over their labels.
type metrics struct {
	at     time.Time
	values map[string]float64 // nil if the node did not respond
}

const (
	metricCPU     = "process_cpu_seconds_total"
	metricRSS     = "process_resident_memory_bytes"
	metricStarted = "process_start_time_seconds"
)

// scrape reads all ops listeners, also after an interrupt.
func (s *servers) scrape(ctx context.Context) []metrics {
	list := make([]metrics, len(s.Ops))
	for i, address := range s.Ops {
		if !strings.Contains(address, "://") {
			address = "http://" + address
		}
		text, err := fetch(context.WithoutCancel(ctx), strings.TrimRight(address, "/")+"/metrics", 0)
		if err != nil {
			continue
		}
		list[i] = metrics{at: time.Now(), values: map[string]float64{}}
		for line := range strings.SplitSeq(string(text), "\n") {
			value, err := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
			if end := strings.IndexAny(line, "{ "); err == nil && end > 0 {
				list[i].values[line[:end]] += value
			}
		}
		if s.own != nil { // the kernel's clock is more precise
			list[i].values[metricCPU] = cmp.Or(s.own[i].cpu().Seconds(), list[i].values[metricCPU])
		}
	}
	return list
}

// usage is what a node used in a period.
type usage struct {
	result.Node
	seconds, allocs float64
	scrapeAllocs    float64 // idle usage only: every period contains one scrape, whatever its length
}

// usageSince returns the usage of each node since an earlier scrape. It is nil for a node that missed either scrape.
func (s *servers) usageSince(ctx context.Context, before []metrics) []*usage {
	list := make([]*usage, len(before))
	for i, after := range s.scrape(ctx) {
		was, now := before[i].values, after.values
		if was == nil || now == nil {
			continue
		}
		seconds := after.at.Sub(before[i].at).Seconds()
		if now[metricStarted] != was[metricStarted] { // a restart resets the counters
			was = nil
			seconds = min(seconds, max(1, float64(after.at.Unix())-now[metricStarted]))
		}
		grown := func(name string) float64 { return now[name] - was[name] }
		list[i] = &usage{seconds: seconds, allocs: grown("go_memstats_mallocs_total"), Node: result.Node{
			Name: s.Ops[i], Requests: int64(grown("deputy_api_requests_total")), CPU: grown(metricCPU),
			RSS: int64(now[metricRSS]), PeakRSS: int64(max(now[metricRSS], was[metricRSS])), Leader: now["deputy_cluster_is_leader"] == 1,
		}}
		if len(s.Ops) == len(s.nodes) {
			list[i].Name = s.nodes[i].Name
		}
	}
	return list
}

// measureIdle returns the nodes' usage without this run's load. It takes no longer than the run itself.
func (s *servers) measureIdle(ctx context.Context, run time.Duration) []*usage {
	if len(s.Ops) == 0 {
		return nil
	}
	s.Progress.Show(report.Tick{Phase: "measuring the idle cost"})
	s.scrape(ctx) // the first scrape fills the node's buffers
	scrapes := s.usageSince(ctx, s.scrape(ctx))
	before := s.scrape(ctx)
	_ = load.Pause(ctx, min(idleTime, run)) // the next step notices an interrupt
	idle := s.usageSince(ctx, before)
	for i, u := range idle {
		if u != nil && scrapes[i] != nil {
			u.scrapeAllocs = min(u.allocs, scrapes[i].allocs)
		}
	}
	return idle
}

// above returns the CPU seconds, allocations and requests beyond the idle usage for the same time.
func (u *usage) above(idle *usage) (cpu, allocs, requests float64) {
	scale := u.seconds / idle.seconds
	allocs = u.allocs - idle.scrapeAllocs - scale*(idle.allocs-idle.scrapeAllocs)
	return u.CPU - scale*idle.CPU, allocs, float64(u.Requests) - scale*float64(idle.Requests)
}

// perRequest returns microseconds and allocations per request. The CPU time is unknown if it vanishes in the idle cost's noise.
func perRequest(cpu, allocs, requests float64) (cpuPer, allocsPer *float64) {
	if requests < 1 {
		return nil, nil
	}
	if cpu > 0 {
		cpuPer = new(1e6 * cpu / requests)
	}
	return cpuPer, new(max(0, allocs) / requests)
}

// nodeCosts reports each node's idle cost apart from its cost per request.
func nodeCosts(idle, loaded []*usage) (nodes []result.Node) {
	for i, u := range loaded {
		if u == nil {
			continue
		}
		if idle[i] != nil {
			u.IdleCPU = new(idle[i].CPU / idle[i].seconds)
			u.PerOp, u.AllocsPer = perRequest(u.above(idle[i]))
		}
		nodes = append(nodes, u.Node)
	}
	return nodes
}

// addCost charges the usage of all nodes to the subject that caused it, if all of it is known.
func addCost(s *result.Subject, idle, loaded []*usage) {
	if len(loaded) == 0 || slices.Contains(idle, nil) || slices.Contains(loaded, nil) {
		return
	}
	var cpu, allocs float64
	for i, u := range loaded {
		nodeCPU, nodeAllocs, _ := u.above(idle[i])
		cpu += nodeCPU
		allocs += nodeAllocs
	}
	s.CPUPer, s.Allocs = perRequest(cpu, allocs, float64(s.Counts.Completed))
}
