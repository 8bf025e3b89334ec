package bench

import (
	"cmp"
	"context"
	"time"

	"github.com/deputy-id/deputy/bench/result"
)

// The gateway's targets, as the median ratio within one run.
const (
	GatewayTarget        = 0.70     // throughput of an http route, to that of a bare proxy
	GatewayLatencyTarget = 1 / 1.25 // p50 of a bare proxy plus a direct decision, to that of an MCP call
)

// GatewayOptions configure Gateway.
type GatewayOptions struct {
	Host
	Turns
	Folder  string // for the node's data and the spool; "" is the system's temporary folder
	Profile string // file for a CPU profile of the gateway; the node appends its id
}

// DefaultGatewayTurns returns the defaults of Gateway, which keep a run below one minute.
func DefaultGatewayTurns() Turns {
	return Turns{Connections: 64, Duration: 5 * time.Second, WarmUp: 500 * time.Millisecond, Rounds: 8}
}

// Gateway measures a gateway in turns with other proxies in front of the same tool.
func Gateway(ctx context.Context, o GatewayOptions) (*result.Result, error) {
	const subjects = 8
	if err := o.check(DefaultGatewayTurns(), maxRun); err != nil {
		return nil, err
	}
	if err := within("--duration plus --warm-up", o.Duration+o.WarmUp, 0, maxRun/subjects); err != nil {
		return nil, err
	}
	return setup{Host: o.Host, count: 1, folder: o.Folder}.run(ctx, o.measure)
}

func (o *GatewayOptions) measure(ctx context.Context, b *testbed) (*result.Result, error) {
	g, err := b.startGateway(ctx)
	if err != nil {
		return nil, err
	}
	route, call := g.gateway.subject("http: gateway", g.httpCall), g.gateway.subject("MCP: gateway", g.mcpCall)
	route.after, call.after = g.awaitUpload(2), g.awaitUpload(1) // the node records an MCP call's decision itself
	proxies := []*subject{g.bare.subject("http: bare proxy", g.httpCall), g.pooled.subject("http: tuned proxy", g.httpCall)}
	if g.nginx != nil {
		proxies = append(proxies, g.nginx.subject("http: nginx with auth_request", g.httpCall))
	}
	bare, pooled := g.bare.subject("MCP: bare proxy", g.mcpCall), g.pooled.subject("MCP: tuned proxy", g.mcpCall)
	decision := &subject{name: "MCP: direct decision", ceiling: "decision", nodes: b.nodes, op: g.decision, server: b.own[0].process}
	for _, s := range []*subject{call, bare, pooled, decision} {
		s.connections = 1 // latency without queueing
	}
	plan := &schedule{Turns: o.Turns, subjects: append([]*subject{route, call, bare, pooled, decision}, proxies...)}
	if err := b.warmUp(ctx, plan); err != nil {
		return nil, err
	}
	profiled := profile(ctx, o.Profile, []*ownNode{{spec: nodeSpec{Listen: g.gateway.nodeAddress}}, b.own[0]}, o.Duration*time.Duration(len(plan.subjects)))
	if err := b.takeTurns(ctx, plan); err != nil && ctx.Err() == nil {
		return nil, err
	}

	r := plan.result("gateway", "calls through a gateway that records them at a node, in turns with other proxies")
	for _, proxy := range proxies {
		share := route.shareOf(proxy)
		share.ByCPU = nil // it would omit the node's work
		r.Subjects[0].Shares = append(r.Subjects[0].Shares, share)
	}
	r.Subjects[1].Shares = []result.Share{latencyShare(call, bare, decision), latencyShare(call, pooled, decision)}
	for i, target := range []float64{GatewayTarget, GatewayLatencyTarget} {
		share := &r.Subjects[i].Shares[0]
		share.Target, share.Met = &target, new(share.Rounds.Median >= target)
	}
	if share := r.Subjects[1].Shares[0].Rounds.Median; share > 0 {
		note(r, "the MCP subjects use one connection; the gateway's p50 is %.2f × (bare proxy + direct decision)", 1/share)
	}
	note(r, "the tuned proxy has a BufferPool and the gateway's garbage collector settings")
	if g.nginx == nil {
		note(r, "nginx is not installed, so it was not measured")
	}
	return r, cmp.Or(ctx.Err(), profiled())
}

// latencyShare divides the p50 of a call's two parts by its own, round by round. Higher is better, as for all shares.
func latencyShare(call, proxy, decision *subject) result.Share {
	ratios := make([]float64, min(len(call.medians), len(proxy.medians), len(decision.medians)))
	for i := range ratios {
		if call.medians[i] > 0 {
			ratios[i] = (proxy.medians[i] + decision.medians[i]) / call.medians[i]
		}
	}
	return result.Share{Of: proxy.name + " + decision, by p50", Rounds: result.SpreadOf(ratios)}
}
