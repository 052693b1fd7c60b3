package outbox

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/engine/internal/committed"
)

// This file decides when a delivery opens and where it ends. It does no I/O: advance computes a partition's next
// committed.OutboxProgress from the last one.

// partitionEvents is what has happened to a partition since its last commit.
type partitionEvents struct {
	written   committed.Tally // the rows and bytes that the open epoch has written
	end       int64           // the offset at which the open epoch ends, if it has written rows
	partial   bool            // no delivery may end with the open epoch; see box_whole_epochs.go
	delivered bool            // the target has the open delivery
	extend    bool            // the open delivery is extended by the waiting rows; see partition_extend.go
	boundary  *boundary       // where to divide the waiting rows; it may be outdated
	trimmed   int64           // all records before this offset have been trimmed
	target    string          // the target's identity, as it was last verified
}

// boundary is the range of the first delivery, when the waiting rows are too many for one delivery.
type boundary struct {
	from, to int64
	size     committed.Tally
	restMs   int64 // when the first row after the range was written
}

// limits decides when a delivery is opened.
type limits struct {
	*connectors.OutboxPlan
	whole     bool  // a delivery ends only with a whole epoch, however large that makes it
	pacedRows int64 // unless 0, a further limit on rows; see pace
}

// exceeded reports whether these rows are too many for one delivery.
func (l limits) exceeded(t committed.Tally) bool {
	return !l.whole && l.reached(t.Minus(committed.Tally{Rows: 1, Bytes: 1}))
}

// reached reports whether these rows fill a delivery.
func (l limits) reached(t committed.Tally) bool {
	return l.pacedRows > 0 && t.Rows >= l.pacedRows || l.MaxRows > 0 && t.Rows >= l.MaxRows || l.MaxBytes > 0 && t.Bytes >= l.MaxBytes
}

// dueAt returns when the waiting rows are old enough.
func (l limits) dueAt(at committed.OutboxProgress) time.Time {
	return time.UnixMilli(at.SinceMs).Add(l.Every)
}

// oldEnough reports whether the waiting rows are due. If the clock has gone back behind them, their age is unknown.
func (l limits) oldEnough(at committed.OutboxProgress, now time.Time) bool {
	return !now.Before(l.dueAt(at)) || at.SinceMs > now.UnixMilli()
}

// nextAgeCheck returns when to call oldEnough again: at least each second while rows wait, in case the system clock is
// changed.
func (l limits) nextAgeCheck(at committed.OutboxProgress, now time.Time) time.Time {
	return now.Add(min(l.dueAt(at).Sub(now), time.Second))
}

// advance returns the progress that the next epoch commits. With hurry, no row waits for its age.
//
// The epoch that writes rows may also open their delivery: both commit or neither does. Only rows
// that exceed a limit must first be read, to find where to divide them.
func (l limits) advance(at committed.OutboxProgress, n partitionEvents, now time.Time, hurry bool) committed.OutboxProgress {
	at.Target = cmp.Or(n.target, at.Target)
	at.KeptMs = min(at.KeptMs, now.UnixMilli()) // the clock may have gone back
	if n.written.Rows > 0 {
		if at.To == at.End {
			at.SinceMs = now.UnixMilli()
		}
		at.Whole, at.Partial = at.Deliverable(), at.Partial.Plus(n.written)
		at.End, at.Waiting = n.end, at.Waiting.Plus(n.written)
	}
	if !n.partial {
		at.Whole, at.Partial = 0, committed.Tally{}
	}
	if n.delivered {
		at.Done, at.Open = at.To, committed.Tally{}
	}
	if n.trimmed >= at.Kept && at.Done > at.Kept {
		at.Kept, at.KeptMs = at.Done, now.UnixMilli()
	}
	switch c := n.boundary; {
	case at.Done < at.To && !n.extend || at.To == at.Deliverable():
		return at
	case n.extend:
		at.Resent, at.To = max(at.Resent, at.To), at.Deliverable()
		at.Open = at.Open.Plus(at.Waiting.Minus(at.Partial))
		at.Waiting = at.Partial
	case c != nil && c.from == at.To:
		// Without transactions a boundary can hold rows that were never counted.
		at.To = c.to
		at.Open = c.size
		at.Waiting = at.Waiting.Minus(c.size)
		at.SinceMs = c.restMs
	case l.exceeded(at.Waiting):
	case hurry || l.Every == 0 || l.reached(at.Waiting) || l.oldEnough(at, now):
		at.To = at.Deliverable()
		at.Open = at.Waiting.Minus(at.Partial)
		at.Waiting = at.Partial
	}
	if at.To == at.End {
		at.Waiting, at.SinceMs = committed.Tally{}, 0
	}
	return at
}
