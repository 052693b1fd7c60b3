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

// To decide whether a row violates max_ahead, eventtime.Split.CheckAhead can need the thousand rows that follow it
// (misdated.Following); the rules are in eventtime's split_max_ahead.go. This file supplies those rows: from the same batch,
// and then from a second reader. So the verdict depends on neither batch sizes nor restarts, unless the source allows no second
// reader or those rows do not exist yet.

// lookahead finds the event times of the rows that follow a row.
type lookahead struct {
	// open opens the split for a second reader; nil if the source allows none.
	open func(ctx context.Context, pos []byte) (connectors.Reader, error)
	// ofLog is set if open comes from a connectors.LookaheadReader, as for a topic.
	ofLog bool

	following []int64 // the event times of the batch, then of the rows read ahead; empty until needed
	looked    bool    // the second reader has been used for this batch
	now       int64   // when the batch began
}

// useReaderLookahead uses the reader's own lookahead, if it has one.
func (e *timeAssigner) useReaderLookahead(r connectors.Reader) {
	if ahead, ok := r.(connectors.LookaheadReader); ok && e.node.Table == nil { // a table's rows are in no order of time
		e.open, e.ofLog = ahead.Lookahead, true
	}
}

// beginBatch forgets the rows that followed the last batch.
func (l *lookahead) beginBatch() {
	l.following, l.looked = l.following[:0], false
	l.now = time.Now().UnixMicro()
}

// checkMaxAhead returns a cause if the row timed[n] violates max_ahead.
func (e *timeAssigner) checkMaxAhead(ctx context.Context, n int, rd *connectors.Read, split *eventtime.Split) (cause, err error) {
	return split.CheckAhead(e.row(n, rd, split), e.now, func(patience time.Duration) ([]int64, error) { return e.rowsAfter(ctx, n, rd, patience) })
}

// reach returns how far the row timed[n] takes its split.
func (e *timeAssigner) reach(ctx context.Context, n int, rd *connectors.Read, split *eventtime.Split) (int64, error) {
	return split.Reach(e.row(n, rd, split), e.now, func(patience time.Duration) ([]int64, error) { return e.rowsAfter(ctx, n, rd, patience) })
}

// row describes the row timed[n].
func (e *timeAssigner) row(n int, rd *connectors.Read, split *eventtime.Split) eventtime.Row {
	r := eventtime.Row{EventTime: e.times[e.timed[n]], InStream: e.ofLog, HasHeaders: split.HasHeaders(e.headers)}
	if rd.Timestamps != nil {
		r.Timestamp, r.HasTimestamp = rd.Timestamps[e.timed[n]], true
	}
	return r
}

// rowsAfter returns the event times of the rows after timed[n]: at least misdated.Following, or all that exist. If too few
// exist, it waits until patience has passed since the read's last record was written.
func (e *timeAssigner) rowsAfter(ctx context.Context, n int, rd *connectors.Read, patience time.Duration) ([]int64, error) {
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

// readAhead appends the event times of the rows after a read to following. If there are too few, it waits for more until the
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
