package shuffle

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/internal/kafka/client"
)

// Offsets is how far a shard has read its two partitions, for even and for odd epochs.
type Offsets [2]int64

// Reader reads what one shard is sent, an epoch at a time. One goroutine uses it.
type Reader struct {
	fetcher *client.Fetcher
	cursors [2]*client.Cursor
	at      Offsets
	shards  int
	records client.Records
	// overtaken is set if other shards have continued without this shard. That is no error if the epoch was the layout's
	// last, so only the next Read returns it.
	overtaken error
}

// NewReader returns the reader for one shard of a layout with the given number of shards. The caller must Close it.
func NewReader(c *client.Client, topic string, shard, shards int, from Offsets) *Reader {
	f := c.NewFetcher(client.FetcherOptions{Isolation: client.ReadCommitted, PartitionMaxBytes: 4 << 20, BufferBytes: 16 << 20})
	r := &Reader{fetcher: f, at: from, shards: shards}
	for parity, offset := range from {
		r.cursors[parity] = f.Open(client.TopicPartition{Topic: topic, Partition: Partition(shard, uint64(parity))}, offset)
	}
	return r
}

// Handler receives the messages of an epoch.
type Handler interface {
	// Begin is called when the epoch's first record has arrived, which means that some shard has committed the epoch.
	Begin(epoch uint64) error
	// Take receives one message, and must not retain it. offset is the same in every attempt at the epoch.
	Take(offset int64, message []byte) error
}

// epochRead is the state of one call of Reader.Read.
type epochRead struct {
	epoch    uint64
	handler  Handler
	begun    bool
	parts    [][]byte // by sender, the beginning of a message that continues
	barriers [][]byte // by sender
	missing  int      // the number of barriers that have not arrived
}

// Read passes all messages of an epoch to h, and returns the barrier of each shard and the position after
// them. It waits until every shard has committed the epoch.
func (r *Reader) Read(ctx context.Context, epoch uint64, h Handler) (barriers [][]byte, next Offsets, err error) {
	if r.overtaken != nil {
		return nil, r.at, r.overtaken
	}
	cursor := r.cursors[epoch%2]
	n := epochRead{epoch: epoch, handler: h, parts: make([][]byte, r.shards), barriers: make([][]byte, r.shards), missing: r.shards}
	for n.missing > 0 {
		got, err := cursor.Next(ctx)
		if err != nil {
			return nil, r.at, fmt.Errorf("read the shuffle topic: %w", err)
		}
		for r.records.Reset(got); r.records.Next(); {
			if n.missing == 0 {
				r.overtaken = fmt.Errorf("%s, offset %d: %w: it follows epoch %d too soon", cursor.Partition, r.records.Offset, ErrRecord, epoch)
				break
			}
			if err := n.handleRecord(cursor.Partition, r.records.Offset, r.records.Value); err != nil {
				return nil, r.at, err
			}
			r.at[epoch%2] = r.records.Offset + 1
		}
		if err := r.records.Err(); err != nil {
			return nil, r.at, fmt.Errorf("read the shuffle topic: %w", err)
		}
		got.Release()
	}
	return n.barriers, r.at, nil
}

func (n *epochRead) handleRecord(tp client.TopicPartition, offset int64, value []byte) error {
	h, message, err := readHeader(value, len(n.barriers))
	if err == nil && (h.epoch != n.epoch || n.barriers[h.sender] != nil) {
		err = fmt.Errorf("%w: shard %d has sent it in epoch %d, but the rest of epoch %d is due", ErrRecord, h.sender, h.epoch, n.epoch)
	}
	if err != nil {
		return fmt.Errorf("%s, offset %d: %w", tp, offset, err)
	}
	if !n.begun {
		if err := n.handler.Begin(n.epoch); err != nil {
			return err
		}
		n.begun = true
	}
	parts := &n.parts[h.sender]
	if h.flags&continues != 0 {
		*parts = append(*parts, message...)
		return nil
	} else if *parts != nil {
		message, *parts = append(*parts, message...), nil
	}
	if h.flags&isBarrier == 0 {
		return n.handler.Take(offset, message)
	}
	n.barriers[h.sender] = append([]byte{}, message...)
	n.missing--
	return nil
}

// Close ends the reading.
func (r *Reader) Close() error {
	r.records.Release()
	return r.fetcher.Close()
}
