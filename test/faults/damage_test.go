package faults

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// damageResult is what one changed byte does to a node.
type damageResult string

const (
	// The node ends with an error or logs the damage, or `audit verify` reports it.
	detected damageResult = "detected"
	// The file decodes to the same values. The node gets a lease, accepts a live token and refuses all stopped ones.
	harmless damageResult = "harmless"
	// Anything else.
	unnoticed damageResult = "unnoticed"
)

const (
	// A round mostly waits for an election, so several clusters share the rounds.
	maxDamageFleets = 8
	roundsPerFleet  = 25
)

var damageReport = regexp.MustCompile(`(WARN|ERROR).*(can't be read|damaged|checksum|no longer votes|was cut off)`)

func TestChangedBytesAreDetectedOrHarmless(t *testing.T) {
	needsFaults(t)
	current := buildWith(t, "../..", snapshotsAfter(80, 5))
	require.Empty(t, changeBytes(t, "this build", current, current))
}

// The first release wrote few checksums, so some changes go unnoticed. None of them may revive a token.
func TestChangedBytesOfTheReleaseReviveNoToken(t *testing.T) {
	needsUpgrade(t)
	edits := snapshotsAfter(80, 5)
	changeBytes(t, "format 1", buildWith(t, releasedSource(t), edits), buildWith(t, "../..", edits))
}

// changeBytes damages folders that one binary has written, starts another on them, and returns the unnoticed changes.
func changeBytes(t *testing.T, title, writer, reader string) (missed []string) {
	t.Helper()
	var (
		mu      sync.Mutex
		wg      sync.WaitGroup
		answers tally
	)
	count, seed := rounds(t), dice(t).Uint64()
	total, byKind := map[damageResult]int{}, map[string]int{}
	fleets := min(maxDamageFleets, 1+count/roundsPerFleet)
	play := func(t *testing.T, first int) {
		d, r := newDamagedFleet(t, writer, reader, &answers), rand.New(rand.NewPCG(seed, uint64(first)))
		for round := first; round < count; round += fleets {
			in := d.targets[r.IntN(len(d.targets))]
			changed, what := d.images[d.victim].change(r, in)
			got := d.try(t, changed, in.file, what)
			mu.Lock()
			total[got]++
			byKind[in.kind+" "+string(got)]++
			if got == unnoticed {
				missed = append(missed, what)
			}
			mu.Unlock()
		}
	}
	for i := range fleets {
		wg.Go(func() { t.Run(fmt.Sprint(i), func(t *testing.T) { play(t, i) }) })
	}
	wg.Wait()
	for _, kind := range slices.Sorted(maps.Keys(byKind)) {
		t.Logf("%s: %d", kind, byKind[kind])
	}
	t.Logf("== changed bytes, %s: %d detected, %d harmless, UNNOTICED %d; about stopped tokens %s; VIOLATIONS %d",
		title, total[detected], total[harmless], total[unnoticed], &answers, len(answers.wrong))
	assert.Empty(t, answers.wrong)
	return missed
}

// damagedFleet starts again and again from the same folders. All members go back together, or they would take the victim's
// folder for an old copy and every change would count as detected.
type damagedFleet struct {
	*fleet
	victim  *node
	images  map[*node]image
	targets []target
	live    *subject
	stopped []*subject
	answers *tally

	auditWhole bool // `audit verify` has accepted the intact folder
}

func newDamagedFleet(t *testing.T, writer, reader string, answers *tally) *damagedFleet {
	t.Helper()
	f := newFleetOf(t, loopback{}, 3, writer)
	d := &damagedFleet{fleet: f, victim: f.nodes[0], images: map[*node]image{}, answers: answers}
	d.fill(t)
	for _, n := range f.nodes {
		n.binary, d.images[n] = reader, takeImage(t, n.data())
	}
	d.targets = d.images[d.victim].targets(t, d.victim.data())
	require.Equal(t, harmless, d.try(t, d.images[d.victim], raftFile, "no change"), "an intact folder raises no alarm")
	return d
}

