package login

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/test/testbrowser"
	"github.com/deputy-id/deputy/web"
)

const site = "https://id.example.com"

// inProcess is a transport without a network.
type inProcess http.HandlerFunc

func (serve inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	serve(w, r)
	response := w.Result()
	response.Request = r
	return response, nil
}

// scripted runs the pages on prepared API responses, for states that are slow to reach. server/pages_test.go uses a real node.
type scripted struct {
	*testbrowser.Browser
	responses map[string]any // by the path below /api/v1/; other paths are unavailable
	lag       int            // reads of an approval that fail before the node has it
	signIns   []wire.SignInRequest
}

func newScripted(t *testing.T) *scripted {
	me := wire.Me{PrincipalID: "user@example.com", Name: "user@example.com", ExpiresAt: identity.InstantOf(time.Now().Add(time.Hour))}
	s := &scripted{Browser: testbrowser.New(t), responses: map[string]any{
		"me": me, "sign-ins": wire.NewSignIn{Secret: "secret", Me: me},
		"me/agents": []wire.MyAgent{{ID: "helper", Delegations: make([]wire.Delegation, 1)}},
		"sign-in/providers": wire.SignInProviders{Providers: []wire.SignInProvider{
			{ID: "p", Name: "Company", Issuer: "issuer", IssRequired: true, AuthorizationEndpoint: "https://idp.example.com/auth?tenant=1"},
		}},
	}}
	api := inProcess(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/sign-ins" {
			var request wire.SignInRequest
			require.NoError(t, json.NewDecoder(r.Body).Decode(&request))
			s.signIns = append(s.signIns, request)
		}
		body, ok := s.responses[strings.TrimPrefix(r.URL.Path, "/api/v1/")]
		if s.lag > 0 && strings.Contains(r.URL.Path, "/approvals/") {
			s.lag--
			w.WriteHeader(http.StatusNotFound)
			body = wire.Problem{Type: wire.ProblemType + string(identity.CodeNotFound)}
		}
		if !ok {
			w.WriteHeader(http.StatusServiceUnavailable)
			body = wire.Problem{Type: wire.ProblemType + string(identity.CodeDiskFull)}
		}
		require.NoError(t, json.NewEncoder(w).Encode(body))
	})
	pages := web.New(web.Options{NodeID: "n1", Clock: time.Now, Logger: slog.Default()}, Section())
	s.Transport = inProcess(func(w http.ResponseWriter, r *http.Request) { pages.Serve(w, r, api, []string{site}) })
	return s
}

// start returns the query that the provider would receive.
func (s *scripted) start(path string) url.Values {
	return s.Open(site + web.LoginFor(path)).Press("Sign in with Company").Link("Continue").Query()
}

func (s *scripted) finish(request url.Values, response string) *testbrowser.Page {
	return s.Open(request.Get("redirect_uri") + "?state=" + request.Get("state") + "&" + response)
}

const goodResponse = "code=c&iss=issuer"

func (s *scripted) visit(path string) *testbrowser.Page { return s.finish(s.start(path), goodResponse) }

func TestEachTabFinishesItsOwnSignInOnce(t *testing.T) {
	s, tabs := newScripted(t), map[string]url.Values{}
	for _, tab := range strings.Fields("a b c d e") {
		tabs[tab] = s.start("/console/me?" + tab)
	}
	for tab, request := range tabs {
		require.Equal(t, tab, s.finish(request, goodResponse).URL.RawQuery)
		sent := s.signIns[len(s.signIns)-1]
		challenge := sha256.Sum256([]byte(sent.Verifier))
		require.Equal(t, request.Get("code_challenge"), base64.RawURLEncoding.EncodeToString(challenge[:]))
		require.Equal(t, request.Get("nonce"), sent.Nonce)
		require.Equal(t, "1", request.Get("tenant"))
		require.Equal(t, 400, s.finish(request, goodResponse).Status)
	}
}

func TestAbandonedAttemptsAreBounded(t *testing.T) {
	for length, want := range map[int]int{1: maxAttempts, 2000: 2} {
		s := newScripted(t)
		for range 12 {
			s.start("/console/me?" + strings.Repeat("a", length))
		}
		require.Len(t, s.Jar.Cookies(s.Open(site).URL), want)
	}
}

