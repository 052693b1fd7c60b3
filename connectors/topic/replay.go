package topic

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/kafka/logrange"
)

// Replay implements connectors.Replayer.
func (s *source) Replay(ctx context.Context, split connectors.Split, from, until []byte) (connectors.Reader, error) {
	if s.partitionOf(split).Topic == "" {
		return s.newWaitingReader(ctx, split, true)
	}
	r, err := s.replayRange(ctx, split, until)
	if err == nil && from != nil {
		r.from, err = s.offset(ctx, s.partitionOf(split), from)
	}
	if err != nil {
		return nil, err
	}
	return s.read(ctx, split, r.from, r.until)
}

// Extent implements connectors.Replayer.
func (s *source) Extent(ctx context.Context, split connectors.Split, until []byte) (connectors.Extent, error) {
	r, err := s.replayRange(ctx, split, until)
	e := connectors.Extent{Deleted: r.deleted}
	if err != nil || r.from >= r.until {
		return e, err
	}
	tp := s.partitionOf(split)
	times, err := logrange.FirstTimes(ctx, s.client, logrange.Offsets{tp: r.from}, logrange.Offsets{tp: r.until})
	if err != nil {
		return e, fmt.Errorf("look at the first record of %s: %w", split.ID, wrapError(err))
	}
	if first, found := times[tp]; found {
		e.Rows, e.From = r.until-r.from, first
	}
	return e, nil
}

// Begin returns the offset of the configured start, and whether that moves with the partition's end. The
// engine records it, so that a rewind reads no earlier record.
func (s *source) Begin(ctx context.Context, split connectors.Split) (offset int64, moves bool, err error) {
	offset, err = s.offset(ctx, s.partitionOf(split), nil)
	return offset, s.start.latest, err
}

// offsetRange is a range of offsets to replay.
type offsetRange struct {
	from, until int64
	deleted     int64 // number of earlier records that the log has deleted
}

// replayRange returns the offsets that a pipeline at until has read. With `start: latest` its
// first offset is unknown, so the range begins at the log start.
func (s *source) replayRange(ctx context.Context, split connectors.Split, until []byte) (r offsetRange, err error) {
	if until == nil {
		return r, nil
	}
	tp := s.partitionOf(split)
	if r.until, err = s.offset(ctx, tp, until); err != nil {
		return r, err
	}
	starts, err := s.client.ListOffsets(ctx, client.Earliest, tp)
	if err != nil {
		return r, fmt.Errorf("find the start of %s: %w", tp, err)
	}
	r.from = starts[tp]
	if !s.start.at.IsZero() {
		begun, err := s.offset(ctx, tp, nil)
		if err != nil || begun > r.from {
			r.from = begun
			return r, err
		}
	}
	r.deleted = min(r.from, r.until)
	return r, nil
}
