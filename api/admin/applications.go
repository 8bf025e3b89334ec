package admin

import (
	"cmp"
	"maps"
	"slices"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

var applications = resource[*identity.Application]{
	noun: "application", path: "/api/v1/applications", lookup: (*fsm.View).Application, page: (*fsm.View).Applications,
	key:  func(x *identity.Application) (string, uint64) { return x.Name, x.Revision },
	show: func(_ *api.Call, x *identity.Application) any { return showApplication(x) },
}

func (a *handlers) applicationRoutes() []api.Route {
	path := applications.path
	return append([]api.Route{
		{
			Method: "POST", Path: path, Name: "createApplication", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryCredentials, queryForce),
			Request: wire.ApplicationRequest{}, Response: wire.Application{}, Status: 201, Summary: "Create an application", Handler: a.createApplication,
		},
		{
			Method: "GET", Path: path, Name: "listApplications", Kind: api.KindRead, Roles: api.Readers, Query: applicationSearch().params(),
			Response: []wire.Application{}, Status: 200, Summary: "List or search applications", Handler: applicationSearch().list,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getApplication", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Application{}, Status: 200, Summary: "Get an application", Handler: applications.get,
		},
		{
			Method: "PUT", Path: path + "/{id}", Name: "replaceApplication", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryIfRevision, queryForce), QuerySince: api.SinceIfRevision,
			Request: wire.ApplicationRequest{}, Response: wire.Application{}, Status: 200, Summary: "Replace an application's settings", Handler: applications.with(a.updateApplication),
		},
		{
			Method: "PATCH", Path: path + "/{id}", Name: "patchApplication", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryIfRevision, queryForce), QuerySince: api.SinceIfRevision, Media: api.MediaMergePatch,
			Request: wire.ApplicationRequest{}, Response: wire.Application{}, Status: 200, Summary: "Update an application (RFC 7396)", Handler: applications.with(a.updateApplication),
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "deleteApplication", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Delete an application and its credentials", Handler: applications.with(a.deleteApplication),
		},
	}, a.credentialRoutes(path, "Application", credentialOwner{fsm.OwnerApplication})...)
}

// applicationOf reads a request. It keeps the signing algorithm where the request names none: programs that don't know
// the field must not change how tokens are signed.
func applicationOf(r *wire.ApplicationRequest, signing identity.SigningAlg, now identity.Instant) identity.Application {
	verification := cmp.Or(r.Verification, identity.VerifyOnline)
	var arguments []identity.Argument
	for _, a := range r.Arguments {
		arguments = append(arguments, identity.Argument(a))
	}
	var descriptions []identity.ScopeDescription
	for _, scope := range slices.Sorted(maps.Keys(r.ScopeDescriptions)) {
		descriptions = append(descriptions, identity.ScopeDescription{Scope: scope, Text: r.ScopeDescriptions[scope]})
	}
	return identity.Application{
		Name: r.Name, Description: r.Description, Audience: r.Audience, Scopes: r.Scopes,
		Tags: sortedSet(r.Tags), Verification: verification, HashedHandles: r.HashedHandles, Created: now,
		SigningAlg: signingAlgOf(r.SigningAlg, signing), Addresses: sortedSet(r.Addresses), Arguments: arguments, ScopeDescriptions: descriptions,
	}
}

func showArguments(declared []identity.Argument) (shown []wire.DeclaredArgument) {
	for _, a := range declared {
		shown = append(shown, wire.DeclaredArgument(a))
	}
	return shown
}

func showScopeDescriptions(a *identity.Application) map[string]string {
	shown := map[string]string{}
	for _, d := range a.ScopeDescriptions {
		shown[d.Scope] = d.Text
	}
	return shown
}

func showApplication(a *identity.Application) wire.Application {
	shown := wire.Application{
		ID: a.Name, Name: a.Name, Description: a.Description, Audience: a.Audience, Scopes: a.Scopes, Tags: api.NonNil(a.Tags),
		Verification: a.Verification, HashedHandles: a.HashedHandles, Credentials: showCredentials(a.Credentials),
		CreatedAt: a.Created, UpdatedAt: a.Updated, Revision: a.Revision,
		SigningAlg: cmp.Or(a.SigningAlg, identity.EdDSA), Addresses: a.Addresses, Arguments: showArguments(a.Arguments),
		ScopeDescriptions: showScopeDescriptions(a),
	}
	if a.SigningFrom > a.Updated {
		shown.SigningAlgFrom = a.SigningFrom
	}
	return shown
}

func (a *handlers) createApplication(c *api.Call) error {
	var request wire.ApplicationRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	application := applicationOf(&request, c.View().Settings().SigningAlg, c.Now())
	secret, err := wantCredential(c, &application.Credentials)
	if err != nil {
		return err
	}
	if err := application.Validate(); err != nil {
		return err
	}
	if err := mayResign(c, &application); err != nil {
		return err
	}
	return applications.createShowing(c, fsm.CreateApplication{Application: application}, func(created *identity.Application) any {
		answer := showApplication(created)
		answer.Credential = showNewest(applications.path, created.Name, created.Credentials, secret)
		return answer
	})
}

func (a *handlers) updateApplication(c *api.Call, current *identity.Application) error {
	request, ifRevision, err := readUpdate(c, wire.ApplicationRequest{
		Name: current.Name, Description: current.Description, Audience: current.Audience, Scopes: current.Scopes,
		Tags: current.Tags, Verification: current.Verification, HashedHandles: current.HashedHandles, SigningAlg: current.SigningAlg,
		Addresses: current.Addresses, Arguments: showArguments(current.Arguments), ScopeDescriptions: showScopeDescriptions(current),
	}, current.Revision)
	if err != nil {
		return err
	}
	if request.Name != current.Name {
		return api.InvalidField("/name", "is %q; an application's name is its id and can't change from %q", request.Name, current.Name)
	}
	maps.DeleteFunc(request.ScopeDescriptions, func(scope, _ string) bool { // a removed scope takes its description along
		return current.Scopes.Contains(scope) && !request.Scopes.Contains(scope)
	})
	application := applicationOf(&request, current.SigningAlg, c.Now())
	if err := application.Validate(); err != nil {
		return err
	}
	if err := mayResign(c, &application); err != nil {
		return err
	}
	return applications.update(c, fsm.UpdateApplication{Application: application, IfRevision: ifRevision})
}

func (a *handlers) deleteApplication(c *api.Call, _ *identity.Application) error {
	return applications.delete(c, func(id, _ string, ifRevision uint64) fsm.Body {
		return fsm.DeleteApplication{Name: id, IfRevision: ifRevision}
	})
}
