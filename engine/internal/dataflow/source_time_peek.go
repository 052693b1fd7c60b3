package dataflow

import (
	"context"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/operators/columnar"
)

// NextRow describes the first row of a topic's reader that the source accepts.
type NextRow struct {
	Reached   int64 // the event time to which the row takes its partition
	Watermark int64 // the least watermark that the partition has after the row
}

// PeekRow returns the NextRow of a reader, with MaxTime if the reader ends without such a row. If the source rejects all
// its rows, the Watermark is MinTime, since those rows may once have moved it. A time without a year gets the year that
// puts it close to near.
func PeekRow(ctx context.Context, p *plan.Plan, n *dsl.Node, r connectors.Reader, near int64) (NextRow, error) {
	none := NextRow{columnar.MaxTime, columnar.MaxTime}
	for {
		rd, err := r.Read(ctx)
		if connector.SplitEnded(err) {
			return none, nil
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
		e := newTimeAssigner(n)
		e.useReaderLookahead(r)
		headers := upstreamHeaders(p, n, r)
		if headers != nil {
			e.headers = headers.WatermarkHeaders()
		}
		split := eventtime.NewSplit(timeSettings(p, n), eventtime.Start{Watermark: columnar.MinTime, FollowsUpstream: headers != nil}, time.Now())
		split.AssumeOtherProducers()
		if next, found, err := e.firstAccepted(ctx, rd, near, split); found || err != nil {
			return next, err
		}
		none.Watermark = columnar.MinTime
	}
}

func (e *timeAssigner) firstAccepted(ctx context.Context, rd *connectors.Read, near int64, split *eventtime.Split) (next NextRow, found bool, err error) {
	if e.eval != nil {
		e.eval.Follow(near)
	}
	if e.times, e.timed, err = e.peek(newRecordColumns(e.node), rd, nil, nil); err != nil {
		return next, false, err
	}
	e.beginBatch()
	for i, row := range e.timed {
		if cause, err := e.checkMaxAhead(ctx, i, rd, split); cause == nil {
			if err == nil {
				err = e.observeOne(ctx, i, rd, split)
			}
			return NextRow{split.ReachedBy(e.times[row]), split.Watermark()}, true, err
		}
	}
	return next, false, nil
}

// observeOne passes only the row timed[n] to fresh, a split that has no watermark yet.
func (e *timeAssigner) observeOne(ctx context.Context, n int, rd *connectors.Read, fresh *eventtime.Split) error {
	reached, err := e.reach(ctx, n, rd, fresh)
	if err != nil {
		return err
	}
	row := e.timed[n]
	rows := eventtime.Rows{EventTime: e.times[row : row+1], Reached: []int64{reached}, Before: make([]int64, 1)}
	if fresh.HasHeaders(e.headers) {
		rows.Headers, rows.Offsets = e.headers, rd.Batch.Pos.Offset[row:row+1]
	}
	fresh.Observe(rows)
	return nil
}

// peek is extractTimes for rows that are not delivered now, so it reports no row's failure.
func (e *timeAssigner) peek(record *recordColumns, rd *connectors.Read, times []int64, timed []int32) ([]int64, []int32, error) {
	ignore := func(int32, error) {}
	b, err := record.complete(rd, ignore)
	if err != nil {
		return times, timed, err
	}
	return e.extractTimes(b, rd.Timestamps, times, timed, ignore)
}
