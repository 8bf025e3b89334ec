package console

import (
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/auditview"
)

const (
	chartRecords = 1000
	chartBars    = 48
	// These are units of the SVG's view box.
	chartPitch  = 10
	chartHeight = 100
)

// activityChart has mints above its axis and refusals below it, on one scale.
type activityChart struct {
	From, To                 identity.Instant // the period that was counted
	Cut                      bool             // the search has more records outside that period
	Records, Mints, Refusals int
	PeakMints, PeakRefusals  int
	StepSeconds              int64
	Width, Axis              int
	Bars                     []activityBar // without the empty ones
}

type activityBar struct {
	From             identity.Instant
	Mints, Refusals  int
	X, Top, Up, Down int
}

// drawActivity counts the first records of a search. It returns nil if there is nothing to draw.
func drawActivity(page client.Page[wire.AuditRecord], f client.AuditFilter, now time.Time) *activityChart {
	if len(page.Items) == 0 {
		return nil
	}
	c := &activityChart{Cut: page.Next != "", Records: len(page.Items)}
	c.From, c.To = chartPeriod(page, f, now)
	c.StepSeconds = chartStep(int64(c.To-c.From) / 1000)
	step := identity.Instant(c.StepSeconds * 1000)
	bars := make([]activityBar, (c.To-c.From)/step+1)
	for _, r := range page.Items {
		if r.Time < c.From || r.Time > c.To {
			continue
		}
		bar := &bars[(r.Time-c.From)/step]
		if r.Decision == "denied" {
			bar.Refusals++
			c.Refusals++
		} else if auditview.StartsSession(r) && r.Outcome != "failure" {
			bar.Mints++
			c.Mints++
		}
		c.PeakMints, c.PeakRefusals = max(c.PeakMints, bar.Mints), max(c.PeakRefusals, bar.Refusals)
	}
	peaks := c.PeakMints + c.PeakRefusals
	if peaks == 0 {
		return nil
	}
	height := func(n int) int { return (n*chartHeight + peaks - 1) / peaks } // rounded up, so that one record is visible
	c.Width, c.Axis = len(bars)*chartPitch, height(c.PeakMints)
	for i, bar := range bars {
		if bar.Mints+bar.Refusals > 0 {
			bar.From, bar.X = c.From+identity.Instant(i)*step, i*chartPitch+1
			bar.Top, bar.Up, bar.Down = c.Axis-height(bar.Mints), height(bar.Mints), height(bar.Refusals)
			c.Bars = append(c.Bars, bar)
		}
	}
	return c
}

// chartPeriod excludes times that were not read, because they would look quiet.
func chartPeriod(page client.Page[wire.AuditRecord], f client.AuditFilter, now time.Time) (from, to identity.Instant) {
	if !f.To.IsZero() && f.To.Before(now) {
		now = f.To
	}
	from, to = page.Items[0].Time, identity.InstantOf(now)
	reached := page.Items[len(page.Items)-1].Time
	for _, r := range page.Items {
		from, to = min(from, r.Time), max(to, r.Time)
	}
	switch {
	case page.Next == "":
	case f.OldestFirst:
		to = reached
	default:
		from = reached
	}
	return from, to
}

// chartStep returns a round number of seconds that divides a period into at most chartBars bars.
func chartStep(seconds int64) int64 {
	const minute, hour, day = 60, 3600, 86400
	for _, step := range []int64{1, 2, 5, 10, 30, minute, 2 * minute, 5 * minute, 10 * minute, 30 * minute, hour, 2 * hour, 6 * hour, 12 * hour} {
		if seconds < step*chartBars {
			return step
		}
	}
	return (seconds/(day*chartBars) + 1) * day
}
