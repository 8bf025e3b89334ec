package wire

// CallRecordsReceipt confirms that a node has a gateway's batch on disk, except for the refused records.
type CallRecordsReceipt struct {
	Node     string   `json:"node"`
	Stored   int64    `json:"stored" doc:"records that this request added"`
	Repeated int64    `json:"repeated,omitempty" doc:"records that the node already had"`
	Refused  []uint64 `json:"refused,omitempty" doc:"positions of records that are malformed, or whose application the API token does not list"`
}
