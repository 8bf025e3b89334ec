package faults

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/deputy-id/deputy/api/wire"
)

// toolBehaviour is what the tool does after it has recorded a call.
type toolBehaviour int

const (
	toolStreams        toolBehaviour = iota // until the connection closes
	toolResponds                            // at once
	toolLosesResponse                       // closes the connection instead, which invites an HTTP client to retry
	toolDropsKeepAlive                      // responds, and then closes the connection without notice
)

const (
	progressEvery = 200 * time.Millisecond
	progressEvent = "data: " + `{"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":1,"progress":%d}}` + "\n\n"
)

// recorder is a tool for HTTP and MCP that records what reaches it.
type recorder struct {
	t      *testing.T
	server *httptest.Server
	calls  sync.Map // name → *toolCall
}

func newRecorder(t *testing.T) *recorder {
	r, mux := &recorder{t: t}, http.NewServeMux()
	mux.HandleFunc("POST /mcp", r.serveMCP)
	mux.HandleFunc("/http/{call}", func(w http.ResponseWriter, request *http.Request) {
		_, _ = io.Copy(io.Discard, request.Body)
		r.execute(w, request, r.find(request.PathValue("call")), "{}")
	})
	r.server = httptest.NewServer(mux)
	t.Cleanup(r.server.Close)
	return r
}

func (r *recorder) find(name string) *toolCall {
	c, ok := r.calls.Load(name)
	if !ok {
		r.t.Errorf("the tool received call %q, which no agent has made", name)
		panic(http.ErrAbortHandler)
	}
	return c.(*toolCall)
}

func (r *recorder) serveMCP(w http.ResponseWriter, request *http.Request) {
	var message struct {
		ID     json.RawMessage
		Method string
		Params struct {
			RequestID json.RawMessage
			Arguments struct{ Call string }
		}
	}
	if body, err := io.ReadAll(request.Body); err != nil || json.Unmarshal(body, &message) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	session := request.Header.Get("Mcp-Session-Id")
	switch message.Method {
	case "initialize":
		w.Header().Set("Mcp-Session-Id", rand.Text())
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"protocolVersion":%q,"capabilities":{"tools":{}}}}`, message.ID, earlierMCP)
	case "tools/call":
		c := r.find(message.Params.Arguments.Call)
		r.execute(w, request, c, fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,"result":{"content":[]}}`, message.ID))
	case "notifications/cancelled":
		var name string
		if json.Unmarshal(message.Params.RequestID, &name) == nil && session != "" {
			r.find(name).note(func(f *callFacts) { f.cancelled = true })
		}
		w.WriteHeader(http.StatusAccepted)
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

func (r *recorder) execute(w http.ResponseWriter, request *http.Request, c *toolCall, result string) {
	c.note(func(f *callFacts) {
		f.runs, f.arrived, f.id = f.runs+1, time.Now(), request.Header.Get(wire.HeaderRequestID)
	})
	defer c.note(func(f *callFacts) { f.closed = time.Now() })
	switch c.behaviour {
	case toolStreams:
		streamProgress(w, request)
	case toolLosesResponse:
		panic(http.ErrAbortHandler)
	default:
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Content-Length", fmt.Sprint(len(result)))
		fmt.Fprint(w, result)
		if c.behaviour == toolDropsKeepAlive {
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		}
	}
}

func streamProgress(w http.ResponseWriter, request *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	for i := 0; request.Context().Err() == nil; i++ {
		fmt.Fprintf(w, progressEvent, i)
		w.(http.Flusher).Flush()
		select {
		case <-request.Context().Done():
		case <-time.After(progressEvery):
		}
	}
}
