package engine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
)

// eventTime gives the rows of one split their event time and refuses those whose
// clock is wrong (max_ahead): one row from far ahead would close every window there is.
//
// A record of a log has a time of its own to compare with. Rows of a file have none, and
// one that lies a day after the row before it may come from a wrong clock or follow a
// quiet day. Only the rows behind it tell: after a wrong clock they go back. So they are
// looked at, in the batch and, where that ends too soon, with a second reader. What is
// decided about a row thus hangs on the rows around it, never on where a batch ends,
// unless the source allows one reader alone (SourcePlan.Rereads).
type eventTime struct {
	node     *dsl.Node
	col      int        // the column that holds it; -1: the expression
	eval     *expr.Eval // of the expression
	maxAhead int64      // microseconds; 0: no limit
	// open opens the split for a second reader; nil if the source allows none.
	open func(pos []byte) (connectors.Reader, error)

	times     []int64
	before    []int64
	timed     []int32 // rows that have an event time
	kept      []int32 // of them, those that are not too far ahead
	lookahead []int64 // event times of the rows behind the batch
	looked    bool    // behind is filled
}

// witnesses is how many of the rows behind one that is far ahead are looked at.
const lookaheadRows = 1000

func newEventTime(n *dsl.Node) *eventTime {
	e := &eventTime{node: n, col: -1, maxAhead: n.EventTime.MaxAhead.Microseconds()}
	if n.EventTime.Field != "" {
		e.col = n.Schema.Index(n.EventTime.Field)
		return e
	}
	e.eval = n.EventTime.Program.New()
	return e
}

// assign returns the rows of b that have an event time and are not too far ahead, with
// EventTime and Before, and moves the clock over them. The others go to the error port
// and do not move it. Without a declared event time b comes back as it is.
func (e *eventTime) assign(ctx context.Context, b *columnar.Batch, rd *connectors.Read, clock *splitClock, fails *failureSink) (*columnar.Batch, error) {
	if e == nil {
		return b, nil
	}
	if e.node.RecordTimes {
		return e.useRecordTimes(b, rd, clock), nil
	}
	var err error
	e.times, e.timed, err = e.read(b, rd.Timestamps, e.times[:0], e.timed[:0], func(row int32, cause error) { fails.row(e.node, b, row, cause) })
	if err != nil {
		return nil, err
	}
	e.before = slices.Grow(e.before[:0], b.Rows)
	out := *b
	out.EventTime, out.Before = e.times, e.before[:b.Rows]
	if e.maxAhead == 0 && len(e.timed) == b.Rows {
		clock.observe(out.EventTime, out.Before)
		return &out, nil
	}
	e.kept, e.looked = e.kept[:0], false
	for n, i := range e.timed {
		cause, err := e.checkMaxAhead(ctx, n, rd, clock)
		if err != nil {
			return nil, err
		}
		if cause != nil {
			fails.row(e.node, b, i, cause)
			continue
		}
		clock.observe(e.times[i:i+1], out.Before[i:i+1])
		e.kept = append(e.kept, i)
	}
	return out.Select(e.kept), nil
}

// recorded gives rows the time of their record, if it has one.
func (e *eventTime) useRecordTimes(b *columnar.Batch, rd *connectors.Read, clock *splitClock) *columnar.Batch {
	if rd.Timestamps == nil {
		return b
	}
	e.before = slices.Grow(e.before[:0], b.Rows)[:b.Rows]
	out := *b
	out.EventTime, out.Before = rd.Timestamps, e.before
	clock.observe(out.EventTime, out.Before)
	return &out
}

// read appends the event times of a batch, one per physical row, to times, and the rows
// that have one to timed. It calls failed for the others. A row that deletes one of a table
// may have no values; its time is that of its record, or else that of the row before it.
func (e *eventTime) read(b *columnar.Batch, recorded, times []int64, timed []int32, failed func(row int32, cause error)) ([]int64, []int32, error) {
	col := b.Cols[max(e.col, 0)]
	var faults *expr.RowErrors
	if e.col < 0 {
		var err error
		if col, faults, err = e.eval.Run(b); err != nil {
			return times, timed, err
		}
	}
	for _, v := range col.(*array.Timestamp).TimestampValues() {
		times = append(times, int64(v))
	}
	sound := faults.Len() == 0 && col.NullN() == 0
	for row := range b.Selected() {
		switch {
		case sound:
			timed = append(timed, row)
		case b.Back != nil && b.Back[row] && (faults.Get(row) != nil || col.IsNull(int(row))):
			at := columnar.MinTime
			if recorded != nil {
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

var errNoEventTime = errors.New("event time is null")

// ahead is the cause if the n-th row with a time is further ahead than max_ahead allows.
func (e *eventTime) checkMaxAhead(ctx context.Context, n int, rd *connectors.Read, clock *splitClock) (cause, err error) {
	if e.maxAhead == 0 {
		return nil, nil
	}
	t := e.times[e.timed[n]]
	if rd.Timestamps != nil {
		return e.tooFar(t, rd.Timestamps[e.timed[n]], "the record's own time"), nil
	}
	if top := clock.maxEventTime(); top != columnar.MinTime && t <= addTime(top, e.maxAhead) {
		return nil, nil
	}
	if cause := e.tooFar(t, time.Now().UnixMicro(), "the present"); cause != nil {
		return cause, nil
	}
	for _, i := range e.timed[n+1 : min(n+1+lookaheadRows, len(e.timed))] {
		if cause := e.tooFar(t, e.times[i], "that of a row behind it"); cause != nil {
			return cause, nil
		}
	}
	missing := n + 1 + lookaheadRows - len(e.timed)
	if missing <= 0 {
		return nil, nil
	}
	if err := e.readAhead(ctx, rd.Next); err != nil {
		return nil, err
	}
	for _, other := range e.lookahead[:min(missing, len(e.lookahead))] {
		if cause := e.tooFar(t, other, "that of a row behind it"); cause != nil {
			return cause, nil
		}
	}
	return nil, nil
}

func (e *eventTime) tooFar(t, other int64, what string) error {
	if t <= addTime(other, e.maxAhead) {
		return nil
	}
	return fmt.Errorf("event time is %v after %s, more than max_ahead allows", time.Duration(t-other)*time.Microsecond, what)
}

// look reads the event times of the rows behind a batch that ends at pos: as many as
// there are now, up to witnesses.
func (e *eventTime) readAhead(ctx context.Context, pos []byte) error {
	if e.looked {
		return nil
	}
	e.looked, e.lookahead = true, e.lookahead[:0]
	if e.open == nil {
		return nil
	}
	r, err := e.open(pos)
	if err != nil {
		return fmt.Errorf("look at the rows behind: %w", err)
	}
	defer r.Close()
	record, ignore := newRecordColumns(e.node), func(int32, error) {}
	for len(e.lookahead) < lookaheadRows {
		rd, err := r.Read(ctx)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("look at the rows behind: %w", err)
		}
		if rd.Batch != nil && rd.Batch.Rows > 0 {
			b, err := record.complete(rd, ignore)
			if err != nil {
				return err
			}
			times, timed, err := e.read(b, rd.Timestamps, nil, nil, ignore)
			if err != nil {
				return err
			}
			for _, i := range timed {
				e.lookahead = append(e.lookahead, times[i])
			}
		} else if len(rd.Errors) == 0 {
			return nil
		}
		if rd.AtEnd {
			return nil
		}
	}
	return nil
}
