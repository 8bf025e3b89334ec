package tokens

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIntegersOfASignatureKeepTheirWidth(t *testing.T) {
	var padded, short [3]byte
	rest := takeInteger(padded[:], []byte{2, 4, 0, 0x80, 1, 2, 2, 2, 7, 8})
	require.Empty(t, takeInteger(short[:], rest))
	require.Equal(t, [3]byte{0x80, 1, 2}, padded)
	require.Equal(t, [3]byte{0, 7, 8}, short)
}
