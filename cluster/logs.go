package cluster

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
)

// hclogBridge lets raft and autopilot log through slog. They call none of the methods that it leaves to the null logger.
type hclogBridge struct {
	hclog.Logger
	logger *slog.Logger
}

func newHclog(logger *slog.Logger, name string) hclog.Logger {
	return &hclogBridge{hclog.NewNullLogger(), logger.With("component", name)}
}

func (b *hclogBridge) log(to slog.Level, msg string, args ...any) {
	if slices.Contains(args, any(errParkedTooLong)) {
		to = slog.LevelDebug
	}
	if !b.logger.Enabled(context.Background(), to) {
		return
	}
	for i, arg := range args {
		if f, ok := arg.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
	}
	b.logger.Log(context.Background(), to, msg, args...)
}

func (b *hclogBridge) Debug(msg string, args ...any) { b.log(slog.LevelDebug, msg, args...) }
func (b *hclogBridge) Info(msg string, args ...any)  { b.log(slog.LevelInfo, msg, args...) }
func (b *hclogBridge) Warn(msg string, args ...any)  { b.log(slog.LevelWarn, msg, args...) }
func (b *hclogBridge) Error(msg string, args ...any) { b.log(slog.LevelError, msg, args...) }

func (b *hclogBridge) With(args ...any) hclog.Logger {
	return &hclogBridge{b.Logger, b.logger.With(args...)}
}

// Named keeps the component of the outermost name: slog has no hierarchy of loggers.
func (b *hclogBridge) Named(string) hclog.Logger { return b }

// lineWriter reads the lines of a standard logger, such as memberlist's "[WARN] memberlist: …".
type lineWriter struct{ logger *slog.Logger }

var linePrefixes = [...]struct {
	prefix string
	level  slog.Level
}{
	{"[TRACE] ", slog.LevelDebug - 4},
	{"[DEBUG] ", slog.LevelDebug},
	{"[INFO] ", slog.LevelInfo},
	{"[WARN] ", slog.LevelWarn},
	{"[ERR] ", slog.LevelError},
	{"[ERROR] ", slog.LevelError},
}

func (w *lineWriter) Write(line []byte) (int, error) {
	text, level := string(bytes.TrimRight(line, "\n")), slog.LevelInfo
	for _, p := range linePrefixes {
		if rest, ok := strings.CutPrefix(text, p.prefix); ok {
			text, level = rest, p.level
			break
		}
	}
	w.logger.Log(context.Background(), level, strings.TrimPrefix(text, "memberlist: "))
	return len(line), nil
}
