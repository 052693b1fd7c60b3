package commit

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/dataflow"
)

// recordsPerTimestamp is how many records of a StateWriter share a timestamp. Reading the clock costs half as much as an append.
const recordsPerTimestamp = 1024

// StateWriter returns a function that appends a record to the changelog. The function first commits the open epoch if the
// epoch is full. CommitState must follow the last record.
func (c *Committer) StateWriter(ctx context.Context) committed.RecordFunc {
	c.Begin()
	w := c.Txn.NewWriter(ctx)
	var written, nowMs int64
	return func(partition int32, key, value []byte) error {
		if c.Txn.Full() {
			if err := c.CommitState(ctx); err != nil {
				return err
			}
		}
		if written%recordsPerTimestamp == 0 {
			nowMs = time.Now().UnixMilli()
		}
		written++
		return w.Append(c.Txn.changelog, partition, nowMs, key, value)
	}
}

// CommitState commits a StateOnly epoch, with the positions of the splits that it moves.
func (c *Committer) CommitState(ctx context.Context, moved ...dataflow.SplitReport) error {
	if c.Last.Layout.Distributed() { // An epoch needs all shards. These records change no value, so a plain transaction will do.
		defer c.Txn.Reset()
		return c.Txn.Log.Commit(ctx, c.Group(), nil)
	}
	return c.Commit(ctx, Epoch{Kind: StateOnly, Acks: &dataflow.Acks{Splits: moved}})
}
