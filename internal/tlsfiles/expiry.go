package tlsfiles

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

const (
	warnBeforeExpiry = 21 * 24 * time.Hour // enough to notice a renewal that fails, and to repair it
	warnAgainAfter   = 24 * time.Hour
)

// expiryWarning is what the log was last told of a certificate.
type expiryWarning struct {
	at      time.Time
	expired bool
}

func (f *Files) exposeExpiry(r prometheus.Registerer) {
	promauto.With(r).NewGaugeFunc(prometheus.GaugeOpts{
		Name:        "deputy_tls_certificate_expiry_timestamp_seconds",
		Help:        "When the certificate in use expires, as Unix time; the label names its setting.",
		ConstLabels: prometheus.Labels{"setting": f.setting},
	}, func() float64 { return float64(f.expires().Unix()) })
}

func (f *Files) expires() time.Time { return f.Config().Certificates[0].Leaf.NotAfter }

// warn logs once a day that the certificate expires soon, and that it has expired as soon as it has.
func (f *Files) warn(now time.Time) {
	if f.paths.Cert == "" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	expires := f.expires()
	expired := now.After(expires)
	if expires.Sub(now) > warnBeforeExpiry || expired == f.expiry.expired && now.Sub(f.expiry.at) < warnAgainAfter {
		return
	}
	f.expiry = expiryWarning{at: now, expired: expired}
	logger := f.logger.With("file", f.paths.Cert, "expires", expires)
	if expired {
		logger.Error("the certificate has expired, so that clients refuse it: replace the files; the process takes them without a restart")
		return
	}
	logger.Warn("the certificate expires soon: replace the files; the process takes them without a restart", "days_left", int(expires.Sub(now)/(24*time.Hour)))
}

// Expiries yields the setting and the expiry of each certificate in use.
func (s *Watcher) Expiries(yield func(setting string, expires time.Time) bool) {
	for _, f := range s.files {
		if f.paths.Cert != "" && !yield(f.setting, f.expires()) {
			return
		}
	}
}
