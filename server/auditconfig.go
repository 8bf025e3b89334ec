package server

import (
	"context"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/audit"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/tlsfiles"
	"github.com/deputy-id/deputy/outbound"
)

// AuditConfig is how this node keeps the record of every decision.
type AuditConfig struct {
	// Sync is when a record is safe from a power cut: batched, within 50 ms, or always, before the answer. From kill -9 it
	// is safe in either.
	Sync string `yaml:"sync"`
	// Full is what happens where a record can't be written in time: block, no record, no token; or drop-and-count.
	Full string `yaml:"full"`

	SegmentMiB        int `yaml:"segment_mib"`        // size of a file
	RetentionDays     int `yaml:"retention_days"`     // how long records are kept
	RetentionMiB      int `yaml:"retention_mib"`      // and how much of them, at most
	CheckpointSeconds int `yaml:"checkpoint_seconds"` // the longest time that a record stays unsigned

	// Introspections says which are recorded: tools, those that name the tool for whose call they are asked; all; none.
	Introspections string `yaml:"introspections"`

	Sinks []AuditSinkConfig `yaml:"sinks"` // where records go besides
}

// AuditSinkConfig is one place that records are sent to.
type AuditSinkConfig struct {
	Name    string `yaml:"name"` // names its cursor and its metrics
	Type    string `yaml:"type"` // file, stdout, syslog or webhook
	FromNow bool   `yaml:"from_now"`
	Batch   int    `yaml:"batch"` // the most records sent at once; 0: 500

	Path string `yaml:"path"` // of a file

	Address  string `yaml:"address"`   // of syslog: host:port, TCP
	TLS      bool   `yaml:"tls"`       // RFC 5425
	CAFile   string `yaml:"ca_file"`   // PEM of authorities that certify the receiver; the system's by default
	CertFile string `yaml:"cert_file"` // to show to the receiver
	KeyFile  string `yaml:"key_file"`
	Facility int    `yaml:"facility"` // 0: 13, log audit
	App      string `yaml:"app"`      // "": deputy
	PEN      int    `yaml:"enterprise_number"`

	URL        string `yaml:"url"`         // of a webhook
	SecretFile string `yaml:"secret_file"` // its secret, at least 32 characters
}

// Kinds of sinks.
const (
	sinkFile    = "file"
	sinkStdout  = "stdout"
	sinkSyslog  = "syslog"
	sinkWebhook = "webhook"
)

const (
	auditBatched = "batched"

	defaultAuditSegmentMiB    = 64
	defaultAuditRetentionDays = 90
	defaultAuditRetentionMiB  = 10 << 10
	maxAuditSegmentMiB        = 1 << 10
	maxAuditRetentionDays     = 36500
	maxAuditRetentionMiB      = 1 << 24
	maxAuditCheckpointSeconds = 3600
	maxAuditSinks             = 16
)

func defaultAudit() AuditConfig {
	return AuditConfig{
		Sync: auditBatched, Full: string(audit.FullBlock), SegmentMiB: defaultAuditSegmentMiB, RetentionDays: defaultAuditRetentionDays,
		RetentionMiB: defaultAuditRetentionMiB, CheckpointSeconds: 1, Introspections: string(api.IntrospectionsTools),
	}
}

// validate reports everything that is wrong, each with the key's name.
func (c *AuditConfig) validate(bad func(key, format string, args ...any)) {
	if c.Sync != auditBatched && c.Sync != string(audit.SyncAlways) {
		bad("audit.sync", "is %q; it must be %s or %s", c.Sync, auditBatched, audit.SyncAlways)
	}
	if c.Full != string(audit.FullBlock) && c.Full != string(audit.FullDropAndCount) {
		bad("audit.full", "is %q; it must be %s or %s", c.Full, audit.FullBlock, audit.FullDropAndCount)
	}
	between := func(key string, n, least, most int) {
		if n < least || n > most {
			bad("audit."+key, "is %d; it must be between %d and %d", n, least, most)
		}
	}
	between("segment_mib", c.SegmentMiB, 1, maxAuditSegmentMiB)
	between("retention_days", c.RetentionDays, 1, maxAuditRetentionDays)
	between("retention_mib", c.RetentionMiB, max(1, c.SegmentMiB), maxAuditRetentionMiB)
	between("checkpoint_seconds", c.CheckpointSeconds, 1, maxAuditCheckpointSeconds)
	switch api.Introspections(c.Introspections) {
	case api.IntrospectionsAll, api.IntrospectionsTools, api.IntrospectionsNone:
	default:
		bad("audit.introspections", "is %q; it must be %s, %s or %s", c.Introspections, api.IntrospectionsTools, api.IntrospectionsAll, api.IntrospectionsNone)
	}
	if len(c.Sinks) > maxAuditSinks {
		bad("audit.sinks", "has %d entries; at most %d are allowed", len(c.Sinks), maxAuditSinks)
	}
	names := map[string]bool{}
	for i := range c.Sinks {
		s := &c.Sinks[i]
		in := func(key, format string, args ...any) { bad(fmt.Sprintf("audit.sinks/%d/%s", i, key), format, args...) }
		if err := identity.ValidName(s.Name); err != nil {
			in("name", "%v", err)
		}
		if names[s.Name] {
			in("name", "is %q, as that of another sink", s.Name)
		}
		names[s.Name] = true
		s.validate(in)
	}
}

