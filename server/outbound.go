package server

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"

	"github.com/deputy-id/deputy/internal/tlsfiles"
	"github.com/deputy-id/deputy/outbound"
	"github.com/deputy-id/deputy/proofs"
)

// openOutbound makes the one client that speaks to addresses which were typed in, and the source of public keys on it.
func (s *Server) openOutbound() (err error) {
	o := outbound.Options{
		AllowPrivate: s.config.Outbound.Allow, AllowPlaintext: s.config.Outbound.AllowHTTP,
		UserAgent: "deputy/" + s.version, Clock: s.clock,
	}
	if file := s.config.Outbound.CAFile; file != "" {
		files, err := s.tls.Open("outbound.ca_file", tlsfiles.Paths{CA: file, System: true})
		if err != nil {
			return fmt.Errorf("outbound.ca_file: %w", err)
		}
		o.RootCAs = func() *x509.CertPool { return files.Config().RootCAs }
	}
	if s.dev {
		// An issuer to try things with runs on the same machine.
		loopback := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128")}
		o.AllowPrivate, o.AllowPlaintext = append(loopback, o.AllowPrivate...), append(loopback, o.AllowPlaintext...)
	}
	if s.outbound, err = outbound.New(o); err != nil {
		return fmt.Errorf("outbound: %w", err)
	}
	s.closers = append(s.closers, func() error {
		s.outbound.Close()
		return nil
	})
	s.remoteKeys, err = outbound.NewKeySource(outbound.KeySourceOptions[*proofs.Keys]{
		Client: s.outbound, Parse: proofs.ParsePublishedKeys, Clock: s.clock, Logger: s.logger, Registerer: s.registry,
	})
	if err != nil {
		return fmt.Errorf("outbound: %w", err)
	}
	return s.openWebhooks()
}

// openWebhooks makes the sender of events, and configures the receivers.
func (s *Server) openWebhooks() (err error) {
	s.webhooks, err = outbound.NewWebhooks(outbound.WebhooksOptions{Sender: s.outbound, Clock: s.clock, Logger: s.logger, Registerer: s.registry})
	if err != nil {
		return fmt.Errorf("outbound: %w", err)
	}
	targets := make([]outbound.Target, len(s.config.Approvals.Webhooks))
	for i, w := range s.config.Approvals.Webhooks {
		targets[i] = outbound.Target{ID: fmt.Sprintf("approvals-%d", i), URL: w.URL}
		s.approvalTargets = append(s.approvalTargets, targets[i].ID)
		for _, file := range []string{w.SecretFile, w.OldSecretFile} {
			if file == "" {
				continue
			}
			secret, err := readSecret(file)
			if err != nil {
				return fmt.Errorf("approvals.webhooks/%d: %w", i, err)
			}
			targets[i].Secrets = append(targets[i].Secrets, secret)
		}
	}
	if err := s.webhooks.Configure(targets); err != nil {
		return fmt.Errorf("approvals.webhooks: %w", err)
	}
	return nil
}

const maxSecretFile = 4 << 10

// readSecret reads a webhook's secret from its file, without surrounding space.
func readSecret(path string) (outbound.Secret, error) {
	if info, err := os.Stat(path); err == nil && info.Size() > maxSecretFile {
		return "", fmt.Errorf("%s has %d bytes; a secret has at most %d", path, info.Size(), maxSecretFile)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("reading the secret: %w", err)
	}
	if text = bytes.TrimSpace(text); len(text) < outbound.MinSecret {
		return "", fmt.Errorf("the secret in %s is too short; it needs at least %d characters", path, outbound.MinSecret)
	}
	return outbound.Secret(text), nil
}
