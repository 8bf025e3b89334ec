package faults

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/deputy-id/deputy/client"
)

const (
	sessionStarters = 2
	sessionPace     = 20 * time.Millisecond  // of each starter
	stopPace        = 300 * time.Millisecond // between two stops
	stoppedPace     = 50 * time.Millisecond  // between two questions about what is stopped
)

// usage starts sessions and stops others, by clients that go on to the next node where one fails. What is stopped is
// asked about at each node by itself, again and again.
type usage struct {
	fleet    *fleet
	calls    callLog
	answers  tally // about what is stopped
	cancel   context.CancelFunc
	done     sync.WaitGroup
	subjects []*subject

	mu      sync.Mutex
	stopped []*subject
}

// startUsage begins to use the features of a cluster. The subjects are stopped one after the other.
func startUsage(t *testing.T, f *fleet, made *features, subjects []*subject) *usage {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	u := &usage{fleet: f, cancel: cancel, subjects: subjects}
	t.Cleanup(func() { u.end() })
	for i := range sessionStarters {
		c := f.clientFrom(t, i)
		u.done.Go(func() { u.startSessions(ctx, c, made) })
	}
	admin := f.client(t)
	u.done.Go(func() { u.stopSubjects(ctx, admin) })
	askers := f.askers(t)
	u.done.Go(func() { u.askAboutStopped(ctx, askers) })
	return u
}

func (u *usage) end() {
	u.cancel()
	u.done.Wait()
}

// repeat calls do at a pace until ctx ends.
func repeat(ctx context.Context, pace time.Duration, do func(i int)) {
	ticker := time.NewTicker(pace)
	defer ticker.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		do(i)
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
	}
}

// startSessions mints a token and has the application check it.
func (u *usage) startSessions(ctx context.Context, c *client.Client, made *features) {
	repeat(ctx, sessionPace, func(i int) {
		m := &made.Minters[i%len(made.Minters)]
		token, err := m.mint(ctx, c)
		u.calls.add(ctx, "session of "+m.Agent.ID, err)
		if err != nil {
			return
		}
		answer, err := c.Introspect(ctx, made.Application.credentials(), token)
		if err == nil && !answer.Active {
			err = errors.New("a token that was minted a moment ago is not good")
		}
		u.calls.add(ctx, "introspection for "+m.Agent.ID, err)
	})
}

// stopSubjects stops one after the other, and waits each time until no node acts any more as if it had not happened.
func (u *usage) stopSubjects(ctx context.Context, c *client.Client) {
	repeat(ctx, stopPace, func(i int) {
		if i >= len(u.subjects) {
			return
		}
		s := u.subjects[i]
		fenced, err := s.stopBy(ctx, c)
		if err == nil && !fenced {
			err = errors.New("a node may still act on it")
		}
		u.calls.add(ctx, fmt.Sprintf("stop of %s %s", s.kind, s.agent.ID), err)
		if err == nil {
			u.mu.Lock()
			u.stopped = append(u.stopped, s)
			u.mu.Unlock()
		}
	})
}

// askAboutStopped puts all questions about one stopped subject to one node after the other.
func (u *usage) askAboutStopped(ctx context.Context, askers []*asker) {
	repeat(ctx, stoppedPace, func(i int) {
		if stopped := u.allStopped(); len(stopped) > 0 {
			u.answers.ask(ctx, stopped[i/len(askers)%len(stopped)], askers[i%len(askers)])
		}
	})
}

func (u *usage) allStopped() []*subject {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.stopped[:len(u.stopped):len(u.stopped)]
}
