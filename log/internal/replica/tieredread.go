package replica

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

// Tiered reports whether the partition's old records move to the tier.
func (v *View) Tiered() bool { return v.tiered.Load() != nil }

// LocalStart returns the first offset that can be read without the tier.
func (v *View) LocalStart() int64 { return max(v.log.LogStart(), v.LogStart()) }

// clientStart returns the log start offset, given that of the local log.
func (v *View) clientStart(localStart int64) int64 {
	if p := v.tiered.Load(); p != nil && p.State().Start >= 0 {
		return p.State().Start
	}
	return localStart
}

// errMetadataBehind makes a consumer try again, where OFFSET_OUT_OF_RANGE would reset it.
var errMetadataBehind error = meta.Errorf(kerr.NotLeaderForPartition, "this node has yet to learn where the offset is in the tier")

// fetchTiered is FetchInto for a tiered partition.
func (v *View) fetchTiered(p *tier.Partition, q fetch) (FetchResult, error) {
	for {
		r, end := v.bounds(q.iso)
		localStart := v.log.LogStart() // before the state, which an eviction follows
		switch place := tier.Locate(p.State(), localStart, q.offset); {
		case v.ended():
			return r, v.closedError()
		case place == tier.Deleted:
			return r, v.outOfRange(q.offset)
		case place == tier.Unknown:
			return r, errMetadataBehind
		case place == tier.Local:
			r, err := v.fetchLocal(q)
			if !errors.Is(err, kerr.OffsetOutOfRange) || v.log.LogStart() == localStart {
				return r, err
			}
			continue // an eviction has overtaken the read
		case q.offset >= end || q.maxBytes <= 0 && !q.atLeastOne:
			return r, nil
		}
		b, err := p.Read(q.offset, q.last, q.maxBytes, end)
		switch loading, ok := errors.AsType[tier.Loading](err); {
		case ok:
			r.Loading = loading.Done
			return r, nil
		case errors.Is(err, tier.ErrDeleted):
		case err != nil:
			return r, fmt.Errorf("%s/%d: %w", v.name, v.index, &codedError{err, kerr.KafkaStorageError})
		case len(b.Bytes) == 0 && b.Next > q.offset:
			q.offset = b.Next
		default:
			b.Close(r.take(&b, q))
			return r, nil
		}
	}
}

// take copies batches from the tier into r, and reports whether they fit.
func (r *FetchResult) take(b *tier.Batches, q fetch) bool {
	switch size := len(b.Bytes); {
	case size == 0 || size > q.maxBytes && !q.atLeastOne:
		return false
	case q.alloc == nil:
		r.Batches = make([]byte, size)
	default:
		if r.Batches = q.alloc.Buffer(size); r.Batches == nil {
			r.NeedsBytes = size
			return false
		}
	}
	copy(r.Batches, b.Bytes)
	r.Tiered = true
	if q.iso == ReadCommitted {
		r.Aborted = b.Aborted()
	}
	return true
}

// search is storage.Log.OffsetForTimestamp over the tier and the local log.
func (p *Partition) search(ctx context.Context, timestampMs, upTo int64) (at storage.TimestampOffset, ok bool, err error) {
	tiered := p.tiered.Load()
	if tiered == nil {
		return p.log.OffsetForTimestamp(timestampMs, upTo)
	}
	for {
		if err := p.followStart(ctx); err != nil {
			return at, false, err
		}
		localStart := p.log.LogStart()
		if at, ok, err = tiered.Search(ctx, timestampMs, min(localStart, tiered.State().End, upTo)); ok || err != nil {
			return at, ok, err
		}
		at, ok, err = p.log.OffsetForTimestamp(timestampMs, upTo)
		if p.log.LogStart() == localStart {
			return at, ok, err
		}
	}
}

// newest is storage.Log.MaxTimestamp over the tier and the local log.
func (p *Partition) newest(ctx context.Context) (at storage.TimestampOffset, ok bool, err error) {
	if err := p.followStart(ctx); err != nil {
		return at, false, err
	}
	at, ok, err = p.log.MaxTimestamp()
	tiered := p.tiered.Load()
	if tiered == nil || err != nil {
		return at, ok, err
	}
	// The first search finds the record, unless that with the tier's highest timestamp has expired.
	low, high := max(at.TimestampMs, 0), tiered.State().MaxMs
	for try := high; low <= high; try = low + (high-low)/2 {
		switch next, found, err := p.search(ctx, try, math.MaxInt64); {
		case err != nil || found && next.TimestampMs >= high:
			return next, found, err
		case found:
			at = next
			ok = true
			low = next.TimestampMs + 1
		default:
			high = try - 1
		}
	}
	return at, ok, nil
}
