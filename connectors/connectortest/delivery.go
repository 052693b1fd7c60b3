package connectortest

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
)

// Outbox is one partition of an outbox in memory, for the tests of a connectors.OutboxSink:
//
//	box := connectortest.NewOutbox()
//	err := sink.Deliver(ctx, box.Next(connectortest.Rows(1, 2)), rowError)
type Outbox struct {
	UID       connectors.UID
	Partition int32
	// Trimmed is the first offset that can be read.
	Trimmed int64

	batches []connectors.OutboxBatch
	end     int64
	opened  time.Time
}

// outboxStart is not 0, as after an edit, so that a sink must heed Delivery.Start.
const outboxStart = 7

// NewOutbox returns an empty partition with a new UID.
func NewOutbox() *Outbox { return &Outbox{UID: connectors.NewUID(), end: outboxStart} }

// Next returns the delivery that follows the last one. It keeps copies of the selected rows. As in a
// log, the offsets of the batches have gaps.
func (o *Outbox) Next(batches ...*columnar.Batch) connectors.Delivery {
	from := o.end
	for _, b := range batches {
		if b.Len() > 0 {
			o.batches = append(o.batches, connectors.OutboxBatch{Batch: selected(b), Offset: o.end + 1})
			o.end += 2
		}
	}
	o.end++
	all := o.batches
	read := func(ctx context.Context, from, to int64) iter.Seq2[connectors.OutboxBatch, error] {
		return func(yield func(connectors.OutboxBatch, error) bool) {
			if from < o.Trimmed {
				yield(connectors.OutboxBatch{}, fmt.Errorf("%w: offset %d of the outbox is trimmed", connectors.ErrOutOfRange, from))
				return
			}
			for _, b := range all {
				if err := ctx.Err(); b.Offset >= from && b.Offset < to && (!yield(b, err) || err != nil) {
					return
				}
			}
		}
	}
	o.opened = time.UnixMilli(max(time.Now().UnixMilli(), o.opened.UnixMilli()))
	return connectors.Delivery{
		UID: o.UID, Partition: o.Partition, From: from, To: o.end, Start: outboxStart,
		Nonce: fmt.Sprintf("%012x", rand.Uint64()>>16), Opened: o.opened, Read: read,
	}
}

// Backup returns the partition as a log has it that is restored from a backup of this moment. Its next
// delivery has the offsets of the original's.
func (o *Outbox) Backup() *Outbox {
	c := *o
	c.batches = slices.Clone(o.batches)
	return &c
}

// selected returns a copy of the selected rows.
func selected(b *columnar.Batch) *columnar.Batch {
	c := &columnar.Batch{Schema: b.Schema, Rows: b.Len()}
	for i, column := range b.Schema.Columns {
		values := columnar.NewBuffer(column.Type, c.Rows)
		values.Gather(b.Cols[i], b.Sel)
		c.Cols = append(c.Cols, values.Array())
	}
	if b.Back != nil {
		for row := range b.Selected() {
			c.Back = append(c.Back, b.Back[row])
		}
	}
	return c
}
