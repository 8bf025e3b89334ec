package faults

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

const (
	// upgradeWriters leave the machine time for the old and the new nodes.
	upgradeWriters = 2
	// writesOfLeader are acknowledged while one node leads, before the next one does.
	writesOfLeader = 300
	// subjectCount is more than are stopped in the time of the test.
	subjectCount = 240
	// stopSteps are played on the upgraded cluster.
	stopSteps = 1000
)

// needsUpgrade skips a test outside its tier.
func needsUpgrade(t *testing.T) {
	t.Helper()
	if os.Getenv("DEPUTY_UPGRADE") != "1" {
		t.Skip("it builds a released version and upgrades a cluster of it; `make upgrade` runs it")
	}
}

// A cluster of the released version is upgraded one node at a time, taken back half-way, and upgraded again, while clients
// use all of it. No call fails, nothing is lost, and what was stopped stays so.
func TestRollingUpgradeAndBack(t *testing.T) {
	needsUpgrade(t)
	released, current := buildReleased(t), buildCurrent(t)
	began := time.Now()
	f := newFleetOf(t, loopback{}, 3, released)
	f.joinAndRemove(t)
	u := &upgrade{fleet: f, made: useEveryFeature(t, f.client(t), "before")}
	u.recorded = u.record(t)
	u.load = startLoadBy(t, f, upgradeWriters, func() []*client.Client { return []*client.Client{f.client(t)} })
	u.usage = startUsage(t, f, u.made, newSubjects(t, f))

	u.replace(t, current, f.nodes[0], f.nodes[1])
	_, err := f.client(t).FinishUpgrade(within(t, requestWait))
	require.Error(t, err, "one node can't read the new format")
	u.replace(t, released, f.nodes[0], f.nodes[1])
	u.replace(t, current, f.nodes...)
	finishUpgrade(t, f, released)
	u.requireAll(t)

	u.usage.end()
	acknowledged := u.load.end(t)
	u.load.checkAll(t)
	for _, n := range f.nodes {
		u.askAboutAllStopped(t, n)
	}
	calls, failed := u.usage.calls.count()
	writes, failedWrites := u.load.calls.count()
	failed = append(slices.Clone(failed), failedWrites...)
	t.Logf("== upgrade: %d nodes replaced one at a time, back as well, in %s; %d calls, FAILED %d; %d objects acknowledged, LOST %d; %d stops, then %s; VIOLATIONS %d",
		u.replaced, time.Since(began).Round(time.Second), calls+writes, len(failed), acknowledged, u.load.lost(),
		len(u.usage.allStopped()), &u.usage.answers, len(u.usage.answers.wrong))
	require.Empty(t, failed)
	u.load.requireNothingLost(t)
	require.Empty(t, u.usage.answers.wrong)

	// What an upgraded cluster stores anew works as well, and it starts from that.
	after := useEveryFeature(t, f.client(t), "after")
	for _, n := range f.nodes {
		f.restart(t, n, current)
		verifyLog(t, n, f.token)
	}
	requireSessions(t, f.client(t), []*features{u.made, after})
	refused, started := playStops(t, f, stopSteps)
	t.Logf("== upgrade: %d steps of stopping, deleting and making again; %d sessions refused, %d started, NONE came back", stopSteps, refused, started)
}

// upgrade is a cluster under way from one version to another.
type upgrade struct {
	fleet    *fleet
	made     *features
	recorded []answered // by the released version
	load     *load
	usage    *usage
	replaced int
}

// newSubjects makes sessions to be stopped, of each kind in turn.
func newSubjects(t *testing.T, f *fleet) []*subject {
	t.Helper()
	application, admin := f.cast(t).application, f.client(t)
	var all []*subject
	for i := range subjectCount {
		all = append(all, newSubject(t, admin, application, stopKinds[i%len(stopKinds)], fmt.Sprintf("subject-%d", i), admin))
	}
	return all
}

