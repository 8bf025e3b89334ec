package faults

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestComparisonSeesWhatIsLostOrChanged(t *testing.T) {
	const was = `[{"id":"a","scopes":["read","write"],"revision":3},{"id":"b","scopes":[],"revision":9007199254740993}]`
	for name, tc := range map[string]struct {
		now   string
		exact int // differences where nothing may be new in the list
		inUse int
	}{
		"the same":           {was, 0, 0},
		"one more member":    {`[{"id":"a","scopes":["read","write"],"revision":3,"owner":"x"},{"id":"b","scopes":[],"revision":9007199254740993}]`, 0, 0},
		"one more item":      {`[{"id":"a","scopes":["read","write"],"revision":3},{"id":"aa"},{"id":"b","scopes":[],"revision":9007199254740993}]`, 1, 0},
		"a member is gone":   {`[{"id":"a","revision":3},{"id":"b","scopes":[],"revision":9007199254740993}]`, 1, 1},
		"an item is gone":    {`[{"id":"a","scopes":["read","write"],"revision":3}]`, 1, 1},
		"a scope is gone":    {`[{"id":"a","scopes":["read"],"revision":3},{"id":"b","scopes":[],"revision":9007199254740993}]`, 1, 1},
		"a scope is new":     {`[{"id":"a","scopes":["read","write","x"],"revision":3},{"id":"b","scopes":[],"revision":9007199254740993}]`, 1, 1},
		"a number by one":    {`[{"id":"a","scopes":["read","write"],"revision":3},{"id":"b","scopes":[],"revision":9007199254740992}]`, 1, 1},
		"another order":      {`[{"id":"b","scopes":[],"revision":9007199254740993},{"id":"a","scopes":["read","write"],"revision":3}]`, 6, 1},
		"null in its place":  {`null`, 1, 2},
		"a list for a value": {`[{"id":["a"],"scopes":["read","write"],"revision":3},{"id":"b","scopes":[],"revision":9007199254740993}]`, 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			recorded := &answered{question: question{Grows: true}, Status: 200, Answer: json.RawMessage(was)}
			require.Len(t, new(comparison).compare(t, recorded, []byte(tc.now)), tc.exact)
			require.Len(t, (&comparison{inUse: true}).compare(t, recorded, []byte(tc.now)), tc.inUse)
		})
	}
	recorded := &answered{Status: 200, Answer: json.RawMessage(`{"id":"a","revision":3}`)}
	moved := comparison{except: []string{"revision"}}
	require.Empty(t, moved.compare(t, recorded, []byte(`{"id":"a","revision":4}`)))
	require.Len(t, moved.compare(t, recorded, []byte(`{"id":"a"}`)), 1, "it is still to be there")
}
