package report

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// The size of the plot area, in the SVG units of page.html.
const plotWidth, plotHeight = 840, 220

// chart is a set of series over two axes. page.html draws it.
type chart struct {
	Title  string
	X, Y   axis
	Series []*series
	Labels []point
	Events []point // vertical lines; Y is the distance of the text from the top
}

type series struct {
	Name   string
	Class  string // of page.css
	Points []point
}

type point struct {
	X, Y float64
	Text string
}

// axis covers all values that the chart contains.
type axis struct {
	Format func(float64) string // nil: no ticks
	log    bool                 // values are logarithms to base 10
	values []float64
	Ticks  []float64
}

func latencyAxis() axis {
	return axis{log: true, Format: func(v float64) string { return Latency(math.Pow(10, v)) }}
}

// plot appends a point to the named series. On a logarithmic axis, a y of zero is a gap.
func (c *chart) plot(name, class string, x, y float64) point {
	i := slices.IndexFunc(c.Series, func(s *series) bool { return s.Name == name })
	if i < 0 {
		i, c.Series = len(c.Series), append(c.Series, &series{Name: name, Class: class})
	}
	if c.Y.log {
		y = math.Log10(max(y, 0))
	}
	p := point{X: x, Y: y}
	c.Series[i].Points, c.X.values = append(c.Series[i].Points, p), append(c.X.values, x)
	if !math.IsInf(y, 0) {
		c.Y.values = append(c.Y.values, y)
	}
	return p
}

// fit chooses round ticks that enclose all values. A linear axis includes zero, so that lengths can be compared.
func (a *axis) fit() {
	const intervals = 8
	if !a.log || len(a.values) == 0 {
		a.values = append(a.values, 0)
	}
	low, high := slices.Min(a.values), slices.Max(a.values)
	step := 1.0
	for i := 0; step*intervals < high-low; i++ {
		step *= []float64{2, 2.5, 2}[i%3] // 1, 2, 5, 10, …
	}
	first := math.Floor(low / step)
	for i := 0; i < 2 || i < intervals+2 && a.Ticks[i-1] < high; i++ {
		a.Ticks = append(a.Ticks, (first+float64(i))*step)
	}
}

func (a *axis) share(v float64) float64 {
	return (v - a.Ticks[0]) / (a.Ticks[len(a.Ticks)-1] - a.Ticks[0])
}

// Left and Top convert values to SVG coordinates.
func (c *chart) Left(x float64) string { return fmt.Sprintf("%.1f", plotWidth*c.X.share(x)) }
func (c *chart) Top(y float64) string  { return fmt.Sprintf("%.1f", plotHeight*(1-c.Y.share(y))) }

// Path returns the SVG path of a series. A point without neighbours becomes a dot.
func (c *chart) Path(s *series) string {
	var path strings.Builder
	joined := false
	for _, p := range s.Points {
		gap := math.IsInf(p.Y, 0)
		if !gap {
			fmt.Fprintf(&path, choose(joined, "L%s %s", "M%s %sh0"), c.Left(p.X), c.Top(p.Y))
		}
		joined = !gap && !strings.Contains(s.Class, "dots")
	}
	return path.String()
}
