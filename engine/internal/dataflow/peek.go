package dataflow

import (
	"context"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

// NextRow describes the first row of a topic's reader that the source accepts.
type NextRow struct {
	Reached   int64 // the event time to which it takes its partition
	Watermark int64 // the least that the partition has after it
}

// PeekRow returns the NextRow of a reader, with MaxTime if the reader ends before. A time without a year is taken to be close to near.
func PeekRow(ctx context.Context, p *plan.Plan, n *dsl.Node, r connectors.Reader, near int64) (NextRow, error) {
	for {
		rd, err := r.Read(ctx)
		if connector.SplitEnded(err) {
			return NextRow{columnar.MaxTime, columnar.MaxTime}, nil
		}
		if err != nil {
			return NextRow{}, err
		}
		if !hasRows(rd) {
			continue
		}
		if n.RecordTimes {
			return NextRow{rd.Timestamps[0], rd.Timestamps[0]}, nil
		}
		e := newEventTime(n)
		e.lookThrough(r)
		clock := newClockOf(p, n, columnar.MinTime)
		if clock.hold = newWriterHold(p, n, r); clock.hold != nil {
			clock.hold.Mixed = true // only earlier records could tell
		}
		if next, found, err := e.firstAccepted(ctx, rd, near, clock); found || err != nil {
			return next, err
		}
	}
}

func (e *eventTime) firstAccepted(ctx context.Context, rd *connectors.Read, near int64, clock *splitClock) (next NextRow, found bool, err error) {
	if e.eval != nil {
		e.eval.Follow(near)
	}
	if e.times, e.timed, err = e.peek(newRecordColumns(e.node), rd, nil, nil); err != nil {
		return next, false, err
	}
	for i := range e.timed {
		if cause, err := e.checkMaxAhead(ctx, i, rd, clock); cause == nil {
			if err == nil {
				next, err = e.alone(ctx, i, rd, clock)
			}
			return next, true, err
		}
	}
	return next, false, nil
}

// alone returns what the row timed[n] would make of a clock without a watermark. It leaves the clock as it is.
func (e *eventTime) alone(ctx context.Context, n int, rd *connectors.Read, clock *splitClock) (NextRow, error) {
	row := e.timed[n]
	c := splitClock{outOfOrder: clock.outOfOrder, disorder: clock.disorder, watermark: columnar.MinTime, maxEvent: columnar.MinTime, ahead: clock.ahead}
	if clock.hold != nil {
		c.hold = new(*clock.hold)
	}
	b := columnar.Batch{EventTime: e.times[row : row+1], Before: make([]int64, 1)}
	if len(c.hold.tagged()) > 0 {
		b.Pos = &columnar.Positions{Offset: rd.Batch.Pos.Offset[row:]}
	}
	reached, err := e.reach(ctx, n, rd, &c)
	if err != nil {
		return NextRow{}, err
	}
	c.observeRows(&b, []int64{reached}, 0, 1)
	if c.hold == nil || !c.hold.shuffled {
		return NextRow{e.times[row], c.watermark}, nil
	}
	return NextRow{shifted(c.watermark, c.disorder), c.watermark}, nil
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
