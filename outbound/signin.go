package outbound

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
)

// Endpoints are the parts of an OpenID provider's metadata that a sign-in needs.
type Endpoints struct {
	Authorization, Token string
	UserInfo             string // may be empty
	IssRequired          bool   // RFC 9207
	SecretInForm         bool   // the provider offers client_secret_post, but not client_secret_basic
}

// Endpoints returns an issuer's endpoints from the same cache as Get.
func (k *KeySource[T]) Endpoints(ctx context.Context, issuer string) (Endpoints, error) {
	p, err := k.providers.get(ctx, issuer, k.clock().Add(maxWait))
	if err != nil {
		return Endpoints{}, err
	}
	var m struct {
		Authorization string   `json:"authorization_endpoint"`
		Token         string   `json:"token_endpoint"`
		UserInfo      string   `json:"userinfo_endpoint"`
		Iss           bool     `json:"authorization_response_iss_parameter_supported"`
		Methods       []string `json:"token_endpoint_auth_methods_supported"`
	}
	if json.Unmarshal(p.Raw, &m) != nil || m.Authorization == "" || m.Token == "" {
		return Endpoints{}, errors.New("its metadata has no valid authorization_endpoint and token_endpoint")
	}
	for _, endpoint := range []string{m.Authorization, m.Token, m.UserInfo} {
		if endpoint == "" {
			continue
		}
		if err := k.client.CheckURL(endpoint); err != nil {
			return Endpoints{}, fmt.Errorf("an endpoint in its metadata: %w", err)
		}
		if secure(issuer) && !secure(endpoint) {
			return Endpoints{}, errors.New("an endpoint in its metadata is plain http, though the issuer is https")
		}
	}
	return Endpoints{
		Authorization: m.Authorization, Token: m.Token, UserInfo: m.UserInfo, IssRequired: m.Iss,
		SecretInForm: slices.Contains(m.Methods, "client_secret_post") && !slices.Contains(m.Methods, "client_secret_basic"),
	}, nil
}

// CodeGrant is a token request of RFC 6749 section 4.1.3, with PKCE.
type CodeGrant struct {
	ClientID, ClientSecret      string
	Code, Verifier, RedirectURI string
}

// ProviderTokens are a provider's response to a CodeGrant.
type ProviderTokens struct {
	IDToken     string `json:"id_token"`
	AccessToken string `json:"access_token"`
}

// RedeemCode sends the grant once. Any error is an *Error.
func (c *Client) RedeemCode(ctx context.Context, at Endpoints, g CodeGrant) (tokens ProviderTokens, _ error) {
	form := url.Values{"grant_type": {"authorization_code"}, "code": {g.Code}, "code_verifier": {g.Verifier}, "redirect_uri": {g.RedirectURI}}
	header := http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	switch {
	case g.ClientSecret == "":
		form.Set("client_id", g.ClientID)
	case at.SecretInForm:
		form.Set("client_id", g.ClientID)
		form.Set("client_secret", g.ClientSecret)
	default:
		pair := url.QueryEscape(g.ClientID) + ":" + url.QueryEscape(g.ClientSecret)
		header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(pair)))
	}
	response, err := c.exchangeJSON(ctx, http.MethodPost, at.Token, []byte(form.Encode()), header)
	if err != nil {
		return tokens, err
	}
	if json.Unmarshal(response.Body, &tokens) != nil || tokens.IDToken == "" {
		return tokens, &Error{Kind: KindDocument, Host: hostOf(at.Token), Detail: "it has no id_token"}
	}
	return tokens, nil
}

// UserInfo fetches a person's claims (OpenID Connect Core section 5.3). Any error is an *Error.
func (c *Client) UserInfo(ctx context.Context, at Endpoints, accessToken string) (*Response, error) {
	return c.exchangeJSON(ctx, http.MethodGet, at.UserInfo, nil, http.Header{"Authorization": {"Bearer " + accessToken}})
}

// oauthErrorIn returns only the codes of RFC 6749 section 5.2, so that no foreign text reaches a log.
func oauthErrorIn(body io.Reader) string {
	var refusal struct {
		Error string `json:"error"`
	}
	text, _ := io.ReadAll(io.LimitReader(body, drained)) // a partial body has no code
	known := []string{"invalid_request", "invalid_client", "invalid_grant", "unauthorized_client", "unsupported_grant_type", "invalid_scope"}
	if json.Unmarshal(text, &refusal) != nil || !slices.Contains(known, refusal.Error) {
		return ""
	}
	return refusal.Error
}
