package report

import (
	"embed"
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"

	"github.com/deputy-id/deputy/bench/result"
)

//go:embed page.html page.css
var pageFiles embed.FS

// maxDrawn limits the points of a time series to about one per three pixels.
const maxDrawn = 300

type page struct {
	*result.Result
	Title                  string
	Top, Figures, BySecond Document
	Charts                 []*chart
}

// HTML writes a result as one page without scripts or external resources.
func HTML(w io.Writer, r *result.Result) error {
	t, err := template.New("page.html").Funcs(template.FuncMap{"count": Count, "percent": Percent, "latency": percentile}).ParseFS(pageFiles, "*")
	if err != nil {
		return fmt.Errorf("BUG: the page's template: %w", err)
	}
	p := &page{Result: r, Title: title(r), Top: append(alerts(r), introduction(r)...), Figures: figures(r)}
	for i := range r.Subjects {
		p.timeline(&r.Subjects[i])
	}
	if err := p.percentiles(); err != nil {
		return err
	}
	p.bars()
	p.steps()
	for _, c := range p.Charts {
		c.X.fit()
		c.Y.fit()
	}
	return t.Execute(w, p)
}

// chart adds a chart. The page omits it if it stays empty.
func (p *page) chart(title string, x, y axis) *chart {
	c := &chart{Title: title, X: x, Y: y}
	p.Charts = append(p.Charts, c)
	return c
}

// timeline draws rate and latency over time. In a long run, a point covers several seconds. It then shows their mean
// rates and their worst latencies, so that no stall disappears.
func (p *page) timeline(s *result.Subject) {
	points := s.Series
	if s.WarmUp != nil {
		points = slices.Concat(s.WarmUp.Series, points)
	}
	rate := p.chart(s.Name+": requests per second; warm-up before 0 s", axis{Format: seconds}, axis{Format: Count})
	latency := p.chart(s.Name+": latency over time", axis{Format: seconds}, latencyAxis())
	table := p.BySecond.Table(s.Name+" over time: mean rates, worst latencies", 0, "From", "Errors/s", "Offered/s", "Completed/s", "p50", "p99", "Max")
	width, next := 1.0, 0 // width is the seconds of one point; the last points keep that of the earlier ones
	for group := range slices.Chunk(points, len(points)/maxDrawn+1) {
		t := group[0].T
		if next += len(group); next < len(points) && points[next].T > t {
			width = (points[next].T - t) / float64(len(group))
		}
		var offered, completed, failed, p50, p99, worst float64
		n := width * float64(len(group))
		for _, g := range group {
			offered, completed, failed = offered+float64(g.Offered), completed+float64(g.Completed), failed+float64(g.Errors)
			p50, p99, worst = max(p50, g.P50), max(p99, g.P99), max(worst, g.Max)
		}
		rate.plot("offered", "grey dashed", t, offered/n)
		rate.plot("completed", "s0", t, completed/n)
		if failed > 0 {
			rate.plot("errors", "bad dots", t, failed/n)
		}
		latency.plot("p50", "s0", t, p50)
		latency.plot("p99", "s1", t, p99)
		latency.plot("max", "s3 dashed", t, worst)
		table.Row(seconds(t), failed/n, offered/n, completed/n, percentile(p50), percentile(p99), percentile(worst))
	}
	for i, f := range p.Faults {
		for _, c := range []*chart{rate, latency} {
			c.Events = append(c.Events, point{f.T, float64(16 + i%6*14), f.Node + " " + string(f.What)})
			c.X.values = append(c.X.values, f.T)
		}
	}
}

// percentiles draws latency over the number of nines, as HdrHistogram's plots do. The gap between latency and service
// time is the queueing that a closed loop would hide.
func (p *page) percentiles() error {
	percent := func(nines float64) float64 { return 100 - 100*math.Pow(10, -nines) }
	c := p.chart("Latency by percentile", axis{Format: func(v float64) string { return fmt.Sprintf("%.12g %%", percent(v)) }}, latencyAxis())
	for i, s := range p.Subjects {
		for service, d := range []*result.Distribution{s.Latency, s.Service} {
			h, err := d.Decode()
			if err != nil {
				return fmt.Errorf("latency of %q: %w", s.Name, err)
			}
			if h == nil || d.Count == 0 || service == 1 && p.Load.Model == result.Closed {
				continue
			}
			name, class := s.Name+choose(service == 1, ", service time", ""), colour(i)+choose(service == 1, " dashed", "")
			last := math.Log10(float64(d.Count))
			for nines := 0.05; nines < last; nines += 0.05 {
				c.plot(name, class, nines, float64(h.ValueAtPercentile(percent(nines)))/1e3)
			}
			c.plot(name, class, last, d.Max)
		}
	}
	p.limits(func(o result.Objective, at float64) {
		c.plot(o.Text+": "+Met(o.Met), choose(o.Met, "good dots", "bad dots"), -math.Log10(1-at/100), o.Limit)
	})
	return nil
}

// limits calls draw for each objective that limits a percentile.
func (p *page) limits(draw func(o result.Objective, percent float64)) {
	if p.SLO == nil {
		return
	}
	for _, o := range p.SLO.Objectives {
		var percent float64
		if _, err := fmt.Sscanf(o.Text, "p%f", &percent); err == nil && percent > 0 && percent < 100 {
			draw(o, percent)
		}
	}
}

func (p *page) bars() {
	if len(p.Subjects) < 2 {
		return
	}
	c := p.chart("Rates and ceilings, requests per second", axis{Format: Count}, axis{})
	for i, s := range p.Subjects {
		label := c.plot(s.Name, colour(i)+" bar", 0, float64(-i))
		c.plot(s.Name, "", s.Rate, label.Y)
		label.Text = s.Name + ": " + Count(s.Rate) + "/s"
		for _, share := range s.Shares {
			label.Text += ", " + Percent(share.Rounds.Median) + " of " + share.Of
			if ceiling := p.Subject(share.Of); ceiling != nil && share.Target != nil {
				c.plot("target", "dots", *share.Target*ceiling.Rate, label.Y)
			}
		}
		c.Labels = append(c.Labels, label)
	}
}

func (p *page) steps() {
	c := p.chart("p99 by offered requests per second", axis{Format: Count}, latencyAxis())
	for _, s := range p.Load.Steps {
		c.plot(Met(s.Met && s.Valid), choose(s.Met && s.Valid, "good dots", "bad dots"), s.Rate, s.Latency.P99)
		p.limits(func(o result.Objective, at float64) {
			if at == 99 {
				c.plot(o.Text, "grey", s.Rate, o.Limit)
			}
		})
	}
}

// colour returns one of the six colour classes of page.css.
func colour(i int) string { return fmt.Sprint("s", i%6) }
