package uplink

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/virtualtime"
)

const alice identity.Handle = "agt_alice#1"

type counts = map[identity.Handle]wire.CallCounts

func inBubble(t *testing.T, test func(*testing.T, *cluster, *Uplink), orphans ...Orphan) {
	virtualtime.Test(t, func(t *testing.T) {
		began := time.Now()
		c, u := start(t, func() time.Duration { return time.Since(began) }, orphans...)
		virtualtime.Wait()
		test(t, c, u)
		c.pauseAll(false)
		advance(5 * time.Second) // a request for the keys can outlast Run
	})
}

func advance(d time.Duration) {
	<-time.After(d)
	virtualtime.Wait()
}

// settled returns a node's state once all goroutines wait. No time passes.
func (c *cluster) settled(n *node) node {
	virtualtime.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	state := *n
	state.ended = maps.Clone(n.ended)
	return state
}

func (c *cluster) pauseAll(paused bool) {
	c.change(func() { c.n1.paused, c.n2.paused = paused, paused })
}

func TestStopIsAcknowledgedOnceItsCallsAreClosedAndCounted(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		cut, cancelled, finished, left, other := c.call(u, "alice"), c.call(u, "alice"), c.call(u, "alice"), c.call(u, "alice"), c.call(u, "bob")
		left.Cancel(errors.New("the agent left"))
		index := c.stop(alice)
		virtualtime.Wait()
		require.ErrorIs(t, cut.AwaitLease(), ErrStopped)
		require.ErrorIs(t, left.Check(), ErrStopped)
		require.NoError(t, other.AwaitLease())
		cut.Close(Ending{Interrupted: true})
		cut.Close(Ending{Interrupted: true})
		cancelled.Close(Ending{Interrupted: true, AskedToCancel: true})
		finished.Close(Ending{})
		advance(2 * time.Second)
		require.Less(t, c.settled(&c.n1).acknowledged, index)
		require.Less(t, c.settled(&c.n1).checkIns, 12, "a slow call causes no flood of check-ins")

		c.stop("agt_bob#1")
		virtualtime.Wait()
		left.Close(Ending{Interrupted: true})
		require.Equal(t, index, c.settled(&c.n1).acknowledged, "the open call of a later stop delays only that stop")
		require.Equal(t, counts{alice.Hidden(): {Ended: 2, AskedToCancel: 1}}, c.settled(&c.n1).ended)
	})
}

func TestStopBetweenValidateAndOpenRefusesTheCall(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		claims := c.claims(u, "alice")
		index := c.stop(alice)
		require.Equal(t, index, c.settled(&c.n1).acknowledged)
		require.ErrorIs(t, u.Open(t.Context(), claims).Check(), ErrStopped)
	})
}

func TestDenyEndsACallAndOnlyItsFirstStopCountsIt(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		claims := c.claims(u, "alice")
		call, session := u.Open(t.Context(), claims), identity.SessionHandle(claims.SessionID)
		c.change(func() {
			c.emit(wire.EventDeny, wire.RevocationEvent{Entries: []wire.RevokedHandle{{Handle: session, Provisional: true}}})
		})
		advance(3 * time.Second)
		require.ErrorIs(t, call.Check(), ErrStopped, "although the deny has expired")
		c.stop(alice)
		c.stop(session)
		virtualtime.Wait()
		call.Close(Ending{Interrupted: true})
		require.Equal(t, counts{session: {Ended: 1}}, c.settled(&c.n1).ended)
	})
}

func TestCallOutlivesItsTokenAndStaysStoppable(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		call := c.call(u, "alice")
		advance(70 * time.Second)
		require.NoError(t, call.AwaitLease())
		c.stop(alice)
		c.change(func() {
			c.emit(wire.EventPurge, wire.RevocationEvent{Before: identity.InstantOf(time.Now().Add(48 * time.Hour))})
		})
		virtualtime.Wait()
		require.Zero(t, u.State().Handles)
		require.ErrorIs(t, call.Check(), ErrStopped)
	})
}

func TestLostLeaseHoldsCallsAndTheNextLeaseIncludesMissedStops(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		stopped, other := c.call(u, "alice"), c.call(u, "bob")
		c.pauseAll(true)
		c.stop(alice)
		advance(lease)
		require.ErrorIs(t, other.Check(), client.ErrNotFresh)
		time.AfterFunc(20*time.Second, func() { c.pauseAll(false) })
		require.ErrorIs(t, stopped.AwaitLease(), ErrStopped)
		require.NoError(t, other.AwaitLease())
	})
}

func TestCallsEndAfterTheGracePeriod(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		call := c.call(u, "alice")
		c.pauseAll(true)
		advance(lease)
		lost := time.Now()
		require.ErrorIs(t, call.AwaitLease(), ErrLeaseLost)
		require.Equal(t, 30*time.Second, time.Since(lost))
		c.pauseAll(false)
		advance(lease)
		require.ErrorIs(t, call.Check(), client.ErrNotFresh)
		c.call(u, "alice")
	})
}

func TestLeaseAfterALongPauseRevivesNoCall(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var boot atomic.Int64
		c, u := start(t, func() time.Duration { return time.Duration(boot.Load()) })
		call := c.call(u, "alice")
		virtualtime.Wait()
		boot.Add(int64(time.Hour))
		require.ErrorIs(t, call.Check(), client.ErrNotFresh)
		c.stop()
		virtualtime.Wait()
		require.True(t, u.State().Fresh)
		require.ErrorIs(t, call.AwaitLease(), ErrLeaseLost)
	})
}

