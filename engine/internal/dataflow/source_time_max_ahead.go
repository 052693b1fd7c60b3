package dataflow

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/internal/contract/connector"
	"github.com/millrace/millrace/internal/query/misdated"
)

// To decide whether a row is misdated, eventtime.Split.CheckAhead and Reach can need up to a thousand rows that follow it
// (misdated.Following); the rules are in eventtime's split_max_ahead.go. This file supplies those rows: from the same batch,
// and then from a second reader. So the verdict depends on neither batch sizes nor restarts, unless the source allows no second
// reader or those rows do not exist yet.

// lookahead finds the event times of the rows that follow a row.
type lookahead struct {
	// open opens the split for a second reader; nil if the source allows none.
	open func(ctx context.Context, pos []byte) (connectors.Reader, error)
	// ofLog is set if open comes from a connector.LookaheadReader, as for a topic.
	ofLog bool

	following eventtime.LaterRows // the timed rows of the batch, then the rows read ahead; empty until needed
	looked    bool                // the second reader has been used for this batch
	now       int64               // when the batch began
}

// useReaderLookahead uses the reader's own lookahead, if it has one.
func (e *timeAssigner) useReaderLookahead(r connectors.Reader) {
	if ahead, ok := r.(connector.LookaheadReader); ok && e.node.Table == nil { // a table's rows are in no order of time
		e.open, e.ofLog = ahead.Lookahead, true
	}
}

// beginBatch forgets the rows that followed the last batch.
func (l *lookahead) beginBatch() {
	l.following = eventtime.LaterRows{EventTimes: l.following.EventTimes[:0], Timestamps: l.following.Timestamps[:0]}
	l.looked = false
	l.now = time.Now().UnixMicro()
}

// passOrdinary calls eventtime.Split.PassOrdinary for the rows [from, to).
func (e *timeAssigner) passOrdinary(from, to int, rd *connectors.Read, split *eventtime.Split) int {
	var timestamps []int64
	if rd.Timestamps != nil {
		timestamps = rd.Timestamps[from:to]
	}
	return split.PassOrdinary(e.times[from:to], timestamps, split.HasHeaders(e.headers), e.now)
}

// checkMaxAhead returns a cause if the row timed[n] violates max_ahead.
func (e *timeAssigner) checkMaxAhead(ctx context.Context, n int, rd *connectors.Read, split *eventtime.Split) (cause, err error) {
	return split.CheckAhead(e.row(n, rd, split), e.now, func(count int, patience time.Duration) (eventtime.LaterRows, error) {
		return e.rowsAfter(ctx, n, count, rd, patience)
	})
}

// reach returns how far the row timed[n] takes its split.
func (e *timeAssigner) reach(ctx context.Context, n int, rd *connectors.Read, split *eventtime.Split) (int64, error) {
	return split.Reach(e.row(n, rd, split), e.now, func(count int, patience time.Duration) (eventtime.LaterRows, error) {
		return e.rowsAfter(ctx, n, count, rd, patience)
	})
}

// row describes the row timed[n].
func (e *timeAssigner) row(n int, rd *connectors.Read, split *eventtime.Split) eventtime.Row {
	r := eventtime.Row{EventTime: e.times[e.timed[n]], InStream: e.ofLog, HasHeaders: split.HasHeaders(e.headers)}
	if rd.Timestamps != nil {
		r.Timestamp, r.HasTimestamp = rd.Timestamps[e.timed[n]], true
	}
	return r
}

// rowsAfter returns the rows after timed[n]: at least count, or all that exist. If too few
// exist, it waits until patience has passed since the read's last record was written.
func (e *timeAssigner) rowsAfter(ctx context.Context, n, count int, rd *connectors.Read, patience time.Duration) (eventtime.LaterRows, error) {
	if len(e.following.EventTimes) == 0 {
		e.addFollowing(e.times, rd.Timestamps, e.timed)
	}
	if len(e.timed) <= n+count && !e.looked && e.open != nil {
		e.looked = true
		var until time.Time
		if patience > 0 {
			until = time.UnixMicro(min(rd.Timestamps[len(rd.Timestamps)-1], time.Now().UnixMicro())).Add(patience)
		}
		if err := e.readAhead(ctx, rd, until); err != nil {
			return eventtime.LaterRows{}, fmt.Errorf("read ahead: %w", err)
		}
	}
	all := e.following
	return eventtime.LaterRows{EventTimes: all.EventTimes[n+1:], Timestamps: all.Timestamps[min(n+1, len(all.Timestamps)):]}, nil
}

// addFollowing appends some rows of a read to following. timestamps can be nil.
func (l *lookahead) addFollowing(times, timestamps []int64, rows []int32) {
	for _, i := range rows {
		l.following.EventTimes = append(l.following.EventTimes, times[i])
		if timestamps != nil {
			l.following.Timestamps = append(l.following.Timestamps, timestamps[i])
		}
	}
}

// readAhead appends the rows after a read to following. If there are too few, it waits for more until the
// given time.
func (e *timeAssigner) readAhead(ctx context.Context, after *connectors.Read, until time.Time) error {
	if e.ofLog && after.AtEnd && time.Now().After(until) {
		return nil // a split that has caught up must not pay for another fetch
	}
	r, err := e.open(ctx, after.Next)
	if err != nil {
		return err
	}
	defer r.Close()
	record := newRecordColumns(e.node)
	for len(e.following.EventTimes) < len(e.timed)+misdated.Following {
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
			e.addFollowing(times, rd.Timestamps, timed)
		}
		if (rd.AtEnd || !e.ofLog && !hasRows(rd) && len(rd.Errors) == 0) && time.Now().After(until) {
			return nil
		}
	}
	return nil
}
