package oauth

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/deputy-id/deputy/api"
	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/fsm"
	"github.com/deputy-id/deputy/identity"
	"github.com/deputy-id/deputy/internal/devicecode"
)

// devicePollSeconds can be short and unenforced, because a poll only reads memory. The caller's rate limit still applies.
const devicePollSeconds = 2

func offerDeviceGrant(c *api.Call, m *wire.Metadata) {
	if c.View().Format() >= 2 {
		m.DeviceEndpoint = strings.TrimRight(m.Issuer, "/") + wire.DeviceAuthorizationPath
		m.GrantTypesSupported = append(m.GrantTypesSupported, wire.GrantDevice)
	}
}

// deviceKeys are the gossip keys, the only secret that all nodes share.
func deviceKeys(c *api.Call) devicecode.Keys { return c.View().Settings().GossipKeys }

func requireCommandLine(c *api.Call) error {
	if c.FormText("client_id") != wire.LoginClientID {
		return api.OAuthError("invalid_client", api.InvalidParameter("client_id", "must be %s; agents cannot use the device grant", wire.LoginClientID))
	}
	return nil
}

// authorizeDevice is RFC 8628 section 3.1. It omits verification_uri_complete, which would make phishing a single click.
func (a *handlers) authorizeDevice(c *api.Call) error {
	for _, check := range []func(*api.Call) error{a.RequireLease, (*api.Call).RequireRouteFormat, (*api.Call).ReadForm, requireCommandLine} {
		if err := check(c); err != nil {
			return err
		}
	}
	keys, now := deviceKeys(c), c.Now().Time()
	if len(keys) == 0 {
		return identity.Errorf(identity.CodeNotFresh, "the cluster is still starting").WithHint("try again in a second")
	}
	var random [9]byte
	if _, err := io.ReadFull(a.Entropy, random[:]); err != nil {
		return fmt.Errorf("drawing a user code: %w", err)
	}
	code := keys.Issue(random, now)
	return c.Answer(fasthttp.StatusOK, wire.DeviceAuthorization{
		DeviceCode: code.Device, UserCode: code.User, VerificationURI: strings.TrimRight(c.View().Settings().Issuer, "/") + wire.DevicePage,
		ExpiresIn: int64(code.Expires.Sub(now) / time.Second), Interval: devicePollSeconds,
	})
}

// readUserCode returns the id of the login for a typed code.
func readUserCode(c *api.Call, typed string) (string, error) {
	code, err := deviceKeys(c).ParseUser(typed, c.Now().Time())
	switch {
	case errors.Is(err, devicecode.ErrExpired):
		return "", api.InvalidField("/user_code", "this code has expired; "+loginAgain)
	case err != nil:
		return "", api.InvalidField("/user_code", "this code is not valid; compare it with the one in your terminal")
	}
	return code.User, nil
}

// tokenForDevice is RFC 8628 section 3.4.
func (a *handlers) tokenForDevice(c *api.Call) error {
	if err := requireCommandLine(c); err != nil {
		return err
	}
	device := c.FormText("device_code")
	if device == "" {
		return api.InvalidParameter("device_code", "is missing")
	}
	return a.redeemLogin(c, device, func(c *api.Call) (*fsm.Login, error) {
		code, err := deviceKeys(c).ParseDevice(device)
		if err != nil {
			return nil, badGrant("the device code is not valid").Hint(loginAgain)
		}
		// A decision in the code's last second can still be collected. Older codes must not match, or they could be stockpiled.
		if login, decided := c.View().Login(code.User); decided && c.Now().Time().Before(code.Expires.Add(2*fsm.LoginWindow)) {
			return login, nil
		}
		if !c.Now().Time().Before(code.Expires) {
			return nil, loginExpired()
		}
		return nil, awaited("authorization_pending", "the user has not decided yet")
	})
}
