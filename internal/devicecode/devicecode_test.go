package devicecode

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func issued() (Keys, Code, time.Time) {
	keys, now := Keys{[]byte("key")}, time.Date(2026, 4, 17, 8, 0, 59, 0, time.UTC)
	return keys, keys.Issue([9]byte{0, 1, 200, 13, 24, 5, 16, 27, 31}, now), now
}

func TestCodesLastTenMinutesDespiteSkewAndANewKey(t *testing.T) {
	keys, code, now := issued()
	keys = append(Keys{[]byte("newer")}, keys...)
	for age, want := range map[time.Duration]error{-time.Minute: nil, 0: nil, 10 * time.Minute: nil, Lifetime: ErrExpired} {
		_, err := keys.ParseUser(code.User, now.Add(age))
		require.Equal(t, want, err, age)
	}
	parsed, err := keys.ParseDevice(code.Device)
	require.NoError(t, err)
	require.Equal(t, code, parsed)
	_, err = keys.ParseUser(code.User, now.Add(32*time.Minute))
	require.Equal(t, ErrInvalid, err)
}

func TestSpellingIsForgivenAndTyposAreNot(t *testing.T) {
	keys, code, now := issued()
	got, err := keys.ParseUser(strings.NewReplacer("-", " ", "0", "o", "1", "l").Replace(strings.ToLower(code.User)), now)
	require.NoError(t, err)
	require.Equal(t, Code{User: code.User, Expires: code.Expires}, got)

	for i := range code.User {
		for _, wrong := range alphabet + "-Ué" {
			if typed := code.User[:i] + string(wrong) + code.User[i+1:]; typed != code.User {
				_, err := keys.ParseUser(typed, now)
				require.Error(t, err, typed)
			}
		}
	}
}

func TestDeviceCodeNeedsTheClustersKey(t *testing.T) {
	keys, code, now := issued()
	other := keys.Issue([9]byte{7}, now)
	foreign := Keys{[]byte("other")}.Issue([9]byte{7}, now)
	for _, device := range []string{"", code.User, code.Device + "A", foreign.Device, strings.Replace(other.Device, other.User, code.User, 1)} {
		_, err := keys.ParseDevice(device)
		require.Equal(t, ErrInvalid, err, device)
	}
}
