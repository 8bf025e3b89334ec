package faults

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
	"github.com/deputy-id/deputy/identity"
)

// fate is what happens to one user's installation of a client.
type fate int

const (
	staysSignedIn fate = iota
	losesResponseBeforeOutage
	isReplayed
	delegationStopped
	userStopped
	agentStopped
	fates
)

// refreshesPerUser gives 10,000 refreshes with 504 users.
const refreshesPerUser = 20

type consentRun struct {
	ctx         context.Context
	addresses   []string
	balancer    *lossyBalancer
	admin       *client.Client
	provider    string
	application client.Credentials

	codes, refreshes, refused atomic.Int64
}

type installation struct {
	*consentRun
	fate        fate
	user, agent string
	api         *client.Client // with the user's sign-in, which the token endpoint does not get
	delegation  string
	refresh     []string
	access      []string
}

func TestConsentSurvivesFaults(t *testing.T) {
	needsFaults(t)
	users, rounds := 36, 3
	if os.Getenv("DEPUTY_CONSENT_FAULTS") == "full" {
		users, rounds = 504, 12
	}
	f := newFleetOn(t, providerGround{}, 3)
	f.setLease(t, shortLease)
	r := newConsentRun(t, f)
	all := make([]*installation, users)
	for i := range all {
		all[i] = &installation{consentRun: r, fate: fate(i) % fates, user: fmt.Sprintf("consenting-user-%d@example.com", i), agent: "editor"}
	}
	eachInstallation(t, all, (*installation).beforeOutage).Wait()
	require.False(t, t.Failed())

	for _, n := range f.nodes {
		n.kill(t)
	}
	end := time.Now().Add(identity.RefreshGrace + time.Second)
	t.Parallel() // other tests run during the outage
	pass(time.Until(end))
	for _, n := range f.nodes {
		n.launch(t)
	}
	for round := range rounds {
		r.disturb(t, f, round, all[round*users/rounds:(round+1)*users/rounds])
		require.False(t, t.Failed())
	}

	for _, n := range f.nodes {
		direct := n.client(t, "")
		eachInstallation(t, all, func(in *installation) error { return in.checkFate(direct) }).Wait()
	}
	require.GreaterOrEqual(t, r.refreshes.Load(), int64(users*refreshesPerUser))
	require.Positive(t, r.balancer.lost.Load())
	require.Zero(t, r.balancer.changed.Load(), "retries that got another code or refresh token")
	require.False(t, t.Failed())
	t.Logf("== %d codes, %d refreshes, %d lost responses, %d faults; %d users of each fate; %d uses of stopped tokens refused",
		r.codes.Load(), r.refreshes.Load(), r.balancer.lost.Load(), rounds, users/int(fates), r.refused.Load())
}

func newConsentRun(t *testing.T, f *fleet) *consentRun {
	r := &consentRun{ctx: t.Context(), admin: f.client(t), balancer: new(lossyBalancer)}
	r.balancer.MaxIdleConnsPerHost = 64
	t.Cleanup(r.balancer.CloseIdleConnections)
	for _, n := range f.nodes {
		r.addresses, r.balancer.hosts = append(r.addresses, n.url()), append(r.balancer.hosts, n.public)
	}
	application, err := r.admin.CreateApplication(r.ctx, wire.ApplicationRequest{Name: "mail", Audience: "https://mail.example.com", Scopes: "mail.read"}, true)
	require.NoError(t, err)
	issuer, err := r.admin.TrustIssuer(r.ctx, wire.TrustedIssuerRequest{
		Issuer: startEchoProvider(t), ClientIDs: []string{"deputy"}, SignIn: &wire.SignInSettings{ClientID: "deputy"},
	})
	require.NoError(t, err)
	r.provider, r.application = issuer.ID, client.Credentials{ID: "mail", Secret: application.Credential.Secret}
	require.NoError(t, r.register("editor"))
	return r
}

func (r *consentRun) register(agent string) error {
	request := wire.OAuthClientRequest{Scopes: "mail.read", RedirectURIs: []string{"http://127.0.0.1/callback"}}
	_, err := r.admin.PutOAuthClient(r.ctx, agent, request, client.Fenced(requestWait))
	return err
}

