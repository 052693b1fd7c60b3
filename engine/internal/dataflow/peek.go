package dataflow

import (
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/sinkwatermark"
	"github.com/millrace/millrace/operators/columnar"
)

// NextEventTime returns the timeReached by the first row of a topic's reader that the source accepts, or
// MaxTime if the reader ends before. A time without a year is taken to be close to near.
func NextEventTime(ctx context.Context, n *dsl.Node, r connectors.Reader, near int64) (int64, error) {
	for {
		rd, err := r.Read(ctx)
		if connector.SplitEnded(err) {
			return columnar.MaxTime, nil
		}
		if err != nil {
			return 0, err
		}
		if !hasRows(rd) {
			continue
		}
		if n.RecordTimes {
			return rd.Timestamps[0], nil
		}
		e := newEventTime(n)
		e.lookThrough(r)
		var tagged []sinkwatermark.Batch
		if tags, finds := r.(connector.WatermarkReader); finds && n.Table == nil {
			tagged = tags.Tagged()
		}
		if t, found, err := e.firstAccepted(ctx, rd, near, tagged); found || err != nil {
			return t, err
		}
	}
}

func (e *eventTime) firstAccepted(ctx context.Context, rd *connectors.Read, near int64, tagged []sinkwatermark.Batch) (t int64, found bool, err error) {
	if e.eval != nil {
		e.eval.Follow(near)
	}
	if e.times, e.timed, err = e.peek(newRecordColumns(e.node), rd, nil, nil); err != nil {
		return 0, false, err
	}
	clock := newSplitClock(0, 0, columnar.MinTime)
	for i, row := range e.timed {
		if cause, err := e.checkMaxAhead(ctx, i, rd, clock); cause == nil {
			return timeReached(tagged, rd.Batch, int(row), e.times[row]), true, err
		}
	}
	return 0, false, nil
}

// peek is read for rows that are not delivered now, so it reports no row's failure.
func (e *eventTime) peek(record *recordColumns, rd *connectors.Read, times []int64, timed []int32) ([]int64, []int32, error) {
	ignore := func(int32, error) {}
	b, err := record.complete(rd, ignore)
	if err != nil {
		return times, timed, err
	}
	return e.read(b, rd.Timestamps, times, timed, ignore)
}
