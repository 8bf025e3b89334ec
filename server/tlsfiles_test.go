package server

import (
	"crypto/tls"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/internal/tlsfiles"
	"github.com/deputy-id/deputy/test/testcert"
)

func write(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

// tlsNode has the parts of a server that follow files.
func tlsNode() *Server {
	s := &Server{logger: slog.New(slog.DiscardHandler), registry: prometheus.NewRegistry(), clock: time.Now}
	s.tls = tlsfiles.Watcher{Logger: s.logger, Registerer: s.registry, Clock: s.clock}
	return s
}

func TestOutboundRequestsTrustTheAuthoritiesThatTheFileHoldsNow(t *testing.T) {
	s := tlsNode()
	site := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "{}")
	}))
	site.Config.ErrorLog = log.New(io.Discard, "", 0) // of handshakes that fail, as they should
	site.StartTLS()
	t.Cleanup(site.Close)
	file := filepath.Join(t.TempDir(), "ca.pem")
	write(t, file, testcert.New(t).PEM())
	s.config.Outbound = OutboundConfig{Allow: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, CAFile: file}
	require.NoError(t, s.openOutbound())
	t.Cleanup(s.outbound.Close)

	_, err := s.outbound.GetJSON(t.Context(), site.URL)
	require.ErrorContains(t, err, "certificate")
	write(t, file, testcert.Encode(site.Certificate()))
	s.Reload()
	_, err = s.outbound.GetJSON(t.Context(), site.URL)
	require.NoError(t, err)
}

func TestAuditSinkShowsItsRenewedCertificate(t *testing.T) {
	s := tlsNode()
	ca := testcert.New(t)
	certificate, private := ca.Sign(t, "siem", time.Now().Add(time.Hour))
	receiver, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{certificate.Raw}, PrivateKey: private}},
		ClientAuth:   tls.RequireAnyClientCert, MinVersion: tls.VersionTLS12,
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = receiver.Close() })

	dir := t.TempDir()
	config := AuditSinkConfig{
		Name: "siem", Type: sinkSyslog, Address: receiver.Addr().String(), TLS: true,
		CAFile: filepath.Join(dir, "ca.pem"), CertFile: filepath.Join(dir, "tls.crt"), KeyFile: filepath.Join(dir, "tls.key"),
	}
	write(t, config.CAFile, ca.PEM())
	renew := func(name string) {
		chain, key := ca.Pair(t, name, time.Now().Add(time.Hour))
		write(t, config.CertFile, chain)
		write(t, config.KeyFile, key)
	}
	renew("old")
	sink, err := config.open(s)
	require.NoError(t, err)
	for _, name := range []string{"old", "new"} {
		renew(name)
		s.Reload()
		shown := make(chan string, 1)
		go func() {
			conn, err := receiver.Accept()
			if err != nil {
				shown <- err.Error()
				return
			}
			defer conn.Close()
			if _, err := conn.Read(make([]byte, 1)); err != nil {
				shown <- err.Error()
				return
			}
			shown <- conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Subject.CommonName
		}()
		require.NoError(t, sink.Deliver(t.Context(), []audit.Line{{Sequence: 1, Node: "n1", JSON: []byte("{}")}}))
		require.Equal(t, name, <-shown)
		require.NoError(t, sink.Close(t.Context()))
	}
}