// fill leaves stops in a snapshot, in the log after it and in a pending file, and ends all nodes.
func (d *damagedFleet) fill(t *testing.T) {
	t.Helper()
	application, admin, a := d.cast(t).application, d.client(t), d.victim.asker(t)
	stopEachKind := func() {
		for _, kind := range stopKinds {
			s := newSubject(t, admin, application, kind, fmt.Sprintf("stopped-%d", len(d.stopped)), admin)
			requireFenced(t, s, a, d.token)
			d.stopped = append(d.stopped, s)
		}
	}
	stopEachKind()
	var spare *subject
	made := 0
	eventually(t, readyWait, "a snapshot", func() error {
		made++
		spare = newSubject(t, admin, application, stopAgent, fmt.Sprintf("spare-%d", made), admin)
		if found, _ := filepath.Glob(filepath.Join(d.victim.data(), "snapshots", "*[0-9]")); found == nil {
			return errors.New("there is none")
		}
		return nil
	})
	d.live = newSubject(t, admin, application, stopAgent, "live", admin)
	stopEachKind()
	d.lead(t, d.nodes[1]) // a leader would append the pending stop to its own log
	for _, n := range d.nodes[1:] {
		n.kill(t)
	}
	said, err := spare.stop(within(t, requestWait), a, d.token, time.Second)
	require.NoError(t, err)
	require.False(t, said.Committed)
	require.NoError(t, d.victim.stop(t, syscall.SIGTERM))
}

// try starts the victim from a folder in which one file differs.
func (d *damagedFleet) try(t *testing.T, folder image, file, what string) damageResult {
	t.Helper()
	defer func() {
		for _, n := range d.running() {
			_ = n.process.cmd.Process.Kill() // it may have ended by itself
			<-n.process.exited
			n.process = nil
		}
	}()
	v := d.victim
	folder.restore(t, v.data())
	require.NoError(t, os.Remove(v.logFile()))
	v.launch(t)
	eventually(t, readyWait, "the victim to end or answer after "+what, func() error {
		if err := v.ready(); !v.ended() && errors.As(err, new(net.Error)) {
			return err
		}
		return nil
	})
	serves := !v.ended() && d.rejoin(t, what)
	switch log := v.log(t); {
	case v.ended():
		require.Error(t, v.process.err, what)
		require.NotContains(t, log, "address already in use")
		assert.NotContains(t, log, "goroutine ", "%s: a panic names no remedy", what)
		return detected
	case damageReport.MatchString(log):
		return detected
	case !serves:
		t.Logf("%s: the node does not serve: %v", what, v.ready())
		return unnoticed
	}
	if strings.HasPrefix(file, "audit/") || !d.auditWhole {
		out, err := auditVerify(t, v, d.token)
		if err != nil {
			require.True(t, d.auditWhole, "%s", out)
			return detected
		}
		d.auditWhole = true
	}
	if d.images[v].sameValues(t, folder, file) {
		return harmless
	}
	return unnoticed
}

// rejoin starts the other members and asks the victim about stopped tokens until it serves, withdraws or runs out of time.
func (d *damagedFleet) rejoin(t *testing.T, what string) (serves bool) {
	t.Helper()
	for _, n := range d.nodes[1:] {
		d.images[n].restore(t, n.data())
		n.launch(t)
	}
	v, a, ctx := d.victim, d.victim.asker(t), within(t, readyWait)
	defer a.http.CloseIdleConnections()
	for began := time.Now(); time.Since(began) < resumeWait; pass(200 * time.Millisecond) {
		withdrawn := v.ended() || strings.Contains(v.log(t), "no longer votes")
		serves = d.live.introspect(ctx, a).verdict == accepted
		for _, s := range d.stopped {
			got := s.introspect(ctx, a)
			got.detail += " after " + what
			d.answers.add(got)
			serves = serves && got.verdict == refused
		}
		if serves || withdrawn {
			break
		}
	}
	return serves
}
