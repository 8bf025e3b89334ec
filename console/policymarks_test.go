package console

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPolicyErrorsAreMarkedAtTheirPosition(t *testing.T) {
	const statement = "statement at line 1, column 1: "
	for _, test := range []struct{ text, detail, want string }{
		{"forbid // hor;\n\"é; hor\" c.hor };\nhor;", statement + "attribute `hor` not found", `Line 2:12 "é; hor" c.[hor] };`},
		{"forbid has usr;", statement + `the context has no attribute "usr"; did you mean "user"?`, "Line 1:12 forbid has [usr];"},
		{`a == Action::"Cal";`, statement + "unrecognized action `Action::\"Cal\"`", `Line 1:14 a == Action::["Cal"];`},
		{"forbid a.id b.id;", statement + "attribute `id` not found", "In the statement at line 1:1 [forbid] a.id b.id;"},
		{"a;\n permit;", "statement at line 2, column 2: a policy can only forbid", "In the statement at line 2:2  [permit];"},
		{"éé $ x", "near line 1, column 4: invalid primary", "Near line 1:4 éé [$] x"},
		{"a\nb }\n", "near line 3, column 1: want ;", "Near line 2:4 b }[]"},
		{"", "line 0, column 99999999999999999999: x", "Line 1:1 []"},
	} {
		m, ok := markPolicy(test.text, test.detail)
		require.True(t, ok, test.detail)
		require.Equal(t, test.want, fmt.Sprintf("%s %d:%d %s[%s]%s", m.Where, m.Line, m.Column, m.Before, m.Marked, m.After))
	}
	_, ok := markPolicy("", "there is no statement")
	require.False(t, ok)
}
