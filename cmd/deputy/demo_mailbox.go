package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
)

const (
	mailboxRevision = "2025-11-25"

	// Together these keep the mailbox under 2 MiB.
	maxMailboxRequest  = 16 << 10
	maxMailboxMessages = 100

	// JSON-RPC 2.0, section 5.1.
	rpcUnknownMethod = -32601
	rpcInvalidParams = -32602
)

const mailboxTools = `[
{"name": "search_messages", "description": "Find the messages that contain a text", "inputSchema": {"type": "object", "properties": {"text": {"type": "string"}}}},
{"name": "create_draft", "description": "Store a draft", "inputSchema": {"type": "object", "properties": {"text": {"type": "string"}}}},
{"name": "watch_inbox", "description": "Wait for the next message or draft", "inputSchema": {"type": "object"}}]`

// mailbox is the demo's MCP server. Like most tools, it checks no tokens and has no Deputy support.
type mailbox struct {
	mu       sync.Mutex
	messages []string
	changed  chan struct{} // closed and replaced at each new message
}

type mailboxRequest struct {
	ID     json.RawMessage
	Method string
	Params struct {
		Name      string
		Arguments struct{ Text string }
		Meta      struct{ ProgressToken json.RawMessage } `json:"_meta"`
	}
}

type rpcObject map[string]any

// serveMailbox serves a mailbox on a free loopback port.
func serveMailbox() (*http.Server, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("starting the MCP server: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("POST /mcp", &mailbox{messages: []string{"Lunch on Friday?", "Your invoice for March is due"}, changed: make(chan struct{})})
	server := &http.Server{Addr: listener.Addr().String(), Handler: http.NewCrossOriginProtection().Handler(mux), ReadHeaderTimeout: readyTimeout}
	go func() { _ = server.Serve(listener) }() // it ends at Close
	return server, nil
}

func (m *mailbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request mailboxRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxMailboxRequest)).Decode(&request); err != nil {
		http.Error(w, "send one JSON-RPC message: "+err.Error(), http.StatusBadRequest)
		return
	}
	if request.ID == nil { // a notification
		w.WriteHeader(http.StatusAccepted)
		return
	}
	response := rpcObject{"id": request.ID}
	switch request.Method {
	case "initialize":
		response["result"] = rpcObject{
			"protocolVersion": mailboxRevision, "capabilities": rpcObject{"tools": rpcObject{}}, "serverInfo": rpcObject{"name": "mailbox", "version": version()},
		}
	case "ping":
		response["result"] = rpcObject{}
	case "tools/list":
		response["result"] = rpcObject{"tools": json.RawMessage(mailboxTools)}
	case "tools/call":
		if text, known := m.call(w, r, &request); known {
			response["result"] = rpcObject{"content": []rpcObject{{"type": "text", "text": text}}}
		} else {
			response["error"] = rpcObject{"code": rpcInvalidParams, "message": "Unknown tool"}
		}
	default:
		response["error"] = rpcObject{"code": rpcUnknownMethod, "message": "Method not found"}
	}
	response.send(w)
}

func (m *mailbox) call(w http.ResponseWriter, r *http.Request, request *mailboxRequest) (result string, known bool) {
	m.mu.Lock()
	messages, changed := slices.Clone(m.messages), m.changed
	m.mu.Unlock()
	switch text := request.Params.Arguments.Text; request.Params.Name {
	case "search_messages":
		return fmt.Sprintf("found %q", slices.DeleteFunc(messages, func(message string) bool { return !strings.Contains(message, text) })), true
	case "create_draft":
		m.add("Draft: " + text)
		return "the draft is stored", true
	case "watch_inbox":
		if token := request.Params.Meta.ProgressToken; token != nil {
			rpcObject{"method": "notifications/progress", "params": rpcObject{"progressToken": token, "progress": 0, "message": "waiting for new mail"}}.send(w)
		}
		select {
		case <-changed:
			return "there is a new message", true
		case <-r.Context().Done():
			return "cancelled", true
		}
	}
	return "", false
}

// add stores a message. A full mailbox drops its oldest one.
func (m *mailbox) add(message string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.messages = append(m.messages[max(0, len(m.messages)+1-maxMailboxMessages):], message)
	close(m.changed)
	m.changed = make(chan struct{})
}

// send writes the message as a server-sent event. It fails only if the client has left.
func (o rpcObject) send(w http.ResponseWriter) {
	o["jsonrpc"] = "2.0"
	text, _ := json.Marshal(o)
	w.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprintf(w, "data: %s\n\n", text)
	_ = http.NewResponseController(w).Flush()
}