func TestFaultyNodeIsLeftBeforeTheLeaseEnds(t *testing.T) {
	for name, test := range map[string]struct {
		fault  func(*node)
		within time.Duration
	}{
		"paused":                  {func(n *node) { n.paused = true }, 1100 * time.Millisecond},
		"hanging stream":          {func(n *node) { n.mute = true }, 1100 * time.Millisecond},
		"cut off from the leader": {func(n *node) { n.leaseEnd = time.Now().Add(lease) }, lease/2 + time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
				call := c.call(u, "alice")
				context.AfterFunc(call.Context(), func() { call.Close(Ending{Interrupted: true}) })
				c.change(func() { test.fault(&c.n1) })
				index := c.stop(alice)
				advance(test.within)
				require.Equal(t, "http://n2", u.State().Node)
				require.Equal(t, index, c.settled(&c.n2).acknowledged)
				require.Equal(t, counts{alice.Hidden(): {Ended: 1}}, c.settled(&c.n2).ended)
			})
		})
	}
}

func TestOrphansCountOnceAndARestartedNodeReceivesAllPages(t *testing.T) {
	var orphans []Orphan
	var sessions []identity.Handle
	want := counts{}
	for i := range wire.MaxEndedCalls + 1 {
		h := identity.Handle(fmt.Sprint("ses_", i))
		sessions, orphans, want[h] = append(sessions, h), append(orphans, Orphan{Handles: []identity.Handle{h, alice}}), wire.CallCounts{Unknown: 1}
	}
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		c.stop(sessions...)
		index := c.stop(alice)
		for range 2 {
			advance(time.Second)
			require.Equal(t, want, c.settled(&c.n1).ended)
			require.Equal(t, index, c.settled(&c.n1).acknowledged)
			c.change(func() { c.n1 = node{} })
		}
		require.Zero(t, u.table.CheckIn(0).Acknowledged, "an incomplete page acknowledges nothing")
	}, orphans...)
}

func TestRestoreEndsCallsAndBeginsWithLowerIndexes(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		call, old := c.call(u, "alice"), c.claims(u, "bob")
		c.beginLog("restored", 5)
		advance(2 * time.Second)
		require.ErrorIs(t, call.AwaitLease(), ErrLeaseLost)
		require.ErrorIs(t, u.Open(t.Context(), old).Check(), client.ErrNotFresh)
		c.call(u, "alice")
		require.EqualValues(t, 5, c.settled(&c.n2).acknowledged)
		require.EqualValues(t, 5, c.client.Index())
	})
}

func TestSettingsFollowTheLogAndNeverGoBack(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		require.Equal(t, issuer, u.Issuer())
		c.change(func() { c.askNode = true })
		c.stop()
		virtualtime.Wait()
		c.change(func() { c.askNode, c.index = false, c.index-1 })
		advance(time.Second)
		application, _ := u.Application("files")
		require.True(t, application.AskNode)
	})
}

func TestTokenOfAnotherAudienceIsRefused(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		for _, other := range []string{"", "https://crm.example.com"} {
			_, err := u.Validate(t.Context(), other, c.token("alice"))
			var refusal *client.TokenError
			require.ErrorAs(t, err, &refusal)
			require.Equal(t, client.ReasonAudience, refusal.Reason)
		}
	})
}

func TestLeaveDeregistersOnlyWithoutOpenCalls(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		call, claims := c.call(u, "alice"), c.claims(u, "bob")
		c.stop(alice)
		virtualtime.Wait()
		require.ErrorContains(t, u.Leave(t.Context()), "still open")
		require.True(t, c.registered)
		call.Close(Ending{Interrupted: true})
		require.NoError(t, u.Leave(t.Context()))
		require.Equal(t, counts{alice.Hidden(): {Ended: 1}}, c.settled(&c.n1).ended)
		advance(lease)
		require.False(t, c.registered)
		require.ErrorIs(t, u.Open(t.Context(), claims).Check(), client.ErrNotFresh)
	})
}

func TestClosedCallsAndOldOrphansLeaveNothingBehind(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster, u *Uplink) {
		claims := c.claims(u, "alice")
		first, second, third := u.Open(t.Context(), claims), u.Open(t.Context(), claims), u.Open(t.Context(), claims)
		first.Close(Ending{})
		third.Close(Ending{})
		c.stop(alice)
		virtualtime.Wait()
		require.ErrorIs(t, second.Check(), ErrStopped)
		second.Close(Ending{Interrupted: true})
		u.table.sweep(time.Now().Add(2 * keepOrphans))
		require.Empty(t, u.table.tokens.byHandle)
		require.Empty(t, u.table.tokens.byClaims)
		require.Empty(t, u.table.totals.byHandle)
	}, Orphan{Handles: []identity.Handle{"agt_bob#1"}})
}

func BenchmarkOpenCheckAwaitClose(b *testing.B) {
	c, u := start(b, nil)
	claims := c.claims(u, "alice")
	c.stop("agt_bob#1", "ses_other")
	b.ReportAllocs()
	for b.Loop() {
		call := u.Open(b.Context(), claims)
		if call.Check() != nil || call.AwaitLease() != nil {
			b.Fatal("the call was refused")
		}
		call.Close(Ending{})
	}
}
