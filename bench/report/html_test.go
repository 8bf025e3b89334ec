package report

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/bench/result"
)

// element is one of a parsed page.
type element struct {
	name     string
	attrs    map[string]string
	text     string // of its own
	children []*element
}

func (e *element) all(match func(*element) bool) []*element {
	var found []*element
	if match(e) {
		found = append(found, e)
	}
	for _, child := range e.children {
		found = append(found, child.all(match)...)
	}
	return found
}

func (e *element) named(name string) []*element {
	return e.all(func(e *element) bool { return e.name == name })
}

func (e *element) classed(name, class string) []*element {
	return e.all(func(e *element) bool { return e.name == name && e.attrs["class"] == class })
}

func (e *element) number(t *testing.T, attr string) float64 {
	t.Helper()
	f, err := strconv.ParseFloat(e.attrs[attr], 64)
	require.NoError(t, err, "%s of %s", attr, e.name)
	return f
}

// parsePage reads a page as XML, strictly: what is not well-formed there is not closed or not quoted in HTML either.
func parsePage(t *testing.T, page string) *element {
	t.Helper()
	decoder := xml.NewDecoder(strings.NewReader(page))
	root := &element{name: "#document"}
	open := []*element{root}
	for {
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		top := open[len(open)-1]
		switch token := token.(type) {
		case xml.StartElement:
			e := &element{name: token.Name.Local, attrs: map[string]string{}}
			for _, a := range token.Attr {
				require.NotContains(t, e.attrs, a.Name.Local, "given twice")
				e.attrs[a.Name.Local] = a.Value
			}
			top.children = append(top.children, e)
			open = append(open, e)
		case xml.EndElement:
			open = open[:len(open)-1]
		case xml.CharData:
			top.text += string(token)
		}
	}
	require.Len(t, open, 1)
	return root
}

func pageOf(t *testing.T, r *result.Result) (string, *element) {
	t.Helper()
	var page bytes.Buffer
	require.NoError(t, HTML(&page, r))
	// PAGES=folder keeps what the tests draw, to be looked at.
	if dir := os.Getenv("PAGES"); dir != "" {
		require.NoError(t, os.WriteFile(filepath.Join(dir, strings.ReplaceAll(t.Name(), "/", "-")+".html"), page.Bytes(), 0o600))
	}
	return page.String(), parsePage(t, page.String())
}

func TestAPageNeedsNothingElse(t *testing.T) {
	for name, r := range map[string]*result.Result{"failover": failover(t), "search": search(t)} {
		t.Run(name, func(t *testing.T) {
			text, page := pageOf(t, r)
			require.Empty(t, page.all(func(e *element) bool {
				return strings.Contains(" script link img image iframe object embed use base form a foreignObject ", " "+e.name+" ")
			}))
			for _, e := range page.all(func(*element) bool { return true }) {
				for attr, value := range e.attrs {
					require.NotContains(t, []string{"href", "src", "style", "xlink", "action", "srcset"}, attr)
					require.False(t, strings.HasPrefix(attr, "on"), "%s=%q", attr, value)
				}
			}
			for _, style := range page.named("style") {
				require.NotContains(t, style.text, "url(")
				require.NotContains(t, style.text, "@import")
			}
			require.NotContains(t, text, "//", "no address of anything")
			require.NotContains(t, text, "ZgotmplZ", "the template refused a value")
			require.NotContains(t, text, "NaN")
			require.NotContains(t, text, "Inf")
		})
	}
}

func TestHostileTextsAreShownAndNotObeyed(t *testing.T) {
	const hostile = `</title></svg><script>alert(1)</script>" onload="x' {{.}} <!-- &amp; ]]>`
	r := failover(t)
	for _, text := range []*string{
		&r.Workload, &r.About, &r.Environment.CPU, &r.Environment.Version, &r.Environment.Scheduling, &r.Environment.Fsync.Where, &r.Subjects[0].Name,
		&r.Subjects[0].Shares[0].Of, &r.Nodes[0].Name, &r.SLO.Text, &r.SLO.Objectives[0].Text, &r.Faults[0].Node, &r.Faults[0].Detail,
	} {
		*text = hostile + *text
	}
	r.Faults[0].What = hostile
	r.Command = append(r.Command, hostile)
	r.Notes, r.Verdict = []string{hostile}, result.Verdict{Reasons: []string{hostile}}
	r.Subjects[0].Errors[hostile] = 0

	text, page := pageOf(t, r)

	require.Empty(t, page.named("script"))
	require.NotContains(t, text, "<script")
	require.NotContains(t, text, "<!--")
	require.Empty(t, page.all(func(e *element) bool { _, is := e.attrs["onload"]; return is }))
	require.Contains(t, page.named("h1")[0].text, hostile, "it is shown as it is")

	var md, table bytes.Buffer
	require.NoError(t, Markdown(&md, 3, r))
	for line := range strings.Lines(md.String()) {
		if !strings.HasPrefix(line, "    ") { // code means itself
			require.NotContains(t, line, "<")
		}
	}
	r.Subjects[0].Name = "a\x1b]0;title\a\nb"
	require.NoError(t, Table(&table, r))
	require.NotContains(t, table.String(), "\x1b")
	require.NotContains(t, table.String(), "\a")
}

