package report

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"

	"github.com/deputy-id/deputy/bench/result"
)

// none marks a figure that was not measured.
const none = "–"

// Count formats a number with thousands separators. A fraction below ten keeps one decimal.
func Count(f float64) string {
	if math.Abs(f) < 10 && f != math.Trunc(f) {
		return fmt.Sprintf("%.1f", f)
	}
	text := fmt.Sprintf("%.0f", math.Abs(f))
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return choose(f < 0, "-", "") + text
}

// Latency formats microseconds with three digits and a suitable unit.
func Latency(us float64) string { return scaled(us, 1000, "µs", "ms", "s") }

// Bytes formats a size.
func Bytes(n int64) string { return scaled(float64(n), 1024, "B", "KiB", "MiB", "GiB") }

// scaled rounds to three digits. Each unit is step times as large as the previous one.
func scaled(f, step float64, units ...string) string {
	for len(units) > 1 && f >= step-0.5 {
		f, units = f/step, units[1:]
	}
	return choose(math.Abs(f) < 100, fmt.Sprintf("%.3g", f), Count(f)) + " " + units[0]
}

func seconds(s float64) string { return scaled(s, 1, "s") }

// Percent formats a share between 0 and 1.
func Percent(share float64) string {
	return choose(share > 0 && share < 1e-5, "<0.001 %", scaled(100*share, 1, "%"))
}

// Ratio formats a share of a ceiling.
func Ratio(f float64) string { return strconv.FormatFloat(f, 'f', 3, 64) }

// Met formats whether a target was met.
func Met(met bool) string { return choose(met, "met", "MISSED") }

// Quartiles formats the range from p25 to p75.
func Quartiles(s result.Spread, format func(float64) string) string {
	return format(s.Low) + "–" + format(s.High)
}

func inUnit(f float64, unit string) string {
	switch unit {
	case "us":
		return Latency(f)
	case "ratio":
		return Ratio(f)
	case "share":
		return Percent(f)
	}
	return Count(f) + choose(unit == "per second", "/s", "")
}

func formatRange(r result.Range, unit string) string {
	if r.Count < 2 {
		return choose(r.Count == 0, none, inUnit(r.Median, unit))
	}
	return fmt.Sprintf("%s (%s–%s)", inUnit(r.Median, unit), inUnit(r.Min, unit), inUnit(r.Max, unit))
}

// percentile formats a latency that is zero when no request was measured.
func percentile(us float64) string { return choose(us == 0, none, Latency(us)) }

func optional[T any](v *T, format func(T) string) string {
	if v == nil {
		return none
	}
	return format(*v)
}

func choose(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}

// plain replaces the characters that could move a terminal's cursor or hide a line.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, text)
}

// shellQuote quotes an argument for a POSIX shell, if necessary.
func shellQuote(arg string) string {
	const safe = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=:,./@%"
	return choose(arg != "" && strings.Trim(arg, safe) == "", arg, "'"+strings.ReplaceAll(arg, "'", `'\''`)+"'")
}
