package fsm

import (
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/revocation"
)

// The revocation set is ordered by handle and has millions of entries. This short history finds a stop by its log index.
// It only describes stops: no token depends on it.

const (
	tableStops = "stops"
	keepStops  = 7 * 24 * time.Hour
	// maxStopsOfKind is separate for each kind, so that ended sessions cannot displace an operator's stop.
	maxStopsOfKind = 500
	// maxTakeBacks keeps one user from displacing the records of the others.
	maxTakeBacks = 20
	// maxStopsPerSecond bounds the work for each kind while a program revokes thousands of objects.
	maxStopsPerSecond = 100
	// maxStopHandleBytes holds the handles of MaxPairDelegations.
	maxStopHandleBytes = 8 << 10
)

// Kinds of a StopRecord.
const (
	StopOfAgent      = "agent"
	StopOfPrincipal  = "principal"
	StopOfPair       = "pair"
	StopByUser       = "take-back"
	StopOfDelegation = "delegation"
	StopOfSession    = "session"
	StopOfOther      = "other"
)

// StopRecord describes one command that revoked handles.
type StopRecord struct {
	Index     uint64            `codec:"x"`
	Kind      string            `codec:"k"`
	Ordinal   uint32            `codec:"o,omitempty"` // among the records of this kind and index
	InSecond  int               `codec:"s,omitempty"` // earlier records of this kind in the same second
	Agent     string            `codec:"a,omitempty"`
	Principal string            `codec:"p,omitempty"`
	Handles   []identity.Handle `codec:"h,omitempty"`
	Truncated bool              `codec:"tr,omitempty"`
	By        string            `codec:"b,omitempty"`
	ByName    string            `codec:"n,omitempty"`
	At        identity.Instant  `codec:"at"`
	Reason    string            `codec:"re,omitempty"`
}

// ID is unique, and sorts the newest record first.
func (r *StopRecord) ID() string { return fmt.Sprintf("%016x-%08x-%s", ^r.Index, ^r.Ordinal, r.Kind) }

func (r *StopRecord) key() string { return r.Kind + "/" + r.ID() }

func (r *StopRecord) purgeAt() identity.Instant { return after(r.At, keepStops) }

// stopsOfKind yields the records up to an index, newest first.
func stopsOfKind(rows *memdb.Txn, kind string, index uint64) iter.Seq[*StopRecord] {
	return func(yield func(*StopRecord) bool) {
		found, err := rows.LowerBound(tableStops, indexID, fmt.Sprintf("%s/%016x", kind, ^index))
		must(err)
		for row := found.Next(); row != nil; row = found.Next() {
			if r := row.(*StopRecord); r.Kind != kind || !yield(r) {
				return
			}
		}
	}
}

func stopKinds() []string {
	return []string{StopOfAgent, StopOfPrincipal, StopOfPair, StopByUser, StopOfDelegation, StopOfSession, StopOfOther}
}

// StopsAt returns the records of one log index.
func (v *View) StopsAt(index uint64) (list []*StopRecord) {
	for _, kind := range stopKinds() {
		for r := range stopsOfKind(v.small, kind, index) {
			if r.Index != index {
				break
			}
			list = append(list, r)
		}
	}
	return list
}

