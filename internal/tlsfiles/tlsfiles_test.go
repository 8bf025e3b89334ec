package tlsfiles

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/testcert"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func newWatcher() (s *Watcher, logged *bytes.Buffer) {
	logged = &bytes.Buffer{}
	return &Watcher{Logger: slog.New(slog.NewTextHandler(logged, nil)), Registerer: prometheus.NewRegistry(), Clock: time.Now}, logged
}

// followed writes a pair and follows it.
func followed(t *testing.T, s *Watcher, chain, key string) (*Files, Paths) {
	t.Helper()
	dir := t.TempDir()
	paths := Paths{Cert: filepath.Join(dir, "tls.crt"), Key: filepath.Join(dir, "tls.key")}
	write(t, paths.Cert, chain)
	write(t, paths.Key, key)
	f, err := s.Open("public.tls_cert", paths)
	require.NoError(t, err)
	return f, paths
}

// inUse is the chain that new connections are shown.
func (f *Files) inUse() (chain string) {
	for _, der := range f.Config().Certificates[0].Certificate {
		chain += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	return chain
}

func TestNewConnectionsGetTheRenewedCertificateAndOpenOnesGoOn(t *testing.T) {
	s, _ := newWatcher()
	ca := testcert.New(t)
	oldChain, oldKey := ca.Pair(t, "old", time.Now().Add(time.Hour))
	f, paths := followed(t, s, oldChain, oldKey)
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	echo := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Minute}
	go func() { _ = echo.Serve(f.Listener(tcp)) }()
	t.Cleanup(func() { _ = echo.Close() })

	roots := x509.NewCertPool()
	roots.AddCert(ca.Certificate)
	config := &tls.Config{RootCAs: roots, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	ask := func(c *tls.Conn) string {
		_, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		require.NoError(t, err)
		answer := make([]byte, 1<<10)
		n, err := c.Read(answer)
		require.NoError(t, err)
		require.Contains(t, string(answer[:n]), "200 OK")
		return c.ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	dial := func() *tls.Conn {
		c, err := tls.Dial("tcp", tcp.Addr().String(), config)
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	open := dial()
	require.Equal(t, "old", ask(open))
	again := dial()
	require.Equal(t, "old", ask(again))
	require.True(t, again.ConnectionState().DidResume)

	chain, key := ca.Pair(t, "new", time.Now().Add(time.Hour))
	write(t, paths.Cert, chain)
	write(t, paths.Key, key)
	s.Reload()
	require.Equal(t, "new", ask(dial()), "though the client has a ticket")
	require.Equal(t, "old", ask(open))
}

// Whatever is in the files while they are written one after the other, a client gets one whole chain or the other.
func TestHalfWrittenPairIsNeverServed(t *testing.T) {
	s, logged := newWatcher()
	ca := testcert.New(t)
	oldChain, oldKey := ca.Pair(t, "old", time.Now().Add(time.Hour))
	f, paths := followed(t, s, oldChain, oldKey)
	chain, key := ca.Pair(t, "new", time.Now().Add(time.Hour))

	write(t, paths.Key, key)
	s.Reload()
	require.Equal(t, oldChain, f.inUse())
	require.Contains(t, logged.String(), "private key does not match public key")
	require.Contains(t, logged.String(), paths.Cert)
	leaf := strings.Index(chain, "-----END CERTIFICATE-----") + len("-----END CERTIFICATE-----")
	for n := range len(chain) - 1 {
		write(t, paths.Cert, chain[:n])
		f.look(false)
		if n < leaf || n > leaf+1 { // a leaf alone is a whole file: only the next look tells that it was not
			f.look(true)
		}
		require.Equal(t, oldChain, f.inUse(), "after %d bytes", n)
	}
	require.Contains(t, logged.String(), "ends in the middle of a certificate")
	write(t, paths.Cert, chain)
	f.look(false)
	require.Equal(t, oldChain, f.inUse(), "it may be written still")
	f.look(false)
	require.Equal(t, chain, f.inUse())
}

// Kubernetes replaces all files of a secret by moving one link.
func TestSecretBehindLinksIsFollowed(t *testing.T) {
	s, _ := newWatcher()
	ca := testcert.New(t)
	dir := t.TempDir()
	release := func(name string) (chain string) {
		chain, key := ca.Pair(t, name, time.Now().Add(time.Hour))
		require.NoError(t, os.Mkdir(filepath.Join(dir, name), 0o700))
		write(t, filepath.Join(dir, name, "tls.crt"), chain)
		write(t, filepath.Join(dir, name, "tls.key"), key)
		require.NoError(t, os.Symlink(name, filepath.Join(dir, "..data_tmp")))
		require.NoError(t, os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
		return chain
	}
	first := release("..1")
	paths := Paths{Cert: filepath.Join(dir, "tls.crt"), Key: filepath.Join(dir, "tls.key")}
	require.NoError(t, os.Symlink("..data/tls.crt", paths.Cert))
	require.NoError(t, os.Symlink("..data/tls.key", paths.Key))
	f, err := s.Open("public.tls_cert", paths)
	require.NoError(t, err)
	require.Equal(t, first, f.inUse())

	second := release("..2")
	require.NoError(t, os.RemoveAll(filepath.Join(dir, "..1")))
	f.look(false)
	f.look(false)
	require.Equal(t, second, f.inUse())
}

func TestFilesThatCannotBeUsedAreLoggedOnceAndAgainOnRequest(t *testing.T) {
	s, logged := newWatcher()
	chain, key := testcert.New(t).Pair(t, "old", time.Now().Add(time.Hour))
	f, paths := followed(t, s, chain, key)
	for says, spoil := range map[string]func(){
		"no such file":                      func() {},
		"not a regular file":                func() { require.NoError(t, os.Mkdir(paths.Cert, 0o700)) },
		"has more than 8 MiB":               func() { write(t, paths.Cert, strings.Repeat("\n", maxFile+1)) },
		"PEM inputs may have been switched": func() { write(t, paths.Cert, key) },
	} {
		require.NoError(t, os.RemoveAll(paths.Cert))
		spoil()
		logged.Reset()
		for range 5 {
			f.look(false)
		}
		require.Equal(t, 1, strings.Count(logged.String(), says), "%s: %s", says, logged)
		s.Reload()
		require.Equal(t, 2, strings.Count(logged.String(), says), "%s: %s", says, logged)
		require.NotContains(t, logged.String(), "PRIVATE KEY")
		require.Equal(t, chain, f.inUse())
	}
	require.NoError(t, os.RemoveAll(paths.Cert))
	write(t, paths.Cert, chain)
	f.look(false)
	f.look(false)
	require.Contains(t, logged.String(), "new connections use the certificate")
}

func TestExpiryIsLoggedOnceADayAndExported(t *testing.T) {
	const day = 24 * time.Hour
	s, logged := newWatcher()
	ca := testcert.New(t)
	expires := time.Now().Add(90 * day).Truncate(time.Second)
	chain, key := ca.Pair(t, "old", expires)
	f, paths := followed(t, s, chain, key)
	exported := func() float64 {
		families, err := s.Registerer.(prometheus.Gatherer).Gather()
		require.NoError(t, err)
		require.Len(t, families, 1)
		require.Equal(t, "deputy_tls_certificate_expiry_timestamp_seconds", families[0].GetName())
		require.Equal(t, "public.tls_cert", families[0].GetMetric()[0].GetLabel()[0].GetValue())
		return families[0].GetMetric()[0].GetGauge().GetValue()
	}
	require.EqualValues(t, expires.Unix(), exported())
	require.Equal(t, map[string]time.Time{"public.tls_cert": expires.UTC()}, maps.Collect(s.Expiries))

	// said is what the log says from one time before the end to another, looked at every minute.
	said := func(from, to time.Duration) (soon, expired int) {
		logged.Reset()
		for left := from; left > to; left -= time.Minute {
			f.warn(expires.Add(-left))
		}
		return strings.Count(logged.String(), "expires soon"), strings.Count(logged.String(), "has expired")
	}
	soon, expired := said(90*day, 21*day)
	require.Zero(t, soon+expired)
	soon, expired = said(21*day, 18*day)
	require.Equal(t, []int{3, 0}, []int{soon, expired})
	require.Contains(t, logged.String(), "days_left=21")
	soon, expired = said(time.Hour, -2*day)
	require.Equal(t, []int{1, 2}, []int{soon, expired})

	expires = time.Now().Add(10 * day).Truncate(time.Second)
	chain, key = ca.Pair(t, "new", expires)
	write(t, paths.Cert, chain)
	write(t, paths.Key, key)
	s.Reload()
	require.EqualValues(t, expires.Unix(), exported())
	require.Contains(t, logged.String(), "days_left=9", "it is another certificate")
}

// A receiver that renews its certificate under another authority goes on getting what is sent to it.
