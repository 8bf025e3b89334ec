package main

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// A real process gets the signal. It answers with the certificate that is in its files, and ends in order when it is told to.
func TestNodeReadsItsCertificateAgainOnSIGHUPAndByItself(t *testing.T) {
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
	expires := time.Now().Truncate(time.Second)
	renew := func(serial int64) {
		expires = expires.Add(time.Hour)
		public, private, err := ed25519.GenerateKey(nil)
		require.NoError(t, err)
		template := &x509.Certificate{SerialNumber: big.NewInt(serial), NotAfter: expires}
		der, err := x509.CreateCertificate(nil, template, template, public, private)
		require.NoError(t, err)
		secret, err := x509.MarshalPKCS8PrivateKey(private)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
		require.NoError(t, os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), 0o600))
	}
	renew(1)
	config := filepath.Join(dir, "n1.yaml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `
node_id: n1
data_dir: %q
bootstrap: true
root_token_file: %q
public: {listen: "127.0.0.1:0", tls_cert: %q, tls_key: %q}
cluster: {listen: "127.0.0.1:0"}
gossip: {listen: "127.0.0.1:0"}
ops: {listen: "127.0.0.1:0"}
disk: {reserve_mib: 0}
log: {format: text}
`, filepath.Join(dir, "data"), filepath.Join(dir, "root"), cert, key), 0o600))

	logged := &lockedBuffer{}
	node := exec.CommandContext(t.Context(), os.Args[0], "server", "--config", config)
	node.Env = append(os.Environ(), asCommand+"=1")
	node.Stderr = logged
	require.NoError(t, node.Start())
	var address string
	eventually := func(what string, holds func() bool) {
		require.Eventually(t, holds, 30*time.Second, 10*time.Millisecond, "%s\n%s", what, logged)
	}
	eventually("the node serves", func() bool {
		if found := regexp.MustCompile(`msg=serving .*public=(\S+)`).FindStringSubmatch(logged.String()); found != nil {
			address = found[1]
		}
		return address != ""
	})
	served := func() int64 {
		c, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // it is looked at, not trusted
		require.NoError(t, err, logged)
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
	}
	require.EqualValues(t, 1, served())
	require.Contains(t, logged.String(), "the certificate expires soon")

	renew(2)
	require.NoError(t, node.Process.Signal(syscall.SIGHUP))
	eventually("SIGHUP is logged", func() bool { return strings.Contains(logged.String(), "reading certificates again") })
	eventually("the new certificate is served", func() bool { return served() == 2 })
	renew(3)
	eventually("the next one is served by itself", func() bool { return served() == 3 })

	root, err := os.ReadFile(filepath.Join(dir, "root"))
	require.NoError(t, err)
	c, err := client.New(client.Options{
		Addresses: []string{"https://" + address}, Token: strings.TrimSpace(string(root)),
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}, //nolint:gosec // the test's own node
	})
	require.NoError(t, err)
	status, err := c.Status(t.Context())
	require.NoError(t, err)
	require.Equal(t, &[]wire.Certificate{{Setting: "public.tls_cert", ExpiresAt: identity.InstantOf(expires)}}, status.Items[0].Certificates)

	require.NoError(t, node.Process.Signal(syscall.SIGTERM))
	require.NoError(t, node.Wait(), logged)
}
