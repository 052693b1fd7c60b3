package dataflow

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/arrivals"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/contract/sinkwatermark"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
)

// timeAssigner assigns event times to the rows of one split, like Flink's timestamp assigner. It passes the times to the
// split's eventtime.Split, which decides the watermark. It fails rows that have no time or are too far in the future; see
// source_time_max_ahead.go.
type timeAssigner struct {
	node         *dsl.Node
	col          int // the event time column, or -1 to use eval
	eval         *expr.Eval
	arrival      *arrivalClock             // set if the event time is the time of arrival
	stamper      *arrivals.Stamper         // nil unless times of arrival are recorded or repeated
	headerReader connector.WatermarkReader // nil if the reader finds no watermark headers
	writerBound  *atomic.Bool              // nil unless the source relies on its writer's bound; see chainBound
	lookahead
	headers []sinkwatermark.Batch // the watermark headers of the present read

	times   []int64 // the event time of each row
	reached []int64 // how far a row takes the split; set only for rows that are not ordinary
	before  []int64 // the split's watermark before each row
	timed   []int32 // rows that have an event time
	kept    []int32 // the rows of timed that are not too far ahead

	column *columnar.Buffer // nil unless the source adds a column for the event time
	cols   []arrow.Array
}

func newTimeAssigner(n *dsl.Node) *timeAssigner {
	e := &timeAssigner{node: n, col: -1}
	if n.EventTime.Field != "" {
		e.col = n.Schema.Index(n.EventTime.Field)
	} else if !n.EventTime.Arrival {
		e.eval = n.EventTime.Program.New()
	}
	if plan.AddsTimeColumn(n) {
		e.column = columnar.NewBuffer(n.Schema.Columns[len(n.Schema.Columns)-1].Type, 0)
	}
	return e
}

// assign returns the rows with valid event times, with EventTime and Before set, and moves the split's watermark over them.
// Other rows go to the error port. A nil e returns b unchanged.
func (e *timeAssigner) assign(ctx context.Context, b *columnar.Batch, rd *connectors.Read, split *eventtime.Split, fails *failureSink) (*columnar.Batch, error) {
	if e == nil {
		return b, nil
	}
	if e.node.RecordTimes {
		return e.assignGiven(b, rd.Timestamps, split), nil
	}
	if byArrival(e.node) {
		return e.assignArrival(b, split), nil
	}
	e.loadHeaders()
	if e.eval != nil {
		e.eval.Follow(split.MaxEventTime()) // that time is committed with the position, so a retry infers the same missing years
	}
	var err error
	e.times, e.timed, err = e.extractTimes(b, rd.Timestamps, e.times[:0], e.timed[:0], func(row int32, cause error) { fails.row(e.node, b, row, cause) })
	if err != nil {
		return nil, err
	}
	e.before = slices.Grow(e.before[:0], b.Rows)
	out := *b
	out.EventTime, out.Before = e.times, e.before[:b.Rows]
	e.fillColumn(&out)
	return e.observe(ctx, &out, rd, split, func(row int32, cause error) { fails.row(e.node, b, row, cause) })
}

// observe moves the split's watermark over the timed rows of b, and returns those that do not violate max_ahead. It passes
// each run of ordinary rows at once, and judges only the rows between those runs one by one.
func (e *timeAssigner) observe(ctx context.Context, b *columnar.Batch, rd *connectors.Read, split *eventtime.Split, failed func(row int32, cause error)) (*columnar.Batch, error) {
	e.beginBatch()
	e.kept = e.kept[:0]
	adjacent := 0 // timed[n:adjacent] are neighbours in b
	for n := 0; n < len(e.timed); {
		if n >= adjacent {
			adjacent = n + adjacentRows(e.timed[n:])
		}
		i := int(e.timed[n])
		if run := e.passOrdinary(i, i+adjacent-n, rd, split); run > 0 {
			split.Observe(e.rows(b, e.times, i, i+run, split))
			if run == b.Rows {
				return b, nil
			}
			e.kept = append(e.kept, e.timed[n:n+run]...)
			n += run
			continue
		}
		cause, err := e.observeDoubtful(ctx, b, n, rd, split)
		if err != nil {
			return nil, err
		}
		if cause != nil {
			failed(e.timed[n], cause)
		} else {
			e.kept = append(e.kept, e.timed[n])
		}
		n++
	}
	if len(e.kept) == b.Rows {
		return b, nil
	}
	return b.Select(e.kept), nil
}

// adjacentRows returns how many of the first rows follow each other without a gap. rows is ascending, and not empty.
func adjacentRows(rows []int32) int {
	return sort.Search(len(rows), func(n int) bool { return int(rows[n]-rows[0]) > n })
}

// observeDoubtful moves the split's watermark over the row timed[n], unless it returns a cause for that row to fail.
func (e *timeAssigner) observeDoubtful(ctx context.Context, b *columnar.Batch, n int, rd *connectors.Read, split *eventtime.Split) (cause, err error) {
	if cause, err := e.checkMaxAhead(ctx, n, rd, split); cause != nil || err != nil {
		return cause, err
	}
	i := int(e.timed[n])
	e.reached = slices.Grow(e.reached[:0], b.Rows)[:b.Rows]
	if e.reached[i], err = e.reach(ctx, n, rd, split); err == nil {
		split.Observe(e.rows(b, e.reached, i, i+1, split))
	}
	return nil, err
}

// loadHeaders fetches the watermark headers of the reader's last read.
func (e *timeAssigner) loadHeaders() {
	if e.headerReader != nil {
		e.headers = e.headerReader.WatermarkHeaders()
	}
	if e.writerBound != nil && !e.writerBound.Load() && slices.ContainsFunc(e.headers, func(h sinkwatermark.Batch) bool { return givesBound(h.Order) }) {
		e.writerBound.Store(true)
	}
}

