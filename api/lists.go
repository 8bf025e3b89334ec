package api

import (
	"bytes"
	"encoding/json"
	"net/url"
	"strconv"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/identity"
)

const (
	// maxPageBytes bounds a page of a list, as do its entries: an agent with all that it may hold takes some 350 kB, and
	// there may be a thousand in a page. A single entry beyond it is a page.
	maxPageBytes = 1 << 20
	// maxUnsent bounds the large answers that clients have not taken in yet, in bytes.
	maxUnsent = 64 << 20
	// smallAnswer is what an answer may have without being counted: no more than a connection's buffers.
	smallAnswer = 64 << 10
)

// send answers with a text in JSON, which must not change afterwards. One that reads much has to take it in before
// it gets much more.
func (c *Call) send(status int, text []byte) error {
	if len(text) <= smallAnswer || c.route.Kind != KindRead {
		c.setStatus(status)
		c.ctx.Response.SetBodyRaw(text)
		return nil
	}
	held := &heldText{unsent: &c.api.Quotas.unsent, caller: c.QuotaKey(), size: int64(len(text))}
	if !held.unsent.take(held.caller, held.size, maxUnsent) {
		return identity.Errorf(identity.CodeOverloaded, "too many large answers are on their way to clients").
			WithHint("take in those that were asked for, ask for a smaller limit, or ask another node")
	}
	held.Reset(text)
	c.setStatus(status)
	c.ctx.Response.SetBodyStream(held, len(text))
	return nil
}

// heldText is an answer on its way. fasthttp closes it once it is sent, or can't be.
type heldText struct {
	bytes.Reader
	unsent *Quota
	caller string
	size   int64
}

func (h *heldText) Close() error {
	h.unsent.give(h.caller, h.size)
	h.size = 0
	return nil
}

// AnswerList sends one page. Items has up to limit+1 entries: the one too many shows that there is more.
func AnswerList[T, W any](c *Call, items []T, limit int, show func(T) W, cursor func(T) string) error {
	page, n := PageOf(items[:min(len(items), limit)], show)
	if n < len(items) {
		c.LinkNext(cursor(items[n-1]), limit)
	}
	return c.send(fasthttp.StatusOK, page)
}

// PageOf is a JSON array of the first n items: all, or as many as a page has room for.
func PageOf[T, W any](items []T, show func(T) W) (page json.RawMessage, n int) {
	page = append(page, '[')
	for i, item := range items {
		text := EncodeJSON(show(item))
		if i > 0 && len(page)+len(text) > maxPageBytes {
			return append(page, ']'), i
		}
		if i > 0 {
			page = append(page, ',')
		}
		page = append(page, text...)
	}
	return append(page, ']'), len(items)
}

// LinkNext says where the next page is (RFC 8288).
func (c *Call) LinkNext(cursor string, limit int) {
	next := url.Values{}
	for name, value := range c.ctx.QueryArgs().All() {
		next.Set(string(name), string(value))
	}
	next.Set("after", cursor)
	next.Set("limit", strconv.Itoa(limit))
	path := c.mount() + string(c.ctx.URI().PathOriginal())
	c.ctx.Response.Header.Set("Link", "<"+path+"?"+next.Encode()+`>; rel="next"`)
}

// NonNil makes a list that is never null on the wire.
func NonNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}
