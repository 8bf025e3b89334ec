package api

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// Two writers who read the same object and change it one after the other: the second must not undo what the first has
// done. Either names the revision that it read, in If-Match (RFC 9110 section 13.1.1) or as if_revision, and Apply refuses
// the change where the object is at another one.

const paramIfRevision = "if_revision"

// QueryIfRevision makes a route conditional; SinceIfRevision is for the routes that the first release had without it.
var (
	QueryIfRevision = Param{paramIfRevision, "the revision that was read: 409 where the object has changed since. The header If-Match, with the ETag of the answer that was read, does the same, with 412", "integer"}
	SinceIfRevision = map[string]fsm.Format{paramIfRevision: 2}
)

// SetETag names the revision that an answer shows.
func (c *Call) SetETag(revision uint64) {
	if revision == 0 { // settings of a cluster whose upgrade is not finished
		return
	}
	var text [22]byte
	c.ctx.Response.Header.SetCanonical(headerETag, append(strconv.AppendUint(append(text[:0], '"'), revision, 10), '"'))
}

// conditional reports whether a write is to be made only to a certain revision.
func (c *Call) conditional() bool {
	return len(c.ifMatch()) > 0 || c.route.takes(paramIfRevision) && c.Query(paramIfRevision) != ""
}

func (c *Call) ifMatch() [][]byte { return c.ctx.Request.Header.PeekAll(fasthttp.HeaderIfMatch) }

// checkConditions refuses a write with a condition that its route does not look at: to make the change all the same would
// be the very thing that the client wants to avoid.
func (c *Call) checkConditions() error {
	if len(c.ctx.Request.Header.Peek(fasthttp.HeaderIfNoneMatch)) > 0 {
		return identity.Errorf(identity.CodeInvalid, "the header If-None-Match is for reads").
			WithHint("a POST never replaces what is there; for a change send If-Match")
	}
	if len(c.ifMatch()) > 0 && !c.route.takes(paramIfRevision) {
		return identity.Errorf(identity.CodeInvalid, "this request takes no If-Match: it does not change a revision of an object").
			WithHint("send it without the header")
	}
	return nil
}

// IfRevision returns the revision that the object must have for the change to be made; 0: any. Current is the one that it
// has in the view. Apply has the last word, also where the view disagrees already: a write that is repeated after its
// answer was lost has changed the revision itself.
func (c *Call) IfRevision(current uint64) (uint64, error) {
	var wanted uint64
	if text := c.Query(paramIfRevision); text != "" {
		var err error
		if wanted, err = strconv.ParseUint(text, 10, 64); err != nil || wanted == 0 {
			return 0, InvalidParameter(paramIfRevision, "is %.40q; it must be the revision of the object as it was read", text)
		}
		current = wanted
	}
	headers := c.ifMatch()
	if len(headers) == 0 {
		return wanted, nil
	}
	tags, err := readTags(bytes.Join(headers, []byte{','}))
	if err != nil || tags.any {
		return wanted, err
	}
	c.command.matched = true
	revision := tags.closest(current)
	if revision == 0 || wanted != 0 && revision != wanted {
		return 0, hasChanged("the object has none of the revisions that If-Match names")
	}
	return revision, nil
}

func hasChanged(message string) *identity.Error {
	return identity.Errorf(identity.CodePrecondition, "%s", message).
		WithHint("read it again, make the change to what it is now, and send the ETag of that answer")
}

// entityTags are what If-Match lists.
type entityTags struct {
	any       bool     // *
	revisions []uint64 // those of this API; others match nothing, and neither do weak ones
}

// closest returns the current revision if it is listed, and else another that is; 0 if there is none.
func (t *entityTags) closest(current uint64) (revision uint64) {
	for _, revision = range t.revisions {
		if revision == current {
			return revision
		}
	}
	return revision
}

// readTags reads the value of If-Match: * or a list of entity tags, which may hold commas (RFC 9110 section 8.8.3).
func readTags(text []byte) (entityTags, error) {
	bad := identity.Errorf(identity.CodeInvalid, "the header If-Match is neither * nor a list of entity tags").
		WithHint(`send the ETag of the answer that was read, with its quotes: If-Match: "123"`)
	const space, between = " \t", " \t,"
	if text = bytes.Trim(text, between); len(text) == 0 {
		return entityTags{}, bad
	}
	if string(text) == "*" {
		return entityTags{any: true}, nil
	}
	var tags entityTags
	for len(text) > 0 {
		opaque, weak := bytes.CutPrefix(text, []byte("W/"))
		if len(opaque) == 0 || opaque[0] != '"' {
			return entityTags{}, bad
		}
		tag, rest, closed := bytes.Cut(opaque[1:], []byte{'"'})
		if rest = bytes.TrimLeft(rest, space); !closed || len(rest) > 0 && rest[0] != ',' {
			return entityTags{}, bad
		}
		revision, err := strconv.ParseUint(string(tag), 10, 64)
		if err == nil && !weak && strconv.FormatUint(revision, 10) == string(tag) {
			tags.revisions = append(tags.revisions, revision)
		}
		text = bytes.TrimLeft(rest, between)
	}
	return tags, nil
}

// NotModified answers 304 where the client has the entity already (RFC 9110 section 13.1.2).
func (c *Call) NotModified(etag string) bool {
	c.ctx.Response.Header.Set(fasthttp.HeaderETag, etag)
	given := string(c.ctx.Request.Header.Peek(fasthttp.HeaderIfNoneMatch))
	for candidate := range strings.SplitSeq(given, ",") {
		candidate = strings.TrimSpace(candidate)
		if candidate == "*" || strings.TrimPrefix(candidate, "W/") == etag {
			c.ctx.Response.SetStatusCode(fasthttp.StatusNotModified)
			return true
		}
	}
	return false
}
