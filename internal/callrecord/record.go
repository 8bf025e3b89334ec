// Package callrecord encodes the records of a gateway's calls. The spool stores the bytes that a node later reads, so a gateway
// encodes each record once and uploads it without conversion.
//
// An item begins with its Type. Its fields follow in the order of their declaration. A number is an unsigned varint, a text is
// its length and its bytes, and a list is its length and its texts.
package callrecord

import (
	"encoding/binary"
	"errors"

	"github.com/deputy-id/deputy/identity"
)

// Version is the format of items and batches.
const Version = 1

// ErrMalformed reports bytes that this package did not encode.
var ErrMalformed = errors.New("the encoding is malformed")

// Type is the first byte of an item. The numbers are permanent.
type Type byte

// Types of items. TypeSession is a Session, and all others are a Record.
const (
	TypeSession Type = 1
	TypeAllowed Type = 2 // the gateway allowed a call
	TypeRefused Type = 3 // the gateway refused a call
	TypeOutcome Type = 4 // a call ended
	TypeOpen    Type = 5 // only in a spool: an open call whose decision a node has
	TypeOrphan  Type = 6 // only in a spool: a call whose unknown outcome a node has
	TypeDamage  Type = 7 // only in a batch: the spool could not read Status bytes
)

// ReasonUnknown is the outcome of a call that was open when its gateway died.
const ReasonUnknown = "unknown"

// MaxSession bounds the item of a session. The facts of a 4 KiB token fit.
const MaxSession = 8 << 10

const (
	// maxText bounds each text of a Record. The audit log keeps less, and marks what it cuts.
	maxText = 384
	// maxList exceeds the number of agents or handles in any token.
	maxList = 128
)

// TypeOf returns an item's type, or 0 for an empty item.
func TypeOf(item string) Type {
	if item == "" {
		return 0
	}
	return Type(item[0])
}

// Session contains the facts that all calls with one token share. They are not enough to rebuild the token.
type Session struct {
	ID, Principal, Delegation, Scope string

	Agents   []string // the acting agent is last
	Handles  []identity.Handle
	Audience []string
	Expires  identity.Instant
}

// Append appends the session as an item.
func (s *Session) Append(b []byte) []byte {
	b = append(b, byte(TypeSession))
	for _, text := range [...]string{s.ID, s.Principal, s.Delegation, s.Scope} {
		b = appendText(b, text)
	}
	b = appendList(appendList(appendList(b, s.Agents), s.Handles), s.Audience)
	return binary.AppendUvarint(b, uint64(s.Expires))
}

// Parse reads an item. The session's texts share its memory.
func (s *Session) Parse(item string) error {
	in := reader{rest: item}
	if len(item) > MaxSession || in.number() != uint64(TypeSession) {
		return ErrMalformed
	}
	s.ID, s.Principal, s.Delegation, s.Scope = in.text(), in.text(), in.text(), in.text()
	s.Agents, s.Handles = readList[string](&in), readList[identity.Handle](&in)
	s.Audience, s.Expires = readList[string](&in), identity.Instant(in.number())
	return in.end()
}

// Record is one event of a call.
type Record struct {
	Type          Type
	Session       uint64 // position of the session's item; 0: none
	Time          identity.Instant
	Status        uint64 // HTTP status of an outcome
	Sequence      uint64 // with Node: the audit record of a node's decision
	AskedToCancel bool

	ID, Application, Tool, RequiredScope, Traceparent, Reason, Node string

	SourceIP string // 0, 4 or 16 bytes
}

func (r *Record) texts() [8]*string {
	return [...]*string{&r.ID, &r.Application, &r.Tool, &r.RequiredScope, &r.Traceparent, &r.Reason, &r.Node, &r.SourceIP}
}

// MaxSize bounds the size of the item, for any numbers and any reason.
func (r *Record) MaxSize() int {
	size := 2 + 4*binary.MaxVarintLen64 + maxText
	for _, text := range r.texts() {
		size += 2 + min(len(*text), maxText)
	}
	return size
}

// Append appends the record as an item. It cuts long texts.
func (r *Record) Append(b []byte) []byte {
	var asked uint64
	if r.AskedToCancel {
		asked = 1
	}
	for _, n := range [...]uint64{uint64(r.Type), r.Session, uint64(r.Time), r.Status, r.Sequence, asked} {
		b = binary.AppendUvarint(b, n)
	}
	for _, text := range r.texts() {
		b = appendText(b, (*text)[:min(len(*text), maxText)])
	}
	return b
}

// Parse reads an item. The record's texts share its memory.
func (r *Record) Parse(item string) error {
	if r.Type = TypeOf(item); r.Type <= TypeSession || r.Type > TypeDamage {
		return ErrMalformed
	}
	in := reader{rest: item[1:]}
	r.Session, r.Time, r.Status, r.Sequence = in.number(), identity.Instant(in.number()), in.number(), in.number()
	r.AskedToCancel = in.number() != 0
	for _, text := range r.texts() {
		*text = in.text()
	}
	return in.end()
}
