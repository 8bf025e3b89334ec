package server

// PublicAddr is where the public listener is bound.
func (s *Server) PublicAddr() string { return s.public.Addr().String() }

// OpsAddr is where the ops listener is bound.
func (s *Server) OpsAddr() string { return s.ops.Addr().String() }

// ClusterAddr is where other nodes reach this one.
func (s *Server) ClusterAddr() string { return s.node.Cluster().ClusterAddr() }

// GossipAddr is where other nodes gossip with this one.
func (s *Server) GossipAddr() string { return s.node.Cluster().GossipAddr() }

// Leads reports whether this node believes to lead.
func (s *Server) Leads() bool { return s.node.Cluster().IsLeader() }

// Pending is how many revocations this node keeps until a majority can take them.
func (s *Server) Pending() int { return s.node.NodeStatus().Pending }

// RootToken is the admin token that this process made at bootstrap, or "".
func (s *Server) RootToken() string { return s.node.RootToken() }

// publicURL is how clients reach this node.
func (s *Server) publicURL() string {
	if s.config.Public.URL != "" {
		return s.config.Public.URL
	}
	if s.config.Public.TLSCert != "" {
		return "https://" + s.PublicAddr()
	}
	return "http://" + s.PublicAddr()
}

// SnapshotBytes is the size of the snapshot that Start reads; 0 where there is none.
func (s *Server) SnapshotBytes() int64 { return s.node.Cluster().SnapshotBytes() }
