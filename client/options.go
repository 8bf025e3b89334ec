package client

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/deputy-id/deputy/api/wire"
)

// Option changes one request.
type Option func(*Request)

// fenceGrace is what an answer may take on its way once a node has given up waiting for a fence.
const fenceGrace = 5 * time.Second

// Fenced has a write answer only when no node acts any more on what was before it. At most timeout is waited, in
// whole seconds from 1 to 60; 0 is the node's default of 15. The response body and the
// header X-Deputy-Fenced report whether the fence was reached.
func Fenced(timeout time.Duration) Option {
	return func(r *Request) {
		r.set("wait", wire.WaitFenced)
		if timeout <= 0 {
			timeout = defaultFence
		} else {
			r.set("timeout_seconds", strconv.FormatInt(int64((timeout+time.Second-1)/time.Second), 10))
		}
		r.Patience = max(r.Patience, timeout+fenceGrace)
	}
}

// defaultFence is how long a node waits for a fence by itself.
const defaultFence = 15 * time.Second

// Force confirms what the node else refuses as risky: removing a node where too few live voters would remain, or changing
// how tokens are signed while agents rely on one token for several applications.
func Force() Option { return func(r *Request) { r.set("force", "true") } }

// Compromised marks a secret as leaked. For a removed node, it revokes all tokens that the node signed. For a deleted API
// token, it also revokes the objects that the token created.
func Compromised() Option { return func(r *Request) { r.set("compromised", "true") } }

// IfRevision has a change or a deletion made only if the object is still at the revision that was read: else it fails with
// identity.CodeConflict, and nothing is done. Reads are left as they are.
func IfRevision(revision uint64) Option {
	return func(r *Request) {
		if !reads(r.Method) {
			r.set("if_revision", strconv.FormatUint(revision, 10))
		}
	}
}

type optionsKey struct{}

// With returns a context whose options apply to every request, for methods that take none. They follow the options of ctx.
func With(ctx context.Context, options ...Option) context.Context {
	earlier, _ := ctx.Value(optionsKey{}).([]Option)
	return context.WithValue(ctx, optionsKey{}, slices.Concat(earlier, options))
}

// inContext returns the request as the options of the context have it. The caller's own stays as it is.
func (r *Request) inContext(ctx context.Context) *Request {
	options, _ := ctx.Value(optionsKey{}).([]Option)
	if len(options) == 0 {
		return r
	}
	changed := *r
	return changed.with(options)
}

// DryRun makes DeleteAPIToken report what it would revoke, and change nothing.
func DryRun() Option { return func(r *Request) { r.set("dry_run", "true") } }

// set adds a query parameter without touching a map that the caller may use again.
func (r *Request) set(name, value string) {
	query := url.Values{}
	for key, values := range r.Query {
		query[key] = values
	}
	query.Set(name, value)
	r.Query = query
}

func (r *Request) with(options []Option) *Request {
	for _, change := range options {
		change(r)
	}
	return r
}
