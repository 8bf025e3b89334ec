package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// demoCall is an MCP tool call of the demo's agent. An unexpected response fails the story.
type demoCall struct {
	story  *story
	tool   string
	status int
	body   io.Closer
	lines  *bufio.Scanner
}

// demoReply has the fields of a progress notification, a result and an error.
type demoReply struct {
	Params, Error struct{ Message string }
	Result        struct{ Content [1]struct{ Text string } }
}

// callTool sends a call through the gateway, and expects a status.
func (s *story) callTool(token, tool, text string, status int) *demoCall {
	c := &demoCall{story: s, tool: tool, body: http.NoBody}
	if s.failure == nil {
		s.failure = c.send(token, text, status)
	}
	return c
}

func (c *demoCall) send(token, text string, status int) error {
	body := fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"tools/call","params":{"name":%q,"arguments":{"text":%q},"_meta":{"progressToken":1}}}`, c.tool, text)
	request, err := http.NewRequestWithContext(c.story.ctx, http.MethodPost, c.story.gateway.url()+mailboxPath, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = http.Header{
		"Authorization": {"Bearer " + token}, "Mcp-Protocol-Version": {mailboxRevision},
		"Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
	}
	response, err := (&http.Client{Timeout: readyTimeout}).Do(request)
	if err != nil {
		return err
	}
	c.status, c.body, c.lines = response.StatusCode, response.Body, bufio.NewScanner(response.Body)
	if response.StatusCode != status {
		return fmt.Errorf("%s returned %s, expected %d: %s", c.tool, response.Status, status, c.next().Error.Message)
	}
	return nil
}

// next reads one message from a JSON body or an event stream.
func (c *demoCall) next() (reply demoReply) {
	for c.story.failure == nil && c.lines.Scan() {
		if json.Unmarshal([]byte(strings.TrimPrefix(c.lines.Text(), "data:")), &reply) == nil {
			break
		}
	}
	return reply
}

func (c *demoCall) result() string   { return c.expect("result", c.next().Result.Content[0].Text) }
func (c *demoCall) progress() string { return c.expect("progress", c.next().Params.Message) }
func (c *demoCall) refusal() string  { return c.expect("error", c.next().Error.Message) }
func (c *demoCall) close()           { c.body.Close() }

func (c *demoCall) expect(kind, text string) string {
	if text == "" && c.story.failure == nil {
		c.story.failure = fmt.Errorf("%s returned no %s: %s", c.tool, kind, cmp.Or(c.lines.Text(), "the response ended"))
	}
	return text
}
