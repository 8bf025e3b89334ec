package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

// largeScopes are as many and as long as an agent may have.
func largeScopes() identity.Scopes {
	names := make([]string, identity.MaxScopes)
	for i := range names {
		names[i] = fmt.Sprintf("s%03d", i) + strings.Repeat("x", identity.MaxScopeLength-4)
	}
	scopes, err := identity.NewScopes(names)
	if err != nil {
		panic(err)
	}
	return scopes
}

// pages follows the Link headers from a path, and holds each page to its size.
func (n *node) pages(path string, take func(page answer) (items int)) (total, pages int) {
	n.t.Helper()
	for path != "" && pages < 100 {
		page := n.send("GET", path, nil)
		require.Equal(n.t, 200, page.Status)
		require.LessOrEqual(n.t, len(page.Body), maxPageBytes+smallAnswer)
		items := take(page)
		require.Positive(n.t, items)
		total, pages = total+items, pages+1
		next, _, _ := strings.Cut(page.Header.Get("Link"), ">")
		path = strings.TrimPrefix(next, "<")
	}
	return total, pages
}

func TestPagesEndWithTheirBytesAndNothingIsLeftOut(t *testing.T) {
	g := newGroup(t, 1)
	n := g.nodes[0]
	const many = 70
	scopes := largeScopes()
	for i := range many {
		g.setUp(t, fsm.CreateAgent{Agent: identity.Agent{Name: fmt.Sprintf("a%03d", i), Type: "autonomous", DefaultScopes: scopes, MaxSessionSeconds: 60}})
		g.setUp(t, fsm.PutPolicy{Policy: identity.Policy{
			ID: fmt.Sprintf("p%03d", i), Text: strings.Repeat("//\n", identity.MaxPolicyLength/3), Mode: identity.PolicyOff,
		}})
	}
	total, pages := n.pages("/api/v1/agents?limit=1000", func(page answer) int { return len(ok[[]wire.Agent](page, 200)) })
	require.Equal(t, many, total)
	require.Greater(t, pages, 1)
	total, pages = n.pages("/api/v1/policies?limit=1000", func(page answer) int { return len(ok[[]wire.Policy](page, 200)) })
	require.Equal(t, many, total)
	require.Greater(t, pages, 1)

	const runs = 300
	scopes, err := identity.NewScopes(scopes.List()[:identity.MaxScopes/4])
	require.NoError(t, err)
	for i := range runs {
		n.sessions.Started(&identity.Session{
			ID: identity.NewID(identity.PrefixSession, identity.InstantOf(g.time()), [10]byte{byte(i >> 8), byte(i)}), Scopes: scopes,
			Chain:  []identity.Actor{{Agent: "a000", Generation: 1}},
			Issued: identity.InstantOf(g.time()), Expires: identity.InstantOf(g.time().Add(time.Hour)),
		}, nil, "")
	}
	total, pages = n.pages(sessionsPath+"?limit=1000", func(page answer) int { return len(ok[wire.SessionList](page, 200).Sessions) })
	require.Equal(t, runs, total)
	require.Greater(t, pages, 1)
}

func TestLargeAnswersAreCountedUntilTheyAreSent(t *testing.T) {
	n := newGroup(t, 1).nodes[0]
	c := &Call{api: n.api, received: received{ctx: &fasthttp.RequestCtx{}, route: &Route{Kind: KindRead}}}
	require.NoError(t, c.send(200, make([]byte, maxPageBytes)))
	require.EqualValues(t, maxPageBytes, n.api.Quotas.unsent.taken())
	n.api.Quotas.unsent.fill("others", maxUnsent-2*maxPageBytes)
	next := &Call{api: n.api, received: received{ctx: &fasthttp.RequestCtx{}, route: c.route}}
	require.Equal(t, identity.CodeOverloaded, identity.CodeOf(next.send(200, make([]byte, maxPageBytes))))
	require.NoError(t, next.send(200, make([]byte, smallAnswer)), "small ones always get through")
	require.NoError(t, c.ctx.Response.CloseBodyStream())
	require.NoError(t, next.send(200, make([]byte, maxPageBytes)))
	next.ctx.Response.Reset() // as for a client that has gone away
	require.EqualValues(t, maxUnsent-2*maxPageBytes, n.api.Quotas.unsent.taken())
}
