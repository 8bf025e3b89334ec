package api

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/deputy-id/deputy/api/wire"
)

// Param returns a path parameter, percent-decoded: the router matches the path as it was sent, so that an id
// may hold a slash.
func (c *Call) Param(name string) (string, error) {
	raw, _ := c.ctx.UserValue(name).(string)
	value, err := url.PathUnescape(raw)
	if err != nil || value == "" || strings.IndexFunc(value, func(r rune) bool { return r < ' ' || r == 0x7f }) >= 0 {
		return "", InvalidParameter(name, "in the path is not well-formed")
	}
	return value, nil
}

// Query returns a query parameter, "" where it is absent.
func (c *Call) Query(name string) string { return string(c.ctx.QueryArgs().Peek(name)) }

// QueryID reads a query parameter that holds an id. No id has a space: what arrives as one was typed as a plus, as in
// user+tag@example.com.
func (c *Call) QueryID(name string) string { return strings.ReplaceAll(c.Query(name), " ", "+") }

// Spellings are the ids that the state has of a person, for filters of what was noted under any of them.
func (c *Call) Spellings(principal string) []string {
	if principal == "" {
		return nil
	}
	return c.view.Spellings(principal)
}

// Flag reads a boolean query parameter.
func (c *Call) Flag(name string) (bool, error) {
	switch text := c.Query(name); text {
	case "", "false":
		return false, nil
	case "true":
		return true, nil
	default:
		return false, InvalidParameter(name, "is %.40q; it must be true or false", text)
	}
}

// Limit reads the size of a list.
func (c *Call) Limit() (int, error) {
	text := c.Query("limit")
	if text == "" {
		return wire.DefaultLimit, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > wire.MaxLimit {
		return 0, InvalidParameter("limit", "is %.40q; it must be a number between 1 and %d", text, wire.MaxLimit)
	}
	return n, nil
}

// checkQuery refuses parameters that the route does not have: a mistyped ?dry_run must not become a kill.
func (c *Call) checkQuery() error {
	for name, value := range c.ctx.QueryArgs().All() {
		if !c.route.takes(string(name)) {
			known := "it takes none"
			if names := c.route.QueryNames(); names != "" {
				known = "it takes " + names
			}
			return InvalidParameter(strconv.Quote(string(name[:min(len(name), 64)])), "is unknown to this path; %s", known)
		}
		if len(value) == 0 && !mayBeEmpty(string(name)) {
			return InvalidParameter(string(name), "has no value; give it one, or leave it out")
		}
	}
	for name := range c.ctx.QueryArgs().All() {
		if len(c.ctx.QueryArgs().PeekMultiBytes(name)) > 1 {
			return InvalidParameter(string(name), "is there more than once")
		}
	}
	return nil
}

// mayBeEmpty reports whether a query parameter means the same where it is empty as where it is absent: the cursor of the
// first page, and an empty reason. Any other would silently lose what it asks for: ?dry_run= would stop an agent,
// and ?agent= would list those of all.
func mayBeEmpty(name string) bool { return name == "after" || name == "reason" }

// Body decodes the JSON body strictly.
func (c *Call) Body(into any) error {
	if err := c.WantMedia(ContentTypeJSON); err != nil {
		return err
	}
	return decode(c.ctx.PostBody(), into)
}

// OpenBody is body for formats that others define and extend: members that are unknown here are ignored.
func (c *Call) OpenBody(into any) error {
	if err := c.WantMedia(ContentTypeJSON); err != nil {
		return err
	}
	return decodeOpen(c.ctx.PostBody(), into)
}

// OptionalBody is body for routes that can do without.
func (c *Call) OptionalBody(into any) error {
	if len(c.ctx.PostBody()) == 0 {
		return nil
	}
	return c.Body(into)
}