var pathPoint = regexp.MustCompile(`[ML](-?[0-9.]+) (-?[0-9.]+)`)

// scaleOf converts coordinates to values by the chart's own tick labels.
func scaleOf(t *testing.T, svg *element, axis string, read func(string) float64) func(float64) float64 {
	ticks := svg.classed("text", axis)
	if len(ticks) == 0 {
		return func(float64) float64 { return 0 }
	}
	a, b := ticks[0], ticks[len(ticks)-1]
	return func(at float64) float64 {
		return read(a.text) + (at-a.number(t, axis))/(b.number(t, axis)-a.number(t, axis))*(read(b.text)-read(a.text))
	}
}

// drawn reads the values of a series off a chart.
func drawn(t *testing.T, svg *element, class string, readX, readY func(string) float64) (list []point) {
	x, y := scaleOf(t, svg, "x", readX), scaleOf(t, svg, "y", readY)
	for _, m := range pathPoint.FindAllStringSubmatch(svg.classed("path", class)[0].attrs["d"], -1) {
		list = append(list, point{X: x(readCount(m[1])), Y: y(readCount(m[2]))})
	}
	require.NotEmpty(t, list)
	return list
}

func readCount(s string) float64 {
	f, err := strconv.ParseFloat(strings.ReplaceAll(strings.Fields(s)[0], ",", ""), 64)
	if err != nil {
		return math.NaN()
	}
	return f
}

func logOfLatency(s string) float64 {
	var f float64
	var unit string
	if _, err := fmt.Sscanf(s, "%f %s", &f, &unit); err != nil {
		return math.NaN()
	}
	factor, ok := map[string]float64{"µs": 1, "ms": 1e3, "s": 1e6}[unit]
	if !ok {
		return math.NaN()
	}
	return math.Log10(f * factor)
}

func TestWhatIsDrawnOverTimeIsWhatWasMeasured(t *testing.T) {
	r := failover(t)
	_, page := pageOf(t, r)
	rate, latency := page.named("svg")[0], page.named("svg")[1]
	completed := drawn(t, rate, "s0", readCount, readCount)
	for i, p := range append(r.Subjects[0].WarmUp.Series, r.Subjects[0].Series...) {
		require.InDelta(t, p.T, completed[i].X, 0.05)
		require.InDelta(t, p.Completed, completed[i].Y, 5)
		for class, want := range map[string]float64{"s0": p.P50, "s1": p.P99, "s3 dashed": p.Max} {
			require.InDelta(t, math.Log10(want), drawn(t, latency, class, readCount, logOfLatency)[i].Y, 0.01)
		}
	}
	require.Len(t, drawn(t, rate, "bad dots", readCount, readCount), 2, "two seconds had errors")
	for i, f := range r.Faults {
		event := rate.classed("text", "event")[i]
		require.Contains(t, event.text, f.What)
		require.InDelta(t, f.T, scaleOf(t, rate, "x", readCount)(event.number(t, "x")), 0.05)
	}
}

func TestPointsOfSeveralSecondsAreDrawnPerSecond(t *testing.T) {
	r := failover(t)
	r.Subjects[0].WarmUp, r.Subjects[0].Series = nil, []result.Point{{T: 0, Completed: 300}, {T: 3, Completed: 300}}
	_, page := pageOf(t, r)
	for _, p := range drawn(t, page.named("svg")[0], "s0", readCount, readCount) {
		require.InDelta(t, 100, p.Y, 1)
	}
}

func TestThePercentileCurveIsThatOfTheHistogram(t *testing.T) {
	r := failover(t)
	_, page := pageOf(t, r)
	svg, d := page.named("svg")[2], r.Subjects[0].Latency
	nines := func(s string) float64 { return -math.Log10(1 - readCount(s)/100) }
	curve := drawn(t, svg, "s0", nines, logOfLatency)
	for at, want := range map[float64]float64{1: d.P90, 2: d.P99, 3: d.P999, math.Log10(float64(d.Count)): d.Max} {
		i := slices.IndexFunc(curve, func(p point) bool { return math.Abs(p.X-at) < 0.01 })
		require.InDelta(t, math.Log10(want), curve[i].Y, 0.02)
	}
	limit := drawn(t, svg, "good dots", nines, logOfLatency)[0]
	require.InDeltaSlice(t, []float64{2, math.Log10(2000)}, []float64{limit.X, limit.Y}, 0.01)
}

