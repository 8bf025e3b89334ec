package admin

import (
	"encoding/json"
	"net/url"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) credentialRoutes(path, owner string, kind credentialOwner) []api.Route {
	return []api.Route{
		{
			Method: "POST", Path: path + "/{id}/credentials", Name: "add" + owner + "Credential", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQuery,
			Request: wire.CredentialRequest{}, Optional: true, Response: wire.NewCredential{}, Status: 201, Summary: "Add a credential; a secret is shown once", Handler: kind.add,
		},
		{
			Method: "GET", Path: path + "/{id}/credentials", Name: "list" + owner + "Credentials", Kind: api.KindRead, Roles: api.Readers,
			Response: []wire.Credential{}, Status: 200, Summary: "List credentials, without their secrets", Handler: kind.list,
		},
		{
			Method: "DELETE", Path: path + "/{id}/credentials/{credential}", Name: "remove" + owner + "Credential", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.ReasonQuery,
			Response: wire.Deleted{}, Status: 200, Summary: "Remove a credential and revoke the sessions that it started", Handler: kind.remove, Stops: kind.stop,
		},
	}
}

// credentialOwner says whose credentials a route is about.
type credentialOwner struct{ kind fsm.OwnerKind }

func showCredential(c *identity.Credential) wire.Credential {
	return wire.Credential{
		ID: c.ID, Kind: c.Kind, JWKS: json.RawMessage(c.Keys), JWKSURI: c.KeysURI, CreatedAt: c.Created, CreatedBy: c.By,
		ExpiresAt: c.Expires, Issuer: c.Issuer, Subject: c.Subject,
	}
}

func showCredentials(credentials []identity.Credential) []wire.Credential {
	shown := make([]wire.Credential, len(credentials))
	for i := range credentials {
		shown[i] = showCredential(&credentials[i])
	}
	return shown
}

// showNewCredential shows a credential of the owner whose path is given, with its secret if this request has made it.
func showNewCredential(path, owner string, c *identity.Credential, secret string) *wire.NewCredential {
	answer := &wire.NewCredential{
		ID: c.ID, Kind: c.Kind, ClientID: owner, Secret: shown(secret, c.Hash), JWKS: json.RawMessage(c.Keys), JWKSURI: c.KeysURI,
		CreatedAt: c.Created, ExpiresAt: c.Expires, Issuer: c.Issuer, Subject: c.Subject,
	}
	if c.Kind == identity.CredentialSecret && answer.Secret == "" {
		answer.Hint = secretIsGone(path + "/credentials/" + c.ID)
	}
	return answer
}

// newCredential makes a secret and the credential that stores its hash.
func newCredential(c *api.Call, expires identity.Instant) (identity.Credential, string) {
	secret := c.NewSecret(api.PrefixClientSecret)
	hash := identity.HashSecret(secret)
	return identity.Credential{
		ID: c.NewID(identity.PrefixCredential), Kind: identity.CredentialSecret, Hash: hash[:], Created: c.Now(), Expires: expires,
	}, secret
}

// requestedCredential makes the credential that a request asks for. One of keys has no secret.
func requestedCredential(c *api.Call, r *wire.CredentialRequest) (credential identity.Credential, secret string, err error) {
	workload := r.Issuer != "" || r.Subject != ""
	if len(r.JWKS) == 0 && r.JWKSURI == "" && !workload {
		credential, secret = newCredential(c, r.ExpiresAt)
		return credential, secret, nil
	}
	keys, err := publicKeys(c, "/jwks", r.JWKS)
	if err != nil {
		return credential, "", err
	}
	credential = identity.Credential{
		ID: c.NewID(identity.PrefixCredential), Kind: identity.CredentialKeys, Keys: keys, KeysURI: r.JWKSURI,
		Created: c.Now(), Expires: r.ExpiresAt,
	}
	if workload {
		credential.Kind, credential.Issuer, credential.Subject = identity.CredentialWorkload, r.Issuer, r.Subject
	}
	return credential, "", credential.Validate()
}

