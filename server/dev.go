package server

import (
	"fmt"
	"os"
	"time"

	"github.com/deputy-id/deputy/cluster"
)

// prepareDev fills in what one node in memory needs. Its keys live in a folder that goes with the process.
func (s *Server) prepareDev() error {
	folder, err := os.MkdirTemp("", "deputy-dev-")
	if err != nil {
		return fmt.Errorf("making a folder for the development node's keys: %w", err)
	}
	s.closers = append(s.closers, func() error { return os.RemoveAll(folder) })
	s.config.DataDir, s.config.Bootstrap, s.config.JoinToken = folder, true, ""
	s.config.Disk.ReserveMiB = 0 // the log is in memory
	if s.config.NodeID == "" {
		s.config.NodeID = "dev"
	}
	return nil
}

// devTuning makes a node that is alone elect itself at once.
func devTuning() cluster.Tuning {
	return cluster.Tuning{
		HeartbeatTimeout: 50 * time.Millisecond, ElectionTimeout: 50 * time.Millisecond, LeaderLeaseTimeout: 50 * time.Millisecond,
		MemberPoll: 50 * time.Millisecond,
	}
}