// rows returns the rows [from, to) of b in the form that eventtime.Split.Observe takes. reached holds the event time to which
// each row of b takes the split.
func (e *timeAssigner) rows(b *columnar.Batch, reached []int64, from, to int, split *eventtime.Split) eventtime.Rows {
	rows := eventtime.Rows{EventTime: b.EventTime[from:to], Reached: reached[from:to], Before: b.Before[from:to]}
	if split.HasHeaders(e.headers) {
		rows.Headers, rows.Offsets = e.headers, b.Pos.Offset[from:to]
	}
	return rows
}

// firstRowTime returns the first event time in a read, and a fresh copy of split that has observed only that row. If the row
// violates max_ahead, the time is MinTime and the copy has no watermark. It reports no row's failure, and does not change
// split.
func (e *timeAssigner) firstRowTime(ctx context.Context, record *recordColumns, rd *connectors.Read, split *eventtime.Split) (t int64, fresh *eventtime.Split, err error) {
	fresh = split.Fresh()
	if e == nil || e.node.RecordTimes {
		return columnar.MinTime, fresh, nil
	}
	if byArrival(e.node) {
		t = e.firstArrival(rd.Batch)
		fresh.FollowArrival(t)
		return t, fresh, nil
	}
	e.loadHeaders()
	if e.times, e.timed, err = e.peek(record, rd, e.times[:0], e.timed[:0]); err != nil || len(e.timed) == 0 {
		return columnar.MinTime, fresh, err
	}
	e.beginBatch()
	if cause, err := e.checkMaxAhead(ctx, 0, rd, split); cause != nil || err != nil {
		return columnar.MinTime, fresh, err
	}
	return e.times[e.timed[0]], fresh, e.observeOne(ctx, 0, rd, fresh)
}

// assignGiven uses times, unless that is nil, as the event times of b, and moves the split's watermark over them.
func (e *timeAssigner) assignGiven(b *columnar.Batch, times []int64, split *eventtime.Split) *columnar.Batch {
	if times == nil {
		return b
	}
	e.before = slices.Grow(e.before[:0], b.Rows)[:b.Rows]
	out := *b
	out.EventTime, out.Before = times, e.before
	e.fillColumn(&out)
	split.Observe(eventtime.Rows{EventTime: times, Reached: times, Before: out.Before})
	return &out
}

// fillColumn copies the event times of b into the column that the source adds for them, if it has one.
func (e *timeAssigner) fillColumn(b *columnar.Batch) {
	if e.column == nil {
		return
	}
	e.column.Reset(e.column.Type)
	timed := e.timed
	for row, t := range b.EventTime {
		switch {
		case e.eval == nil:
			e.column.AppendInt64(t)
		case len(timed) > 0 && int(timed[0]) == row:
			e.column.AppendInt64(t)
			timed = timed[1:]
		default: // a row without a time, such as a tombstone, must not be filtered by this column
			e.column.AppendNull()
		}
	}
	e.cols = append(e.cols[:0], b.Cols...)
	e.cols[len(e.cols)-1] = e.column.Array()
	b.Cols = e.cols
}

// withoutColumn returns the columns of b that the source's expression was compiled for.
func (e *timeAssigner) withoutColumn(b *columnar.Batch) *columnar.Batch {
	if e.column == nil {
		return b
	}
	own := *b
	own.Cols = b.Cols[:len(b.Cols)-1]
	return &own
}

// extractTimes appends one event time per physical row to times, and the rows that have an event time to timed. It calls failed
// for the other rows. A table's delete without an event time uses its record's timestamp. If it has no timestamp or is part of
// a refresh, it gets MinTime, and so takes effect at the previous row's time.
func (e *timeAssigner) extractTimes(b *columnar.Batch, recorded, times []int64, timed []int32, failed func(row int32, cause error)) ([]int64, []int32, error) {
	col := b.Cols[max(e.col, 0)]
	var faults *expr.RowErrors
	if e.col < 0 {
		var err error
		if col, faults, err = e.eval.Run(e.withoutColumn(b)); err != nil {
			return times, timed, err
		}
	}
	times = append(times, arrow.GetValues[int64](col.Data(), 1)...)
	if faults.Len() == 0 && col.NullN() == 0 {
		for row := range b.Selected() {
			timed = append(timed, row)
		}
		return times, timed, nil
	}
	for row := range b.Selected() {
		switch {
		case b.Back != nil && b.Back[row] && (faults.Get(row) != nil || col.IsNull(int(row))):
			at := columnar.MinTime
			if recorded != nil && !e.isRefreshed(b, row) {
				at = recorded[row]
			}
			times[len(times)-b.Rows+int(row)] = at
			timed = append(timed, row)
		case faults.Get(row) != nil:
			failed(row, fmt.Errorf("event time: %w", faults.Get(row)))
		case col.IsNull(int(row)):
			failed(row, errNoEventTime)
		default:
			timed = append(timed, row)
		}
	}
	return times, timed, nil
}

// isRefreshed reports whether a row is part of a refresh, in which the upstream pipeline writes its whole table again.
func (e *timeAssigner) isRefreshed(b *columnar.Batch, row int32) bool {
	if e.headerReader == nil || len(e.headerReader.WatermarkHeaders()) == 0 {
		return false
	}
	offset := b.Pos.Offset[row]
	batch := eventtime.FindHeader(e.headerReader.WatermarkHeaders(), offset)
	return batch != nil && batch.First <= offset && batch.Order.Flags&sinkwatermark.Refresh != 0
}

var errNoEventTime = errors.New("event time is null")
