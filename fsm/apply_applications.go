package fsm

import "github.com/deputy-id/deputy/identity"

func (s *state) createApplication(b CreateApplication) (*identity.Application, *identity.Error) {
	a := b.Application
	if a.Name == "" {
		return nil, invalid("the application has no name")
	}
	if _, ok := find(s.applications.work, a.Name); ok {
		return nil, alreadyExists("application", a.Name)
	}
	if err := s.ownsAlone(&a); err != nil {
		return nil, err
	}
	var err *identity.Error
	if a.Credentials, err = s.fileCredentials(Owner{OwnerApplication, a.Name}, b.Application.Credentials); err != nil {
		return nil, err
	}
	a.Created = s.time
	a.SigningFrom = s.signingFrom(&a)
	return s.putApplication(nil, &a), nil
}

func (s *state) updateApplication(b UpdateApplication) (*identity.Application, *identity.Error) {
	old, ok := find(s.applications.work, b.Application.Name)
	if !ok {
		return nil, notFound("application", b.Application.Name)
	}
	if err := unchangedSince(b.IfRevision, old.Revision, "application", old.Name); err != nil {
		return nil, err
	}
	a := b.Application
	if err := s.ownsAlone(&a); err != nil {
		return nil, err
	}
	a.Credentials, a.Created, a.SigningFrom = old.Credentials, old.Created, old.SigningFrom
	if a.SigningAlg != old.SigningAlg {
		a.SigningFrom = s.signingFrom(&a)
	}
	return s.putApplication(old, &a), nil
}

func (s *state) deleteApplication(b DeleteApplication) (*identity.Application, *identity.Error) {
	a, ok := find(s.applications.work, b.Name)
	if !ok {
		return nil, notFound("application", b.Name)
	}
	if err := unchangedSince(b.IfRevision, a.Revision, "application", a.Name); err != nil {
		return nil, err
	}
	s.unindexApplication(a)
	for _, c := range a.Credentials {
		// An application has no handle. Those of its credentials tell a replay that their secrets are dead.
		s.deny("application "+a.Name+" was deleted", identity.CredentialHandle(c.ID))
		s.owners.delete(named[Owner]{key: c.ID})
	}
	s.applications.delete(named[*identity.Application]{key: a.Name})
	return a, nil
}

// signingFrom returns when tokens for the application begin to be signed with another algorithm than the default. Its
// verifiers may keep a key set of before the nodes published their keys, unless the application is younger than those.
func (s *state) signingFrom(a *identity.Application) identity.Instant {
	if a.SigningAlg == "" || a.SigningAlg == identity.EdDSA {
		return 0
	}
	published := map[string]identity.Instant{}
	for _, k := range list[identity.SigningKey](s.rows(), tableKeys, "", maxRows) {
		if at, ok := published[k.Node]; k.Alg == string(a.SigningAlg) && (!ok || k.Created < at) {
			published[k.Node] = k.Created
		}
	}
	from := s.time
	for _, m := range list[identity.Member](s.rows(), tableMembers, "", maxRows) {
		if !m.Removed.IsZero() {
			continue
		}
		if at, ok := published[m.ID]; !ok {
			from = max(from, s.time+identity.SigningAlgDelay)
		} else if at > a.Created {
			from = max(from, at+identity.SigningAlgDelay)
		}
	}
	return from
}

// ownsAlone refuses an audience, address or scope that belongs to another application: a token for the one would
// be good at the other.
func (s *state) ownsAlone(a *identity.Application) *identity.Error {
	if other, ok := find(s.audiences.work, a.Audience); ok && other.Name != a.Name {
		return identity.Errorf(identity.CodeAlreadyExists, "the audience %.300q belongs to application %s", a.Audience, other.Name)
	}
	if other, ok := find(s.resources.work, identity.ResourceKey(a.Audience)); ok && other.Name != a.Name && s.format > FirstFormat {
		return identity.Errorf(identity.CodeAlreadyExists, "the audience %.300q belongs to application %s, as %.300q", a.Audience, other.Name, other.Audience)
	}
	for _, address := range a.Addresses {
		if other, ok := find(s.resources.work, identity.ResourceKey(address)); ok && other.Name != a.Name {
			return identity.Errorf(identity.CodeAlreadyExists, "the address %.300q belongs to application %s", address, other.Name)
		}
	}
	for scope := range a.Scopes.All() {
		if other, ok := find(s.scopes.work, scope); ok && other.Name != a.Name {
			return identity.Errorf(identity.CodeAlreadyExists, "the scope %.200q belongs to application %s", scope, other.Name)
		}
	}
	return nil
}

// putApplication files a in the place of old, which is nil for a new one.
func (s *state) putApplication(old, a *identity.Application) *identity.Application {
	if old != nil {
		s.unindexApplication(old)
	}
	a.Updated, a.Revision = s.time, s.index
	s.indexApplication(a)
	return a
}

func (s *state) indexApplication(a *identity.Application) {
	s.applications.set(named[*identity.Application]{a.Name, a})
	if a.Audience != "" {
		s.audiences.set(named[*identity.Application]{a.Audience, a})
		for _, key := range a.ResourceKeys() {
			s.indexResource(key, a)
		}
	}
	for scope := range a.Scopes.All() {
		s.scopes.set(named[*identity.Application]{scope, a})
	}
}

// indexResource makes an application findable by every spelling of one URI. Clusters of the first format may have
// several with one key: the first by name is found, on every replica.
func (s *state) indexResource(key string, a *identity.Application) {
	if other, ok := find(s.resources.work, key); !ok || a.Name <= other.Name {
		s.resources.set(named[*identity.Application]{key, a})
	}
}

func (s *state) unindexResource(key string, a *identity.Application) {
	if found, ok := find(s.resources.work, key); !ok || found.Name != a.Name {
		return
	}
	s.resources.delete(named[*identity.Application]{key: key})
	s.applications.work.Scan(func(n named[*identity.Application]) bool {
		if n.value.Name != a.Name && n.value.HasResource(key) {
			s.indexResource(key, n.value)
		}
		return true
	})
}

func (s *state) unindexApplication(a *identity.Application) {
	s.audiences.delete(named[*identity.Application]{key: a.Audience})
	for _, key := range a.ResourceKeys() {
		s.unindexResource(key, a)
	}
	for scope := range a.Scopes.All() {
		s.scopes.delete(named[*identity.Application]{key: scope})
	}
}