// Stops lists the history, newest first, strictly after the given ID.
func (v *View) Stops(after string, limit int) (page []*StopRecord) {
	byID := map[string]*StopRecord{}
	for _, kind := range stopKinds() {
		for _, r := range list[StopRecord](v.small, tableStops, kind+"/"+after, min(limit, maxStopsOfKind)) {
			if r.Kind == kind {
				byID[r.ID()] = r
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byID))[:min(len(byID), limit)] {
		page = append(page, byID[id])
	}
	return page
}

// describeStop returns a record without a kind for a command that revokes handles but stops nothing.
func describeStop(b Body) StopRecord {
	switch b := b.(type) {
	case StopPair:
		r := StopRecord{Kind: StopOfPair, Agent: b.Agent, Principal: b.Principal, Reason: b.Reason}
		if b.ByUser {
			r.Kind = StopByUser
		}
		return r
	case KillAgent:
		return StopRecord{Kind: StopOfAgent, Agent: b.Name}
	case DeleteAgent:
		return StopRecord{Kind: StopOfAgent, Agent: b.Name}
	case SetAgentStatus:
		if denies(b) {
			return StopRecord{Kind: StopOfAgent, Agent: b.Name}
		}
	case KillPrincipal:
		return StopRecord{Kind: StopOfPrincipal, Principal: b.ID}
	case DeletePrincipal:
		return StopRecord{Kind: StopOfPrincipal, Principal: b.ID}
	case SetPrincipalStatus:
		if denies(b) {
			return StopRecord{Kind: StopOfPrincipal, Principal: b.ID}
		}
	case WithdrawDelegation:
		return StopRecord{Kind: StopOfDelegation, Reason: b.Reason}
	case Revoke:
		if strings.HasPrefix(string(b.Handles[0]), identity.PrefixSession) {
			return StopRecord{Kind: StopOfSession, Reason: b.Reason}
		}
		return StopRecord{Kind: StopOfOther, Reason: b.Reason}
	case Import:
	default:
		return StopRecord{Kind: StopOfOther}
	}
	return StopRecord{}
}

// dispatchRecorded applies a body, and adds it to the history if it is a stop.
func (s *state) dispatchRecorded(b Body) (any, *identity.Error) {
	before := len(s.denied)
	result, err := s.dispatch(b)
	if err != nil || s.format == FirstFormat || len(s.denied) == before && b.Type() != TypeStopPair {
		return result, err
	}
	if r := describeStop(b); r.Kind != "" && s.numberStop(&r) {
		if change, ok := result.(*DelegationChange); ok {
			r.Agent, r.Principal = change.Delegation.Agent, change.Delegation.Principal
		}
		s.recordStop(r, s.denied[before:])
	}
	return result, nil
}

// numberStop places a record after the newest one of its kind. It returns false if this second has too many.
func (s *state) numberStop(r *StopRecord) bool {
	r.Index, r.At, r.By = s.index, s.time, s.by
	for newest := range stopsOfKind(s.rows(), r.Kind, math.MaxUint64) {
		if newest.Index == r.Index {
			r.Ordinal = newest.Ordinal + 1
		}
		if newest.At/1000 == r.At/1000 {
			r.InSecond = newest.InSecond + 1
		}
		break
	}
	return r.InSecond < maxStopsPerSecond || r.Kind == StopByUser // a user cannot follow a fence without its record
}

func (s *state) recordStop(r StopRecord, denied []revocation.Entry) {
	size := 0
	for _, e := range denied {
		if size += len(e.Handle); size > maxStopHandleBytes {
			r.Truncated = true
			break
		}
		r.Handles = append(r.Handles, e.Handle)
	}
	r.Handles = slices.Compact(r.Handles)
	if r.Reason == "" && len(denied) > 0 {
		if filed, ok := s.revocations.get(denied[0].Handle); ok && filed.Index == r.Index && filed.By == r.By {
			r.Reason = filed.Reason
		}
	}
	if token, ok := first[identity.APIToken](s.rows(), tableAPITokens, indexID, r.By); ok {
		r.ByName = token.Name
	} else if signIn, ok := s.signIn(r.By); ok {
		r.ByName = signIn.Principal
	}
	all, own := 0, 0
	for old := range stopsOfKind(s.rows(), r.Kind, math.MaxUint64) {
		if all++; r.Kind == StopByUser && old.Principal == r.Principal {
			own++
		}
		if all == maxStopsOfKind || own == maxTakeBacks {
			s.remove(tableStops, old)
			break
		}
	}
	s.put(tableStops, &r)
}
