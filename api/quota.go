package api

import (
	"net/netip"
	"sync"
)

// Quota are something of which there is only so much at a node: waits, questions to other nodes, bytes of answers. A caller
// may have as much as it leaves free. One that takes all it can get has half; with many of them there is still a share
// for the next.
type Quota struct {
	mu  sync.Mutex
	all int64
	of  map[string]int64 // by caller
}

// Enter takes one place of most.
func (p *Quota) Enter(caller string, most int64) bool { return p.take(caller, 1, most) }

func (p *Quota) take(caller string, n, most int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of[caller]+n > most-p.all {
		return false
	}
	if p.of == nil {
		p.of = map[string]int64{}
	}
	p.all += n
	p.of[caller] += n
	return true
}

func (p *Quota) Leave(caller string) { p.give(caller, 1) }

func (p *Quota) give(caller string, n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all -= n
	if p.of[caller] -= n; p.of[caller] == 0 {
		delete(p.of, caller)
	}
}

func (p *Quota) taken() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.all
}

// QuotaKey tells callers apart: by kind and id, as an agent and an application may share a name, or by network.
func (c *Call) QuotaKey() string {
	switch {
	case c.payer != "":
		return c.payer
	case c.caller.Token != nil:
		return "token " + c.caller.ID()
	case c.caller.Agent != nil:
		return "agent " + c.caller.ID()
	case c.caller.Application != nil:
		return "application " + c.caller.ID()
	case c.caller.User != nil:
		return "user " + c.caller.ID()
	case c.source == (netip.Addr{}):
		return ""
	}
	return network(c.source).String()
}

// Quotas bound what callers can occupy at one node.
type Quotas struct {
	Backups, Restores waiters
	Gathering         Quota // requests that query all nodes
	Polling           Quota // requests that wait for an approval
	Streams           Quota // followers of the revocation set

	waiting    Quota // requests that wait for an index
	redeeming  Quota // sign-ins that wait for a provider
	trails     Quota // queries of the audit trail
	unsent     Quota // bytes of large responses
	forwarding Quota // writes on their way to the leader
	writing    Quota // bytes of requests whose commands wait for the log
}
