package cluster

import (
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/test/virtualtime"
)

// idleLeader leads in term 2. Its log ends at index 7, and follower n2 knows that all of it is committed.
type idleLeader struct {
	parking          *Parking
	log              raft.LogStore
	done             chan struct{}
	deposed, rejects bool
	failure          error
	sent             int
}

func emptyAppend(term, previous, commit uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{Term: term, PrevLogEntry: previous, LeaderCommitIndex: commit}
}

// delay returns how long a request takes.
func (l *idleLeader) delay(to raft.ServerID, request *raft.AppendEntriesRequest) time.Duration {
	began := time.Now()
	var response raft.AppendEntriesResponse
	_ = l.parking.Append(to, request, &response, func() error {
		l.sent++
		response.Success = !l.rejects
		return l.failure
	})
	return time.Since(began)
}

func (l *idleLeader) repeat() time.Duration { return l.delay("n2", emptyAppend(2, 7, 7)) }

func TestParking(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *idleLeader){
		"a repetition is sent late": func(t *testing.T, l *idleLeader) {
			require.Equal(t, maxParked, l.repeat())
			require.Equal(t, 2, l.sent)
		},
		"heartbeats to an idle follower keep a beat": func(t *testing.T, l *idleLeader) {
			<-time.After(70 * time.Millisecond)
			require.Equal(t, 30*time.Millisecond, l.delay("n2", emptyAppend(2, 0, 0)))
			<-time.After(110 * time.Millisecond)
			require.Zero(t, l.delay("n2", emptyAppend(2, 0, 0)), "a late one does not wait for the next beat")
		},
		"other heartbeats and news pass": func(t *testing.T, l *idleLeader) {
			require.Zero(t, l.delay("n3", emptyAppend(2, 0, 0)))
			require.Zero(t, l.delay("n3", emptyAppend(2, 7, 7)))
			require.Equal(t, maxParked, l.repeat())
			require.Zero(t, l.delay("n2", emptyAppend(3, 7, 7)))
		},
		"a new entry ends the wait until its commit is known": func(t *testing.T, l *idleLeader) {
			time.AfterFunc(time.Millisecond, func() { _ = l.log.StoreLog(&raft.Log{Index: 8}) })
			require.Equal(t, time.Millisecond, l.repeat())
			require.Zero(t, l.repeat())
			require.Zero(t, l.delay("n2", emptyAppend(2, 8, 7)))
			require.Zero(t, l.delay("n2", emptyAppend(2, 8, 7)))
			require.Zero(t, l.delay("n2", emptyAppend(2, 8, 8)))
			require.Equal(t, maxParked, l.delay("n2", emptyAppend(2, 8, 8)))
		},
		"a failed request is retried at once": func(t *testing.T, l *idleLeader) {
			l.failure = io.EOF
			l.repeat()
			require.Zero(t, l.repeat())
		},
		"a rejected request is retried at once": func(t *testing.T, l *idleLeader) {
			l.rejects = true
			l.repeat()
			require.Zero(t, l.repeat())
		},
		"a deposed leader drops the request": func(t *testing.T, l *idleLeader) {
			l.deposed = true
			require.ErrorIs(t, l.parking.Append("n2", emptyAppend(2, 7, 7), nil, nil), errParkedTooLong)
		},
		"shutdown ends the wait": func(t *testing.T, l *idleLeader) {
			time.AfterFunc(time.Millisecond, func() { close(l.done) })
			require.Equal(t, time.Millisecond, l.repeat())
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				l := &idleLeader{done: make(chan struct{})}
				l.parking = NewParking(300*time.Millisecond, func() bool { return !l.deposed }, l.done)
				l.log = l.parking.Watch(raft.NewInmemStore())
				require.NoError(t, l.log.StoreLog(&raft.Log{Index: 7}))
				require.Zero(t, l.repeat())
				test(t, l)
			})
		})
	}
}
