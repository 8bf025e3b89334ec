package interop

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/oauth2"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

func TestDeviceGrantOfXOAuth2(t *testing.T) {
	n, ctx := startNode(t), t.Context()
	as := func(secret string) *client.Client {
		c, err := client.New(client.Options{Addresses: []string{n.url}, Token: secret})
		require.NoError(t, err)
		return c
	}
	metadata, err := n.Metadata(ctx)
	require.NoError(t, err)
	config := oauth2.Config{ClientID: wire.LoginClientID, Endpoint: oauth2.Endpoint{DeviceAuthURL: metadata.DeviceEndpoint, TokenURL: metadata.TokenEndpoint}}
	device, err := config.DeviceAuth(ctx)
	require.NoError(t, err)

	browser, err := n.SignIn(ctx, wire.SignInRequest{})
	require.NoError(t, err)
	_, err = as(browser.Secret).DecideLogin(ctx, wire.LoginDecision{UserCode: device.UserCode, Allow: true})
	require.NoError(t, err)

	token, err := config.DeviceAccessToken(ctx, device)
	require.NoError(t, err)
	require.True(t, token.Valid())
	me, err := as(token.AccessToken).Me(ctx)
	require.NoError(t, err)
	require.Equal(t, browser.Me.Roles, me.Roles)
}
