package api

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// object is a JSON object of the document; encoding/json writes its members sorted, so that the same table
// always gives the same bytes.
type object = map[string]any

// description is the OpenAPI document, and the entity tag that changes with it.
type description struct {
	text []byte
	tag  string
}

// describe makes the OpenAPI 3.1 document from the route table and the wire types.
func describe(routes []Route, version string) (description, error) {
	if version == "" {
		version = "0"
	}
	s := schemas{components: object{}}
	paths := object{}
	for i := range routes {
		r := &routes[i]
		item, ok := paths[r.Path].(object)
		if !ok {
			item = object{}
			paths[r.Path] = item
		}
		item[strings.ToLower(r.Method)] = s.operation(r)
	}
	document, err := json.Marshal(object{
		"openapi": "3.1.0",
		"info": object{
			"title": "Deputy", "version": version,
			"description": "The identity layer for AI agents: every node mints and checks signed agent tokens, and revocation is provable.",
			"license":     object{"name": "See the LICENSE file"},
		},
		"paths": paths,
		"components": object{
			"schemas": s.components,
			"securitySchemes": object{
				"token":  object{"type": "apiKey", "in": "header", "name": "Authorization", "description": "SSWS <API token>"},
				"bearer": object{"type": "http", "scheme": "bearer", "description": "the same API token as a bearer, or the secret of a sign-in"},
				"user":   object{"type": "http", "scheme": "bearer", "description": "an ID token of a trusted issuer, or the secret of a sign-in"},
				"proxy":  object{"type": "apiKey", "in": "header", "name": wire.HeaderCredential, "description": "NAME:SECRET of an application, from the proxy in front of it"},
				"client": object{"type": "http", "scheme": "basic", "description": "client_id and client_secret of an agent or application (RFC 6749 section 2.3.1)"},
			},
		},
	})
	if err != nil {
		return description{}, fmt.Errorf("writing the OpenAPI document: %w", err)
	}
	digest := sha256.Sum256(document)
	return description{text: document, tag: `"` + base64.RawURLEncoding.EncodeToString(digest[:12]) + `"`}, nil
}

var pathParameter = regexp.MustCompile(`\{([a-z]+)\}`)

