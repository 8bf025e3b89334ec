package cedar

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/deputy-id/deputy/identity"
)

// An undeclared argument is absent, so a policy on it would silently forbid nothing. This file keeps policies and
// declarations consistent.

// reads reports whether the statement reads a declared argument in calls that it may apply to.
func (s *statement) reads(application *identity.Application, a identity.Argument) bool {
	_, named := s.arguments[a.Name]
	return named && s.reach(callOf(application, a.Tool)) != never
}

// mistyped returns an error if the statement uses the argument as another type than the declared one.
func (s *statement) mistyped(application *identity.Application, a identity.Argument) error {
	used := s.arguments[a.Name]
	if used == "" || used == a.Type {
		return nil
	}
	return fmt.Errorf("it uses the argument %q as a %s, but application %s declares a %s for tool %q", a.Name, used, application.Name, a.Type, a.Tool)
}

// checkArguments fails the evaluation if the statement needs an argument that is unknown or has another type.
func (s *statement) checkArguments(f *facts) error {
	for _, a := range f.application.Arguments {
		if _, named := s.arguments[a.Name]; !named || !a.Of(f.toolName()) || s.reach(f) == never {
			continue
		}
		if f.Arguments == nil {
			return fmt.Errorf("it reads the argument %q, and the call's arguments are not known", a.Name)
		}
		if err := s.mistyped(f.application, a); err != nil {
			return err
		}
	}
	return nil
}

// readers yields the enforced and monitored statements that read a declared argument.
func (s *Set) readers(application *identity.Application, a identity.Argument) iter.Seq[*statement] {
	return func(yield func(*statement) bool) {
		for _, p := range s.Policies() {
			for _, one := range s.texts[p].statements {
				if one.reads(application, a) && !yield(one) {
					return
				}
			}
		}
	}
}

// ReadsArguments reports whether an enforced or monitored policy reads an argument of the tool.
func (s *Set) ReadsArguments(application *identity.Application, tool string) bool {
	for _, a := range application.Arguments {
		if a.Of(tool) {
			for range s.readers(application, a) {
				return true
			}
		}
	}
	return false
}

// CheckDeclared refuses a policy that reads an undeclared argument, or uses one as another type. It leaves other faults to Check.
func CheckDeclared(p *identity.Policy, applications iter.Seq[*identity.Application]) error {
	statements, _ := parse(p)
	var faults []string
	for _, s := range statements {
		names := slices.Sorted(maps.Keys(s.arguments))
		for _, name := range names {
			isObject := s.arguments[name] == "" && slices.ContainsFunc(names, func(other string) bool { return strings.HasPrefix(other, name+".") })
			if isObject {
				continue
			}
			if err := s.checkDeclared(name, applications); err != nil {
				faults = append(faults, err.Error())
			}
		}
	}
	if len(faults) == 0 {
		return nil
	}
	return invalidPolicy(p, faults...).WithHint("--argument replaces the whole list; `deputy application get NAME` shows the declarations to repeat")
}

// checkDeclared requires a declaration that the statement reads, and one for each tool and application that it names.
func (s *statement) checkDeclared(name string, applications iter.Seq[*identity.Application]) error {
	missing := func(application, tool string) error {
		return fmt.Errorf("the argument %q is not declared where the statement applies; add it first: deputy application update %s --argument '%s:%s=%s'",
			name, application, tool, name, cmp.Or(s.arguments[name], "TYPE"))
	}
	namedTools, namedApplications := namedIn(typeTool, s.clauses()...), namedIn(typeApplication, s.clauses()...)
	declared, reached := map[string]bool{}, map[string]bool{} // by tool
	for application := range applications {
		found := false
		for _, a := range application.Arguments {
			if a.Name != name || !s.reads(application, a) {
				continue
			}
			if err := s.mistyped(application, a); err != nil {
				return err
			}
			found, declared[a.Tool] = true, true
		}
		if !found && slices.Contains(namedApplications, application.Name) && s.reach(callOf(application, "")) != never {
			return missing(application.Name, "TOOL")
		}
		for _, tool := range namedTools {
			reached[tool] = reached[tool] || s.reach(callOf(application, tool)) != never
		}
	}
	for _, tool := range namedTools {
		if reached[tool] && !declared[tool] {
			return missing("NAME", tool)
		}
	}
	if len(declared) == 0 {
		return missing("NAME", "TOOL")
	}
	return nil
}

// CheckRedeclared refuses to remove a declaration that a policy reads, or to declare a type that a policy cannot use. A new
// application has no arguments before, and a deleted one has none after.
func (s *Set) CheckRedeclared(before, after *identity.Application) error {
	conflict := func(p *identity.Policy, fault string) error {
		return identity.Errorf(identity.CodeConflict, "policy %q prevents this change: %s", p.ID, fault).WithPolicy(p.ID).
			WithHint("declare the argument as the policy uses it, or first change the policy or turn it off")
	}
	for _, a := range before.Arguments {
		kept := slices.ContainsFunc(after.Arguments, func(b identity.Argument) bool { return b.Tool == a.Tool && b.Name == a.Name })
		for one := range s.readers(before, a) {
			if !kept {
				return conflict(one.policy, fmt.Sprintf("it reads the argument %q of tool %q", a.Name, a.Tool))
			}
		}
	}
	for _, a := range after.Arguments {
		for one := range s.readers(after, a) {
			if err := one.mistyped(after, a); err != nil {
				return conflict(one.policy, err.Error())
			}
		}
	}
	return nil
}

// weakenedByArguments returns an enforced policy that reads an argument which is new, moved or declared more loosely.
// A new or moved argument can satisfy an `unless`, and an optional one can be left out.
func (s *Set) weakenedByArguments(before, after *identity.Application) *identity.Policy {
	for _, a := range after.Arguments {
		if slices.ContainsFunc(before.Arguments, func(b identity.Argument) bool {
			same := a.Tool == b.Tool && a.Name == b.Name && a.Type == b.Type && a.In() == b.In()
			return same && (a.Required || !b.Required) && (b.Nullable || !a.Nullable)
		}) {
			continue
		}
		for one := range s.readers(after, a) {
			if one.policy.Mode == identity.PolicyEnforce {
				return one.policy
			}
		}
	}
	return nil
}
