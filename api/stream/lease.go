package stream

import (
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// leaseRevocations answers how long a validator may trust itself that has all that the log had brought up to an index.
//
// The rule that makes it safe: the node's lease is noted before it is looked how far the journal has come, and what is
// left of that very lease is read last. When the lease was won, at some instant, everything committed by then had been
// applied here, and so was in the journal. The validator has that too once it is at index, and it counts from when it
// sent the question, which was before any of this. So its lease ends no later than the node's, that is less than Δ
// after the instant: it accepts nothing whose revocation was committed more than Δ before, just as the node itself.
// And a lease that was granted before the node acknowledged a fence ends within Δ of the acknowledgement, which is what
// validators_until allows for.
func (a *handlers) leaseRevocations(c *api.Call) error {
	seen, _, err := readIndex(c, "seen", c.Query("seen"))
	if err != nil {
		return err
	}
	answer, err := a.grant(c.Lease(), seen)
	if err != nil {
		return err
	}
	return c.Answer(fasthttp.StatusOK, answer)
}

// grant passes on the rest of the node's noted lease. Call it after all other reads of the state.
func (a *handlers) grant(noted time.Duration, seen uint64) (wire.ValidatorLease, error) {
	at := a.Journal.Position()
	answer := wire.ValidatorLease{Index: at.Last, Reached: seen >= at.Last, Log: a.FSM.View().Log(), Time: a.Now()}
	left := a.Freshness.Remaining(noted)
	if left <= 0 {
		if err := a.Freshness.Fresh(noted); err != nil {
			return answer, err
		}
		return answer, identity.Errorf(identity.CodeNotFresh, "this node's lease has just ended").WithHint("ask again, or another node")
	}
	answer.ValidFor = wire.Milliseconds(left)
	return answer, nil
}

// readIndex reads a log index from a parameter; false where it is absent.
func readIndex(c *api.Call, name, text string) (index uint64, given bool, err error) {
	if text == "" {
		return 0, false, nil
	}
	index, err = strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, false, api.InvalidParameter(name, "is %.40q; it must be a log index", text)
	}
	return index, true, nil
}