func (s *schemas) operation(r *Route) object {
	operation := object{
		"operationId": r.Name, "summary": r.Summary, "responses": s.responses(r), "security": security(r),
	}
	if len(r.Roles) > 0 {
		roles := []string{string(identity.RoleAdmin)}
		for _, role := range r.Roles {
			if role != identity.RoleAdmin {
				roles = append(roles, string(role))
			}
		}
		operation["x-deputy-roles"] = roles
	}
	parameters := []object{}
	for _, match := range pathParameter.FindAllStringSubmatch(r.Path, -1) {
		parameters = append(parameters, object{"name": match[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	for _, p := range r.Query {
		parameters = append(parameters, object{"name": p.Name, "in": "query", "description": p.Doc, "schema": object{"type": p.Type}})
	}
	if r.Kind == KindWrite {
		parameters = append(parameters, object{
			"name": wire.HeaderIdempotencyKey, "in": "header", "schema": object{"type": "string", "maxLength": wire.MaxIdempotencyKey},
			"description": "makes a retry of the write safe; revocations ignore it",
		})
	}
	if r.takes(paramIfRevision) {
		parameters = append(parameters, object{
			"name": fasthttp.HeaderIfMatch, "in": "header", "schema": object{"type": "string"},
			"description": "the ETag of an earlier response, a list of ETags, or *; the status is 412 if the object has changed",
		})
	}
	if len(parameters) > 0 {
		operation["parameters"] = parameters
	}
	if r.Request != nil {
		operation["requestBody"] = object{"required": !r.Optional, "content": s.requestContent(r)}
	}
	return operation
}

func (s *schemas) requestContent(r *Route) object {
	t := reflect.TypeOf(r.Request)
	switch r.Media {
	case MediaMergePatch:
		patch := object{"schema": s.patch(t)}
		return object{MediaMergePatch: patch, ContentTypeJSON: patch}
	case MediaForm:
		return object{MediaForm: object{"schema": s.of(t)}}
	case MediaBinary:
		return object{MediaBinary: binaryBody()}
	}
	return object{ContentTypeJSON: object{"schema": s.of(t)}}
}

func (s *schemas) responses(r *Route) object {
	success := object{"description": "done"}
	switch {
	case r.Produces == MediaBinary:
		success["content"] = object{MediaBinary: binaryBody()}
	case r.Produces == MediaHTML:
		success["content"] = object{MediaHTML: object{"schema": object{"type": "string"}}}
	case r.Produces == MediaEvents:
		success["content"] = object{MediaEvents: object{"schema": object{"type": "string"}, "x-deputy-event": s.of(reflect.TypeOf(r.Response))}}
	case r.Response != nil:
		schema := s.of(reflect.TypeOf(r.Response))
		if r.Or != nil {
			schema = object{"anyOf": []object{schema, s.of(reflect.TypeOf(r.Or))}}
		}
		content := object{ContentTypeJSON: object{"schema": schema}}
		if r.Signed != "" {
			content[r.Signed] = object{"schema": object{"type": "string"}}
		}
		success["content"] = content
	}
	if r.Proxied {
		headers := object{}
		for name, what := range map[string]string{
			wire.HeaderApplication: "the application", wire.HeaderAgent: "the acting agent", wire.HeaderUser: "the user that it acts for, or empty",
			wire.HeaderSession: "the session", wire.HeaderScope: "the token's scopes, separated by spaces",
		} {
			headers[name] = object{"description": what, "schema": object{"type": "string"}}
		}
		success["headers"] = headers
	}
	if r.Kind == KindWrite {
		success["headers"] = object{
			wire.HeaderFenced: object{
				"description": "with wait=fenced: true if no node serves from older state; otherwise absent",
				"schema":      object{"type": "string", "enum": []string{"true", "false"}},
			},
			wire.HeaderReplayed: object{
				"description": "true: this is the result of an earlier request with the same Idempotency-Key; otherwise absent",
				"schema":      object{"type": "string", "enum": []string{"true"}},
			},
		}
	}
	if r.Kind == KindRead {
		success["headers"] = object{wire.HeaderFresh: object{
			"description": "false: this node has no valid lease, so the response may be stale; otherwise absent",
			"schema":      object{"type": "string", "enum": []string{"false"}},
		}}
	}
	refused := object{"description": "refused; the type ends in the error's code", "content": object{
		wire.ContentTypeProblem: object{"schema": s.of(reflect.TypeFor[wire.Problem]())},
	}}
	if r.speaksOAuth() {
		refused = object{"description": "refused (RFC 6749 section 5.2)", "content": object{
			ContentTypeJSON: object{"schema": s.of(reflect.TypeFor[wire.OAuthError]())},
		}}
	}
	all := object{strconv.Itoa(r.Status): success, "default": refused}
	if r.Kept {
		kept := object{"description": "no majority is reachable: the node denies the handles now, and commits the stop when a majority returns"}
		kept["content"] = success["content"]
		all["202"] = kept
	}
	if r.Unchanged {
		all["304"] = object{"description": "unchanged since the ETag in If-None-Match"}
	}
	return all
}

// binaryBody is the schema of bytes (OpenAPI 3.1, section 4.8.14.2).
func binaryBody() object {
	return object{"schema": object{"type": "string", "contentMediaType": MediaBinary}}
}

func security(r *Route) []object {
	if r.Path == LoginTokenPath {
		return []object{} // the code is in the body
	}
	if r.User {
		return []object{{"user": []string{}}}
	}
	if r.Proxied {
		return []object{{"proxy": []string{}}}
	}
	switch r.Kind {
	case KindPublic:
		return []object{}
	case KindRead, KindWrite:
		if r.Clients {
			return []object{{"token": []string{}}, {"bearer": []string{}}, {"client": []string{}}}
		}
	case KindOAuth:
		return []object{{"client": []string{}}, {}} // {}: client_secret_post
	case KindMint:
		return []object{{"token": []string{}}, {"bearer": []string{}}, {"client": []string{}}}
	}
	all := []object{{"token": []string{}}, {"bearer": []string{}}}
	if r.People {
		all = append(all, object{"user": []string{}})
	}
	if r.Path == SignInsPath {
		all = append(all, object{}) // the code in the body
	}
	if r.Applications {
		all = append(all, object{"client": []string{}})
	}
	return all
}

// schemas turns Go types into JSON Schema; structs become components under their names.
type schemas struct{ components object }

// enums are the closed sets of words.
var enums = map[reflect.Type][]string{
	reflect.TypeFor[identity.AgentType]():        Words(identity.AgentAutonomous, identity.AgentUserDelegated, identity.AgentScheduled),
	reflect.TypeFor[identity.Status]():           Words(identity.StatusActive, identity.StatusSuspended, identity.StatusDeactivated),
	reflect.TypeFor[identity.DelegationStatus](): Words(identity.DelegationActive, identity.DelegationWithdrawn),
	reflect.TypeFor[identity.Verification]():     Words(identity.VerifyOnline, identity.VerifyOffline),
	reflect.TypeFor[identity.CredentialKind]():   Words(identity.CredentialSecret, identity.CredentialKeys, identity.CredentialWorkload),
	reflect.TypeFor[identity.PrincipalClaim]():   Words(identity.ClaimEmail, identity.ClaimSubject),
	reflect.TypeFor[identity.PolicyMode]():       Words(identity.PolicyModes()...),
	reflect.TypeFor[identity.ArgumentType]():     Words(identity.ArgumentTypes()...),
	reflect.TypeFor[identity.ArgumentLocation](): Words(identity.ArgumentLocations()...),
	reflect.TypeFor[identity.Role]():             Words(identity.Roles()...),
}

func Words[T ~string](values ...T) []string {
	list := make([]string, len(values))
	for i, v := range values {
		list[i] = string(v)
	}
	return list
}

func (s *schemas) of(t reflect.Type) object {
	switch t {
	case scopesType:
		return object{"type": "array", "items": object{"type": "string", "maxLength": identity.MaxScopeLength}, "maxItems": identity.MaxScopes}
	case rawType:
		return object{"type": "object"}
	case reflect.TypeFor[[]byte]():
		return object{"type": "string", "contentEncoding": "base64"}
	case reflect.TypeFor[identity.Instant]():
		return object{"type": "string", "format": "date-time"}
	}
	if values, closed := enums[t]; closed {
		return object{"type": "string", "enum": values}
	}
	switch t.Kind() {
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.Int, reflect.Int64:
		return object{"type": "integer"}
	case reflect.Uint64:
		return object{"type": "integer", "minimum": 0}
	case reflect.Pointer:
		return s.of(t.Elem())
	case reflect.Slice:
		return object{"type": "array", "items": s.of(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem())}
	case reflect.Interface:
		return object{}
	case reflect.Struct:
		return s.reference(t)
	}
	panic("BUG: the document has no schema for " + t.String())
}

func (s *schemas) reference(t reflect.Type) object {
	if _, done := s.components[t.Name()]; !done {
		s.components[t.Name()] = object{} // a type may hold itself
		s.components[t.Name()] = s.structure(t)
	}
	return object{"$ref": "#/components/schemas/" + t.Name()}
}

func (s *schemas) structure(t reflect.Type) object {
	properties, required := object{}, []string{}
	for _, f := range fieldsOf(t).list {
		field := t.FieldByIndex(f.path)
		schema := s.of(field.Type)
		if field.Type.Kind() == reflect.Pointer && !f.optional {
			schema = orNull(schema)
		}
		properties[f.name] = documented(schema, f.doc)
		if !f.optional {
			required = append(required, f.name)
		}
	}
	schema := object{"type": "object", "properties": properties}
	if len(required) > 0 {
		schema["required"] = required
	}
	return schema
}

// patch is the schema of a merge patch for a request type: nothing is required, and null removes.
func (s *schemas) patch(t reflect.Type) object {
	name := t.Name() + "Patch"
	if _, done := s.components[name]; !done {
		properties := object{}
		for _, f := range fieldsOf(t).list {
			field := t.FieldByIndex(f.path)
			schema := s.of(field.Type)
			if field.Type.Kind() == reflect.Struct {
				schema = s.patch(field.Type)
			}
			properties[f.name] = documented(orNull(schema), f.doc)
		}
		s.components[name] = object{"type": "object", "properties": properties}
	}
	return object{"$ref": "#/components/schemas/" + name}
}

func orNull(schema object) object {
	return object{"anyOf": []object{schema, {"type": "null"}}}
}

// documented adds a description without touching a schema that others share.
func documented(schema object, doc string) object {
	if doc == "" {
		return schema
	}
	copied := object{"description": doc}
	maps.Copy(copied, schema)
	return copied
}

func (a *API) serveOpenAPI(c *Call) error {
	d, err := a.openapi()
	if err != nil {
		return err
	}
	c.ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "public, max-age=300")
	if c.NotModified(d.tag) {
		return nil
	}
	c.ctx.Response.Header.SetContentType(ContentTypeJSON)
	c.ctx.Response.SetBodyRaw(d.text)
	return nil
}
