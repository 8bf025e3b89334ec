package spool

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/testcluster"
	"github.com/deputy-id/deputy/tokens"
)

// site is a real node with an application, an agent, and a gateway's API token.
type site struct{ admin, gateway *client.Client }

func newSite(t testing.TB) site {
	cluster := testcluster.New(t, 1)
	admin, ctx := cluster.Client(), t.Context()
	_, err := admin.CreateApplication(ctx, wire.ApplicationRequest{Name: "files", Audience: "https://files.example.com", Scopes: "files.read"}, false)
	require.NoError(t, err)
	_, err = admin.CreateAgent(ctx, wire.AgentRequest{
		Profile:       wire.Profile{Name: "reader", OwnerGroup: "it", AgentType: identity.AgentAutonomous},
		DefaultScopes: "files.read", MaxSessionDuration: 600, Applications: []string{"files"},
	}, false)
	require.NoError(t, err)
	token, err := admin.CreateAPIToken(ctx, wire.APITokenRequest{Name: "g1", Roles: []identity.Role{identity.RoleGateway}, Applications: []string{"files"}})
	require.NoError(t, err)
	gateway, err := client.New(client.Options{Addresses: admin.Addresses(), Token: token.Token})
	require.NoError(t, err)
	return site{admin, gateway}
}

func (n site) mint(t testing.TB) string {
	session, err := n.admin.CreateSession(t.Context(), wire.SessionRequest{AgentID: "reader"}, nil)
	require.NoError(t, err)
	return session.AccessToken
}

func (n site) options(t testing.TB) Options {
	return Options{Dir: t.TempDir(), Client: n.gateway, Gateway: "g1"}
}

func (n site) trail(t *testing.T, f client.AuditFilter, l client.List) (lines []string) {
	f.OldestFirst = true
	for range 100 {
		page, err := n.admin.Audit(t.Context(), f, l)
		require.NoError(t, err)
		for _, r := range page.Items {
			lines = append(lines, strings.Join([]string{r.RequestID, r.Kind, r.Decision, r.Outcome, r.Reason, r.Detail}, "|"))
		}
		if l.After = page.Next; l.After == "" {
			break
		}
	}
	return lines
}

func decisionWith(t testing.TB, token string) *Decision {
	d := decision("a")
	var err error
	d.Claims, err = tokens.Decode([]byte(token))
	require.NoError(t, err)
	d.SourceIP = netip.MustParseAddr("192.0.2.7")
	return d
}

func TestRecordsReachTheAuditTrail(t *testing.T) {
	if dir := os.Getenv("DEPUTY_TEST_SPOOL"); dir != "" {
		startCallsUntilKilled(t, dir)
		return
	}
	n := newSite(t)
	t.Run("late and repeated", n.lateAndRepeated)
	t.Run("kill -9", n.killed)
	t.Run("malformed", func(t *testing.T) {
		for _, body := range []string{"", "\x02", "\x01\x01g\x01s\x05\x7f", "\x01\x01g\x01s\x05\x00\x05\x00"} {
			_, err := n.gateway.UploadCallRecords(t.Context(), []byte(body))
			require.Equal(t, identity.CodeInvalid, identity.CodeOf(err), "%q", body)
		}
	})
	t.Run("losses", n.losses) // deletes the application
}

func (n site) lateAndRepeated(t *testing.T) {
	token, o := n.mint(t), n.options(t)
	s, d := mustOpen(t, o), decisionWith(t, token)
	newest, err := n.admin.Audit(t.Context(), client.AuditFilter{}, client.List{Limit: 1})
	require.NoError(t, err)
	yesterday := time.Now().Add(-24 * time.Hour)
	d.Time, d.Reason, d.Traceparent = identity.InstantOf(yesterday), "scope", token
	require.NoError(t, s.Refuse(d))
	d.ID = "b"
	ticket, err := s.Start(d)
	require.NoError(t, err)
	s.Finish(ticket, Outcome{Time: d.Time, Status: 200})
	d.ID, d.ByNode, d.Record = "c", true, &wire.AuditReceipt{Node: "n2", Sequence: 7}
	ticket, err = s.Start(d)
	require.NoError(t, err)
	s.Finish(ticket, Outcome{Time: d.Time, Reason: "stopped", AskedToCancel: true})
	require.False(t, bytes.Contains(contentOf(t, o.Dir), []byte(token[:40])))
	for range 2 {
		s.active.uploaded = segmentHeader // as after a lost response
		require.NoError(t, s.upload(t.Context()))
	}

	want := []string{
		"a|proxy|denied|failure|scope|gateway g1",
		"b|proxy|allowed|success|scope|report-only; gateway g1",
		"b|tool|allowed|success||gateway g1; status 200",
		"c|tool|allowed|failure|stopped|gateway g1; asked to cancel; decision n2:7",
	}
	period := client.AuditFilter{Agent: "reader", Target: "applications/files", From: yesterday, To: yesterday.Add(time.Second)}
	require.Equal(t, want, n.trail(t, period, client.List{Limit: 1}))
	require.Equal(t, want, n.trail(t, client.AuditFilter{}, client.List{After: newest.Follow}))
	require.Equal(t, want, n.trail(t, client.AuditFilter{Session: d.Claims.SessionID}, client.List{})[:4], "a page is sorted by time")
	require.Equal(t, want[:2], n.trail(t, client.AuditFilter{SourceIP: "192.0.2.7"}, client.List{}))
}

