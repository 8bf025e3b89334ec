package console

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// policyMarkContext is the number of characters on each side of a mark. A policy may be one line of 16 KiB.
const policyMarkContext = 100

// policyMark is an error within its line. Lines and columns start at 1, and columns count characters.
type policyMark struct {
	Where                 string // "Line", or a phrase for an inexact position
	Line, Column          int
	Before, Marked, After string
	Message               string
}

// markPolicy finds the place of an API error in the text. It reports false for an error without a position.
func markPolicy(text, detail string) (policyMark, bool) {
	match := regexp.MustCompile(`(?s)^(statement at |near |)line (\d+), column (\d+): (.*)`).FindStringSubmatch(detail)
	if match == nil {
		return policyMark{}, false
	}
	line, _ := strconv.Atoi(match[2]) // an overflow gives the largest number, which means the end
	column, _ := strconv.Atoi(match[3])
	start := policyOffset(text, line, column)
	mark := policyMark{Where: "Line", Message: match[4]}
	if match[1] == "near " {
		mark.Where = "Near line"
	} else if match[1] != "" {
		if offset, ok := findPolicyName(text[start:], mark.Message); ok {
			start += offset
		} else {
			mark.Where = "In the statement at line"
		}
	}
	before := []rune(text[strings.LastIndexByte(text[:start], '\n')+1 : start])
	rest, _, _ := strings.Cut(text[start:], "\n")
	mark.Line, mark.Column = strings.Count(text[:start], "\n")+1, len(before)+1
	mark.Marked = regexp.MustCompile(`^("[^"]{0,100}"|@?\w{1,100}|.)`).FindString(rest)
	mark.Before = string(before[max(len(before)-policyMarkContext, 0):])
	mark.After = fmt.Sprintf("%.*s", policyMarkContext, rest[len(mark.Marked):])
	return mark, true
}

// policyOffset returns the byte offset of a position, or the end of the text.
func policyOffset(text string, line, column int) int {
	for offset, char := range text {
		if line <= 1 {
			if column--; column <= 0 || char == '\n' {
				return offset
			}
		} else if char == '\n' {
			line--
		}
	}
	return len(strings.TrimRight(text, "\n"))
}

// findPolicyName narrows a schema error, which has only its statement's position, to the name that the message quotes.
// It reports false unless the statement has that name exactly once: a guess could mark correct code.
func findPolicyName(statement, message string) (offset int, ok bool) {
	fault, _, _ := strings.Cut(message, ";") // the advice quotes other names
	quoted := regexp.MustCompile("`(?:Action::)?([^`]+)`|attribute \"(\\w+)\"").FindStringSubmatch(fault)
	if quoted == nil {
		return 0, false
	}
	found := 0
	for _, at := range regexp.MustCompile(`//.*|/\*(?s:.*?)\*/|"(?:[^"\\]|\\.)*"|\w+|;`).FindAllStringIndex(statement, -1) {
		switch statement[at[0]:at[1]] {
		case ";":
			return offset, found == 1
		case quoted[1] + quoted[2]:
			offset, found = at[0], found+1
		}
	}
	return 0, false
}
