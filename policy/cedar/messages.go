package cedar

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go/types"

	"github.com/deputy-id/deputy/identity"
)

// Bounds that keep an error readable. Cedar's messages quote the policy.
const (
	maxFaults      = 16
	maxFaultLength = 500 // characters
)

func invalidPolicy(p *identity.Policy, faults ...string) *identity.Error {
	e := identity.Errorf(identity.CodeValidation, "policy %q is not valid", p.ID)
	faults = slices.Compact(faults)
	for _, fault := range faults[:min(len(faults), maxFaults)] {
		e.Fields = append(e.Fields, identity.FieldError{Pointer: "/text", Detail: fmt.Sprintf("%.*s", maxFaultLength, fault)})
	}
	return e.WithHint("`deputy policy schema` lists the entities, actions and attributes")
}

// reason returns an error's first fault, without the name of the policy.
func reason(err error) string {
	var e *identity.Error
	if errors.As(err, &e) && len(e.Fields) > 0 {
		return e.Fields[0].Detail
	}
	return err.Error()
}

// Parts of cedar-go's messages. If their wording changes, a message only loses its advice.
var (
	syntaxError = regexp.MustCompile(`<input>:(\d+):(\d+)(?: "(?:[^"\\]|\\.)*")?: (?:exact )?(.*)`)
	noise       = regexp.MustCompile(` for Action::"\w+"|__cedar::internal::|\x00\w*`) // all actions have the same context; see also attributeName
	quotedNames = regexp.MustCompile("`([^`]*)`(?:[^`]*`([^`]*)`)?")
)

// syntaxFault formats the parser's error. The parser's position is often one token after the fault.
func syntaxFault(err error) string {
	m := syntaxError.FindStringSubmatch(err.Error())
	if m == nil {
		return err.Error()
	}
	message := strings.Replace(m[3], "got  want", "got the end of the text, want", 1)
	return fmt.Sprintf("near line %s, column %s: %s", m[1], m[2], withAdvice(message))
}

// schemaFaults splits the validator's error. It sorts the messages, because the validator iterates over maps.
func schemaFaults(err error) []string {
	if err == nil {
		return nil
	}
	faults := strings.Split(noise.ReplaceAllString(err.Error(), ""), "\n")
	slices.Sort(faults)
	faults = slices.Compact(faults)
	if len(faults) > 1 { // then it only follows from another fault
		faults = slices.DeleteFunc(faults, func(fault string) bool { return strings.HasPrefix(fault, noAction) })
	}
	for i := range faults {
		faults[i] = withAdvice(faults[i])
	}
	return faults
}

const noAction = "unable to find an applicable action"

// withAdvice appends the next step to the common messages of cedar-go.
func withAdvice(message string) string {
	var name, owner, advice string
	if m := quotedNames.FindStringSubmatch(message); m != nil {
		name, owner = m[1], m[2]
	}
	has := func(part string) bool { return strings.Contains(message, part) }
	switch {
	case has("unrecognized entity type"):
		advice = suggest(name, known().entityTypes())
	case has("unrecognized action"):
		advice = suggest(strings.Trim(strings.TrimPrefix(name, "Action::"), `"`), known().actionNames())
	case has("is not a function"):
		advice = suggest(name, functions)
	case has("is not a method"):
		advice = suggest(name, methods)
	case has("access to optional attribute") && strings.HasPrefix(name, argumentPrefix):
		advice = fmt.Sprintf("test it first, as in context.arguments has %s && …", strings.TrimPrefix(name, argumentPrefix))
	case has("access to optional attribute"):
		advice = fmt.Sprintf("test it first, as in context has %s && …", name)
	case has("access to tag"):
		advice = fmt.Sprintf("test it first, as in principal.hasTag(%s) && …", name)
	case has("on entity type") && slices.Contains(known().entityAttributes(), name):
		advice = "another type has it: name the action or the type in the head, as in principal is Agent"
	case has("on entity type"), has("in context not found"):
		advice = suggest(name, known().attributesOf(types.EntityType(owner)))
	case has(noAction):
		advice = "agents create sessions for applications and call tools, and users delegate to agents"
	case has("invalid primary"):
		advice = "expected a value, or principal, action, resource or context"
	default:
		return message
	}
	return message + "; " + advice
}

// functions and methods of Cedar.
var (
	functions = []string{"datetime", "decimal", "duration", "ip"}
	methods   = []string{
		"contains", "containsAll", "containsAny", "durationSince", "getTag", "greaterThan", "greaterThanOrEqual", "hasTag", "isEmpty",
		"isInRange", "isIpv4", "isIpv6", "isLoopback", "isMulticast", "lessThan", "lessThanOrEqual", "offset", "toDate", "toDays",
		"toHours", "toMilliseconds", "toMinutes", "toSeconds", "toTime",
	}
)

// suggest proposes the valid name that is nearest to a mistyped one. If none is near, it lists them all.
func suggest(name string, names []string) string {
	best, least := "", max(2, len(name)/3)+1
	for _, candidate := range names {
		if d := distance(strings.ToLower(name), strings.ToLower(candidate), least); d < least {
			best, least = candidate, d
		}
	}
	if best == "" || least >= len(name) {
		return "valid names: " + strings.Join(names, ", ")
	}
	return fmt.Sprintf("did you mean %q?", best)
}

// maxDistanceText bounds what distance looks at: names are short, and what is longer is like none of them.
const maxDistanceText = 64

// distance counts the letters to insert, drop or change to make a into b (Levenshtein), or answers limit.
func distance(a, b string, limit int) int {
	if len(a) > maxDistanceText || len(b) > maxDistanceText {
		return limit
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
