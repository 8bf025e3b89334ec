package report

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

const (
	redrawEvery = 200 * time.Millisecond // on a terminal
	repeatEvery = 5 * time.Second        // elsewhere, such as in the log of a pipeline
	clearLine   = "\r\x1b[K"
)

// Tick is the state of a run. Zero fields are not shown.
type Tick struct {
	Phase                 string // such as "warm-up" or "step 3"
	Subject               string
	Elapsed, Total        time.Duration // of the phase
	Offered, Rate         float64       // requests due and completed per second, recently
	P50, P99              time.Duration // recently
	Errors, Late, Skipped int64         // so far
	Generator             float64       // share of the generator's CPUs, recently
}

// line puts failures first, because a narrow terminal cuts off the end.
func (t *Tick) line() string {
	line := strings.TrimSpace(t.Phase + " " + t.Subject)
	add := func(shown bool, format string, args ...any) {
		line += choose(shown, " · "+fmt.Sprintf(format, args...), "")
	}
	add(t.Errors > 0, "%d errors", t.Errors)
	add(t.Skipped > 0, "%d skipped", t.Skipped)
	add(t.Late > 0, "%d late", t.Late)
	add(t.Total > 0, "%.0f/%.0f s", t.Elapsed.Seconds(), t.Total.Seconds())
	add(t.Rate+t.Offered > 0, "%s%s/s", Count(t.Rate), choose(t.Offered > 0, " of "+Count(t.Offered), ""))
	add(t.P99 > 0, "p50 %s p99 %s", Latency(t.P50.Seconds()*1e6), Latency(t.P99.Seconds()*1e6))
	add(t.Generator > 0, "generator %.0f %%", 100*t.Generator)
	return plain(line)
}

// Progress redraws one line on a terminal, and prints a line every five seconds elsewhere. It ignores its own write
// errors, because they must not end a run. A nil Progress shows nothing. It is safe for concurrent use.
type Progress struct {
	lock  sync.Mutex
	w     io.Writer
	width int
	now   func() time.Time
	drawn time.Time
	last  Tick
	line  string // on the screen
}

// NewProgress returns a Progress for a terminal with the given width. Width 0 means that w is not a terminal.
func NewProgress(w io.Writer, width int, now func() time.Time) *Progress {
	return &Progress{w: w, width: width, now: now}
}

// Show draws the tick, unless it follows the last one too soon. A terminal shows a new phase or subject at once.
func (p *Progress) Show(t Tick) {
	if p == nil {
		return
	}
	p.lock.Lock()
	defer p.lock.Unlock()
	switch since := p.now().Sub(p.drawn); {
	case p.width == 0 && since >= repeatEvery:
		fmt.Fprintln(p.w, t.line())
	case p.width > 0 && (since >= redrawEvery || t.Phase != p.last.Phase || t.Subject != p.last.Subject):
		p.line = fmt.Sprintf("%.*s", p.width-1, t.line()) // some terminals wrap in the last column
		fmt.Fprint(p.w, clearLine+p.line)
	default:
		return
	}
	p.drawn, p.last = p.now(), t
}

// Event writes a line that stays on the screen.
func (p *Progress) Event(format string, args ...any) {
	fmt.Fprintln(p, plain(fmt.Sprintf(format, args...)))
}

// Write writes whole lines above the progress line.
func (p *Progress) Write(text []byte) (int, error) {
	if p != nil {
		p.lock.Lock()
		defer p.lock.Unlock()
		fmt.Fprint(p.w, choose(p.line == "", "", clearLine)+string(text)+p.line)
	}
	return len(text), nil
}

// Or returns the writer for other messages: p itself, or w if p is nil.
func (p *Progress) Or(w io.Writer) io.Writer {
	if p == nil {
		return w
	}
	return p
}

// Done removes the line.
func (p *Progress) Done() {
	if p != nil {
		p.lock.Lock()
		defer p.lock.Unlock()
		fmt.Fprint(p.w, choose(p.line == "", "", clearLine))
		p.line = ""
	}
}
