package cedar

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/scanner"

	cedargo "github.com/cedar-policy/cedar-go"
	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"

	"github.com/deputy-id/deputy/identity"
)

// maxStatements bounds the statements of one policy. It is one rule, which may take a statement for each action.
const maxStatements = 16

// annotations are what Deputy makes of Cedar's annotations; others are left to the author.
const (
	noteDescription types.AnnotationKey = "description"   // why, for the refused caller
	noteHint        types.AnnotationKey = "hint"          // what to do about it, likewise
	noteApproval    types.AnnotationKey = "approval"      // "required": a human's approval lifts the refusal
	noteSelf        types.AnnotationKey = "self_approval" // "allowed": that human may be the user behind the agent

	approvalRequired = "required"
)

// statement is one forbid of a policy.
type statement struct {
	policy            *identity.Policy
	tree              *ast.Policy     // once it was checked: see comparePeople
	compiled          *cedargo.Policy // the same as Cedar evaluates it
	arguments         argumentTypes
	reach             reach
	mentions          mentions
	approval          bool
	selfApproval      bool
	description, hint string
}

// Check validates a policy against its bounds and the schema. Its error is an *identity.Error that lists each fault with
// the position of its statement, and suggests the nearest name for an unknown one.
//
// Check runs before a policy is stored. Compile repeats it on every node, because another version may have stored the policy.
func Check(p *identity.Policy) error {
	if err := p.Validate(); err != nil {
		return err
	}
	_, err := parse(p)
	return err
}

// parse reads and validates the statements of a policy. A panic in cedar-go counts as a fault of the policy. Otherwise the
// node would crash on the same policy after every restart.
func parse(p *identity.Policy) (statements []*statement, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			statements, err = nil, invalidPolicy(p, fmt.Sprintf("the policy can't be read: %v", cause))
		}
	}()
	if len(p.Text) > identity.MaxPolicyLength {
		return nil, invalidPolicy(p, "the text is too long")
	}
	if at, found := deepAccess(p.Text); found {
		return nil, invalidPolicy(p, fmt.Sprintf("line %d, column %d: more than %d attributes follow each other", at.Line, at.Column, maxAccess))
	}
	list, err := cedargo.NewPolicyListFromBytes(p.ID, []byte(p.Text))
	switch {
	case err != nil:
		return nil, invalidPolicy(p, syntaxFault(err))
	case len(list) == 0:
		return nil, invalidPolicy(p, "there is no statement")
	case len(list) > maxStatements:
		return nil, invalidPolicy(p, fmt.Sprintf("there are more than %d statements; write several policies", maxStatements))
	}
	var faults []string
	for _, one := range list {
		s := &statement{policy: p, tree: (*ast.Policy)(one.AST()), compiled: one}
		notes, at := one.Annotations(), one.Position()
		s.description, s.hint = string(notes[noteDescription]), string(notes[noteHint])
		_, s.approval = notes[noteApproval]
		if self, ok := notes[noteSelf]; ok {
			if s.selfApproval = s.approval && self == "allowed"; !s.selfApproval {
				faults = append(faults, fmt.Sprintf(`statement at line %d, column %d: @self_approval must be "allowed", and needs @approval("required")`, at.Line, at.Column))
			}
		}
		s.flattenArguments()
		for _, fault := range s.check(string(notes[noteApproval])) {
			faults = append(faults, fmt.Sprintf("statement at line %d, column %d: %s", at.Line, at.Column, fault))
		}
		statements = append(statements, s)
	}
	if len(faults) > 0 {
		return nil, invalidPolicy(p, faults...)
	}
	for _, s := range statements {
		s.comparePeople()
		s.mentions = mentionsOf(s.clauses())
		s.reach = reachOfAll(s.clauses()...)
	}
	return statements, nil
}

// maxAccess is how many attributes may follow each other, as in context.user.id. The schema has no more than two; what
// a chain of thousands costs to read grows with its square.
const maxAccess = 8

