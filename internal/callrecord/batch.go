package callrecord

import (
	"encoding/binary"
	"fmt"
)

// MaxItems bounds a batch, and so the time that a node spends on one request.
const MaxItems = 4096

// Batch is the body of an upload: Version, Gateway, Segment, and then each item's position and text.
type Batch struct {
	Gateway string
	Segment string // unique name of the spool's file; with a position, it identifies a record
	Items   []Item // a session precedes its records, and the positions of records ascend
}

// Item is an encoded session or record.
type Item struct {
	Position uint64 // in its segment; never 0
	Data     string
}

// Encode returns the body.
func (b *Batch) Encode() []byte {
	size := 8 + len(b.Gateway) + len(b.Segment)
	for _, item := range b.Items {
		size += len(item.Data) + binary.MaxVarintLen32
	}
	body := appendText(appendText(append(make([]byte, 0, size), Version), b.Gateway), b.Segment)
	for _, item := range b.Items {
		body = appendText(binary.AppendUvarint(body, item.Position), item.Data)
	}
	return body
}

// ParseBatch splits a body into items, which it does not parse.
func ParseBatch(body string) (*Batch, error) {
	in := reader{rest: body}
	if version := in.number(); version != Version {
		return nil, fmt.Errorf("its format is %d, and this node reads format %d", version, Version)
	}
	const typicalItem = 64
	b := &Batch{Gateway: in.text(), Segment: in.text(), Items: make([]Item, 0, min(len(body)/typicalItem, MaxItems))}
	if b.Segment == "" || max(len(b.Gateway), len(b.Segment)) > maxText {
		return nil, ErrMalformed
	}
	for last := uint64(0); in.rest != ""; {
		if len(b.Items) == MaxItems {
			return nil, fmt.Errorf("it has more than %d items", MaxItems)
		}
		item := Item{Position: in.number(), Data: in.text()}
		if TypeOf(item.Data) != TypeSession {
			if item.Position <= last {
				return nil, ErrMalformed
			}
			last = item.Position
		}
		b.Items = append(b.Items, item)
	}
	return b, in.end()
}
