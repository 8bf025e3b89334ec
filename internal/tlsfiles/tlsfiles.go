// Package tlsfiles keeps TLS configurations current, so that nodes and gateways use renewed certificates without a restart.
package tlsfiles

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	// pollInterval is how often the files are read. Most have a few kB.
	pollInterval = time.Second

	maxFile = 8 << 20 // a system's bundle of authorities has 250 kB
)

// Paths name the files that a TLS configuration is made of; "" is none.
type Paths struct {
	CA        string // PEM of authorities that certify the other side
	Cert, Key string // PEM of what this process shows; both or none
	System    bool   // the system's authorities count as well
}

// Files is a TLS configuration that follows its files, as certificates are renewed while the process runs. A new connection
// uses what the files held last; one that is open goes on.
type Files struct {
	setting string // of the configuration file, for the log and the metric
	paths   Paths
	logger  *slog.Logger
	current atomic.Pointer[tls.Config]

	mu     sync.Mutex
	seen   contents // at the last look
	judged contents // those that were last taken or refused
	expiry expiryWarning
}

// contents is what the files hold.
type contents struct {
	ca, cert, key string
	failure       string // why they can't be read
}

// Watcher follows the files of one process. All fields are required. Open all files before Run.
type Watcher struct {
	Logger     *slog.Logger
	Registerer prometheus.Registerer
	Clock      func() time.Time

	files []*Files
}

// Open reads the files for the first time. From then on Run watches them.
func (s *Watcher) Open(setting string, paths Paths) (*Files, error) {
	f := &Files{setting: setting, paths: paths, logger: s.Logger.With("component", "tls", "setting", setting)}
	f.judged = f.read()
	config, err := f.parse(&f.judged)
	if err != nil {
		return nil, err
	}
	f.current.Store(config)
	if paths.Cert != "" {
		f.exposeExpiry(s.Registerer)
	}
	s.files = append(s.files, f)
	return f, nil
}

// Run follows all files until ctx ends.
func (s *Watcher) Run(ctx context.Context) error {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		for _, f := range s.files {
			f.look(false)
			f.warn(s.Clock())
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// Reload reads the files of certificates, keys and authorities now. Where they can't be used, the log says why, and the process
// goes on with what it has.
func (s *Watcher) Reload() {
	s.Logger.Info("reading certificates again; other settings take effect when the process starts", "settings", len(s.files))
	for _, f := range s.files {
		f.look(true)
		f.warn(s.Clock())
	}
}

// Config is for one connection. It must not be modified.
func (f *Files) Config() *tls.Config { return f.current.Load() }

// look reads the files, and takes what has changed once it is the same in two looks: a file may be half written, and a
// certificate is replaced before or after its key. With atOnce it doesn't wait for that.
func (f *Files) look(atOnce bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	texts := f.read()
	settled := texts == f.seen
	f.seen = texts
	if !atOnce && (!settled || texts == f.judged) {
		return
	}
	f.judged = texts
	config, err := f.parse(&texts)
	if err != nil {
		f.logger.Error("the files can't be used, so the process goes on with what they held before", "error", err)
		return
	}
	f.current.Store(config)
	f.expiry = expiryWarning{}
	if f.paths.Cert == "" {
		f.logger.Info("new connections trust the authorities that the file holds now")
		return
	}
	leaf := config.Certificates[0].Leaf
	f.logger.Info("new connections use the certificate that the files hold now", "serial", leaf.SerialNumber.Text(16), "expires", leaf.NotAfter)
}

func (f *Files) read() (t contents) {
	var failures [3]error
	t.ca, failures[0] = f.readFile(f.paths.CA)
	t.cert, failures[1] = f.readFile(f.paths.Cert)
	t.key, failures[2] = f.readFile(f.paths.Key)
	if err := errors.Join(failures[:]...); err != nil {
		t.failure = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	return t
}

func (f *Files) readFile(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	// A pipe gives its text once, and would block a second open.
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() && f.Config() != nil {
		return "", fmt.Errorf("%s is not a regular file, so it can be read only when the process starts", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if err == nil && len(text) > maxFile {
		err = fmt.Errorf("%s has more than %d MiB; is it the right file?", path, maxFile>>20)
	}
	return string(text), err
}

func (f *Files) parse(t *contents) (*tls.Config, error) {
	if t.failure != "" {
		return nil, errors.New(t.failure)
	}
	// A chain that lacks its end still makes a pair. When the process starts there is nothing better to go on with.
	if f.Config() != nil {
		for path, text := range map[string]string{f.paths.CA: t.ca, f.paths.Cert: t.cert} {
			if isCut([]byte(text)) {
				return nil, fmt.Errorf("%s ends in the middle of a certificate; write it anew", path)
			}
		}
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.paths.CA != "" {
		config.RootCAs = x509.NewCertPool()
		if system, err := x509.SystemCertPool(); err == nil && f.paths.System {
			config.RootCAs = system
		}
		if !config.RootCAs.AppendCertsFromPEM([]byte(t.ca)) {
			return nil, fmt.Errorf("%s holds no certificate in PEM", f.paths.CA)
		}
	}
	if f.paths.Cert != "" {
		pair, err := tls.X509KeyPair([]byte(t.cert), []byte(t.key))
		if err != nil {
			return nil, fmt.Errorf("the certificate %s with the key %s: %w", f.paths.Cert, f.paths.Key, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// isCut reports whether text ends within a block of PEM.
func isCut(text []byte) bool {
	const begin = "-----BEGIN "
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(text) {
		text = rest
	}
	text = bytes.TrimSpace(text)
	last := string(text[bytes.LastIndexByte(text, '\n')+1:])
	return bytes.Contains(text, []byte(begin)) || last != "" && strings.HasPrefix(begin, last)
}

// Listener adds TLS to a listener.
func (f *Files) Listener(tcp net.Listener) net.Listener { return listener{tcp, f} }

// listener speaks TLS on each connection by what the files held when it came. As every certificate has a configuration of its
// own, no ticket of a session outlives the certificate that the client has checked for it.
type listener struct {
	net.Listener
	files *Files
}

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tls.Server(conn, l.files.Config()), nil
}
