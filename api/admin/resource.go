package admin

import (
	"cmp"
	"slices"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// resource implements the handlers that all stored objects share. T is always a pointer, so the compiler builds one copy.
type resource[T any] struct {
	noun   string // for messages
	path   string
	lookup func(v *fsm.View, id string) (T, bool)         // nil if no route looks up one object
	page   func(v *fsm.View, after string, limit int) []T // nil if the list has its own handler
	key    func(T) (id string, revision uint64)           // the revision is 0 for objects without an ETag
	show   func(*api.Call, T) any                         // returns the wire type
}

// find returns the object that the path names.
func (r *resource[T]) find(c *api.Call) (object T, err error) {
	id, err := c.Param("id")
	if err != nil {
		return object, err
	}
	object, ok := r.lookup(c.View(), id)
	if !ok {
		return object, api.NotFound(r.noun, id)
	}
	return object, nil
}

// with returns a handler that finds the object and passes it to handle.
func (r *resource[T]) with(handle func(*api.Call, T) error) func(*api.Call) error {
	return func(c *api.Call) error {
		object, err := r.find(c)
		if err != nil {
			return err
		}
		return handle(c, object)
	}
}

func (r *resource[T]) get(c *api.Call) error { return r.with(r.respond)(c) }

func (r *resource[T]) respond(c *api.Call, object T) error {
	_, revision := r.key(object)
	c.SetETag(revision)
	return c.Answer(fasthttp.StatusOK, r.show(c, object))
}

func (r *resource[T]) list(c *api.Call) error { return r.listFrom(c, r.page) }

func (r *resource[T]) listFrom(c *api.Call, page func(v *fsm.View, after string, limit int) []T) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	cursor := func(object T) string {
		id, _ := r.key(object)
		return id
	}
	return api.AnswerList(c, page(c.View(), c.QueryID("after"), limit+1), limit, func(object T) any { return r.show(c, object) }, cursor)
}

// create proposes a command and responds with the new object.
func (r *resource[T]) create(c *api.Call, command fsm.Body) error {
	return r.createShowing(c, command, func(object T) any { return r.show(c, object) })
}

// createShowing is like create, for responses that differ from a read, such as those with a secret.
func (r *resource[T]) createShowing(c *api.Call, command fsm.Body, show func(T) any) error {
	object, _, err := api.Propose[T](c, command)
	if err != nil {
		return err
	}
	id, revision := r.key(object)
	c.SetETag(revision)
	return c.Created(r.path, id, show(object))
}

// update proposes a command and responds with the changed object.
func (r *resource[T]) update(c *api.Call, command fsm.Body) error {
	object, _, err := api.Propose[T](c, command)
	if err != nil {
		return err
	}
	return r.respond(c, object)
}

// delete reads a DELETE request and proposes its command. Apply decides whether the object exists: if the request repeats
// one with an unknown outcome, the object may be gone already.
func (r *resource[T]) delete(c *api.Call, command func(id, reason string, ifRevision uint64) fsm.Body) error {
	id, err := c.Param("id")
	if err != nil {
		return err
	}
	reason, err := readReason(c)
	if err != nil {
		return err
	}
	var revision uint64
	if object, ok := r.lookup(c.View(), id); ok {
		_, revision = r.key(object)
	}
	if revision, err = c.IfRevision(revision); err != nil {
		return err
	}
	return commitDeletion(c, id, command(id, reason, revision))
}

// readUpdate reads a PUT, or applies a PATCH to current. It also returns the revision that the object must have, or 0 for any.
func readUpdate[R any](c *api.Call, current R, revision uint64) (request R, ifRevision uint64, err error) {
	if c.Route().Media != api.MediaMergePatch {
		if err = c.Body(&request); err == nil {
			ifRevision, err = c.IfRevision(revision)
		}
		return request, ifRevision, err
	}
	if err := c.WantMedia(api.MediaMergePatch, api.ContentTypeJSON); err != nil {
		return request, 0, err
	}
	if request, err = api.MergePatch(current, c.HTTP().PostBody()); err == nil {
		ifRevision, err = pinRevision(c, revision)
	}
	return request, ifRevision, err
}

// pinRevision returns the revision that the client requires, or else the one that the handler has read.
func pinRevision(c *api.Call, current uint64) (uint64, error) {
	revision, err := c.IfRevision(current)
	return cmp.Or(revision, current), err
}

// pathID reads a path parameter that holds a generated id. A malformed id is not found.
func pathID(c *api.Call, param, prefix, noun string) (string, error) {
	id, err := c.Param(param)
	if err != nil {
		return "", err
	}
	if _, err := identity.ParseID(prefix, id); err != nil {
		return "", api.NotFound(noun, id)
	}
	return id, nil
}

// sortedSet sorts names and drops repeats.
func sortedSet(names []string) []string {
	sorted := slices.Clone(names)
	slices.Sort(sorted)
	return slices.Compact(sorted)
}
