package report

import (
	"fmt"
	"io"

	"github.com/deputy-id/deputy/bench/compare"
)

// Comparison writes a comparison for a terminal.
func Comparison(w io.Writer, c *compare.Comparison) error {
	var d Document
	d.Line("%s: base %s (runs: %d) against new %s (runs: %d), tolerance %s", c.Workload, c.Base, c.BaseRuns, c.New, c.NewRuns, Percent(c.Tolerance))
	t := d.Table("Median (min–max) of the runs", 2, "Subject", "Figure", "Base", "New", "Change", "Outcome")
	for _, row := range c.Rows {
		change := optional(row.Change, func(f float64) string { return fmt.Sprintf("%+.1f %%", 100*f) })
		outcome := choose(row.Outcome == compare.Worse, "WORSE", string(row.Outcome))
		if row.Ceiling && row.Outcome != compare.Noise {
			outcome = string(row.Outcome) + " (the machine)"
		}
		t.Row(row.Subject, row.Metric, formatRange(row.Base, row.Unit), formatRange(row.New, row.Unit), change, outcome)
	}
	for _, warning := range c.Warnings {
		d.Line("warning: %s", warning)
	}
	d.Line("%s", choose(c.Regressed, "REGRESSED: a measured figure became worse", "no regression"))
	return d.WriteText(w)
}
