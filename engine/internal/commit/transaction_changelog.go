package commit

import (
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/statestore"
)

// changeChunkBytes is how many bytes a changeChunk collects: enough for a run of records in each partition, and few
// enough for the processor's cache.
const changeChunkBytes = 32 << 10

// changeChunk groups changelog records by partition, since the producer appends a run of records to one partition under
// one lock.
type changeChunk struct {
	text       []byte // keys and values
	partitions [][]client.Message
}

// copyBytes returns a copy of b, or nil for nil.
func (c *changeChunk) copyBytes(b []byte) []byte {
	if b == nil {
		return nil
	}
	c.text = append(c.text, b...)
	return c.text[len(c.text)-len(b):]
}

// AppendChanges implements dataflow.Writer.
func (w *TaskWriter) AppendChanges(state *statestore.Task) (changed bool, err error) {
	c, now := &w.changes, time.Now().UnixMilli()
	err = state.Changes(func(partition int32, key, value []byte) error {
		for int(partition) >= len(c.partitions) {
			c.partitions = append(c.partitions, nil)
		}
		c.partitions[partition] = append(c.partitions[partition], client.Message{Partition: partition, TimestampMs: now, Key: c.copyBytes(key), Value: c.copyBytes(value)})
		changed = true
		if len(c.text) < changeChunkBytes {
			return nil
		}
		return w.flushChanges(nil)
	})
	return changed, w.flushChanges(err)
}

// flushChanges appends the chunk's records to the changelog unless err is set, and empties the chunk in either case.
func (w *TaskWriter) flushChanges(err error) error {
	c := &w.changes
	for i, run := range c.partitions {
		if err == nil && len(run) > 0 {
			_, err = w.AppendAll(w.txn.changelog, run)
		}
		c.partitions[i] = run[:0]
	}
	c.text = c.text[:0]
	return err
}