// record asks the released version about all that is there before anybody else uses the cluster.
func (u *upgrade) record(t *testing.T) []answered {
	t.Helper()
	questions := questionsAbout([]*features{u.made}, identity.InstantOf(time.Now()).String())
	// The load makes more revocations than one answer lists. What the nodes say of each token tells of its own.
	questions = slices.DeleteFunc(questions, func(q question) bool { return strings.HasPrefix(q.Path, "/api/v1/revocations") })
	return record(t, u.fleet.nodes[0].asker(t), u.fleet.token, questions)
}

// replace has nodes run another binary, one after the other, each when the one before is ready. Then each node of the
// cluster leads for a while, and everything must be there.
func (u *upgrade) replace(t *testing.T, binary string, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		u.fleet.restart(t, n, binary)
		u.replaced++
	}
	for _, n := range u.fleet.nodes {
		u.fleet.lead(t, n)
		u.load.mark()
		u.load.requireProgress(t, writesOfLeader, resumeWait)
	}
	u.requireAll(t)
}

// requireAll puts the recorded questions to every node.
func (u *upgrade) requireAll(t *testing.T) {
	t.Helper()
	inUse := comparison{inUse: true}
	for _, n := range u.fleet.nodes {
		requireNone(t, inUse.differences(t, n.asker(t), u.fleet.token, u.recorded))
	}
}

// askAboutAllStopped asks one node about everything that was stopped.
func (u *upgrade) askAboutAllStopped(t *testing.T, n *node) {
	t.Helper()
	a := n.asker(t)
	for _, s := range u.usage.allStopped() {
		u.usage.answers.ask(t.Context(), s, a)
	}
}

// restart stops a node as an operator does, and starts it from the same data, by whichever binary.
func (f *fleet) restart(t *testing.T, n *node, binary string) {
	t.Helper()
	began := time.Now()
	require.NoError(t, n.stop(t, syscall.SIGTERM), "%s did not end cleanly\n%s", n.id, n.lastWords())
	n.binary = binary
	n.start(t)
	t.Logf("%s was ready again after %s", n.id, time.Since(began).Round(time.Millisecond))
}

// lead has a node lead the cluster.
func (f *fleet) lead(t *testing.T, n *node) {
	t.Helper()
	admin := f.client(t)
	eventually(t, readyWait, n.id+" to lead", func() error {
		if f.leader(t) == n {
			return nil
		}
		_, err := admin.TransferLeadership(within(t, requestWait), n.id)
		return fmt.Errorf("another node leads; asked for %s: %v", n.id, err)
	})
}

// requireFormat waits until every node says that the cluster writes the format.
func (f *fleet) requireFormat(t *testing.T, format int64) {
	t.Helper()
	admin := f.client(t)
	eventually(t, requestWait, fmt.Sprintf("format %d", format), func() error {
		status, err := admin.Status(within(t, requestWait))
		if err != nil {
			return err
		}
		for _, n := range status.Items {
			if n.Format != format || n.Version == "" {
				return fmt.Errorf("%s has version %q and format %d", n.ID, n.Version, n.Format)
			}
		}
		return nil
	})
}

// finishUpgrade has the cluster write the newest format. What needs that is refused before and works then, and the released
// version can't start any more.
func finishUpgrade(t *testing.T, f *fleet, released string) {
	t.Helper()
	admin := f.client(t)
	unused := f.joinToken(t, 0)
	f.requireFormat(t, 1)
	_, err := admin.DeleteJoinToken(within(t, requestWait), unused.ID)
	require.Equal(t, identity.CodeUpgradeUnderWay, identity.CodeOf(err), "%v", err)
	_, err = admin.FinishUpgrade(within(t, requestWait))
	require.NoError(t, err)
	f.requireFormat(t, 2)
	_, err = admin.DeleteJoinToken(within(t, requestWait), unused.ID)
	require.NoError(t, err)

	n := f.nodes[2]
	current := n.binary
	require.NoError(t, n.stop(t, syscall.SIGTERM))
	n.binary = released
	n.launch(t)
	require.Contains(t, n.end(t, readyWait), "run the build that the rest of the cluster runs")
	n.binary = current
	n.start(t)
}
