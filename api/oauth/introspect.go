package oauth

import (
	"bytes"
	"strconv"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/tokens"
)

var inactive = []byte(`{"active":false}`)

// presented reads the form, lets the caller in, and returns the claims of the token that it asks about, or nil
// where the token is not good, whatever the reason.
func (a *handlers) presented(c *api.Call, identify func(*api.Call) error) (*tokens.Claims, error) {
	if err := c.ReadForm(); err != nil {
		return nil, err
	}
	if err := a.Authenticate(c, identify); err != nil {
		return nil, err
	}
	token := c.Form().Value(api.FormToken)
	if len(token) == 0 {
		return nil, identity.Errorf(identity.CodeInvalid, "the parameter token is missing")
	}
	return a.VerifyToken(c, token)
}

// introspect is POST /oauth2/introspect. An application hears only of tokens that are meant for it; of every
// other, good or bad, exactly that it is not active.
func (a *handlers) introspect(c *api.Call) error {
	claims, err := a.presented(c, (*api.Call).IdentifyApplication)
	if err != nil {
		return err
	}
	if err := c.SetTool(c.FormText(api.FormTool)); err != nil {
		return err
	}
	var active bool
	c.Buf, active = appendAnswer(c, c.Buf[:0], claims)
	if err := a.RecordIntrospection(c, claims, active); err != nil {
		return err
	}
	signed := accepts(c, c.Route().Signed)
	if signed {
		if err := a.signIntrospection(c); err != nil {
			return err
		}
	}
	if err := a.RequireLease(c); err != nil {
		return err
	}
	a.CountIntrospections(active, 1)
	api.NoStore(&c.HTTP().Response, fasthttp.StatusOK)
	if signed {
		c.HTTP().Response.Header.SetContentType(c.Route().Signed)
	}
	c.HTTP().Response.SetBody(c.Buf)
	return nil
}

// signIntrospection puts the answer into a JWT (RFC 9701), which the application can keep as evidence.
func (a *handlers) signIntrospection(c *api.Call) (err error) {
	application := c.Caller().Application
	c.Buf, err = a.Minter.SignIntrospection(nil, tokens.Introspection{
		Client: application.Name, Alg: application.SignedWith(c.Now()), Now: c.Now(), Answer: c.Buf,
	})
	return err
}

// accepts reports whether the request names the media type among those that it accepts (RFC 9110 section 12.5.1).
func accepts(c *api.Call, media string) bool {
	for list := c.HTTP().Request.Header.Peek(fasthttp.HeaderAccept); len(list) > 0; {
		var item []byte
		item, list = api.CutAt(list, ',')
		name, _ := api.CutAt(item, ';')
		if api.EqualFold(bytes.TrimSpace(name), media) {
			return true
		}
	}
	return false
}

// appendAnswer appends what the calling application hears of a token, whose claims are nil where it is not good.
func appendAnswer(c *api.Call, b []byte, claims *tokens.Claims) (_ []byte, active bool) {
	if claims == nil || !claims.HasAudience(c.Caller().Application.Audience) {
		return append(b, inactive...), false
	}
	return appendIntrospection(b, claims), true
}

func appendIntrospection(b []byte, t *tokens.Claims) []byte {
	b = append(b, `{"active":true,"scope":`...)
	b = api.AppendJSONString(b, t.Scopes)
	b = append(b, `,"client_id":`...)
	b = api.AppendJSONString(b, t.ClientID)
	b = append(b, `,"token_type":"`...)
	b = append(b, tokenType(t.Confirmation)...)
	b = append(b, `","exp":`...)
	b = strconv.AppendInt(b, t.Expires, 10)
	b = append(b, `,"iat":`...)
	b = strconv.AppendInt(b, t.IssuedAt, 10)
	b = append(b, `,"sub":`...)
	b = api.AppendJSONString(b, t.Subject)
	b = append(b, `,"aud":`...)
	if len(t.Audience) == 1 {
		b = api.AppendJSONString(b, t.Audience[0])
	} else {
		for i, uri := range t.Audience {
			if i == 0 {
				b = append(b, '[')
			} else {
				b = append(b, ',')
			}
			b = api.AppendJSONString(b, uri)
		}
		b = append(b, ']')
	}
	b = append(b, `,"iss":`...)
	b = api.AppendJSONString(b, t.Issuer)
	b = append(b, `,"jti":`...)
	b = api.AppendJSONString(b, t.JTI)
	b = append(b, `,"sid":`...)
	b = api.AppendJSONString(b, t.SessionID)
	for _, actor := range t.Actors {
		b = append(b, `,"act":{"sub":`...)
		b = api.AppendJSONString(b, actor)
	}
	for range t.Actors {
		b = append(b, '}')
	}
	b = append(b, `,"agent_type":`...)
	b = api.AppendJSONString(b, t.AgentType)
	if t.Confirmation != "" {
		b = append(b, `,"cnf":{"jkt":`...)
		b = api.AppendJSONString(b, t.Confirmation)
		b = append(b, '}')
	}
	return append(b, '}')
}

// introspectBatch is POST /oauth2/introspect/batch: what introspect answers, for as many tokens as a gateway has at
// hand, in their order. All are judged under one lease: if it has lapsed none of them is answered.
func (a *handlers) introspectBatch(c *api.Call) error {
	if err := a.Authenticate(c, (*api.Call).IdentifyByHeader); err != nil {
		return err
	}
	var request wire.IntrospectionBatch
	if err := c.Body(&request); err != nil {
		return err
	}
	switch n := len(request.Tokens); {
	case n == 0:
		return api.InvalidField("/tokens", "is empty; send 1 to %d tokens", wire.MaxIntrospectionBatch)
	case n > wire.MaxIntrospectionBatch:
		return api.InvalidField("/tokens", "has %d entries; at most %d are allowed", n, wire.MaxIntrospectionBatch)
	}
	if err := c.SetTool(request.Tool); err != nil {
		return err
	}
	var counts [2]int
	b := append(c.Buf[:0], `{"results":[`...)
	for i, token := range request.Tokens {
		if token == "" {
			return api.InvalidField("/tokens", "holds an empty token, at place %d", i)
		}
		claims, err := a.VerifyToken(c, []byte(token))
		if err != nil {
			return err
		}
		if i > 0 {
			b = append(b, ',')
		}
		var active bool
		b, active = appendAnswer(c, b, claims)
		if err := a.RecordIntrospection(c, claims, active); err != nil {
			return err
		}
		counts[api.Bit(active)]++
	}
	c.Buf = append(b, `]}`...)
	if err := a.RequireLease(c); err != nil {
		return err
	}
	for active, n := range counts {
		a.CountIntrospections(active == 1, int(n))
	}
	api.NoStore(&c.HTTP().Response, fasthttp.StatusOK)
	c.HTTP().Response.SetBody(c.Buf)
	return nil
}
