package fsm

import (
	"strings"

	"github.com/deputy-id/deputy/identity"
)

// maxGenerations bounds the revoked generations that RepeatedStop visits.
const maxGenerations = 10_000

// RepeatedStop reports whether the revocation of h stopped an agent or principal that was already stopped in the view before.
// No token carries such a generation. The result is the generation that the previous stop revoked.
func (v *View) RepeatedStop(before *View, h identity.Handle) (previous identity.Handle, ok bool) {
	owner, generation := splitGeneration(string(h))
	if generation == 0 || before.stoppedGeneration(owner) != generation || v.stoppedGeneration(owner) == 0 {
		return "", false
	}
	prefix, visited := owner+"#", 0
	treesOf(v).revocations.ascend(identity.Handle(prefix), func(r *identity.Revocation) bool {
		if other, g := splitGeneration(string(r.Handle)); other == owner && g < generation && g > generationOf(previous) {
			previous = r.Handle
		}
		visited++
		return visited < maxGenerations && strings.HasPrefix(string(r.Handle), prefix)
	})
	return previous, previous != "" && visited < maxGenerations
}

// stoppedGeneration returns the generation of agt_NAME or usr_ID, or zero if it is active or unknown.
func (v *View) stoppedGeneration(owner string) uint64 {
	if name, ok := strings.CutPrefix(owner, agentPrefix); ok {
		if a, ok := v.Agent(name); ok && a.Status != identity.StatusActive {
			return a.Generation
		}
	}
	if id, ok := strings.CutPrefix(owner, principalPrefix); ok {
		if p, ok := v.Principal(id); ok && p.Status != identity.StatusActive {
			return p.Generation
		}
	}
	return 0
}
