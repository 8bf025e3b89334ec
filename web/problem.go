package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// Problem is an error in the user's words. A handler returns one where the API's own error would not help.
type Problem struct {
	Status       int
	Title        string
	Detail       string
	Hint         string // the next step
	Action, Link string // a button and its URL; the default leads home
	Fields       []identity.FieldError
	RequestID    string
}

func (p *Problem) Error() string { return p.Title }

// Invalid is an error in one form field, for Reject.
func Invalid(field, detail string) error {
	return &Problem{Status: http.StatusUnprocessableEntity, Title: "Check your input", Fields: []identity.FieldError{{Pointer: "/" + field, Detail: detail}}}
}

// LoginFor returns the path of a sign-in that continues at another path.
func LoginFor(path string) string {
	if path == HomePath {
		return LoginPath
	}
	return LoginPath + "?return=" + url.QueryEscape(path)
}

// Explain describes an error and the next step. Use it with the component "problem" if only a part of a page fails.
func (r *Request) Explain(err error) *Problem {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p
	}
	e, ok := errors.AsType[*client.Error](err)
	if own, isOwn := errors.AsType[*identity.Error](err); !ok && isOwn && own.Code != identity.CodeInternal {
		e = &client.Error{Status: http.StatusBadRequest, Detail: own.Message, Hint: own.Hint, Fields: own.Fields}
	} else if !ok && errors.Is(err, context.DeadlineExceeded) {
		e = &client.Error{Status: http.StatusServiceUnavailable, Detail: "the request took too long, and its result is unknown"}
	} else if !ok {
		r.site.Logger.Error("a page failed", "page", r.page.Pattern, "error", err)
		e = &client.Error{Status: http.StatusInternalServerError}
	}
	p := &Problem{Status: e.Status, Detail: sentence(e.Detail), Hint: sentence(e.Hint), Fields: e.Fields, RequestID: e.RequestID}
	switch {
	case e.Code == identity.CodeUpgradeUnderWay:
		p.Title, p.Hint = "An upgrade is under way", "This page works once an admin has run: deputy cluster finish-upgrade"
	case e.Code == identity.CodeProviderUnavailable:
		p.Title = "The identity provider is unavailable"
	case e.Code == identity.CodeOutcomeUnknown:
		p.Title, p.Hint = "The result is unknown", "Check whether your change was made before you repeat it."
		p.Action, p.Link = "Check", r.address.path+r.Here()
	case e.Status == http.StatusServiceUnavailable || e.Status == http.StatusUnauthorized && r.stale.Load():
		p.Status, p.Title = http.StatusServiceUnavailable, "Node "+r.site.NodeID+" cannot answer right now"
		p.Hint = "Try again in a few seconds. This does not sign you out."
		p.Action, p.Link = "Try again", r.address.path+r.Here()
	case e.Status == http.StatusTooManyRequests:
		p.Title, p.Hint = "Too many requests", "Wait a moment, and try again."
		p.Action, p.Link = "Try again", r.address.path+r.Here()
	case e.Status >= http.StatusInternalServerError:
		p.Title, p.Hint = "Something went wrong", cmp.Or(p.Hint, "An operator can find the cause in the log of node "+r.site.NodeID+".")
	case e.Status == http.StatusForbidden:
		p.Title = "This is not allowed"
		if e.Code == identity.CodeForbidden {
			r.offerRenewal(p, identity.Roles())
		}
	case e.Status == http.StatusNotFound:
		p.Title = "Not found"
	default:
		p.Title = "That did not work"
	}
	return p
}

// Unauthenticated reports whether the credential is certainly invalid. A node without a lease may just not have seen it yet.
func (r *Request) Unauthenticated(err error) bool {
	return identity.CodeOf(err) == identity.CodeUnauthenticated && !r.stale.Load()
}

// fail responds with an error. It never deletes the sign-in cookie.
func (r *Request) fail(err error) {
	if r.Unauthenticated(err) && r.URL.Path != LoginPath {
		target := LoginFor(r.Here())
		if !r.reads() {
			target = LoginPath + "?unsent=1&return=" + url.QueryEscape(r.Here())
		}
		_ = r.Redirect(target)
		return
	}
	p := r.Explain(err)
	r.status, r.rejection = p.Status, nil
	if err := r.render(frameSection, "error.html", p); err != nil {
		r.site.Logger.Error("the error page failed", "error", err)
		http.Error(r.w, p.Title, p.Status)
	}
}

// Reject shows a form again, with the user's input and the error. Errors of single fields appear at the fields.
func (r *Request) Reject(err error, name string, data any) error {
	if r.Unauthenticated(err) && r.Me != nil {
		return err
	}
	r.rejection = r.Explain(err)
	r.status = r.rejection.Status
	return r.Render(name, data)
}
