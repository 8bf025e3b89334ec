package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/deputy-id/deputy/identity"
)

// serveReady answers 200 while the gateway admits calls, and otherwise 503 with the reason.
func (g *Gateway) serveReady(w http.ResponseWriter, _ *http.Request) {
	state := struct {
		Ready    bool     `json:"ready"`
		Gateway  string   `json:"gateway"`
		Reason   string   `json:"reason,omitempty"`
		Warnings []string `json:"warnings,omitempty"`
	}{Gateway: g.config.Name}
	w.Header().Set("Content-Type", "application/json")
	if err := g.guard.Err(); err != nil {
		state.Reason = err.Error()
		w.WriteHeader(http.StatusServiceUnavailable)
	} else {
		state.Ready, state.Warnings = true, g.warnings()
	}
	_ = json.NewEncoder(w).Encode(state)
}

// warnings compares the routes with their applications in the cluster.
func (g *Gateway) warnings() (all []string) {
	for _, r := range g.router.routes {
		application, refusal := r.Settings()
		if refusal != nil {
			all = append(all, refusal.Message)
			continue
		}
		for _, scope := range r.Scopes {
			if !slices.Contains(application.Scopes, scope) {
				all = append(all, fmt.Sprintf("%s requires the scope %s, which application %s does not own; check its spelling", r.Resource(), scope, r.Application))
			}
		}
		isResource := func(address string) bool { return identity.ResourceKey(address) == identity.ResourceKey(r.Resource()) }
		if !r.subtree && !isResource(application.Audience) && !slices.ContainsFunc(application.Addresses, isResource) {
			all = append(all, fmt.Sprintf("MCP clients cannot request tokens for %s; add it with `deputy application update %s --address`", r.Resource(), r.Application))
		}
	}
	return all
}

// logStatus logs each change of readiness until ctx ends.
func (g *Gateway) logStatus(ctx context.Context) error {
	first, cancel := context.WithTimeout(ctx, 2*statusPoll)
	_ = g.Ready(first) // the loop reports the cause
	cancel()
	ticker := time.NewTicker(statusPoll)
	defer ticker.Stop()
	for logged, wasReady := false, false; ctx.Err() == nil; logged = true {
		err := g.guard.Err()
		switch {
		case logged && wasReady == (err == nil):
		case err != nil:
			g.logger.Warn("the gateway refuses new calls", "reason", err)
		default:
			g.logger.Info("the gateway is ready")
			for _, warning := range g.warnings() {
				g.logger.Warn(warning)
			}
		}
		wasReady = err == nil
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
	return nil
}
