package wire

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadableArgumentsHideNothing(t *testing.T) {
	for arguments, want := range map[string]string{
		"": "",
		"{\"to\":\"é\u202e\u009b\u200b\ufe01\U000e0041\\n\"}": "{\n" + `  "to": "é\u202e\u009b\u200b\ufe01\udb40\udc41\n"` + "\n}",
		"pay\x1b[2K\r1": `"pay\x1b[2K\r1"`,
	} {
		require.Equal(t, want, (&Approval{Arguments: arguments}).ReadableArguments())
	}
}
