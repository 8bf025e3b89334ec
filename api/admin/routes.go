// Package admin serves the management API under /api/v1, with one file for each noun. A handler reads from the call's view, or
// proposes one command; the frame forwards writes to the leader, fences them and records them.
package admin

import (
	"slices"
	"sync"

	"github.com/deputy-id/deputy/api"
)

type handlers struct {
	*api.API
	settings sync.Mutex // held while the settings are changed here

	fencePolls api.Quota
}

// Routes is this package's api.Module.
func Routes(frame *api.API) ([]api.Route, error) {
	a := &handlers{API: frame}
	return slices.Concat(
		a.agentRoutes(), a.principalRoutes(), a.applicationRoutes(), a.delegationRoutes(), a.userRoutes(), a.sessionRoutes(),
		a.pairRoutes(), a.myAgentRoutes(), a.fenceRoutes(), a.oauthClientRoutes(),
		a.revocationRoutes(), a.approvalRoutes(), a.policyRoutes(), a.issuerRoutes(), a.signInRoutes(), a.clusterRoutes(),
		a.memberRoutes(), a.joinTokenRoutes(), a.backupRoutes(), a.apiTokenRoutes(), a.settingsRoutes(), a.gatewayRoutes(),
	), nil
}
