// Package testcert issues TLS certificates for servers and clients in tests.
package testcert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Authority signs the certificates of a test.
type Authority struct {
	Certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// New makes an authority that is valid for an hour.
func New(t *testing.T) *Authority {
	t.Helper()
	a := &Authority{}
	a.Certificate, a.key = a.Sign(t, "authority", time.Now().Add(time.Hour))
	return a
}

// Sign makes a certificate for loopback. The first one of an authority is its own.
func (a *Authority) Sign(t *testing.T, name string, expires time.Time) (*x509.Certificate, *ecdsa.PrivateKey) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, NotAfter: expires,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, BasicConstraintsValid: true, IsCA: a.Certificate == nil,
	}
	parent, signer := a.Certificate, a.key
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	require.NoError(t, err)
	certificate, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return certificate, key
}

// PEM returns the authority's own certificate.
func (a *Authority) PEM() string { return Encode(a.Certificate) }

// Pair returns the texts of a chain and of its key.
func (a *Authority) Pair(t *testing.T, name string, expires time.Time) (chain, key string) {
	t.Helper()
	certificate, private := a.Sign(t, name, expires)
	der, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	return Encode(certificate) + a.PEM(), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

// Encode writes a certificate as PEM.
func Encode(c *x509.Certificate) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
}
