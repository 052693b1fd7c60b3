// Package shuffle carries messages from shard to shard, through a pipeline's exchange topic. In each epoch a shard sends
// any number of messages to every shard, itself included, and ends with a barrier. The package knows nothing of their
// content.
package shuffle

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

// Partition returns the partition that holds what a shard is sent in an epoch. Each shard has two partitions, for even
// and for odd epochs.
//
// With only one partition, a fast sender's open transaction could lie before a slow sender's barrier of the previous
// epoch. The last stable offset would hide that barrier, and all shards would wait for each other. With two partitions,
// each is sorted by epoch, so a position in it is one offset.
func Partition(shard int, epoch uint64) int32 { return int32(2*shard) + int32(epoch%2) }

// Appender adds a record to the transaction of the open epoch.
type Appender interface {
	Append(topic string, partition int32, timestampMs int64, key, value []byte) error
}

// Writer writes the messages of one shard. It is safe for concurrent use, within one epoch.
type Writer struct {
	topic  string
	sender int
	to     []receiver
}

type receiver struct {
	bytes atomic.Int64 // the size of the open epoch's messages

	// sending keeps the parts of a message together, and guards value. It is not a sync.Mutex, because its holder may
	// wait for the log, and virtual time in tests stands still while a task waits for a sync.Mutex.
	sending wait.Lock
	value   []byte
}

// NewWriter returns the writer for the shard sender of a layout with the given number of shards.
func NewWriter(topic string, sender, shards int) *Writer {
	w := &Writer{topic: topic, sender: sender, to: make([]receiver, shards)}
	for shard := range w.to {
		w.to[shard].sending = wait.NewLock()
	}
	return w
}

// Send sends a message to a shard. It does not retain the message.
func (w *Writer) Send(out Appender, epoch uint64, shard int, message []byte) error {
	w.to[shard].bytes.Add(int64(len(message)))
	return w.write(out, header{epoch: epoch, sender: w.sender}, shard, message)
}

// EndEpoch sends a barrier to every shard. No message of the epoch may follow.
func (w *Writer) EndEpoch(out Appender, epoch uint64, barrier []byte) error {
	for shard := range w.to {
		w.to[shard].bytes.Store(0)
		if err := w.write(out, header{isBarrier, epoch, w.sender}, shard, barrier); err != nil {
			return err
		}
	}
	return nil
}

// Sent returns the most bytes that any shard has been sent in the open epoch.
func (w *Writer) Sent() (most int64) {
	for shard := range w.to {
		most = max(most, w.to[shard].bytes.Load())
	}
	return most
}

func (w *Writer) write(out Appender, h header, shard int, message []byte) error {
	to, now := &w.to[shard], time.Now().UnixMilli()
	to.sending.Acquire(context.Background()) // the wait is bounded, since the holder's Append returns when the producer closes
	defer to.sending.Release()
	for more := true; more; {
		part, next := message[:min(len(message), partBytes)], h
		if message = message[len(part):]; len(message) > 0 {
			next.flags |= continues
		}
		to.value, more = append(next.append(to.value[:0]), part...), len(message) > 0
		if err := out.Append(w.topic, Partition(shard, h.epoch), now, nil, to.value); err != nil {
			return err
		}
	}
	return nil
}
