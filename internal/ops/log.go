package ops

import (
	"io"
	"log/slog"

	"github.com/deputy-id/deputy/identity"
)

// LogConfig selects the level and format of the log.
type LogConfig struct {
	Level  slog.Level `yaml:"level"`  // debug, info, warn, error
	Format string     `yaml:"format"` // text or json
}

// Logger makes a logger that removes secrets.
func (c LogConfig) Logger(w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: c.Level, ReplaceAttr: redactAttr}
	if c.Format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// redactAttr keeps secrets out of the log that were sent in the wrong place and are quoted by an error.
func redactAttr(_ []string, a slog.Attr) slog.Attr {
	switch a.Value.Kind() {
	case slog.KindString, slog.KindAny:
		if clean, found := identity.Redact(a.Value.String()); found {
			a.Value = slog.StringValue(clean)
		}
	}
	return a
}
