package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/share"
)

// shareLog is a partition as share groups see it.
type shareLog struct{ *replica.Partition }

// Initial implements share.Log.
func (l shareLog) Initial(ctx context.Context, s share.Settings, asked time.Time) (int64, error) {
	if s.Earliest {
		return l.LogStart(), nil
	}
	if !l.OffsetsAvailable() {
		return 0, kerr.OffsetNotAvailable
	}
	end := l.HighWatermark() // before the search, so that no record slips between the two
	if s.Lookback > 0 {
		offset, _, err := l.OffsetForTimestamp(ctx, max(asked.Add(-s.Lookback).UnixMilli(), 0), replica.ReadUncommitted)
		if offset >= 0 || err != nil {
			return offset, err
		}
	}
	return end, nil
}

// EpochEnd implements share.Log.
func (l shareLog) EpochEnd(epoch int32) int64 {
	if _, end := l.ConsumerEpochEnd(epoch); epoch >= 0 && end >= 0 {
		return end
	}
	return l.LogEnd()
}

// stretchOf describes batches that were read from an offset on. It leaves out markers, empty batches
// and the aborted transactions, which share consumers do not filter themselves.
func stretchOf(from int64, batches []byte, aborted []replica.AbortedTransaction) share.Stretch {
	s := share.Stretch{Span: share.Span{From: from}}
	aborts := newAbortTracker(aborted)
	for len(batches) > 0 {
		h, _ := record.ParseHeader(batches) // the log has checked it
		batches, s.To = batches[h.Size():], h.LastOffset()+1
		if !aborts.isAborted(&h) && !h.Control() && h.Count > 0 {
			s.Batches = append(s.Batches, share.Span{From: h.BaseOffset, To: s.To})
		}
	}
	return s
}

// keepAcquired removes, in place, the batches that have no acquired offset.
func keepAcquired(batches []byte, acquired []share.Run) []byte {
	kept := 0
	for at := 0; at < len(batches) && len(acquired) > 0; {
		h, _ := record.ParseHeader(batches[at:])
		if acquired[0].First <= h.LastOffset() {
			if kept < at {
				copy(batches[kept:], batches[at:at+h.Size()])
			}
			kept += h.Size()
		}
		for len(acquired) > 0 && acquired[0].Last <= h.LastOffset() {
			acquired = acquired[1:]
		}
		at += h.Size()
	}
	return batches[:kept]
}
