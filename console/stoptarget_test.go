package console

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAnAmbiguousAddressStopsNothing(t *testing.T) {
	for _, text := range []string{"agent=a&principal=", "agent=a&principal=+", "agent=&principal=p", "agent=a&agent=b", "agent=a&session=s", "agent=a&principal=p&delegation=d"} {
		query, err := url.ParseQuery(text)
		require.NoError(t, err)
		_, err = stopTargetOf(query)
		require.Error(t, err, text)
	}
}

func TestAStopFormNamesThePreviewedTarget(t *testing.T) {
	want := stopTarget{Agent: "a", Principal: "user+tag&x#y@example.com"}
	address, err := url.Parse(want.Path())
	require.NoError(t, err)
	got, err := stopTargetOf(address.Query())
	require.NoError(t, err)
	require.Equal(t, want, got)
}