func eachInstallation(t *testing.T, all []*installation, step func(*installation) error) *sync.WaitGroup {
	running, slots := new(sync.WaitGroup), make(chan struct{}, 48)
	for _, in := range all {
		running.Go(func() {
			slots <- struct{}{}
			assert.NoError(t, step(in), "%s with fate %d", in.user, in.fate)
			<-slots
		})
	}
	return running
}

// disturb causes one fault while the users are active. Successive rounds hit their consents, refreshes and stops.
func (r *consentRun) disturb(t *testing.T, f *fleet, round int, users []*installation) {
	victim := f.leader(t)
	due := r.refreshes.Load() + int64(len(users)*refreshesPerUser*(round%4)/4)
	defer eachInstallation(t, users, (*installation).live).Wait()
	require.Eventually(t, func() bool { return r.refreshes.Load() > due }, requestWait, time.Millisecond)
	switch round % 3 {
	case 1:
		eventually(t, readyWait, "another leader", func() error {
			_, err := r.admin.TransferLeadership(r.ctx, "")
			return err
		})
		return
	case 2:
		if victim == f.nodes[0] {
			victim = f.nodes[1]
		} else {
			victim = f.nodes[0]
		}
	}
	victim.kill(t)
	victim.start(t)
}

// untilAnswered repeats a request until a node accepts or finally refuses it.
func untilAnswered(request func() error) (err error) {
	for end := time.Now().Add(requestWait); time.Now().Before(end); pass(50 * time.Millisecond) {
		err = request()
		refusal, refused := errors.AsType[*client.Error](err)
		if err == nil || refused && refusal.Status != http.StatusServiceUnavailable && refusal.Status != http.StatusPreconditionFailed {
			break
		}
	}
	return err
}

func (in *installation) beforeOutage() error {
	if in.fate == agentStopped {
		in.agent = fmt.Sprintf("editor-%x", sha256.Sum224([]byte(in.user)))
		return in.register(in.agent)
	}
	if in.fate != losesResponseBeforeOutage && in.fate != isReplayed {
		return nil
	}
	if err := in.connect(); err != nil {
		return err
	}
	if err := in.rotate(in.api); err != nil || in.fate == isReplayed {
		return err
	}
	in.refresh = in.refresh[:1]
	return nil
}

// connect signs the user in, gives consent and redeems the code.
func (in *installation) connect() error {
	options := client.Options{Addresses: in.addresses, Transport: in.balancer}
	browser, err := client.New(options)
	if err != nil {
		return err
	}
	var signIn *wire.NewSignIn
	if err := untilAnswered(func() (err error) {
		signIn, err = browser.SignIn(in.ctx, wire.SignInRequest{
			Provider: in.provider, Code: in.user, Nonce: in.user, Verifier: rand.Text() + rand.Text(),
			RedirectURI: in.addresses[0] + wire.SignInCallbackPath, ForConsent: true,
		})
		return err
	}); err != nil {
		return fmt.Errorf("signing in: %w", err)
	}
	options.Token = signIn.Secret
	if in.api, err = client.New(options); err != nil {
		return err
	}
	in.api.Observe(signIn.Index)
	code, err := in.consent()
	if err != nil {
		return err
	}
	return in.redeem(code)
}

func (in *installation) consent() (client.AuthorizationCode, error) {
	code := client.AuthorizationCode{Verifier: rand.Text() + rand.Text(), RedirectURI: "http://127.0.0.1:4000/callback"}
	challenge := sha256.Sum256([]byte(code.Verifier))
	decision := wire.ConsentDecision{FormID: rand.Text(), Allow: true, Query: url.Values{
		"response_type": {"code"}, "client_id": {in.agent}, "redirect_uri": {code.RedirectURI},
		"code_challenge_method": {"S256"}, "code_challenge": {base64.RawURLEncoding.EncodeToString(challenge[:])},
	}.Encode()}
	err := untilAnswered(func() error {
		result, err := in.api.DecideConsent(in.ctx, decision)
		if err != nil {
			return fmt.Errorf("giving consent: %w", err)
		}
		redirect, err := url.Parse(result.Redirect)
		if err == nil {
			code.Code, in.delegation = redirect.Query().Get("code"), result.DelegationID
		}
		return err
	})
	return code, err
}