func TestABadCallbackRedeemsNothing(t *testing.T) {
	s := newScripted(t)
	for response, want := range map[string]string{
		"code=c": "did not come from Company", "code=c&iss=other": "did not come from Company", "iss=issuer&error=access_denied": "access_denied",
	} {
		require.Contains(t, s.finish(s.start(myAgentsPath), response).Text, want)
	}
	require.Contains(t, s.finish(newScripted(t).start(myAgentsPath), goodResponse).Text, "another browser")
	require.Empty(t, s.signIns)
}

func TestAVisitorSeesTheirGroupsAndInheritsNoSignIn(t *testing.T) {
	s := newScripted(t)
	s.visit(myAgentsPath)
	s.responses["sign-ins"] = wire.NewSignIn{Me: wire.Me{Groups: []string{"sales"}}}
	require.Contains(t, s.visit(myAgentsPath).Text, "Groups sales")
	require.False(t, s.signIns[1].ForConsent)
	require.Equal(t, web.LoginPath, s.Open(site).URL.Path)
}

func TestPagesClaimNothingDuringAnOutage(t *testing.T) {
	s := newScripted(t)
	s.responses["me/agents/helper/revoke"] = wire.Kill{}
	page := s.visit(myAgentsPath)
	require.Contains(t, page.Text, "Node n1 cannot answer")
	require.Contains(t, page.Press("Take back").Text, "not confirmed yet")
	require.Contains(t, page.Press("Sign out").Text, "did not confirm")
	require.Equal(t, web.LoginPath, s.Open(site).URL.Path)
}

func TestARunningCallIsNotShownAsDone(t *testing.T) {
	s := newScripted(t)
	s.responses["me/activity"] = wire.ActivityPage{
		Records: []wire.Activity{{Kind: "evaluate", Agent: "helper", Tool: "watch", Application: "mail", Decision: "allowed", Outcome: "success"}},
		Nodes:   []wire.AuditNode{{ID: "n3"}},
	}
	require.Regexp(t, "Node n3 did not respond.*Called watch in mail helper Allowed", s.visit(myAgentsPath).Text)
}

func TestAStopUpdatesItselfUntilItHasAReceipt(t *testing.T) {
	s := newScripted(t)
	fence := &wire.Fence{Now: 1000, Stops: []wire.StopRecord{{AgentID: "helper"}}, Unknown: []wire.FenceGap{{Detail: "counts are partial"}}}
	fence.Nodes = []wire.FencedNode{{ID: "n3", State: wire.NodeWaiting, Latest: 7500}}
	fence.Receipt = &wire.Receipt{Gateways: []wire.FencedGateway{{Name: "g1", State: wire.NodeFenced, After: 4, CallCounts: wire.CallCounts{Ended: 2}}}}
	s.responses["fences/9"] = fence
	page := s.visit(stopsPath + "/9")
	require.Regexp(t, "Counts are partial.*Node n3 Waiting .* 7 s left Gateway g1 Confirmed after 4 ms; 2 calls ended", page.Text)
	require.Regexp(t, "(?s)http-equiv.*data-live", page.HTML)
	require.NotContains(t, page.Text, "Receipt")

	fence.Fenced, fence.Nodes[0].State = true, wire.NodeLeaseExpired
	page = s.Open(page.URL.String())
	require.Regexp(t, "Receipt.*Node n3: lease expired.*Unknown: counts are partial", page.Text)
	require.NotRegexp(t, "http-equiv|data-live", page.HTML)
}

func TestTheApproverSeesEveryValue(t *testing.T) {
	s := newScripted(t)
	for arguments, want := range map[string]string{
		`{"a":{"b":1234567890123456789},"a.b":[null,{}],"a":"x\u202e"}`: `hidden characters.* a.b 1234567890123456789 "a.b"\[0] null "a.b"\[1] {} a x U\+202E`,
		`{"a":[` + strings.Repeat("0,", maxCallValues) + `"last"]}`:     `0, "last"`,
		`{"a":1} rest`: "rest",
		`{}`:           "{}",
		``:             "cannot see the arguments",
	} {
		s.responses["approvals/a"] = wire.Approval{Tool: "pay", Status: identity.ApprovalPending, Arguments: arguments}
		page := s.visit(approvalsPath + "/a")
		require.Regexp(t, want, page.Text)
		require.NotContains(t, page.HTML, `value="approve"`)
	}
}

func TestALaggingNodeWaitsForANewApproval(t *testing.T) {
	s := newScripted(t)
	s.lag, s.responses["approvals/a"] = 2, wire.Approval{Tool: "payments.send", Status: identity.ApprovalPending}
	require.Contains(t, s.visit(approvalsPath+"/a").Text, "payments.send")
}
