package login

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/web"
)

// FollowStop ends a POST that stopped something. It leads to the stop's progress, where a reload stops nothing again.
func FollowStop(r *web.Request, index uint64, stop *wire.Stop) error {
	switch {
	case !stop.Committed:
		return &web.Problem{
			Status: http.StatusServiceUnavailable, Title: "The stop is not confirmed yet",
			Detail: "This node cannot reach a majority of the cluster. It has saved the stop, and will commit it when a majority is back. " +
				"Until then, only the nodes that it reaches refuse the tokens.",
			Hint:   "Other nodes and gateways may still accept them. Repeat the stop, at another node if you can. Repeating it is safe.",
			Action: "Go back", Link: r.PublicURL(r.Here()),
		}
	case index == 0: // there was nothing to stop
		return r.Redirect(r.Here())
	}
	return r.Redirect(web.Path(stopsPath, index))
}

func showStop(r *web.Request) error {
	index, err := strconv.ParseUint(r.PathValue("index"), 10, 64)
	if err != nil {
		return &web.Problem{Status: http.StatusNotFound, Title: "Stop not found", Hint: "The address must end with the stop's number."}
	}
	fence, err := r.API.Fence(r.Context(), index)
	if err != nil {
		return err
	}
	return r.Render("stop.html", Progress{fence})
}

// Progress is the dot of the component "fence".
type Progress struct{ *wire.Fence }

// ProgressLine is the state of one node or gateway.
type ProgressLine struct {
	Name, Status, Tone, Detail string
	LeftMilliseconds           int64   // until the wait ends at the latest; 0: unknown, or not waiting
	Elapsed, Limit             float64 // the bar of the chart, in percent of the longest wait

	milliseconds float64
}

// LeftSeconds rounds up.
func (l ProgressLine) LeftSeconds() int64 { return (l.LeftMilliseconds + 999) / 1000 }

// Subject names what was stopped.
func (p Progress) Subject() string {
	if len(p.Stops) == 1 {
		return StopSubject(p.Stops[0])
	}
	return fmt.Sprint("log entry ", p.Index)
}

// StopSubject names what a stop ended.
func StopSubject(s wire.StopRecord) string {
	switch {
	case s.Kind == "session" || s.Kind == "delegation":
		return strings.TrimSuffix("a "+s.Kind+" of "+s.AgentID, " of ")
	case s.AgentID != "" && s.PrincipalID != "":
		return s.AgentID + " for " + s.PrincipalID
	}
	return cmp.Or(s.AgentID, s.PrincipalID, "selected tokens")
}

// Lines lists the nodes, and then the gateways. Their bars share one scale.
func (p Progress) Lines() []ProgressLine {
	lines, longest := p.unscaledLines(), 1.0
	for _, l := range lines {
		longest = max(longest, l.milliseconds+float64(l.LeftMilliseconds))
	}
	percent := func(milliseconds float64) float64 { return max(1, math.Round(100*milliseconds/longest)) }
	for i, l := range lines {
		lines[i].Elapsed, lines[i].Limit = percent(l.milliseconds), percent(l.milliseconds+float64(l.LeftMilliseconds))
	}
	return lines
}

func (p Progress) unscaledLines() (lines []ProgressLine) {
	for _, n := range p.Nodes {
		lines = append(lines, p.line("Node "+n.ID, n.State, n.After, n.Latest))
	}
	if p.Receipt == nil {
		return lines
	}
	for _, g := range p.Receipt.Gateways {
		line := p.line("Gateway "+g.Name, g.State, g.After, g.Latest)
		if g.State == wire.NodeFenced {
			line.Detail += "; " + web.Count(g.Ended, "call") + " ended"
		}
		if g.Unknown > 0 {
			line.Detail += "; " + web.Count(g.Unknown, "call") + " unknown"
		}
		lines = append(lines, line)
	}
	return lines
}

func (p Progress) line(name, state string, after float64, latest identity.Instant) ProgressLine {
	switch state {
	case wire.NodeFenced:
		return ProgressLine{Name: name, milliseconds: after, Status: "Confirmed", Tone: "good", Detail: fmt.Sprintf("after %.0f ms", max(after, 1))}
	case wire.NodeLeaseExpired:
		return ProgressLine{Name: name, milliseconds: after, Status: "Lease expired", Tone: "info", Detail: "no response; it accepts no tokens until it has caught up"}
	}
	return ProgressLine{Name: name, milliseconds: after, Status: "Waiting", Tone: "warn", Detail: "no response yet", LeftMilliseconds: max(0, latest.Sub(p.Now).Milliseconds())}
}

// UnlistedGateways counts the gateways beyond the API's limit.
func (p Progress) UnlistedGateways() int {
	if r := p.Receipt; r != nil {
		return max(0, r.Acknowledged+r.Expired+r.Waiting-len(r.Gateways))
	}
	return 0
}

// ReceiptText is the receipt of a complete fence, for a ticket.
func (p Progress) ReceiptText() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Stop %d was fenced at %s.\n", p.Index, p.FencedAt)
	for _, s := range p.Stops {
		// The quotes keep a reason from adding lines of its own.
		fmt.Fprintf(&b, "%s stopped %s at %s: %q\n", cmp.Or(s.ByName, s.By), StopSubject(s), s.At, s.Reason)
	}
	for _, line := range p.Lines() {
		fmt.Fprintf(&b, "%s: %s (%s)\n", line.Name, strings.ToLower(line.Status), line.Detail)
	}
	if p.Receipt != nil {
		fmt.Fprintln(&b, p.Receipt.Summary)
	}
	if !p.ValidatorsUntil.IsZero() {
		fmt.Fprintf(&b, "Services with a validator enforce it by %s.\n", p.ValidatorsUntil)
	}
	if !p.OfflineUntil.IsZero() {
		fmt.Fprintf(&b, "Services that verify offline may accept tokens until %s.\n", p.OfflineUntil)
	}
	for _, gap := range p.Unknown {
		fmt.Fprintln(&b, "Unknown:", gap.Detail)
	}
	return strings.TrimSpace(b.String())
}
