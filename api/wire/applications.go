package wire

import "github.com/deputy-id/deputy/identity"

// ApplicationRequest makes or replaces an application.
type ApplicationRequest struct {
	Name         string                `json:"name" doc:"the application's id: lower-case letters, digits, and '-', '_' or '.' between them"`
	Description  string                `json:"description,omitempty"`
	Audience     string                `json:"audience" doc:"absolute URI, unique; aud of the tokens meant for it"`
	Scopes       identity.Scopes       `json:"scopes,omitempty" doc:"scopes that belong to it, and to no other application"`
	Tags         []string              `json:"tags,omitempty" doc:"such as production-write"`
	Verification identity.Verification `json:"verification,omitempty" doc:"how it checks tokens; default: online"`

	HashedHandles bool `json:"hashed_handles,omitempty" since:"2" doc:"true: the revocation stream sends this application hashes instead of the names of agents and principals"`

	SigningAlg identity.SigningAlg `json:"signing_alg,omitempty" since:"2" doc:"algorithm that signs its tokens, EdDSA or ES256; absent: the cluster's default on creation, unchanged on update"`

	Addresses []string           `json:"addresses,omitempty" since:"2" doc:"up to 16 further URIs that resource and audience may name, such as its URL at a gateway; unique"`
	Arguments []DeclaredArgument `json:"arguments,omitempty" since:"2" doc:"up to 128 arguments of its tools that policies may read"`

	ScopeDescriptions map[string]string `json:"scope_descriptions,omitempty" since:"2" doc:"scopes in words for the consent page, up to 200 characters each"`
}

// DeclaredArgument is an argument of a tool that policies may read.
type DeclaredArgument struct {
	Tool     string                    `json:"tool"`
	Name     string                    `json:"name" doc:"dots separate the names of nested objects"`
	Type     identity.ArgumentType     `json:"type" doc:"a call with another type is refused; a set contains strings"`
	Required bool                      `json:"required,omitempty" doc:"true: a call without it is refused"`
	Location identity.ArgumentLocation `json:"location,omitempty" doc:"where the tool reads it; the default is body: a JSON body or the arguments of an MCP call"`
	Nullable bool                      `json:"nullable,omitempty" doc:"true: null counts as absent; only for an optional argument in the body"`
}

// Application is a downstream system that agents call.
type Application struct {
	ID           string                `json:"id" doc:"equal to name"`
	Name         string                `json:"name"`
	Description  string                `json:"description"`
	Audience     string                `json:"audience"`
	Scopes       identity.Scopes       `json:"scopes"`
	Tags         []string              `json:"tags"`
	Verification identity.Verification `json:"verification"`
	Credentials  []Credential          `json:"credentials"`
	CreatedAt    identity.Instant      `json:"created_at"`
	UpdatedAt    identity.Instant      `json:"updated_at"`
	Revision     uint64                `json:"revision" doc:"log index of the last change"`
	Credential   *NewCredential        `json:"credential,omitempty" doc:"only in the response to POST /api/v1/applications?credentials=secret"`

	HashedHandles bool `json:"hashed_handles,omitempty" doc:"true: the revocation stream sends this application only hashed names"`

	SigningAlg     identity.SigningAlg `json:"signing_alg,omitempty" doc:"EdDSA or ES256: how its tokens are signed; absent in responses of the first release: EdDSA"`
	SigningAlgFrom identity.Instant    `json:"signing_alg_from,omitempty" doc:"when signing_alg takes effect, if later than the change; verifiers may cache older keys for an hour"`

	Addresses []string           `json:"addresses,omitempty" doc:"further URIs that resource and audience may name"`
	Arguments []DeclaredArgument `json:"arguments,omitempty" doc:"the arguments of its tools that policies may read"`

	ScopeDescriptions map[string]string `json:"scope_descriptions,omitempty" doc:"scopes in words for the consent page"`
}
