package client

import (
	"context"
	"net/http"

	"github.com/deputy-id/deputy/api/wire"
)

const gatewayRegistry = "/api/v1/gateways"

// RegisterGateway announces a gateway process, which can then check in with the same API token. It is safe to repeat.
func (c *Client) RegisterGateway(ctx context.Context, r wire.GatewayRegistration) error {
	_, err := repeat[wire.Change](ctx, c, gatewayRegistry, nil, r)
	return err
}

// DeregisterGateway is a gateway's own promise that it has closed all calls and accepts no more. Stops no longer wait for it.
// It is safe to repeat.
func (c *Client) DeregisterGateway(ctx context.Context, instance string) error {
	_, err := write[wire.Change](ctx, c, http.MethodDelete, at(gatewayRegistry, instance), nil, nil)
	return err
}

// ForgetGateway removes a dead gateway process from lists and receipts. Stops still wait for its last lease. A process that is
// alive registers again; to lock it out, delete its API token.
func (c *Client) ForgetGateway(ctx context.Context, instance string) (*wire.Change, error) {
	return write[wire.Change](ctx, c, http.MethodPost, at(gatewayRegistry, instance, "forget"), nil, nil)
}

// Gateways lists the registered gateway processes by instance.
func (c *Client) Gateways(ctx context.Context, l List) (*Page[wire.Gateway], error) {
	return page[wire.Gateway](ctx, c, gatewayRegistry, l.query())
}
