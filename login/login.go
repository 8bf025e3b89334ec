// Package login has the pages for every user: sign-in, consent, their agents, the progress of a stop, and approvals.
//
// The pages run in the frame of package web. They decide nothing: the API checks every request.
package login

import (
	"embed"
	"html/template"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/web"
)

//go:embed templates/*
var templates embed.FS

const (
	consentPath   = "/oauth2/authorize"
	myAgentsPath  = "/console/me"
	stopsPath     = "/console/stops"
	approvalsPath = "/console/approvals"

	pageSize = 25 // rows of a list
)

// Section returns the pages.
func Section() web.Section {
	return web.Section{
		Templates: templates,
		Funcs:     template.FuncMap{"activityText": activityText, "stopSubject": StopSubject},
		Pages: []web.Page{
			{Pattern: "GET " + web.LoginPath, Handler: showSignIn, Public: true},
			{Pattern: "POST " + web.LoginPath, Handler: startSignIn, Public: true},
			{Pattern: "GET " + wire.SignInCallbackPath, Handler: callback, Public: true},
			{Pattern: "POST " + web.LogoutPath, Handler: signOut, Public: true},
			{Pattern: "GET " + consentPath, Handler: showConsent, Public: true},
			{Pattern: "POST " + consentPath, Handler: decideConsent},
			{Pattern: "GET " + wire.DevicePage, Handler: showDevice},
			{Pattern: "POST " + wire.DevicePage, Handler: decideDevice},
			{Pattern: "GET " + wire.LoginPage, Handler: showLoopbackLogin},
			{Pattern: "POST " + wire.LoginPage, Handler: decideLoopbackLogin},
			{Pattern: "GET " + myAgentsPath, Handler: showMyAgents, Nav: "My agents"},
			{Pattern: "GET " + myAgentsPath + "/activity", Handler: showActivity},
			{Pattern: "POST " + myAgentsPath + "/agents/{id}/revoke", Handler: takeBack},
			{Pattern: "GET " + stopsPath + "/{index}", Handler: showStop},
			{Pattern: "GET " + approvalsPath, Handler: listApprovals, Nav: "Approvals"},
			{Pattern: "GET " + approvalsPath + "/{id}", Handler: showApproval},
			{Pattern: "POST " + approvalsPath + "/{id}", Handler: decideApproval},
		},
	}
}
