package dataflow

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/misdated"
	"github.com/millrace/millrace/operators/columnar"
)

// One row from the future would close every window, so max_ahead fails it. A row that is ahead of its record's
// timestamp is one. But a file has no such timestamps, and on a topic of old data they are later than any row.
// There a jump of a day can mean a wrong clock or a quiet day, and the following rows decide (package misdated).
//
//  1. Whether a row is a jump depends on the split's watermark, which is committed with its position.
//  2. The following rows come from the batch, and then from a second reader. So the verdict depends on neither
//     batch sizes nor restarts, unless the source allows no second reader or those rows do not exist yet.

const (
	// liveJump is the least jump that is doubted in a row whose record's timestamp agrees with it. On a live topic
	// a short pause and a few late rows look like a wrong clock.
	liveJump = int64(time.Hour / time.Microsecond)
	// followersWait is how long after old data was written its following rows are awaited. A producer that
	// loads a file may send the first rows alone.
	followersWait = time.Second
)

// lookahead finds the event times of the rows that follow a row.
type lookahead struct {
	// open opens the split for a second reader; nil if the source allows none.
	open func(ctx context.Context, pos []byte) (connectors.Reader, error)
	// ofLog is set if open is that of a connectors.LookaheadReader.
	ofLog bool

	following []int64 // of the batch's timed rows, and once looked is set of those after it; empty until needed
	looked    bool
}

// lookThrough uses the reader's own lookahead, if it has one.
func (e *eventTime) lookThrough(r connectors.Reader) {
	if ahead, ok := r.(connectors.LookaheadReader); ok && e.node.Table == nil { // a table's rows are in no order of time
		e.open, e.ofLog = ahead.Lookahead, true
	}
}

// beginBatch forgets the rows that followed the last batch.
func (l *lookahead) beginBatch() { l.following, l.looked = l.following[:0], false }

// checkMaxAhead returns a cause if the row timed[n] violates max_ahead.
func (e *eventTime) checkMaxAhead(ctx context.Context, n int, rd *connectors.Read, clock *splitClock) (cause, err error) {
	if e.maxAhead == 0 {
		return nil, nil
	}
	t, patience := e.times[e.timed[n]], time.Duration(0)
	jump := max(e.maxAhead, e.node.EventTime.OutOfOrder.Microseconds()) // rows within out_of_order are not late
	ahead := e.maxAhead
	if rd.Timestamps != nil {
		written := rd.Timestamps[e.timed[n]]
		switch {
		case t > eventtime.Add(written, e.maxAhead):
			return tooFar(t, written, "the record's own time"), nil
		case !e.ofLog:
			return nil, nil
		case t >= eventtime.Sub(written, max(jump, liveJump)):
			jump = max(jump, liveJump)
		default:
			patience = followersWait
		}
		ahead = jump
	}
	if top := clock.maxEventTime(); top != columnar.MinTime && t <= eventtime.Add(top, ahead) {
		return nil, nil
	}
	if now := time.Now().UnixMicro(); t > eventtime.Add(now, ahead) {
		return tooFar(t, now, "the present"), nil
	}
	following, err := e.rowsAfter(ctx, n, rd, patience)
	if back, is := misdated.Judge(eventtime.Sub(t, jump), following); is && err == nil {
		return tooFar(t, back, "that of a later row"), nil
	}
	return nil, err
}

func tooFar(t, other int64, what string) error {
	return fmt.Errorf("event time is %v after %s, more than max_ahead allows", time.UnixMicro(t).Sub(time.UnixMicro(other)), what)
}

// rowsAfter returns the event times that follow timed[n]: misdated.Following or more, or all that there are.
func (e *eventTime) rowsAfter(ctx context.Context, n int, rd *connectors.Read, patience time.Duration) ([]int64, error) {
	if len(e.following) == 0 {
		for _, i := range e.timed {
			e.following = append(e.following, e.times[i])
		}
	}
	if len(e.timed) <= n+misdated.Following && !e.looked && e.open != nil {
		e.looked = true
		var until time.Time
		if patience > 0 {
			until = time.UnixMicro(min(rd.Timestamps[len(rd.Timestamps)-1], time.Now().UnixMicro())).Add(patience)
		}
		if err := e.readAhead(ctx, rd, until); err != nil {
			return nil, fmt.Errorf("read ahead: %w", err)
		}
	}
	return e.following[n+1:], nil
}

// readAhead adds the rows after a read to following. If there are too few, it waits for more until a time.
func (e *eventTime) readAhead(ctx context.Context, after *connectors.Read, until time.Time) error {
	if e.ofLog && after.AtEnd && time.Now().After(until) {
		return nil // a live topic must not pay for a fetch
	}
	r, err := e.open(ctx, after.Next)
	if err != nil {
		return err
	}
	defer r.Close()
	record := newRecordColumns(e.node)
	for len(e.following) < len(e.timed)+misdated.Following {
		rd, err := r.Read(ctx)
		if connector.SplitEnded(err) {
			return nil
		}
		if err != nil {
			return err
		}
		if hasRows(rd) {
			times, timed, err := e.peek(record, rd, nil, nil)
			if err != nil {
				return err
			}
			for _, i := range timed {
				e.following = append(e.following, times[i])
			}
		}
		if (rd.AtEnd || !e.ofLog && !hasRows(rd) && len(rd.Errors) == 0) && time.Now().After(until) {
			return nil
		}
	}
	return nil
}
