package main

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/client"
)

// slowDown is added to the polling interval when a node asks for it (RFC 8628 section 3.5).
const slowDown = 5 * time.Second

// loginByDevice shows a user code and polls until the user decides. It keeps polling through an outage, until ctx ends.
func (a *app) loginByDevice(ctx context.Context) (string, error) {
	var device *wire.DeviceAuthorization
	err := a.call(ctx, func(ctx context.Context, c *client.Client) (err error) {
		device, err = c.AuthorizeDevice(ctx)
		return err
	})
	if err != nil {
		return "", err
	}
	a.note("Open %s on any device, and type this code: %s", device.VerificationURI, device.UserCode)
	for interval := time.Duration(max(device.Interval, 1)) * time.Second; ; {
		select {
		case <-ctx.Done():
			return "", context.Cause(ctx)
		case <-time.After(interval):
		}
		var token *wire.Token
		err := a.call(ctx, func(ctx context.Context, c *client.Client) (err error) {
			token, err = c.DeviceToken(ctx, device.DeviceCode)
			return err
		})
		refused, answered := errors.AsType[*client.Error](err)
		switch {
		case err == nil:
			return token.AccessToken, nil
		case ctx.Err() != nil:
			return "", context.Cause(ctx)
		case !answered || refused.Status >= http.StatusInternalServerError:
			a.note("warning: %s; trying again", shareable(err.Error()))
			interval = max(interval, slowDown)
		case refused.OAuth == "slow_down" || refused.Status == http.StatusTooManyRequests:
			interval += slowDown
		case refused.OAuth == "access_denied":
			return "", errLoginDenied
		case refused.OAuth == "expired_token":
			return "", errLoginExpired
		case refused.OAuth != "authorization_pending":
			return "", err
		}
	}
}
