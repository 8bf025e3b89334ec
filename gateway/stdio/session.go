package stdio

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/gateway/guard"
	"github.com/deputy-id/deputy/gateway/mcp"
	"github.com/deputy-id/deputy/identity"
)

const (
	sessionPoll  = time.Second // a timer would not count the time that a laptop sleeps
	mintTimeout  = 10 * time.Second
	renewalRetry = 5 * time.Second
)

// Tokens supply the agent's bearer token. Set one field.
type Tokens struct {
	// Read returns the current token. It runs for each message, so another program can replace the token.
	Read func() (string, error)
	// Mint starts a session. It runs again after two thirds of each token's life, but never after a stop.
	Mint func(context.Context) (string, error)
}

// session follows the agent's tokens.
type session struct {
	Tokens
	route         *guard.Route
	life          context.Context
	scopesChanged chan struct{}

	current atomic.Pointer[grant]
	stopped atomic.Bool // a stop has hit one of the tokens
	mu      sync.Mutex  // serializes changes of current
	minting sync.Mutex
}

// grant is a checked token. Its watch is an open call that ends with the token, even while the agent is idle.
type grant struct {
	token string
	watch *guard.Call
}

// caller checks the current token.
func (s *session) caller(ctx context.Context) (*guard.Caller, *guard.Refusal) {
	if s.Mint == nil {
		token, err := s.Read()
		if err != nil {
			return nil, guard.Refuse(http.StatusUnauthorized, identity.CodeUnauthenticated, "reading the session's token: %v", err)
		}
		return s.use(ctx, token)
	}
	g := s.current.Load()
	if g != nil {
		if caller, refusal := s.use(ctx, g.token); refusal == nil || refusal.Code != guard.CodeExpired {
			return caller, refusal
		}
	}
	return s.renew(ctx, g)
}

func (s *session) use(ctx context.Context, token string) (*guard.Caller, *guard.Refusal) {
	caller, refusal := s.route.AuthenticateToken(ctx, token)
	if refusal == nil {
		refusal = s.install(token, caller)
	}
	if refusal != nil && refusal.Code == identity.CodeRevoked {
		s.stopped.Store(true)
	}
	if s.Mint != nil && s.stopped.Load() {
		return nil, notRenewed()
	}
	return caller, refusal
}

func (s *session) install(token string, caller *guard.Caller) *guard.Refusal {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, now := caller.Claims, caller.Claims
	if g := s.current.Load(); g != nil {
		if old = g.watch.Caller.Claims; g.token == token && g.watch.Ended() == nil {
			return nil
		}
	}
	switch {
	case old.ClientID != now.ClientID || old.Subject != now.Subject: // the server keeps state, such as tasks
		return guard.Refuse(http.StatusForbidden, identity.CodeForbidden, "the new token is for another agent or user; restart this MCP server to use it")
	case s.Mint != nil && (s.stopped.Load() || !slices.Equal(mcp.Generations(old.Ancestry), mcp.Generations(now.Ancestry))):
		return notRenewed()
	case s.Mint != nil && now.IssuedAt < old.IssuedAt: // a renewal has overtaken this message
		return nil
	}
	watch, refusal := s.route.Admit(s.life, &guard.Request{Caller: caller, Protocol: true, Listening: true})
	if refusal != nil {
		return refusal
	}
	context.AfterFunc(watch.Context(), func() {
		if watch.Ended().Code == guard.CodeStopped {
			s.stopped.Store(true)
		}
		watch.Finish(guard.Outcome{})
	})
	// The stop of an earlier minted token still ends the renewals. Tokens from outside are independent.
	if replaced := s.current.Swap(&grant{token, watch}); replaced != nil && s.Mint == nil {
		replaced.watch.Cancel(nil)
	}
	if old.Scopes != now.Scopes && len(s.scopesChanged) == 0 {
		s.scopesChanged <- struct{}{}
	}
	return nil
}

func notRenewed() *guard.Refusal {
	return guard.Refuse(http.StatusUnauthorized, identity.CodeRevoked, "the session was stopped and its token revoked; ask the agent's owner, and then restart this MCP server")
}

// renew replaces old, unless another goroutine has done so.
func (s *session) renew(ctx context.Context, old *grant) (*guard.Caller, *guard.Refusal) {
	s.minting.Lock()
	defer s.minting.Unlock()
	if g := s.current.Load(); g != old {
		return s.use(ctx, g.token)
	}
	ctx, cancel := context.WithTimeout(ctx, mintTimeout)
	defer cancel()
	token, err := s.Mint(ctx)
	if err == nil {
		return s.use(ctx, token)
	}
	if refused, ok := errors.AsType[*client.Error](err); ok {
		return nil, guard.Refuse(refused.Status, refused.Code, "starting a session: %s", strings.TrimSuffix(refused.Error()+"; "+refused.Hint, "; "))
	}
	return nil, guard.Refuse(http.StatusServiceUnavailable, identity.CodeNotFresh, "starting a session: %v; retry shortly", err)
}

// maintain keeps the token current while the agent is idle. The agent's next message reports any failure.
func (s *session) maintain() {
	var refused string // each check of a revoked token makes an audit record
	for pause := sessionPoll; !await(s.life.Done(), pause); {
		pause = sessionPoll
		g := s.current.Load()
		token := g.token
		if s.Mint == nil {
			token, _ = s.Read()
		}
		if token == refused || token == g.token && g.watch.Ended() != nil && g.watch.Ended().Code == guard.CodeStopped {
			continue
		}
		caller, refusal := s.use(s.life, token)
		switch {
		case refusal != nil && refusal.Code == identity.CodeRevoked:
			refused = token
		case refusal == nil && s.Mint != nil && renewalDue(caller.Claims):
			if _, refusal = s.renew(s.life, g); refusal != nil {
				pause = renewalRetry
			}
		}
	}
}

func renewalDue(claims *client.Claims) bool {
	return time.Until(claims.ExpiresAt().Time()) <= time.Duration(claims.Expires-claims.IssuedAt)*time.Second/3
}
