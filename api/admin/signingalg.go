package admin

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/identity"
)

// queryForce confirms a change of signing_alg: see mayResign.
var queryForce = api.Param{Name: "force", Doc: "true: apply the change even if different values of signing_alg force agents to request one token per application", Type: "boolean"}

// signingAlgOf returns what an application stores of the algorithm that was requested: nothing for the default.
func signingAlgOf(requested, otherwise identity.SigningAlg) identity.SigningAlg {
	alg := cmp.Or(requested, otherwise)
	if alg == identity.EdDSA {
		return ""
	}
	return alg
}

const (
	maxNamed     = 20 // agents that an error lists
	agentsAtOnce = 1000
)

// mayResign refuses a new application, or a change of one, after which agents could not get the one token any more that they
// request today: a token has one signature. The caller may insist.
func mayResign(c *api.Call, next *identity.Application) error {
	if force, err := c.Flag(queryForce.Name); err != nil || force || !mixes(c, next) {
		return err
	}
	var named []string
	broken := 0
	for after, last := "", false; !last; {
		page := c.View().Agents(after, agentsAtOnce)
		for _, agent := range page {
			if !splits(c, agent, next) || splits(c, agent, nil) {
				continue
			}
			if broken++; len(named) < maxNamed {
				named = append(named, agent.Name)
			}
		}
		if last = len(page) < agentsAtOnce; !last {
			after = page[len(page)-1].Name
		}
	}
	if broken == 0 {
		return nil
	}
	more := ""
	if broken > len(named) {
		more = fmt.Sprintf(" and %d more", broken-len(named))
	}
	return identity.Errorf(identity.CodeConflict, "agents that use one token for %s and for applications with another signing_alg could no longer get it: %s%s", next.Name, strings.Join(named, ", "), more).
		WithHint("have them request one token for each application (audience or resource), and repeat this with force=true (--force)")
}

// mixes reports whether another application has another algorithm, which is rare, and spares a look at all agents.
func mixes(c *api.Call, next *identity.Application) bool {
	for after, last := "", false; !last; {
		page := c.View().Applications(after, agentsAtOnce)
		for _, other := range page {
			if other.Name != next.Name && other.SigningAlg != next.SigningAlg {
				return true
			}
		}
		if last = len(page) < agentsAtOnce; !last {
			after = page[len(page)-1].Name
		}
	}
	return false
}

// splits reports whether the default scopes of an agent belong to applications that verify different algorithms, once one of
// them is as it is to be; nil: as all of them are.
func splits(c *api.Call, agent *identity.Agent, next *identity.Application) bool {
	var first *identity.Application
	for scope := range agent.DefaultScopes.All() {
		owner, ok := c.View().ApplicationOwning(scope)
		if next != nil && next.Scopes.Contains(scope) {
			owner, ok = next, true
		} else if next != nil && ok && owner.Name == next.Name {
			continue // which it is to give up
		}
		switch {
		case !ok:
		case first == nil:
			first = owner
		case owner.SigningAlg != first.SigningAlg:
			return true
		}
	}
	return false
}
