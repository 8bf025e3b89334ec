package sessions

import "github.com/deputy-id/deputy/identity"

// Entry is one session as it is told to others.
type Entry struct {
	ID            string            `json:"id"`
	Node          string            `json:"node,omitempty"` // that started it; set when lists are merged
	Chain         []string          `json:"chain"`          // agents, oldest first; the last one acts
	Principal     string            `json:"principal"`      // "" for an autonomous run
	Scopes        identity.Scopes   `json:"scopes"`         //
	Audience      []string          `json:"audience"`       //
	Delegation    string            `json:"delegation"`     // "" for an autonomous run
	Parent        string            `json:"parent"`         // the session that it is a hop of, or ""
	TriggerReason string            `json:"trigger_reason"` //
	Started       identity.Instant  `json:"started"`        // as its id says
	Expires       identity.Instant  `json:"expires"`        // as its token says
	Handles       []identity.Handle `json:"handles"`        // all that it rests on, its own first, the signing key's as well
}

// Agent is the one that acts.
func (e *Entry) Agent() string {
	if len(e.Chain) == 0 {
		return "" // of no session in an Index, but an Entry may come from elsewhere
	}
	return e.Chain[len(e.Chain)-1]
}

// Get returns a session that has not ended at now.
func (x *Index) Get(sessionID string, now identity.Instant) (Entry, bool) {
	i, ok := parseID(identity.PrefixSession, sessionID)
	if !ok {
		return Entry{}, false
	}
	return x.shard(i).entry(i, now)
}

// entry returns a session by its id.
func (s *shard) entry(i id, now identity.Instant) (Entry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot, ok := s.order.find(i)
	if !ok || over(s.records.at(slot).ends, now) {
		return Entry{}, false
	}
	return s.show(s.records.at(slot)), true
}

func (s *shard) show(r *record) Entry {
	e := Entry{
		ID: r.id.text(identity.PrefixSession), Principal: s.names.at(r.principal).key.text, TriggerReason: s.names.at(r.reason).key.text,
		Started: r.id.made(), Expires: identity.Instant(r.ends) * 1000, Handles: s.handles(r, nil),
	}
	readShape(s.shapes.at(r.shape).text, &e)
	if !r.delegation.none() {
		e.Delegation = r.delegation.text(identity.PrefixDelegation)
	}
	if !r.parent.none() {
		e.Parent = r.parent.text(identity.PrefixSession)
	}
	return e
}

// handles appends all that a session rests on, its own first.
func (s *shard) handles(r *record, dst []identity.Handle) []identity.Handle {
	dst = append(dst, identity.Handle(r.id.text(identity.PrefixSession)))
	if !r.delegation.none() {
		dst = append(dst, identity.Handle(r.delegation.text(identity.PrefixDelegation)))
	}
	if !r.parent.none() {
		dst = append(dst, identity.Handle(r.parent.text(identity.PrefixSession)))
	}
	if r.generation != 0 {
		dst = append(dst, identity.PrincipalHandle(s.names.at(r.principal).key.text, r.generation))
	}
	return shared(s.shapes.at(r.shape).text, dst)
}

// readShape copies a shape's chain, scopes and audience into an entry.
func readShape(shape string, e *Entry) {
	n, rest := cutNumber(shape)
	for range n {
		var agent string
		agent, rest = cutText(rest)
		e.Chain = append(e.Chain, agent)
	}
	scopes, rest := cutText(rest)
	e.Scopes = identity.Scopes(scopes)
	n, rest = cutNumber(rest)
	e.Audience = make([]string, n)
	for i := range n {
		e.Audience[i], rest = cutText(rest)
	}
}

// shared appends the handles of a shape.
func shared(shape string, dst []identity.Handle) []identity.Handle {
	n, rest := cutNumber(shape)
	for range n + 1 { // the chain and the scopes
		_, rest = cutText(rest)
	}
	n, rest = cutNumber(rest)
	for range n {
		_, rest = cutText(rest)
	}
	for rest != "" {
		var h string
		h, rest = cutText(rest)
		dst = append(dst, identity.Handle(h))
	}
	return dst
}

// cutText undoes appendText. The rest shares its bytes with the shape.
func cutText(shape string) (text, rest string) {
	n, rest := cutNumber(shape)
	return rest[:n], rest[n:]
}

func cutNumber(shape string) (n int, rest string) {
	for i := 0; ; i++ {
		n |= int(shape[i]&0x7f) << (7 * i)
		if shape[i] < 0x80 {
			return n, shape[i+1:]
		}
	}
}