func TestBarsAndStepsShowTheirRates(t *testing.T) {
	r := search(t)
	_, page := pageOf(t, r)
	bars, steps := page.named("svg")[3], page.named("svg")[4]
	for i, s := range r.Subjects {
		require.InDelta(t, s.Rate, drawn(t, bars, colour(i)+" bar", readCount, nil)[1].X, 5)
	}
	require.InDelta(t, 0.85*5790, drawn(t, bars, "dots", readCount, nil)[0].X, 5, "the target")
	require.Len(t, drawn(t, steps, "good dots", readCount, logOfLatency), 4)
	require.InDelta(t, 16000, drawn(t, steps, "bad dots", readCount, logOfLatency)[0].X, 5)
}

func allFormats(t *testing.T, r *result.Result) []string {
	var table, md strings.Builder
	require.NoError(t, errors.Join(Table(&table, r), Markdown(&md, 3, r)))
	page, _ := pageOf(t, r)
	return []string{table.String(), md.String(), page}
}

func TestFailuresComeBeforeAllFigures(t *testing.T) {
	r := search(t)
	r.Interrupted, r.SLO.Met = true, false
	for _, text := range allFormats(t, r) {
		top, _, _ := strings.Cut(text, Count(r.Subjects[0].Rate))
		for _, want := range []string{"FAILURES: mint: 0.064 % of 300,000", "http 503", "INVALID: the generator", "MISSED", "INTERRUPTED"} {
			require.Contains(t, top, want)
		}
		require.Contains(t, text[strings.LastIndex(text, "Started"):], "INVALID: the generator", "and again at the end")
	}
	r = failover(t)
	r.Subjects = r.Subjects[1:]
	for _, text := range allFormats(t, r) {
		require.NotRegexp(t, "FAILURES|INVALID|MISSED|INTERRUPTED", text)
	}
}

func TestTotalsNodesAndIdleCostAreShown(t *testing.T) {
	r := failover(t)
	r.Total = &result.Subject{Name: "total", Role: result.RoleMeasured, CPUPer: new(77.7)}
	r.ByNode = []result.Subject{{Name: "node-7", Latency: &result.Distribution{Count: 1, P99: 66_600}}}
	r.Nodes[0].IdleCPU, r.SLO.Objectives[0].Failed = new(0.013), true
	for _, text := range allFormats(t, r) {
		for _, want := range []string{"total.*77.7 µs", "node-7.*66.6 ms", "node-1.*0.013", "2ms.*failed requests"} {
			require.Regexp(t, want, text)
		}
	}
}

func TestHowARunWasScheduledIsSaidWhereItIsNotAsUsual(t *testing.T) {
	r := search(t)
	for _, r.Environment.Scheduling = range []string{"", result.OrdinaryScheduling, "rr 1"} {
		for _, text := range allFormats(t, r) {
			require.Equal(t, r.Environment.Scheduling == "rr 1", strings.Contains(text, "scheduled as "+r.Environment.Scheduling))
		}
	}
}

// The longest stall of a day-long run must not vanish because seconds are put together.
func TestPuttingSecondsTogetherHidesNoStall(t *testing.T) {
	r := failover(t)
	s := &r.Subjects[0]
	s.Series, s.WarmUp = nil, nil
	for second := range 24 * 3600 {
		p := result.Point{T: float64(second), Offered: 100, Completed: 100, P50: 400, P99: 900, Max: 1200}
		if second == 50_001 {
			p.P99, p.Max, p.Completed, p.Errors = 700_000, 900_000, 40, 60
		}
		s.Series = append(s.Series, p)
	}
	text, _ := pageOf(t, r)
	require.Less(t, len(text), 400_000)
	require.Contains(t, text, "<td>700 ms</td><td>900 ms</td>")
}

// Nothing that a result may hold, however little, makes a page that is not well-formed or that draws to nowhere.
func TestAResultWithHardlyAnythingIsDrawnToo(t *testing.T) {
	bare := &result.Result{
		Load: result.Load{Model: result.Closed}, Verdict: result.Verdict{Valid: true},
		Subjects: []result.Subject{{Name: "a", Role: result.RoleMeasured}, {Name: "b", Role: result.RoleCeiling, Latency: &result.Distribution{}}},
	}
	require.NoError(t, bare.Check())
	for what, with := range map[string]func(){
		"nothing":      func() {},
		"one second":   func() { bare.Subjects[0].Series = []result.Point{{T: 0}} },
		"one latency":  func() { bare.Subjects[0].Latency = recorded(t, 1, 1, 500, 0, 0) },
		"a lone step":  func() { bare.Load.Steps = []result.Step{{}} },
		"a lone fault": func() { bare.Faults = []result.Fault{{T: -3, What: "abducted"}} },
	} {
		with()
		text, _ := pageOf(t, bare)
		require.NotContains(t, text, "NaN", what)
		require.NotContains(t, text, "Inf", what)
		require.NoError(t, Table(io.Discard, bare))
		require.NoError(t, Markdown(io.Discard, 2, bare))
	}
}
