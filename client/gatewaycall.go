package client

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/deputy-id/deputy/api/wire"
	"github.com/deputy-id/deputy/identity"
)

// decisionTimeout is how long DecideCall waits for a node before it tries the next one.
const decisionTimeout = time.Second

// DecideCall asks a node to decide a gateway's call and to record the decision. A refusal is a decision, not an error.
// A node that does not respond costs one second; later calls start at the node that responded.
func (c *Client) DecideCall(ctx context.Context, call *wire.GatewayCall) (*wire.GatewayDecision, error) {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false) // escapes could push valid arguments over the limit
	if err := encoder.Encode(call); err != nil {
		return nil, identity.Errorf(identity.CodeInvalid, "the call's arguments are not valid JSON")
	}
	decision := new(wire.GatewayDecision)
	_, err := c.Do(ctx, &Request{
		Method: http.MethodPost, Path: wire.CallDecisionsPath, Body: json.RawMessage(body.Bytes()), Repeatable: true,
		maxBody: wire.MaxCallBytes, failover: decisionTimeout,
	}, decision)
	if err != nil {
		return nil, err
	}
	return decision, nil
}
