package callrecord

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Spools outlive the version that wrote them.
func TestRecordsOfFormatOneKeepTheirBytes(t *testing.T) {
	const item = "\x04\x10\x05\xc8\x01\x07\x01\x01i\x01a\x01t\x01s\x01p\x01r\x01n\x04\x7f\x00\x00\x01"
	want := Record{
		Type: TypeOutcome, Session: 16, Time: 5, Status: 200, Sequence: 7, AskedToCancel: true,
		ID: "i", Application: "a", Tool: "t", RequiredScope: "s", Traceparent: "p", Reason: "r", Node: "n", SourceIP: "\x7f\x00\x00\x01",
	}
	require.Equal(t, item, string(want.Append(nil)))
	var got Record
	require.NoError(t, got.Parse(item))
	require.Equal(t, want, got)
	for end := range len(item) {
		require.ErrorIs(t, got.Parse(item[:end]), ErrMalformed)
	}
}

func FuzzParseBatch(f *testing.F) {
	session, record := Session{ID: "ses_1", Agents: []string{"a"}}, Record{Type: TypeAllowed, Session: 16, ID: "1"}
	f.Add((&Batch{Gateway: "g", Segment: "s", Items: []Item{{16, string(session.Append(nil))}, {40, string(record.Append(nil))}}}).Encode())
	f.Fuzz(func(t *testing.T, body []byte) {
		batch, err := ParseBatch(string(body))
		if err != nil {
			return
		}
		again, err := ParseBatch(string(batch.Encode()))
		require.NoError(t, err)
		require.Equal(t, batch, again)
		for _, item := range batch.Items {
			var r Record
			if new(Session).Parse(item.Data) != nil && r.Parse(item.Data) == nil {
				require.LessOrEqual(t, len(r.Append(nil)), r.MaxSize())
			}
		}
	})
}