func (s *AuditSinkConfig) validate(bad func(key, format string, args ...any)) {
	if s.Batch < 0 || s.Batch > 10_000 {
		bad("batch", "is %d; it must be between 0, for the default, and 10000", s.Batch)
	}
	switch s.Type {
	case sinkFile:
		if s.Path == "" {
			bad("path", "is missing; name the file that records are appended to")
		}
	case sinkStdout:
	case sinkSyslog:
		if _, _, err := net.SplitHostPort(s.Address); err != nil {
			bad("address", "%q is not host:port", s.Address)
		}
		if (s.CertFile == "") != (s.KeyFile == "") {
			bad("cert_file", "and key_file go together")
		}
		if !s.TLS && (s.CAFile != "" || s.CertFile != "") {
			bad("tls", "is false, and yet there is a certificate; set it to true")
		}
	case sinkWebhook:
		if s.URL == "" {
			bad("url", "is missing")
		}
		if s.SecretFile == "" {
			bad("secret_file", "is missing; put at least %d random characters into a file that only this process can read", outbound.MinSecret)
		}
	default:
		bad("type", "is %q; it must be %s, %s, %s or %s", s.Type, sinkFile, sinkStdout, sinkSyslog, sinkWebhook)
	}
}

// open makes the sink for a node.
func (s *AuditSinkConfig) open(server *Server) (audit.Sink, error) {
	switch s.Type {
	case sinkFile:
		return audit.NewFileSink(s.Path), nil
	case sinkStdout:
		return audit.NewWriterSink(os.Stdout), nil
	case sinkSyslog:
		o := audit.SyslogOptions{Address: s.Address, Facility: s.Facility, App: s.App, Enterprise: s.PEN}
		if s.TLS {
			files, err := server.tls.Open("audit.sinks/"+s.Name, tlsfiles.Paths{CA: s.CAFile, Cert: s.CertFile, Key: s.KeyFile})
			if err != nil {
				return nil, err
			}
			o.TLS = files.Config
		}
		return audit.NewSyslogSink(o)
	}
	secret, err := readSecret(s.SecretFile)
	if err != nil {
		return nil, fmt.Errorf("secret_file: %w", err)
	}
	return newWebhookSink(server.outbound, s.Name, s.URL, secret)
}

// newWebhookSink makes a sink that posts with the one client that may, signed as all webhooks are.
func newWebhookSink(client *outbound.Client, name, url string, secret outbound.Secret) (audit.Sink, error) {
	if err := client.CheckURL(url); err != nil {
		return nil, fmt.Errorf("url: %w", err)
	}
	target := outbound.Target{ID: name, URL: url, Secrets: []outbound.Secret{secret}}
	return audit.NewWebhookSink(func(ctx context.Context, id string, body []byte) error {
		return client.Deliver(ctx, target, outbound.Delivery{ID: id, Body: body})
	})
}

// auditOptions translates the configuration and makes the sinks.
func (s *Server) auditOptions() (audit.Options, error) {
	c := &s.config.Audit
	o := audit.Options{
		Sync: audit.SyncBackground, Full: audit.Full(c.Full), SegmentBytes: int64(c.SegmentMiB) * mebibyte,
		RetainAge: time.Duration(c.RetentionDays) * 24 * time.Hour, RetainBytes: int64(c.RetentionMiB) * mebibyte,
		CheckpointEvery: time.Duration(c.CheckpointSeconds) * time.Second,
	}
	if c.Sync == string(audit.SyncAlways) {
		o.Sync = audit.SyncAlways
	}
	for i, config := range c.Sinks {
		sink, err := config.open(s)
		if err != nil {
			return o, fmt.Errorf("audit.sinks/%d: %w", i, err)
		}
		o.Sinks = append(o.Sinks, audit.SinkOptions{Name: config.Name, Sink: sink, Batch: config.Batch, FromNow: config.FromNow})
	}
	return o, nil
}
