package receipt

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// maxNames bounds the gateways that one sentence names.
const maxNames = 3

func (f *fence) receipt(now time.Duration, wall time.Time) *wire.Receipt {
	list := f.reported()
	if len(list) == 0 {
		return nil
	}
	slices.SortFunc(list, func(a, b *gateway) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(b.expiredAt(), a.expiredAt()), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Instance, b.Instance))
	})
	r := &wire.Receipt{Partial: f.partial}
	for _, g := range list {
		switch g.state {
		case wire.NodeFenced:
			r.Acknowledged++
		case wire.NodeLeaseExpired:
			r.Expired++
		default:
			r.Waiting++
			g.settled = now
		}
		r.CallCounts = sum(r.CallCounts, g.counts)
		if len(r.Gateways) < wire.MaxReceiptGateways {
			r.Gateways = append(r.Gateways, wire.FencedGateway{
				Name: g.Name, Instance: g.Instance, State: g.state, After: wire.Milliseconds(g.settled - f.began), CallCounts: g.counts,
				Latest: f.latest(g),
			})
		}
	}
	if r.Complete = r.Waiting == 0; r.Complete {
		r.NoCallsAfter = identity.InstantOf(wall) + 1 // InstantOf rounds down
	}
	r.Summary = summarize(r, list)
	return r
}

// latest returns when the wait for a gateway ends at the latest. A member's report can only shorten it.
func (f *fence) latest(g *gateway) identity.Instant {
	if g.state != wire.NodeWaiting || f.startedAt.IsZero() {
		return 0
	}
	return identity.InstantOf(f.startedAt.Add(max(g.until, f.unknownUntil())-f.began)) + 1
}

// rank puts the gateways first that an operator needs to see.
func (g *gateway) rank() int {
	switch {
	case g.state == wire.NodeWaiting:
		return 0
	case hasCalls(g.counts):
		return 1
	case g.state == wire.NodeLeaseExpired:
		return 2
	}
	return 3
}

func (g *gateway) expiredAt() time.Duration {
	if g.state != wire.NodeLeaseExpired {
		return 0
	}
	return g.until
}

func summarize(r *wire.Receipt, list []*gateway) string {
	var sentences []string
	add := func(format string, args ...any) { sentences = append(sentences, fmt.Sprintf(format, args...)) }
	names := func(match func(*gateway) bool) (names []string) {
		for _, g := range list {
			if match(g) {
				names = append(names, g.Name)
			}
		}
		return names
	}
	inState := func(state string) string { return abridge(names(func(g *gateway) bool { return g.state == state })) }

	if r.Complete {
		add("No gateway accepts a new call after %s.", r.NoCallsAfter)
	} else {
		add("%s may still accept calls.", inState(wire.NodeWaiting))
	}
	if r.Ended > 0 {
		at := names(func(g *gateway) bool { return g.counts.Ended > 0 })
		add("%s ended at %s.", plural(r.Ended, "call"), plural(int64(len(at)), "gateway"))
	} else if r.Acknowledged > 0 && !r.Partial {
		add("%s reported no ended calls.", plural(int64(r.Acknowledged), "gateway"))
	}
	if r.Partial {
		add("The total number of ended calls is not known.")
	}
	if r.AskedToCancel > 0 {
		add("Tools were asked to cancel %s.", plural(r.AskedToCancel, "call"))
	}
	if r.Unknown > 0 {
		add("%s could not determine whether %s had already finished.", abridge(names(func(g *gateway) bool { return g.counts.Unknown > 0 })), plural(r.Unknown, "call"))
	}
	if r.Expired > 0 {
		add("%s did not acknowledge: lease expired, calls unknown.", inState(wire.NodeLeaseExpired))
	}
	add("Tools may finish what they started.")
	if r.Expired > 0 {
		add("A paused machine may still send what it had checked.")
	}
	return strings.Join(sentences, " ")
}

// abridge lists each name once, because a restarted gateway has several processes.
func abridge(names []string) string {
	seen := map[string]bool{}
	names = slices.DeleteFunc(names, func(name string) bool {
		repeated := seen[name]
		seen[name] = true
		return repeated
	})
	if len(names) <= maxNames {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
}

func plural(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
