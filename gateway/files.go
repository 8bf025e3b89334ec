package gateway

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/deputy-id/deputy/gateway/upstream"
	"github.com/deputy-id/deputy/internal/textfile"
	"github.com/deputy-id/deputy/internal/tlsfiles"
)

// files contains everything that a configuration names by its path.
type files struct {
	token       string
	certificate *tlsfiles.Files // nil without TLS
	cluster     func() *tls.Config
	upstreams   []upstream.Options // by route, with the secret and the authorities
}

// Check validates a configuration and reads its files. It opens no connection and leaves the spool alone, so it can run
// beside a gateway.
func Check(c *Config) error {
	_, err := openFiles(c, &tlsfiles.Watcher{Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry(), Clock: time.Now})
	return err
}

func openFiles(c *Config, watcher *tlsfiles.Watcher) (*files, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	var f findings
	authorities := func(key, path string) func() *tls.Config {
		if path == "" {
			return nil
		}
		opened, err := watcher.Open(key, tlsfiles.Paths{CA: path})
		f.check(key, err)
		return opened.Config
	}
	all := &files{cluster: authorities("cluster.ca_file", c.Cluster.CAFile)}
	var err error
	if all.token, err = textfile.Secret(c.Cluster.TokenFile); err != nil {
		f.add("cluster.token_file", "%v; create the token with `deputy api-token create %s --role gateway --application %s`", err, c.Name, strings.Join(c.Applications(), ","))
	}
	if c.TLSCert != "" {
		all.certificate, err = watcher.Open("tls_cert", tlsfiles.Paths{Cert: c.TLSCert, Key: c.TLSKey})
		f.check("tls_cert", err)
	}
	for i, route := range c.Routes {
		o := upstream.Options{TLS: authorities(fmt.Sprintf("routes/%d.ca_file", i), route.CAFile)}
		if s := route.SecretHeader; s != nil {
			o.Secret, err = upstream.OpenSecret(s.Name, s.Prefix, s.File)
			f.check(fmt.Sprintf("routes/%d.secret_header.file", i), err)
		}
		all.upstreams = append(all.upstreams, o)
	}
	return all, errors.Join(f...)
}