func (in *installation) redeem(code client.AuthorizationCode) error {
	return in.obtain(&in.codes, func(who client.Credentials) (*wire.Token, error) { return in.api.RedeemCode(in.ctx, who, code) })
}

func (in *installation) rotate(at *client.Client) error {
	return in.present(at, in.refresh[len(in.refresh)-1])
}

func (in *installation) present(at *client.Client, token string) error {
	return in.obtain(&in.refreshes, func(who client.Credentials) (*wire.Token, error) {
		return at.RefreshToken(in.ctx, who, token, client.TokenOptions{})
	})
}

func (in *installation) obtain(count *atomic.Int64, grant func(client.Credentials) (*wire.Token, error)) error {
	return untilAnswered(func() error {
		token, err := grant(client.Credentials{ID: in.agent})
		if err == nil {
			in.refresh, in.access = append(in.refresh, token.RefreshToken), append(in.access, token.AccessToken)
			count.Add(1)
		}
		return err
	})
}

func (in *installation) live() error {
	if in.api == nil {
		if err := in.connect(); err != nil {
			return err
		}
	}
	for range refreshesPerUser {
		if err := in.rotate(in.api); err != nil {
			return fmt.Errorf("an honest client lost its session: %w", err)
		}
	}
	spare, err := in.consent() // a second laptop
	if err := errors.Join(err, in.checkAccess(in.api, true)); err != nil || in.fate < isReplayed {
		return err
	}
	if in.fate == isReplayed {
		return errors.Join(in.wantInvalidGrant(in.present(in.api, in.refresh[0])), in.wantInvalidGrant(in.rotate(in.api)))
	}
	if err := untilAnswered(in.stop); err != nil {
		return fmt.Errorf("stopping: %w", err)
	}
	return errors.Join(in.checkFate(in.api), in.wantInvalidGrant(in.redeem(spare)))
}

// stop keeps an agent active, so that only its generation can end the chain.
func (in *installation) stop() (err error) {
	var result interface{ Progress() *wire.Stop }
	switch fenced := client.Fenced(requestWait); in.fate {
	case delegationStopped:
		result, err = in.admin.WithdrawDelegation(in.ctx, in.delegation, "", fenced)
	case userStopped:
		result, err = in.admin.KillPrincipal(in.ctx, in.user, wire.KillRequest{KeepActive: true}, false, fenced)
	default:
		result, err = in.admin.KillAgent(in.ctx, in.agent, wire.KillRequest{KeepActive: true}, false, fenced)
	}
	if err == nil && !result.Progress().Fenced {
		return errors.New("the stop is not fenced")
	}
	return err
}

// checkFate tries the latest refresh token and every access token.
func (in *installation) checkFate(at *client.Client) error {
	if in.fate < isReplayed {
		return errors.Join(in.rotate(at), in.checkAccess(at, true))
	}
	return errors.Join(in.wantInvalidGrant(in.rotate(at)), in.checkAccess(at, false))
}

func (in *installation) wantInvalidGrant(err error) error {
	if refusal, ok := errors.AsType[*client.Error](err); !ok || refusal.OAuth != "invalid_grant" {
		return fmt.Errorf("expected invalid_grant, got: %v", err)
	}
	in.refused.Add(1)
	return nil
}

func (in *installation) checkAccess(at *client.Client, active bool) error {
	var results []wire.Introspection
	err := untilAnswered(func() (err error) {
		results, err = at.IntrospectBatch(in.ctx, in.application, in.access)
		return err
	})
	for i, result := range results {
		if result.Active != active {
			return fmt.Errorf("access token %d of %d has active=%t", i+1, len(results), result.Active)
		}
	}
	if !active {
		in.refused.Add(int64(len(results)))
	}
	return err
}
