package upstream

import (
	"net/http"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/internal/textfile"
)

// secretAge is the longest time that a replaced secret stays in use.
const secretAge = time.Second

// Secret is a request header whose value follows a file.
type Secret struct {
	header, prefix, file string
	last                 atomic.Pointer[secretValue]
}

type secretValue struct {
	text string
	read time.Time
}

// OpenSecret checks that the file contains a secret. The header's value is prefix plus that secret.
func OpenSecret(header, prefix, file string) (*Secret, error) {
	s := &Secret{header: http.CanonicalHeaderKey(header), prefix: prefix, file: file}
	if _, err := s.value(); err != nil {
		return nil, err
	}
	return s, nil
}

// value fails if the file is unreadable, so deleting the file withdraws the secret.
func (s *Secret) value() (string, error) {
	if s == nil {
		return "", nil
	}
	if last := s.last.Load(); last != nil && time.Since(last.read) < secretAge {
		return last.text, nil
	}
	text, err := textfile.Secret(s.file)
	if err != nil {
		return "", err
	}
	s.last.Store(&secretValue{s.prefix + text, time.Now()})
	return s.prefix + text, nil
}

// set runs last, so no header from the agent can replace or remove the secret.
func (s *Secret) set(h http.Header, value string) {
	if s != nil {
		h[s.header] = []string{value}
	}
}