func (n site) losses(t *testing.T) {
	var log bytes.Buffer
	o := n.options(t)
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	s, d := mustOpen(t, o), decisionWith(t, n.mint(t))
	for _, name := range []string{"payroll", "files", "damaged"} {
		d.ID, d.Application = name, name
		require.NoError(t, s.Refuse(d))
	}
	_, err := s.file.WriteAt([]byte("?"), int64(s.active.written-1))
	require.NoError(t, err)
	_, err = n.admin.DeleteAgent(t.Context(), "reader", "")
	require.NoError(t, err)
	_, err = n.admin.DeleteApplication(t.Context(), "files")
	require.NoError(t, err)
	require.NoError(t, s.upload(t.Context()))

	require.Equal(t, []string{"files|proxy|denied|failure||gateway g1"}, n.trail(t, client.AuditFilter{Session: d.Claims.SessionID, Kind: "proxy"}, client.List{}))
	require.Regexp(t, "spool-damaged.*gateway g1; 1 records", n.trail(t, client.AuditFilter{Kind: "alert,refuse"}, client.List{}))
	require.Contains(t, log.String(), "application=payroll")
	require.Contains(t, log.String(), "unreadable bytes")
}

// startCallsUntilKilled is the child process. It prints each call that it would forward.
func startCallsUntilKilled(t *testing.T, dir string) {
	s, d := mustOpen(t, Options{Dir: dir, Client: new(client.Client)}), decisionWith(t, os.Getenv("DEPUTY_TEST_TOKEN"))
	for i := range 300 {
		d.ID = strconv.Itoa(i)
		_, err := s.Start(d)
		require.NoError(t, err)
		fmt.Println(d.ID)
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func (n site) killed(t *testing.T) {
	token, o := n.mint(t), n.options(t)
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestRecordsReachTheAuditTrail$")
	child.Env = append(os.Environ(), "DEPUTY_TEST_SPOOL="+o.Dir, "DEPUTY_TEST_TOKEN="+token)
	_, err := child.StdinPipe()
	require.NoError(t, err)
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	var started []string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if started = append(started, lines.Text()); len(started) == 50 {
			_, err = Open(o)
			require.ErrorIs(t, err, ErrInUse)
			require.NoError(t, child.Process.Kill())
		}
	}
	require.ErrorContains(t, child.Wait(), "killed")

	s, claims := mustOpen(t, o), decisionWith(t, token).Claims
	require.InDelta(t, len(started), len(s.Orphans()), 1)
	require.Equal(t, claims.Handles(), s.Orphans()[0].Handles)
	require.NoError(t, s.Close(t.Context()))
	trail := n.trail(t, client.AuditFilter{Session: claims.SessionID}, client.List{Limit: 1000})
	for _, id := range started {
		require.Contains(t, trail, id+"|proxy|allowed|success||gateway g1")
		require.Contains(t, trail, id+"|tool|allowed|failure|unknown|gateway g1")
	}
}

// BenchmarkCall reports the CPU time of Start, Finish, the upload and the node together.
func BenchmarkCall(b *testing.B) {
	n := newSite(b)
	s, d := mustOpen(b, n.options(b)), decisionWith(b, n.mint(b))
	start(b, s, "a busy gateway has other open calls")
	cpu := func() int64 {
		var used syscall.Rusage
		require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
		return used.Utime.Nano() + used.Stime.Nano()
	}
	before := cpu()
	for i := 1; b.Loop(); i++ {
		d.ID = identity.NewID(identity.PrefixRequest, identity.Instant(i), [10]byte{})
		ticket, err := s.Start(d)
		if err != nil {
			b.Fatal(err)
		}
		s.Finish(ticket, Outcome{Status: 200})
		if i%2000 == 0 {
			require.NoError(b, s.maintain())
			require.NoError(b, s.upload(b.Context()))
		}
	}
	b.ReportMetric(float64(cpu()-before)/float64(b.N), "cpu-ns/call")
}
