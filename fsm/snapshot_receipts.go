package fsm

import (
	"errors"
	"fmt"

	"github.com/deputy-id/deputy/identity"
	"github.com/tidwall/btree"
)

// A receipt is written as a wireReceipt, then one wireResult with its value for itself or for each item of
// its batch, so that no record is larger than one object.
type wireReceipt struct {
	ID          []byte           `codec:"i"`
	Fingerprint []byte           `codec:"f"`
	Order       uint64           `codec:"o"`
	Time        identity.Instant `codec:"t"`
	Index       uint64           `codec:"ix"`
	Batch       bool             `codec:"b,omitempty"`
	Results     int              `codec:"n"`
}

// wireResult is followed by a value of the type that Kind says, unless that is valueNone.
type wireResult struct {
	Index uint64          `codec:"ix"`
	Kind  valueKind       `codec:"k"`
	Err   *identity.Error `codec:"e,omitempty"`
}

// valueKind numbers the types that a Result's value may have. Numbers are only ever added.
type valueKind uint8

const valueNone valueKind = 0

// valueType recognizes and reads one type of value.
type valueType struct {
	is   func(any) bool
	read func(*frameReader) (any, error)
}

func valueOf[T any]() valueType {
	return valueType{
		is:   func(v any) bool { _, ok := v.(*T); return ok },
		read: func(r *frameReader) (any, error) { return read[T](r) },
	}
}

// valueTypes is indexed by valueKind.
var valueTypes = [...]valueType{
	valueNone: {is: func(v any) bool { return v == nil }, read: func(*frameReader) (any, error) { return nil, nil }},

	1:  valueOf[identity.Agent](),
	2:  valueOf[AgentChange](),
	3:  valueOf[identity.Credential](),
	4:  valueOf[Revoked](),
	5:  valueOf[identity.Principal](),
	6:  valueOf[PrincipalChange](),
	7:  valueOf[identity.Application](),
	8:  valueOf[wireRecord](),
	9:  valueOf[DelegationChange](),
	10: valueOf[identity.APIToken](),
	11: valueOf[identity.JoinToken](),
	12: valueOf[identity.Member](),
	13: valueOf[identity.SigningKey](),
	14: valueOf[identity.Settings](),
	15: valueOf[Purged](),
	16: valueOf[Imported](),
	17: valueOf[identity.TrustedIssuer](),
	18: valueOf[identity.Policy](),
	19: valueOf[identity.Approval](),
}

// wireValue returns the form in which a snapshot stores a value.
func wireValue(v any) any {
	if r, ok := v.(*record); ok {
		return new(r.wire())
	}
	return v
}

func kindOfValue(v any) (valueKind, error) {
	for kind := range valueTypes {
		if valueTypes[kind].is(v) {
			return valueKind(kind), nil
		}
	}
	return 0, fmt.Errorf("BUG: a receipt holds a %T", v)
}

func readValue(r *frameReader, kind valueKind) (any, error) {
	if int(kind) >= len(valueTypes) {
		return nil, fmt.Errorf("a receipt holds a value of unknown kind %d", kind)
	}
	v, err := valueTypes[kind].read(r)
	if wire, ok := v.(*wireRecord); ok && err == nil {
		return wire.record()
	}
	return v, err
}

func writeReceipts(w *frameWriter, number section, queue *btree.BTreeG[*receipt]) {
	w.section(number)
	queue.Scan(func(r *receipt) bool {
		results, batch := r.result.Value.([]Result)
		if !batch {
			results = []Result{r.result}
		}
		w.record(&wireReceipt{
			ID: r.id[:], Fingerprint: r.fingerprint[:], Order: r.order, Time: r.time,
			Index: r.result.Index, Batch: batch, Results: len(results),
		})
		for _, result := range results {
			w.result(result)
		}
		return w.err == nil
	})
}

func (w *frameWriter) result(r Result) {
	r.Value = wireValue(r.Value)
	kind, err := kindOfValue(r.Value)
	if err != nil && w.err == nil {
		w.err = err
	}
	w.record(&wireResult{Index: r.Index, Kind: kind, Err: r.Err})
	if kind != valueNone {
		w.record(r.Value)
	}
}

func readReceipt(r *frameReader, into *window) error {
	wire, err := read[wireReceipt](r)
	if err != nil {
		return err
	}
	if wire.Results < 0 || wire.Results > MaxBatch || !wire.Batch && wire.Results != 1 {
		return fmt.Errorf("a receipt of %d results", wire.Results)
	}
	results := make([]Result, wire.Results)
	for i := range results {
		head, err := read[wireResult](r)
		if err != nil {
			return err
		}
		results[i] = Result{Index: head.Index, Err: head.Err}
		if results[i].Value, err = readValue(r, head.Kind); err != nil {
			return err
		}
	}
	receipt := &receipt{time: wire.Time, result: Result{Index: wire.Index, Value: results}}
	if !wire.Batch {
		receipt.result = results[0]
	}
	if err := errors.Join(copyExactly(receipt.id[:], wire.ID), copyExactly(receipt.fingerprint[:], wire.Fingerprint)); err != nil {
		return err
	}
	into.next = wire.Order
	into.add(receipt)
	return nil
}
