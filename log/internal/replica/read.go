package replica

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
)

// Fetch reads about maxBytes of whole batches visible at iso, starting with the one that
// contains offset. With atLeastOne it returns the first batch regardless of size. An
// offset outside the log fails with OFFSET_OUT_OF_RANGE.
func (v *View) Fetch(offset int64, maxBytes int, iso Isolation, atLeastOne bool) (FetchResult, error) {
	return v.FetchInto(nil, offset, maxBytes, iso, atLeastOne)
}

// FetchInto is Fetch into a buffer from alloc. If alloc has no buffer for the first
// batch, or is a storage.Streamer, the result may be Unread.
func (v *View) FetchInto(alloc storage.Allocator, offset int64, maxBytes int, iso Isolation, atLeastOne bool) (FetchResult, error) {
	return v.FetchThrough(alloc, offset, math.MaxInt64, maxBytes, iso, atLeastOne)
}

// FetchThrough is FetchInto for a reader that needs no batch after the first that reaches last.
func (v *View) FetchThrough(alloc storage.Allocator, offset, last int64, maxBytes int, iso Isolation, atLeastOne bool) (FetchResult, error) {
	q := fetch{alloc, offset, last, maxBytes, iso, atLeastOne}
	if p := v.tiered.Load(); p != nil {
		return v.fetchTiered(p, q)
	}
	return v.fetchLocal(q)
}

// fetch holds the arguments of FetchThrough.
type fetch struct {
	alloc      storage.Allocator
	offset     int64
	last       int64
	maxBytes   int
	iso        Isolation
	atLeastOne bool
}

// bounds returns a result without batches, and the end that is visible at iso.
func (v *View) bounds(iso Isolation) (r FetchResult, end int64) {
	r.LastStable = v.stable.Load() // first, so that it cannot exceed the high watermark
	r.HighWatermark, r.LogStart = v.high.Load(), v.LogStart()
	if iso == ReadCommitted {
		return r, r.LastStable
	}
	return r, r.HighWatermark
}

func (v *View) outOfRange(offset int64) error {
	return meta.Errorf(kerr.OffsetOutOfRange, "%s/%d: offset %d, the log has %d to %d", v.name, v.index, offset, v.LogStart(), v.LogEnd())
}

func (v *View) fetchLocal(q fetch) (FetchResult, error) {
	cuts := v.cuts.Load()
	r, end := v.bounds(q.iso)
	if v.ended() { // the log may since have been truncated
		return r, v.closedError()
	}
	if q.offset < r.LogStart || q.offset > r.HighWatermark && q.offset > v.log.LogEnd() {
		return r, v.outOfRange(q.offset)
	}
	if q.offset >= end || q.maxBytes <= 0 && !q.atLeastOne {
		return r, nil
	}
	batches, unread, err := v.readLocal(q, end)
	if err != nil {
		return r, fmt.Errorf("%s/%d: %w", v.name, v.index, withCode(err))
	}
	switch {
	case unread != nil:
		if unread.Size > q.maxBytes && !q.atLeastOne {
			unread.Close()
			return r, nil
		}
		if err := unread.Check(); err != nil {
			unread.Close()
			return r, fmt.Errorf("%s/%d: %w", v.name, v.index, withCode(err))
		}
		r.Unread = unread
	case len(batches) > q.maxBytes && !q.atLeastOne:
		return r, nil
	default:
		r.Batches = batches
	}
	if q.iso == ReadCommitted && (len(batches) > 0 || unread != nil) {
		r.Aborted, err = v.aborted(q.offset, r.next())
		if q.offset < v.log.LogStart() { // the list lacks the segments deleted since the read
			err = v.outOfRange(q.offset)
		}
	}
	// After a truncation, also by a later role, the offsets in r no longer vouch for the batches.
	if v.ended() {
		err = v.closedError()
	} else if cuts%2 == 1 || cuts != v.cuts.Load() {
		err = errTruncated
	}
	if err != nil && unread != nil {
		unread.Close()
	}
	return r, err
}

// readLocal reads the batches of q. It returns none only if there are none below end.
func (v *View) readLocal(q fetch, end int64) ([]byte, *storage.Stored, error) {
	if q.last < end-1 {
		if h, ok := v.headerAt(max(q.offset, q.last), end); ok {
			batches, unread, err := v.log.ReadInto(q.alloc, q.offset, q.maxBytes, h.LastOffset()+1)
			if len(batches) > 0 || unread != nil || err != nil { // otherwise compaction has just removed them
				return batches, unread, err
			}
		}
	}
	return v.log.ReadInto(q.alloc, q.offset, q.maxBytes, end)
}