// wantCredential reads ?credentials=secret and, where it is there, adds a credential.
func wantCredential(c *api.Call, to *[]identity.Credential) (secret string, err error) {
	switch kind := c.Query("credentials"); kind {
	case "":
		return "", nil
	case "secret":
		credential, secret := newCredential(c, 0)
		*to = append(*to, credential)
		return secret, nil
	default:
		return "", api.InvalidParameter("credentials", "is %.40q; it must be secret", kind)
	}
}

// showNewest shows the credential that an object was made with, if it was.
func showNewest(path, owner string, credentials []identity.Credential, secret string) *wire.NewCredential {
	if secret == "" || len(credentials) == 0 {
		return nil
	}
	return showNewCredential(path+"/"+url.PathEscape(owner), owner, &credentials[len(credentials)-1], secret)
}

// find returns the owner that the path names, and its credentials.
func (o credentialOwner) find(c *api.Call) (fsm.Owner, []identity.Credential, error) {
	if o.kind == fsm.OwnerAgent {
		agent, err := agents.find(c)
		if err != nil {
			return fsm.Owner{}, nil, err
		}
		return fsm.Owner{Kind: fsm.OwnerAgent, Name: agent.Name}, agent.Credentials, nil
	}
	application, err := applications.find(c)
	if err != nil {
		return fsm.Owner{}, nil, err
	}
	return fsm.Owner{Kind: fsm.OwnerApplication, Name: application.Name}, application.Credentials, nil
}

func (o credentialOwner) add(c *api.Call) error {
	owner, _, err := o.find(c)
	if err != nil {
		return err
	}
	var request wire.CredentialRequest
	if err := c.OptionalBody(&request); err != nil {
		return err
	}
	if !request.ExpiresAt.IsZero() && request.ExpiresAt <= c.Now() {
		return api.InvalidField("/expires_at", "is in the past")
	}
	credential, secret, err := requestedCredential(c, &request)
	if err != nil {
		return err
	}
	added, _, err := api.Propose[*identity.Credential](c, fsm.AddCredential{Owner: owner, Credential: credential})
	if err != nil {
		return err
	}
	path := string(c.HTTP().Path())
	return c.Created(path, added.ID, showNewCredential(strings.TrimSuffix(path, "/credentials"), owner.Name, added, secret))
}

func (o credentialOwner) list(c *api.Call) error {
	_, credentials, err := o.find(c)
	if err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, showCredentials(credentials))
}

func (o credentialOwner) remove(c *api.Call) error {
	owner, _, err := o.find(c)
	if err != nil {
		return err
	}
	id, err := pathID(c, "credential", identity.PrefixCredential, "credential")
	if err != nil {
		return err
	}
	reason, err := readReason(c)
	if err != nil {
		return err
	}
	return commitDeletion(c, id, fsm.RemoveCredential{Owner: owner, ID: id, Reason: reason})
}

// shown returns a secret only if it is the one that was stored: the answer to a replayed create leaves it out.
func shown(secret string, stored []byte) string {
	if hash := identity.HashSecret(secret); string(hash[:]) != string(stored) {
		return ""
	}
	return secret
}

// secretIsGone explains an answer without its secret: the request repeats an earlier one, and only hashes are kept.
func secretIsGone(path string) string {
	return "only the first response with this Idempotency-Key contained the secret, which is not stored. " +
		"If you lost that response, delete this object (DELETE " + path + ") and create another with a new key"
}

// stop is the Stops function of a credential's removal.
func (o credentialOwner) stop(c *api.Call) (*api.Stop, error) {
	_, credentials, err := o.find(c)
	if err != nil {
		return &api.Stop{}, nil
	}
	id, err := c.Param("credential")
	if err != nil {
		return nil, err
	}
	for i := range credentials {
		if credentials[i].ID == id {
			return &api.Stop{Handles: []identity.Handle{identity.CredentialHandle(id)}}, nil
		}
	}
	return &api.Stop{}, nil
}
