package archtest

import (
	"fmt"
	"slices"
	"strings"
)

// violation is one broken rule, with its position and reason.
type violation string

func (t *tree) violatef(s *source, i imported, rule, reason string) violation {
	kind := ""
	if s.test {
		kind = " (a test)"
	}
	return violation(fmt.Sprintf("%s%s imports %s\n\trule:   %s\n\treason: %s", t.at(i.pos), kind, i.path, rule, reason))
}

// checkImports checks every import against the rules.
func (t *tree) checkImports() []violation {
	var found []violation
	unlisted := map[string]bool{}
	for _, s := range t.files {
		r := layerOf(s.dir)
		if r == nil {
			if !unlisted[s.dir] {
				unlisted[s.dir] = true
				found = append(found, violation(fmt.Sprintf("%s is in no layer\n\trule:   every package has its place in test/archtest/rules_test.go\n\treason: no import rule applies to an unlisted package", s.dir)))
			}
			continue
		}
		for _, i := range s.imports {
			found = append(found, t.check(r, s, i)...)
		}
	}
	return found
}

func (t *tree) check(r *layer, s *source, i imported) []violation {
	var found []violation
	dir, ours := own(i.path)
	switch {
	case ours && !s.test && below(dir, "test") && !below(s.dir, "test"):
		found = append(found, t.violatef(s, i, "no product package imports test/", "test harnesses must not end up in the binary"))
	case ours && below(dir, "bench") && !below(s.dir, "bench") && s.dir != "cmd/deputy":
		found = append(found, t.violatef(s, i, "only cmd/deputy imports bench/", "the product must not depend on the code that measures it"))
	case ours && !s.test:
		target := layerOf(dir)
		if target != r && (target == nil || !slices.Contains(r.mayImport, target.dir)) {
			found = append(found, t.violatef(s, i, r.dir+" may import "+orNothing(r.mayImport)+" of this project", r.reason))
		}
	case !ours && !standard(i.path) && !s.test:
		allowed := slices.ContainsFunc(besides[r.dir], func(module string) bool { return below(i.path, module) })
		if reason, ok := stdlibOnly[r.dir]; ok && !allowed {
			found = append(found, t.violatef(s, i, r.dir+" imports the standard library only", reason))
		}
	}
	if !s.test {
		if reason, ok := pure[r.dir]; ok && slices.Contains(noOutside, i.path) {
			found = append(found, t.violatef(s, i, r.dir+" does no I/O and reads neither clock nor random numbers", reason))
		}
		if reason, ok := deterministic[r.dir]; ok && randomness(i.path) {
			found = append(found, t.violatef(s, i, r.dir+" is deterministic", reason))
		}
	}
	for _, limit := range restrictions {
		if !below(i.path, limit.path) || (s.test && (limit.alsoTests || slices.Contains(limit.testsOf, r.dir))) || slices.Contains(limit.users, r.dir) {
			continue
		}
		found = append(found, t.violatef(s, i, limit.path+" is for "+allowedUsers(limit), limit.reason))
	}
	return found
}

func randomness(importPath string) bool {
	return below(importPath, "math/rand") || importPath == "crypto/rand"
}

func allowedUsers(limit restricted) string {
	switch {
	case len(limit.users) == 0:
		return "tests only"
	case limit.alsoTests:
		return strings.Join(limit.users, ", ") + " and for tests"
	case len(limit.testsOf) > 0:
		return strings.Join(limit.users, ", ") + " and for tests of " + strings.Join(limit.testsOf, ", ") + " only"
	}
	return strings.Join(limit.users, ", ") + " only"
}

func orNothing(dirs []string) string {
	if len(dirs) == 0 {
		return "nothing"
	}
	return strings.Join(dirs, ", ")
}