// next returns the offset after the fetched batches.
func (r *FetchResult) next() int64 {
	if r.Unread != nil {
		return r.Unread.Next
	}
	return endOf(r.Batches)
}

// aborted returns the aborted transactions that overlap [offset, end).
func (v *View) aborted(offset, end int64) ([]AbortedTransaction, error) {
	found, err := v.log.AbortedTransactions(offset, end)
	if err != nil {
		return nil, fmt.Errorf("%s/%d: %w", v.name, v.index, withCode(err))
	}
	return found, nil
}

// endOf returns the offset after the last batch.
func endOf(batches []byte) int64 {
	end := int64(-1)
	for len(batches) > 0 {
		h, err := record.ParseHeader(batches)
		if err != nil {
			panic(fmt.Sprintf("replica: storage returned an invalid batch: %v", err))
		}
		end = h.LastOffset() + 1
		batches = batches[h.Size():]
	}
	return end
}

// OffsetForEpoch answers OffsetForLeaderEpoch: the largest leader epoch in the log
// that is not above epoch, and the offset at which it ends; -1 and -1 if there is
// none, or if epoch is above the latest. The latest epoch ends at the log end.
func (v *View) OffsetForEpoch(epoch int32) (foundEpoch int32, endOffset int64) {
	return v.log.EpochEnd(epoch)
}

// ConsumerEpochEnd is OffsetForEpoch for a consumer that looks for a truncation (KIP-320), and
// may read from the disk. A copy of a compacted log ends an epoch before a gap, but a consumer
// whose position is in the gap has lost nothing.
func (v *View) ConsumerEpochEnd(epoch int32) (foundEpoch int32, endOffset int64) {
	foundEpoch, endOffset = v.OffsetForEpoch(epoch)
	if foundEpoch >= 0 && !v.alone {
		endOffset = v.skipGap(endOffset)
	}
	return foundEpoch, endOffset
}

// Diverged reports whether a consumer at offset, whose last record was of epoch, has read what
// this log never had or has truncated. Only if it seems so does it read from the disk.
func (v *View) Diverged(epoch int32, offset int64) bool {
	found, end := v.OffsetForEpoch(epoch)
	if offset <= end {
		return found < epoch
	}
	_, end = v.ConsumerEpochEnd(epoch) // the gap may have swallowed the whole epoch
	return end < offset
}

// skipGap returns the end of the gap that compaction has left at offset. It returns offset if
// there is none, or if the log cannot be read.
func (v *View) skipGap(offset int64) int64 {
	if h, ok := v.headerAt(offset, v.log.LogEnd()); ok {
		return max(offset, h.BaseOffset)
	}
	return offset
}

// headerAt returns the header of the first batch below end that reaches offset, if one can be read.
func (v *View) headerAt(offset, end int64) (record.Header, bool) {
	_, batch, _ := v.log.ReadInto(headerOnly{}, offset, 0, end)
	if batch == nil {
		return record.Header{}, false
	}
	defer batch.Close()
	return batch.Header, true
}

// headerOnly is a storage.Allocator that leaves every batch unread.
type headerOnly struct{}

func (headerOnly) Buffer(int) []byte { return nil }

// OffsetForTimestamp returns the first record visible at iso with a timestamp of at least
// ts milliseconds, or -1 and -1. ctx bounds the wait for the tier.
func (p *Partition) OffsetForTimestamp(ctx context.Context, ts int64, iso Isolation) (offset, timestamp int64, err error) {
	at, ok, err := p.search(ctx, ts, p.visible(iso))
	if err != nil {
		return -1, -1, fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
	}
	if !ok {
		return -1, -1, nil
	}
	return at.Offset, at.TimestampMs, nil
}

// MaxTimestamp returns the first record with the highest timestamp. It returns -1 and -1
// if there is none or it is not visible at iso; like Kafka, it does not fall back to an
// earlier record.
func (p *Partition) MaxTimestamp(ctx context.Context, iso Isolation) (offset, timestamp int64, err error) {
	at, ok, err := p.newest(ctx)
	if err != nil {
		return -1, -1, fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
	}
	if !ok || at.Offset >= p.visible(iso) {
		return -1, -1, nil
	}
	return at.Offset, at.TimestampMs, nil
}
