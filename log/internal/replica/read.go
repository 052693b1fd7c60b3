package replica

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/record"
)

// Fetch reads about maxBytes of whole batches visible at iso, starting with the one that
// contains offset. With atLeastOne it returns the first batch regardless of size. An
// offset outside the log fails with OFFSET_OUT_OF_RANGE.
func (p *Partition) Fetch(offset int64, maxBytes int, iso Isolation, atLeastOne bool) (FetchResult, error) {
	return p.FetchInto(nil, offset, maxBytes, iso, atLeastOne)
}

// FetchInto is Fetch into a buffer from alloc. If alloc has no buffer for the first
// batch, the batch is returned unread as Large.
func (p *Partition) FetchInto(alloc storage.Allocator, offset int64, maxBytes int, iso Isolation, atLeastOne bool) (FetchResult, error) {
	// Load the last stable offset first, so that it cannot exceed the high watermark.
	r := FetchResult{LastStable: p.stable.Load()}
	r.HighWatermark = p.high.Load()
	r.LogStart = p.log.LogStart()
	end := r.HighWatermark
	if iso == ReadCommitted {
		end = r.LastStable
	}
	if offset < r.LogStart || offset > r.HighWatermark && offset > p.log.LogEnd() {
		return r, meta.Errorf(kerr.OffsetOutOfRange, "%s/%d: offset %d, the log has %d to %d", p.name, p.index, offset, r.LogStart, p.log.LogEnd())
	}
	select {
	case <-p.resigned:
		return r, p.closedError()
	default:
	}
	if offset >= end || maxBytes <= 0 && !atLeastOne {
		return r, nil
	}
	batches, large, err := p.log.ReadInto(alloc, offset, maxBytes, end)
	if err != nil {
		return r, fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
	}
	switch {
	case large != nil:
		if !atLeastOne {
			large.Close()
			return r, nil
		}
		if err := large.Check(); err != nil {
			large.Close()
			return r, fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
		}
		r.Large = large
	case len(batches) > maxBytes && !atLeastOne:
		return r, nil
	default:
		r.Batches = batches
	}
	if iso == ReadCommitted && (len(batches) > 0 || large != nil) {
		r.Aborted, err = p.aborted(offset, r.next())
	}
	if err != nil && large != nil {
		large.Close()
	}
	return r, err
}

// next returns the offset after the fetched batches.
func (r *FetchResult) next() int64 {
	if r.Large != nil {
		return r.Large.Header.LastOffset() + 1
	}
	return endOf(r.Batches)
}

// aborted returns the aborted transactions that overlap [offset, end).
func (p *Partition) aborted(offset, end int64) ([]AbortedTransaction, error) {
	found, err := p.log.AbortedTransactions(offset, end)
	if err != nil {
		return nil, fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
	}
	aborted := make([]AbortedTransaction, len(found))
	for i, t := range found {
		aborted[i] = AbortedTransaction{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset}
	}
	return aborted, nil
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
func (p *Partition) OffsetForEpoch(epoch int32) (foundEpoch int32, endOffset int64) {
	return p.log.EpochEnd(epoch)
}

// OffsetForTimestamp returns the first record visible at iso with a timestamp of at least
// ts milliseconds, or -1 and -1.
func (p *Partition) OffsetForTimestamp(ts int64, iso Isolation) (offset, timestamp int64, err error) {
	at, ok, err := p.log.OffsetForTimestamp(ts, p.visible(iso))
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
func (p *Partition) MaxTimestamp(iso Isolation) (offset, timestamp int64, err error) {
	at, ok, err := p.log.MaxTimestamp()
	if err != nil {
		return -1, -1, fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
	}
	if !ok || at.Offset >= p.visible(iso) {
		return -1, -1, nil
	}
	return at.Offset, at.TimestampMs, nil
}

// DeleteRecords durably raises the log start offset to before (-1 means the high
// watermark) and returns the new start. It fails with OFFSET_OUT_OF_RANGE above the high
// watermark, and with POLICY_VIOLATION on a compact-only topic.
func (p *Partition) DeleteRecords(before int64) (int64, error) {
	high := p.high.Load()
	if before == -1 {
		before = high
	}
	switch {
	case p.compactOnly.Load():
		return 0, meta.Errorf(kerr.PolicyViolation, "%s/%d: cleanup.policy=compact keeps the last record of each key", p.name, p.index)
	case before < 0 || before > high:
		return 0, meta.Errorf(kerr.OffsetOutOfRange, "%s/%d: cannot delete below %d, the high watermark is %d", p.name, p.index, before, high)
	}
	start, err := p.log.DeleteRecords(before)
	if err != nil {
		return 0, fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
	}
	return start, nil
}