// deepAccess finds a chain of more than maxAccess attributes. It works on the text, because parsing is already too slow.
// Cedar's names, strings and comments end where Go's do.
func deepAccess(text string) (scanner.Position, bool) {
	var s scanner.Scanner
	s.Init(strings.NewReader(text))
	s.Mode = scanner.ScanIdents | scanner.ScanStrings | scanner.ScanComments | scanner.SkipComments
	s.Error = func(*scanner.Scanner, string) {} // Cedar's parser reports syntax errors
	var tokens []rune
	var positions []scanner.Position
	for t := s.Scan(); t != scanner.EOF; t = s.Scan() {
		tokens, positions = append(tokens, t), append(positions, s.Position)
	}
	length := 0
	for i := 0; i+2 < len(tokens); i++ {
		switch {
		case tokens[i] == '.' && tokens[i+1] == scanner.Ident && tokens[i+2] != '(':
			i++
		case tokens[i] == '[' && tokens[i+1] == scanner.String && tokens[i+2] == ']':
			i += 2
		default:
			length = 0
			continue
		}
		if length++; length > maxAccess {
			return positions[i], true
		}
	}
	return scanner.Position{}, false
}

// check lists the faults of one statement. Deputy's own restrictions come before the schema's.
func (s *statement) check(approval string) (faults []string) {
	switch {
	case s.tree.Effect == ast.EffectPermit:
		return []string{"a policy can only forbid; what is allowed follows from assignments, default scopes and delegations; to allow only some of it, write forbid … unless { … }"}
	case s.arguments[""] != "":
		return []string{"name one argument, as in context.arguments has amount && context.arguments.amount > 1000"}
	case s.approval && approval != approvalRequired:
		return []string{`@approval must be "required"`}
	case s.approval && !slices.ContainsFunc(s.clauses(), readsApproval):
		return []string{"no approval could ever lift this policy; add: unless { context.approval }"}
	}
	for _, c := range s.tree.Conditions {
		ast.Inspect(ast.NewNode(c.Body), func(n ast.IsNode) bool {
			if fault := checkLookup(n); fault != "" {
				faults = append(faults, fault)
			}
			return true
		})
	}
	if len(faults) > 0 {
		return faults
	}
	return schemaFaults(s.arguments.validator().Policy("", s.tree))
}

func readsApproval(clause ast.IsNode) bool {
	return anyNode(clause, func(n ast.IsNode) bool {
		access, ok := n.(ast.NodeTypeAccess)
		return ok && access.Value == "approval" && isVariable(access.Arg, "context")
	})
}

// checkLookup refuses lookups that Cedar accepts but that would silently forbid all requests or none. It returns "" for a
// good node.
func checkLookup(n ast.IsNode) string {
	switch n := n.(type) {
	case ast.NodeTypeAccess:
		return checkEntity(n.Arg)
	case ast.NodeTypeHas:
		return cmp.Or(checkEntity(n.Arg), checkHas(n))
	case ast.NodeTypeIn:
		return checkEntity(n.Left)
	case ast.NodeTypeIsIn:
		return checkEntity(n.Left)
	case ast.NodeTypeHasTag:
		return cmp.Or(checkEntity(n.Left), checkTagName(n.Right))
	case ast.NodeTypeGetTag:
		return cmp.Or(checkEntity(n.Left), checkTagName(n.Right))
	}
	return ""
}

// checkEntity refuses an entity literal. Only the entities of the request have attributes, tags and groups.
func checkEntity(n ast.IsNode) string {
	if uid, ok := literalOf[types.EntityUID](n); ok {
		return fmt.Sprintf("nothing is known of %s here; ask about principal, resource or context.user, and compare them with it", uid)
	}
	return ""
}

// checkHas refuses an attribute that the schema lacks. Cedar would evaluate the mistyped test to false.
func checkHas(n ast.NodeTypeHas) string {
	if _, ok := argumentAttribute(n.Value); ok {
		return "" // see CheckDeclared
	}
	fault, names := "no entity has an attribute %q; %s", known().entityAttributes()
	if isVariable(n.Arg, "context") {
		fault, names = "the context has no attribute %q; %s", known().attributesOf("")
	}
	if name := string(n.Value); !slices.Contains(names, name) {
		return fmt.Sprintf(fault, name, suggest(name, names))
	}
	return ""
}

func checkTagName(n ast.IsNode) string {
	if _, ok := literalOf[types.String](n); !ok {
		return `the name of a tag must be written out; as in principal.getTag("env")`
	}
	return ""
}
