package web

import (
	"fmt"
	"html/template"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/deputy-id/deputy/identity"
)

func (s *Site) funcs(base string) template.FuncMap {
	return template.FuncMap{
		"path":     func(path string, segments ...any) string { return base + Path(path, segments...) },
		"asset":    func(name string) string { return base + assetsPath + name + "?v=" + assetsVersion() },
		"when":     func(at identity.Instant) template.HTML { return timeElement(at, relative(at.Time().Sub(s.Clock()))) },
		"date":     func(at identity.Instant) template.HTML { return timeElement(at, at.Time().Format(dateLayout)) },
		"seconds":  func(n int64) string { return Duration(time.Duration(n) * time.Second) },
		"command":  Command,
		"count":    Count,
		"sentence": sentence,
		"withCode": withCode,
		"isolate":  isolate,
		"visible":  visible,
	}
}

// Path appends escaped segments to a path.
func Path(path string, segments ...any) string {
	for _, segment := range segments {
		path += "/" + url.PathEscape(fmt.Sprint(segment))
	}
	return path
}

const dateLayout = "2 Jan 2006, 15:04:05 UTC"

func timeElement(at identity.Instant, text string) template.HTML {
	if at.IsZero() {
		return "never"
	}
	return template.HTML(fmt.Sprintf(`<time datetime="%s" title="%s">%s</time>`, at, at.Time().Format(dateLayout), text))
}

func relative(d time.Duration) string {
	switch {
	case d >= time.Second:
		return "in " + Duration(d)
	case d > -5*time.Second:
		return "just now"
	}
	return Duration(-d) + " ago"
}

// Duration writes a duration in one unit, rounded: "90 minutes", "8 hours".
func Duration(d time.Duration) string {
	for _, unit := range []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}} {
		if d == unit.size || d >= 2*unit.size {
			return Count(int64(d.Round(unit.size)/unit.size), unit.name)
		}
	}
	return Count(int64(d/time.Second), "second")
}

// Count writes an integer that is not negative, with a regular noun: "1 call", "14,203 calls".
func Count(n any, noun string) string {
	digits := fmt.Sprint(n)
	if digits != "1" {
		noun += "s"
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits + " " + noun
}

// sentence turns a message of the API into a sentence. A leading name such as user@example.com keeps its case.
func sentence(text string) string {
	if text == "" {
		return ""
	}
	if word, _, _ := strings.Cut(text, " "); strings.Trim(word, "abcdefghijklmnopqrstuvwxyz") == "" {
		text = string(unicode.ToUpper(rune(text[0]))) + text[1:]
	}
	if !strings.ContainsAny(text[len(text)-1:], ".?!") {
		text += "."
	}
	return text
}

// Command writes a deputy command line that is safe to paste into a POSIX shell.
func Command(arguments ...any) string {
	line := "deputy"
	for _, argument := range arguments {
		word := fmt.Sprint(argument)
		if word == "" || strings.Trim(strings.ToLower(word), "abcdefghijklmnopqrstuvwxyz0123456789-_.,:/@+=") != "" {
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		line += " " + word
	}
	return line
}
