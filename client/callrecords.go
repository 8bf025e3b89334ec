package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/deputy-id/deputy/api/wire"
)

// uploadTimeout bounds the time that a paused node can delay a gateway's records.
const uploadTimeout = 5 * time.Second

// UploadCallRecords sends one encoded batch from a gateway's spool. After an error, send it again.
func (c *Client) UploadCallRecords(ctx context.Context, batch []byte) (*wire.CallRecordsReceipt, error) {
	out := new(wire.CallRecordsReceipt)
	_, err := c.Do(ctx, &Request{
		Method: http.MethodPost, Path: "/api/v1/calls/records", Repeatable: true, failover: uploadTimeout,
		Body: json.RawMessage(batch), ContentType: "application/octet-stream",
	}, out)
	if err == nil && out.Node == "" {
		err = errors.New("the response to an upload is not a node's receipt; check the cluster's addresses")
	}
	return orNil(out, err)
}
