package admin

import (
	"cmp"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
)

func (a *handlers) settingsRoutes() []api.Route {
	return []api.Route{
		{
			Method: "GET", Path: "/api/v1/settings", Name: "getSettings", Kind: api.KindRead, Roles: api.Readers,
			Response: wire.Settings{}, Status: 200, Summary: "Get the cluster's settings", Handler: a.getSettings,
		},
		{
			Method: "PATCH", Path: "/api/v1/settings", Name: "patchSettings", Kind: api.KindWrite, Roles: api.Admins, Query: api.WriteQueryWith(api.QueryIfRevision), QuerySince: api.SinceIfRevision, Media: api.MediaMergePatch,
			Request: wire.SettingsUpdate{}, Response: wire.Settings{}, Status: 200, Summary: "Update the cluster's settings (RFC 7396)", Handler: a.patchSettings,
		},
	}
}

// showSettings shows settings with what follows from the state's past.
func showSettings(s *identity.Settings, v *fsm.View) wire.Settings {
	return wire.Settings{
		ClusterID: s.ClusterID, Issuer: s.Issuer, ExternalURLs: api.NonNil(s.ExternalURLs),
		OfflineTokenTTLSeconds: s.OfflineTTLSeconds, LeaseMilliseconds: s.LeaseMillis, KeyRotationSeconds: s.KeyRotationSeconds,
		OperatorsAddNodes:      v.OperatorsAddNodes(),
		ProtectPolicies:        s.ProtectPolicies,
		RevocationsKeptSeconds: int64(v.RevocationsKept() / time.Second), DeletionsKnownSince: v.DeletionsKnownSince(),
		Revision: s.Revision, DefaultSigningAlg: cmp.Or(s.SigningAlg, identity.EdDSA),
	}
}

func (a *handlers) getSettings(c *api.Call) error {
	settings := c.View().Settings()
	c.SetETag(settings.Revision)
	return c.Answer(fasthttp.StatusOK, showSettings(settings, c.View()))
}

// patchSettings runs at the leader, one at a time: the command puts all settings, so that of two changes from the
// same state the second would undo the first.
func (a *handlers) patchSettings(c *api.Call) error {
	if err := c.WantMedia(api.MediaMergePatch, api.ContentTypeJSON); err != nil {
		return err
	}
	a.settings.Lock()
	defer a.settings.Unlock()
	current := a.FSM.View().Settings()
	request, err := api.MergePatch(wire.SettingsUpdate{
		ExternalURLs: current.ExternalURLs, OfflineTokenTTLSeconds: current.OfflineTTLSeconds,
		LeaseMilliseconds: current.LeaseMillis, KeyRotationSeconds: current.KeyRotationSeconds, OperatorsAddNodes: current.OperatorsAddNodes,
		ProtectPolicies: current.ProtectPolicies, DefaultSigningAlg: current.SigningAlg,
	}, c.HTTP().PostBody())
	if err != nil {
		return err
	}
	next := *current
	next.ExternalURLs, next.OfflineTTLSeconds = request.ExternalURLs, request.OfflineTokenTTLSeconds
	next.LeaseMillis, next.KeyRotationSeconds = request.LeaseMilliseconds, request.KeyRotationSeconds
	next.OperatorsAddNodes = request.OperatorsAddNodes
	next.ProtectPolicies = request.ProtectPolicies
	next.SigningAlg = signingAlgOf(request.DefaultSigningAlg, "")
	next.GossipKeys = nil // theirs is another command, and these might be old
	if err := next.Validate(); err != nil {
		return err
	}
	revision, err := c.IfRevision(current.Revision)
	if err != nil {
		return err
	}
	next.Revision = 0 // Apply sets it
	put, _, err := api.Propose[*identity.Settings](c, fsm.PutSettings{Settings: next, IfRevision: revision})
	if err != nil {
		return err
	}
	c.SetETag(put.Revision)
	return c.Answer(fasthttp.StatusOK, showSettings(put, a.FSM.View()))
}
