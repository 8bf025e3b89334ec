package server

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
)

const (
	// tlsPoll is how often the files are read. Most have a few kB.
	tlsPoll = time.Second

	maxTLSFile = 8 << 20 // a system's bundle of authorities has 250 kB
)

// tlsPaths name the files that a TLS configuration is made of; "" is none.
type tlsPaths struct {
	ca        string // PEM of authorities that certify the other side
	cert, key string // PEM of what this node shows; both or none
	system    bool   // the system's authorities count as well
}

// tlsFiles is a TLS configuration that follows its files, as certificates are renewed while the node runs. A new connection
// uses what the files held last; one that is open goes on.
type tlsFiles struct {
	setting string // of the configuration file, for the log and the metric
	paths   tlsPaths
	logger  *slog.Logger
	current atomic.Pointer[tls.Config]

	mu     sync.Mutex
	seen   tlsTexts // at the last look
	judged tlsTexts // those that were last taken or refused
	expiry expiryWarning
}

// tlsTexts is what the files hold.
type tlsTexts struct {
	ca, cert, key string
	failure       string // why they can't be read
}

// openTLS reads the files for the first time. From then on the server watches them.
func (s *Server) openTLS(setting string, paths tlsPaths) (*tlsFiles, error) {
	f := &tlsFiles{setting: setting, paths: paths, logger: s.logger.With("component", "tls", "setting", setting)}
	f.judged = f.read()
	config, err := f.parse(&f.judged)
	if err != nil {
		return nil, err
	}
	f.current.Store(config)
	if paths.cert != "" {
		f.exposeExpiry(s.registry)
	}
	s.tlsFiles = append(s.tlsFiles, f)
	return f, nil
}

// watchTLS follows all files until ctx ends.
func (s *Server) watchTLS(ctx context.Context) error {
	ticker := time.NewTicker(tlsPoll)
	defer ticker.Stop()
	for {
		for _, f := range s.tlsFiles {
			f.look(false)
			f.warn(s.clock())
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// Reload reads the files of certificates, keys and authorities now. Where they can't be used, the log says why, and the node
// goes on with what it has.
func (s *Server) Reload() {
	s.logger.Info("reading certificates again; other settings take effect when the node starts", "settings", len(s.tlsFiles))
	for _, f := range s.tlsFiles {
		f.look(true)
		f.warn(s.clock())
	}
}

// config is for one connection. It must not be modified.
func (f *tlsFiles) config() *tls.Config { return f.current.Load() }

// look reads the files, and takes what has changed once it is the same in two looks: a file may be half written, and a
// certificate is replaced before or after its key. With atOnce it doesn't wait for that.
func (f *tlsFiles) look(atOnce bool) {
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
		f.logger.Error("the files can't be used, so the node goes on with what they held before", "error", err)
		return
	}
	f.current.Store(config)
	f.expiry = expiryWarning{}
	if f.paths.cert == "" {
		f.logger.Info("new connections trust the authorities that the file holds now")
		return
	}
	leaf := config.Certificates[0].Leaf
	f.logger.Info("new connections use the certificate that the files hold now", "serial", leaf.SerialNumber.Text(16), "expires", leaf.NotAfter)
}

func (f *tlsFiles) read() (t tlsTexts) {
	var failures [3]error
	t.ca, failures[0] = f.readFile(f.paths.ca)
	t.cert, failures[1] = f.readFile(f.paths.cert)
	t.key, failures[2] = f.readFile(f.paths.key)
	if err := errors.Join(failures[:]...); err != nil {
		t.failure = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	return t
}

func (f *tlsFiles) readFile(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	// A pipe gives its text once, and would block a second open.
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() && f.config() != nil {
		return "", fmt.Errorf("%s is not a regular file, so it can be read only when the node starts", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxTLSFile+1))
	if err == nil && len(text) > maxTLSFile {
		err = fmt.Errorf("%s has more than %d MiB; is it the right file?", path, maxTLSFile/mebibyte)
	}
	return string(text), err
}

func (f *tlsFiles) parse(t *tlsTexts) (*tls.Config, error) {
	if t.failure != "" {
		return nil, errors.New(t.failure)
	}
	// A chain that lacks its end still makes a pair. When the node starts there is nothing better to go on with.
	if f.config() != nil {
		for path, text := range map[string]string{f.paths.ca: t.ca, f.paths.cert: t.cert} {
			if isCut([]byte(text)) {
				return nil, fmt.Errorf("%s ends in the middle of a certificate; write it anew", path)
			}
		}
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.paths.ca != "" {
		config.RootCAs = x509.NewCertPool()
		if system, err := x509.SystemCertPool(); err == nil && f.paths.system {
			config.RootCAs = system
		}
		if !config.RootCAs.AppendCertsFromPEM([]byte(t.ca)) {
			return nil, fmt.Errorf("%s holds no certificate in PEM", f.paths.ca)
		}
	}
	if f.paths.cert != "" {
		pair, err := tls.X509KeyPair([]byte(t.cert), []byte(t.key))
		if err != nil {
			return nil, fmt.Errorf("the certificate %s with the key %s: %w", f.paths.cert, f.paths.key, err)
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

// tlsListener speaks TLS on each connection by what the files held when it came. As every certificate has a configuration of its
// own, no ticket of a session outlives the certificate that the client has checked for it.
type tlsListener struct {
	net.Listener
	files *tlsFiles
}

func (l tlsListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return tls.Server(conn, l.files.config()), nil
}
