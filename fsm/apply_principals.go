package fsm

import "github.com/deputy-id/deputy/identity"

// principal returns a copy of the row, to change and put back: that of exactly this id, if there are several of the person.
func (s *state) principal(id string) (*principalRow, *identity.Error) {
	rows, err := s.person(id)
	if err != nil {
		return nil, err
	}
	return rows[0], nil
}

func (s *state) putPrincipal(row *principalRow) *identity.Principal {
	row.Updated, row.Revision = s.time, s.index
	s.principals.set(row)
	return &row.Principal
}

func (s *state) createPrincipal(b CreatePrincipal) (*identity.Principal, *identity.Error) {
	if b.Principal.ID == "" {
		return nil, invalid("the principal has no id")
	}
	if rows := s.people(b.Principal.ID); len(rows) > 0 {
		return nil, alreadyExists("principal", rows[0].ID)
	}
	if err := s.freeForPrincipal(b.Principal.ID); err != nil {
		return nil, err
	}
	return s.putPrincipal(s.newPrincipal(b.Principal)), nil
}

// newPrincipal makes the row of a principal who is not there. What stopped an earlier one of that id still holds.
func (s *state) newPrincipal(p identity.Principal) *principalRow {
	row := &principalRow{Principal: p}
	row.Generation = s.nextGeneration()
	row.born = row.Generation
	row.Status, row.Created, row.Link = identity.StatusActive, s.time, nil
	s.recallPrincipal(row)
	return row
}

func (s *state) updatePrincipal(b UpdatePrincipal) (*identity.Principal, *identity.Error) {
	row, err := s.principal(b.Principal.ID)
	if err != nil {
		return nil, err
	}
	if err := unchangedSince(b.IfRevision, row.Revision, "principal", row.ID); err != nil {
		return nil, err
	}
	row.DisplayName, row.Groups = b.Principal.DisplayName, b.Principal.Groups
	if row.Link != nil { // policies read the groups of whichever address a session uses
		for _, other := range s.people(row.ID)[1:] {
			changed := *other
			changed.Groups = row.Groups
			s.putPrincipal(&changed)
		}
	}
	return s.putPrincipal(row), nil
}

func (s *state) setPrincipalStatus(b SetPrincipalStatus) (*PrincipalChange, *identity.Error) {
	if err := validStatus(b.Status); err != nil {
		return nil, err
	}
	change, err := s.changePerson(b.ID, func(row *principalRow) []identity.Handle {
		if row.Status == identity.StatusActive && b.Status == identity.StatusActive {
			return nil
		}
		row.Status = b.Status
		return s.endPrincipalGeneration(row, b.Reason)
	})
	if err == nil && b.Status == identity.StatusActive {
		for _, row := range s.people(b.ID) {
			s.forgetStop(principalPrefix + identity.PersonKey(row.ID))
		}
	}
	return change, err
}

// killPrincipal withdraws all delegations by one number: every delegation that is older than the kill counts
// as withdrawn from here on. Where consent is kept, the sessions that rest on them end all the same, by the generation.
func (s *state) killPrincipal(b KillPrincipal) (*PrincipalChange, *identity.Error) {
	return s.changePerson(b.ID, func(row *principalRow) []identity.Handle {
		if row.Status == identity.StatusActive && !b.KeepActive {
			row.Status = identity.StatusSuspended
		}
		handles := s.endPrincipalGeneration(row, b.Reason)
		if !b.KeepConsent {
			row.killed, row.killedAt = row.Generation, s.time
			s.rememberKill(row)
		}
		return handles
	})
}

// changePerson changes all rows of a person. A row for which change returns no handle stays as it is. The answer shows the
// row that was named.
func (s *state) changePerson(id string, change func(*principalRow) []identity.Handle) (*PrincipalChange, *identity.Error) {
	rows, err := s.person(id)
	if err != nil {
		return nil, err
	}
	done := &PrincipalChange{Principal: &rows[0].Principal}
	for _, row := range rows {
		if handles := change(row); len(handles) > 0 {
			s.putPrincipal(row)
			done.Handles = append(done.Handles, handles...)
		}
	}
	return done, nil
}

func (s *state) deletePrincipal(b DeletePrincipal) (*PrincipalChange, *identity.Error) {
	rows, err := s.person(b.ID)
	if err != nil {
		return nil, err
	}
	if err := unchangedSince(b.IfRevision, rows[0].Revision, "principal", rows[0].ID); err != nil {
		return nil, err
	}
	s.endTokensOf(b.ID)
	done := &PrincipalChange{Principal: &rows[0].Principal}
	for _, row := range rows {
		done.Handles = append(done.Handles, s.removePrincipal(row, b.Reason)...)
	}
	return done, nil
}

// removePrincipal deletes one row, given as a copy.
func (s *state) removePrincipal(row *principalRow, reason string) []identity.Handle {
	last := row.Generation
	handles := s.endPrincipalGeneration(row, reason)
	s.rememberPrincipal(row, last, reason)
	s.unindexLink(row.Link)
	s.principals.delete(row.ID)
	s.bury(gonePrincipal, row.ID)
	return handles
}

// endPrincipalGeneration is endGeneration for a principal.
func (s *state) endPrincipalGeneration(row *principalRow, reason string) []identity.Handle {
	h := row.Handle()
	s.deny(reason, h)
	s.endSignIns(EndSignIns{Principal: row.ID})
	row.Generation = s.nextGeneration()
	return []identity.Handle{h}
}
