package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/record"
)

// cursor reads the stable batches of a partition on one side. It moves the replica's bounds along with the log's.
type cursor struct {
	replica
	im        *Importer
	side      *side
	compacted bool
	offset    int64   // of the next fetch
	batches   []batch // fetched, but not yet taken
}

// load fetches until the cursor has a batch, or has reached limit or the last stable offset.
func (c *cursor) load(ctx context.Context, limit int64) error {
	for len(c.batches) == 0 && c.offset < min(limit, c.stable) {
		err := c.im.retry(ctx, func() error {
			err := c.fetch(ctx)
			if transient(err) {
				c.relocate(ctx)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// relocate looks for a new leader and log start. If that fails, so does the next fetch.
func (c *cursor) relocate(ctx context.Context) {
	_, _ = c.side.refresh(ctx)
	now := c.replica
	c.side.listBounds(ctx, &now)
	if now.err == nil {
		c.start = now.start
		c.offset = max(c.offset, now.start)
	}
}

// base returns the next batch's offset, or the highest possible if there is none.
func (c *cursor) base() int64 {
	if len(c.batches) == 0 {
		return math.MaxInt64
	}
	return c.batches[0].header.BaseOffset
}

// take removes and returns the next batch if it begins at base.
func (c *cursor) take(base int64) (b batch) {
	if c.base() == base {
		b, c.batches = c.batches[0], c.batches[1:]
	}
	return b
}

func (c *cursor) fetch(ctx context.Context) error {
	r := &read{replica: &c.replica, offset: c.offset}
	if err := c.side.fetch(ctx, client.ReadCommitted, r); err != nil || r.answer == nil {
		return err
	}
	if err := c.side.failure(r.answer.ErrorCode, nil, "read %s", r); err != nil {
		return retryOn(err, kerr.OffsetOutOfRange)
	}
	c.stable = max(c.stable, r.answer.LastStableOffset)
	if len(r.answer.RecordBatches) > 0 || c.offset >= c.stable {
		return c.split(r.answer)
	}
	err := c.side.proveGap(ctx, r, c.stable, c.compacted)
	if err == nil {
		c.offset = c.stable
	}
	return err
}

// split adds the whole batches of an answer.
func (c *cursor) split(answer *kmsg.FetchResponseTopicPartition) error {
	later := slices.SortedFunc(slices.Values(answer.AbortedTransactions), func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	aborting := map[int64]bool{}
	for rest := answer.RecordBatches; len(rest) > 0; {
		h, err := record.Check(rest, record.Limits{Sparse: true})
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("read %s at the %s: %w", c, c.side.name, err)
		}
		for ; len(later) > 0 && later[0].FirstOffset <= h.LastOffset(); later = later[1:] {
			aborting[later[0].ProducerID] = true
		}
		if h.Control() {
			delete(aborting, h.ProducerID)
		}
		c.batches = append(c.batches, batch{h, rest[:h.Size()], h.Transactional() && aborting[h.ProducerID]})
		c.offset = h.LastOffset() + 1
		rest = rest[h.Size():]
	}
	return nil
}
