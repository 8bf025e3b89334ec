package mcp

import (
	"bytes"
	"net/http"
	"sync"
	"time"
)

// keepAliveInterval is well below the 60 seconds after which common proxies close a silent connection.
const keepAliveInterval = 15 * time.Second

// agentWriter adds keep-alive comments between events. It can discard the rest of a response whose agent has left.
type agentWriter struct {
	http.ResponseWriter
	outlivesAgent bool

	mu       sync.Mutex
	timer    *time.Timer
	midEvent bool
	ended    bool
}

// Unwrap lets http.ResponseController set deadlines.
func (w *agentWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *agentWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.midEvent = !bytes.HasSuffix(p, []byte("\n\n"))
	if n, err := w.ResponseWriter.Write(p); !w.outlivesAgent {
		return n, err
	}
	return len(p), nil
}

// FlushError serves http.ResponseController.
func (w *agentWriter) FlushError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// keepAlive starts the comments. The response's header must have been written.
func (w *agentWriter) keepAlive() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		w.timer = time.AfterFunc(keepAliveInterval, w.comment)
	}
}

func (w *agentWriter) comment() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended {
		return
	}
	if !w.midEvent { // a failed write cancels the request's context
		_, _ = w.ResponseWriter.Write([]byte(":\n\n"))
		_ = http.NewResponseController(w.ResponseWriter).Flush()
	}
	w.timer.Reset(keepAliveInterval)
}

func (w *agentWriter) endKeepAlive() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended = true; w.timer != nil {
		w.timer.Stop()
	}
}
