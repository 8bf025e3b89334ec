package textfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASecretIsReadAsSavedOrTheErrorNamesTheCause(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for content, cause := range map[string]string{
		"kä": "", "\ufeffkä \r\n": "", "\xff\xfek\x00\xe4\x00\r\x00\n\x00": "", "\xfe\xff\x00k\x00\xe4": "",
		"k\xe4": "line 1 is not UTF-8", "k\x00a\x00": "UTF-16", "\xff\xfek": "damaged", "\n": "is empty", "a\nb": "several lines",
		strings.Repeat("x", maxSecret+1): "exceeds",
	} {
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		secret, err := Secret(path)
		if cause != "" {
			require.ErrorContains(t, err, cause)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, "kä", secret)
	}
}
