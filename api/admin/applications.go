package admin

import (
	"cmp"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) applicationRoutes() []api.Route {
	const path = "/api/v1/applications"
	return append([]api.Route{
		{
			Method: "POST", Path: path, Name: "createApplication", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryCredentials, queryForce),
			Request: wire.ApplicationRequest{}, Response: wire.Application{}, Status: 201, Summary: "Create an application", Handler: a.createApplication,
		},
		{
			Method: "GET", Path: path, Name: "listApplications", Kind: api.KindRead, Roles: api.Readers, Query: api.Paging,
			Response: []wire.Application{}, Status: 200, Summary: "List applications by id", Handler: a.listApplications,
		},
		{
			Method: "GET", Path: path + "/{id}", Name: "getApplication", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Application{}, Status: 200, Summary: "Get an application", Handler: a.getApplication,
		},
		{
			Method: "PUT", Path: path + "/{id}", Name: "replaceApplication", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryIfRevision, queryForce), QuerySince: api.SinceIfRevision,
			Request: wire.ApplicationRequest{}, Response: wire.Application{}, Status: 200, Summary: "Replace what may be set of an application", Handler: a.replaceApplication,
		},
		{
			Method: "PATCH", Path: path + "/{id}", Name: "patchApplication", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryIfRevision, queryForce), QuerySince: api.SinceIfRevision, Media: api.MediaMergePatch,
			Request: wire.ApplicationRequest{}, Response: wire.Application{}, Status: 200, Summary: "Change some of an application (RFC 7396)", Handler: a.patchApplication,
		},
		{
			Method: "DELETE", Path: path + "/{id}", Name: "deleteApplication", Kind: api.KindWrite, Roles: api.Provisioners, Query: api.WriteQueryWith(api.QueryIfRevision), QuerySince: api.SinceIfRevision,
			Response: wire.Deleted{}, Status: 200, Summary: "Delete an application and its credentials", Handler: a.deleteApplication,
		},
	}, a.credentialRoutes(path, "Application", credentialOwner{fsm.OwnerApplication})...)
}

// applicationOf reads a request. It keeps the signing algorithm where the request names none: programs that don't know
// the field must not change how tokens are signed.
func applicationOf(r *wire.ApplicationRequest, signing identity.SigningAlg, now identity.Instant) identity.Application {
	verification := r.Verification
	if verification == "" {
		verification = identity.VerifyOnline
	}
	return identity.Application{
		Name: r.Name, Description: r.Description, Audience: r.Audience, Scopes: r.Scopes,
		Tags: sortedSet(r.Tags), Verification: verification, HashedHandles: r.HashedHandles, Created: now,
		SigningAlg: signingAlgOf(r.SigningAlg, signing),
	}
}

func showApplication(a *identity.Application) wire.Application {
	shown := wire.Application{
		ID: a.Name, Name: a.Name, Description: a.Description, Audience: a.Audience, Scopes: a.Scopes, Tags: api.NonNil(a.Tags),
		Verification: a.Verification, HashedHandles: a.HashedHandles, Credentials: showCredentials(a.Credentials),
		CreatedAt: a.Created, UpdatedAt: a.Updated, Revision: a.Revision,
		SigningAlg: cmp.Or(a.SigningAlg, identity.EdDSA),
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
	created, _, err := api.Propose[*identity.Application](c, fsm.CreateApplication{Application: application})
	if err != nil {
		return err
	}
	answer := showApplication(created)
	answer.Credential = showNewest("/api/v1/applications", created.Name, created.Credentials, secret)
	c.SetETag(created.Revision)
	return c.Created("/api/v1/applications", created.Name, answer)
}

func (a *handlers) listApplications(c *api.Call) error {
	limit, err := c.Limit()
	if err != nil {
		return err
	}
	applications := c.View().Applications(c.QueryID("after"), limit+1)
	return api.AnswerList(c, applications, limit, showApplication, func(a *identity.Application) string { return a.Name })
}

// findApplication finds the application that the path names.
func findApplication(c *api.Call) (*identity.Application, error) {
	id, err := c.Param("id")
	if err != nil {
		return nil, err
	}
	application, ok := c.View().Application(id)
	if !ok {
		return nil, api.NotFound("application", id)
	}
	return application, nil
}

func (a *handlers) getApplication(c *api.Call) error {
	application, err := findApplication(c)
	if err != nil {
		return err
	}
	c.SetETag(application.Revision)
	return c.Answer(fasthttp.StatusOK, showApplication(application))
}

func (a *handlers) replaceApplication(c *api.Call) error {
	current, err := findApplication(c)
	if err != nil {
		return err
	}
	var request wire.ApplicationRequest
	if err := c.Body(&request); err != nil {
		return err
	}
	revision, err := c.IfRevision(current.Revision)
	if err != nil {
		return err
	}
	return a.updateApplication(c, current, &request, revision)
}

func (a *handlers) patchApplication(c *api.Call) error {
	current, err := findApplication(c)
	if err != nil {
		return err
	}
	if err := c.WantMedia(api.MediaMergePatch, api.ContentTypeJSON); err != nil {
		return err
	}
	request, err := api.MergePatch(wire.ApplicationRequest{
		Name: current.Name, Description: current.Description, Audience: current.Audience, Scopes: current.Scopes,
		Tags: current.Tags, Verification: current.Verification, HashedHandles: current.HashedHandles, SigningAlg: current.SigningAlg,
	}, c.HTTP().PostBody())
	if err != nil {
		return err
	}
	revision, err := c.IfRevision(current.Revision)
	if err != nil {
		return err
	}
	return a.updateApplication(c, current, &request, cmp.Or(revision, current.Revision))
}

func (a *handlers) updateApplication(c *api.Call, current *identity.Application, request *wire.ApplicationRequest, ifRevision uint64) error {
	if request.Name != current.Name {
		return api.InvalidField("/name", "is %q; an application's name is its id and can't change from %q", request.Name, current.Name)
	}
	application := applicationOf(request, current.SigningAlg, c.Now())
	if err := application.Validate(); err != nil {
		return err
	}
	if err := mayResign(c, &application); err != nil {
		return err
	}
	updated, _, err := api.Propose[*identity.Application](c, fsm.UpdateApplication{Application: application, IfRevision: ifRevision})
	if err != nil {
		return err
	}
	c.SetETag(updated.Revision)
	return c.Answer(fasthttp.StatusOK, showApplication(updated))
}

func (a *handlers) deleteApplication(c *api.Call) error {
	application, err := findApplication(c)
	if err != nil {
		return err
	}
	revision, err := c.IfRevision(application.Revision)
	if err != nil {
		return err
	}
	_, result, err := api.ProposeStop[*identity.Application](c, fsm.DeleteApplication{Name: application.Name, IfRevision: revision})
	if err != nil {
		return err
	}
	return c.AnswerStop(&wire.Deleted{ID: application.Name, Known: true, Index: result.Index}, nil)
}
