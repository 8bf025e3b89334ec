package bench

import (
	"fmt"
	"time"

	"github.com/deputy-id/deputy/bench/load"
	"github.com/deputy-id/deputy/bench/report"
	"github.com/deputy-id/deputy/bench/result"
)

const (
	// maxErrorShare is the share of a subject's requests that may fail or be skipped in a valid run.
	maxErrorShare = 0.01
	// maxFaultErrorShare replaces it in a run that kills or stalls a node on purpose.
	maxFaultErrorShare = 0.5

	// busy and saturated are shares of a process's CPUs. A busy generator distorts latencies, and a saturated one limits throughput.
	busy      = 0.90
	saturated = 0.95
)

func note(r *result.Result, format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// excessFailures describes the subjects that lost more than the allowed share of their requests. These reasons come
// first in a verdict.
func excessFailures(subjects []result.Subject, allowed float64) (reasons []string) {
	for _, s := range subjects {
		lost := s.Counts.Failed + s.Counts.Skipped
		if share := float64(lost) / float64(max(s.Counts.Offered, 1)); share > allowed {
			reasons = append(reasons, fmt.Sprintf("%s: %d of %d requests failed or were skipped (%s; the limit is %s)",
				s.Name, lost, s.Counts.Offered, report.Percent(share), report.Percent(allowed)))
		}
	}
	return reasons
}

// generatorFaults explains why a sample shows the generator's limits instead of the servers'.
func generatorFaults(s *load.Sample, maxLag time.Duration) (reasons []string) {
	if share := s.GeneratorShare(); share >= busy {
		reasons = append(reasons, fmt.Sprintf("the generator used %.0f %% of its CPUs and was the bottleneck; give it more CPUs or lower the load", 100*share))
	}
	total := s.Total()
	if total.Lag != nil {
		if lag := time.Duration(total.Lag.ValueAtPercentile(99)); lag > maxLag {
			reasons = append(reasons, fmt.Sprintf("the generator sent requests late: p99 of the lag is %s, above %s; stop other work on its CPUs",
				lag.Round(10*time.Microsecond), maxLag))
		}
	}
	if total.Missed > 0 {
		reasons = append(reasons, fmt.Sprintf("the generator skipped %d requests although connections were free", total.Missed))
	}
	return reasons
}

// starvation explains why a subject's throughput is not its server's limit, or returns "".
func starvation(s *result.Subject, pinned bool) string {
	switch {
	case s.Bound:
		return fmt.Sprintf("the generator was the bottleneck for %q: the server could do more than shown", s.Name)
	case pinned && s.Server != nil && *s.Server < busy:
		return fmt.Sprintf("%q had only %.0f %% of its core: something else ran there", s.Name, 100**s.Server)
	}
	return ""
}
