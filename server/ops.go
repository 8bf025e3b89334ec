package server

import (
	"encoding/json"
	"errors"
	"net/http"
	"runtime"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/deputy-id/deputy/identity"
)

// readiness is the body of /readyz.
type readiness struct {
	Ready        bool   `json:"ready"`
	Node         string `json:"node"`
	Leader       string `json:"leader,omitempty"`
	AppliedIndex uint64 `json:"applied_index"`
	LeaseMillis  int64  `json:"lease_remaining_milliseconds"`
	LeaseAge     int64  `json:"lease_age_milliseconds"` // of the state that the lease proves
	Reason       string `json:"reason,omitempty"`
}

// serveReady answers 200 while this node may mint and introspect, else 503 with the reason.
func (s *Server) serveReady(w http.ResponseWriter, _ *http.Request) {
	lease := s.node.LeaseState()
	state := readiness{
		Node: s.config.NodeID, AppliedIndex: s.node.View().Index(), LeaseMillis: lease.Remaining.Milliseconds(),
		LeaseAge: lease.Age.Milliseconds(),
	}
	if leader, ok := s.node.Cluster().Leader(); ok {
		state.Leader = leader.ID
	}
	err := s.ready()
	state.Ready = err == nil
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		state.Reason = err.Error()
		w.WriteHeader(http.StatusServiceUnavailable)
	} else if why := s.node.View().Closed(); why != "" {
		// Of the whole cluster, so another node would not help, and the operator has to get in.
		state.Reason = "minting is closed: " + why
	}
	_ = json.NewEncoder(w).Encode(state)
}

// ready is what /readyz asks: may this node speak, and does it mint. What decides is what each mint asks as well.
func (s *Server) ready() error {
	if err := s.node.Ready(); err != nil {
		return err
	}
	err := s.api.MayMint(s.node.View())
	switch identity.CodeOf(err) {
	case identity.CodeMintingClosed:
		return nil // everywhere: another node would not help, and the operator has to get in
	case identity.CodeDraining:
		return identity.Errorf(identity.CodeDraining, "draining") // the word that scripts look for
	case identity.CodeAuditUnavailable:
		return errors.Unwrap(err) // only operators see the cause
	}
	return err
}

func (s *Server) exposeState() {
	factory := promauto.With(s.registry)
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "deputy_ready",
		Help: "1 while this node mints and introspects, as /readyz reports.",
	}, func() float64 {
		if s.ready() != nil {
			return 0
		}
		return 1
	})
	factory.NewGaugeVec(prometheus.GaugeOpts{
		Name: "deputy_build_info", Help: "Always 1; the labels identify the build.",
	}, []string{"version", "go_version"}).WithLabelValues(s.version, runtime.Version()).Set(1)
}
