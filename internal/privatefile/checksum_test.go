package privatefile

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChecksumCoversEveryByteAfterItsLabel(t *testing.T) {
	plain := []byte(`{"index":7}`)
	require.NoError(t, Verify(plain))
	for label, summed := range map[string][]byte{jsonLabel: SumJSON(plain), pemLabel: SumPEM(plain)} {
		require.NoError(t, Verify(summed))
		for at := len(label); at < len(summed); at++ {
			changed := bytes.Clone(summed)
			changed[at] ^= 0x20
			require.ErrorIs(t, Verify(changed), ErrChecksum)
			require.ErrorIs(t, Verify(summed[:at]), ErrChecksum)
		}
	}
}
