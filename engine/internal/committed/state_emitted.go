package committed

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// A watermark does not determine which results were emitted: a new input file lowers it, and a new pipeline version
// changes the windows or their lateness. So epochs record in Record.Emitted the earliest event time that each operator
// still accepts. That time never falls, unless the state is replaced.
//
// Some operators record another time. An operator that dates a table's changes records the latest time of these changes.
// An operator that forgets the final windows of its tables records MinTime, which only means that its state may lack some
// windows.

// emittedUntil returns the earliest event time whose first window is still open at a watermark. was is the result for an
// earlier watermark, or MinTime.
func emittedUntil(t *operators.Timing, watermark, was int64) int64 {
	open := func(at int64) bool { return eventtime.Add(t.FirstEnd(at), t.Lateness) > watermark }
	if was != columnar.MinTime && open(was) {
		return was
	}
	high := eventtime.Sub(watermark, t.Lateness) // open, because a window ends after its rows
	low := high
	for step := int64(1); low != columnar.MinTime && open(low); step *= 2 {
		high, low = low, eventtime.Sub(low, step)
	}
	for high-low > 1 {
		if middle := low + (high-low)/2; open(middle) {
			high = middle
		} else {
			low = middle
		}
	}
	return high
}

// Accepts returns the earliest event time that an operator accepts at a watermark.
func Accepts(n *dsl.Node, watermark int64) int64 {
	if watermark == columnar.MinTime || watermark == columnar.MaxTime {
		return watermark
	}
	return emittedUntil(plan.TimingOf(n), watermark, columnar.MinTime)
}

// HoldBack returns the highest watermark that emits no result with rows at or after written.
func HoldBack(t *operators.Timing, written int64) int64 {
	if written == columnar.MinTime {
		return written
	}
	return eventtime.Sub(eventtime.Add(t.FirstEnd(written), t.Lateness), 1)
}

// EmittedBy returns the earliest event time that a keyed operator still accepts, if that is known. An operator whose keys
// expire accepts any event time, and for it EmittedBy returns the watermark. For an operator that reads the clock, it
// returns the clock's time.
func (c *Epoch) EmittedBy(n *dsl.Node) (at int64, known bool) {
	if plan.DropsFinalWindows(n) {
		return c.EmittedByWindows(n)
	}
	at, known = c.emitted[c.StableName(n)]
	return at, known
}

// EmittedByWindows returns EmittedBy of the slowest windowed aggregate upstream of an operator with dsl.ByWindow.
func (c *Epoch) EmittedByWindows(n *dsl.Node) (at int64, known bool) {
	least, highest := columnar.MaxTime, columnar.MinTime
	for _, w := range n.ByWindow.Windows {
		at, known := c.EmittedBy(w)
		if known {
			highest = max(highest, at)
		}
		switch {
		case c.HasEnded(w):
		case known:
			least = min(least, at)
		default:
			return 0, false
		}
	}
	return min(least, highest), true
}

// HasForgotten reports whether the state of an operator that reads tables may lack their final windows.
func (c *Epoch) HasForgotten(n *dsl.Node) bool {
	at, known := c.emitted[c.StableName(n)]
	return known && at == columnar.MinTime && n.Op.Timing == nil && plan.ReadsOnlyTables(n)
}

// recordForgottenWindows sets what HasForgotten reports for an operator whose state a backfill has just computed.
func (c *Epoch) recordForgottenWindows(n *dsl.Node) {
	as := c.StableName(n)
	if plan.DropsFinalWindows(n) {
		c.emitted = merged(c.emitted, map[string]int64{as: columnar.MinTime})
	} else if c.HasForgotten(n) {
		delete(c.emitted, as)
	}
}

// emittedAfter returns what c.emitted becomes if an epoch with these watermarks commits. It leaves c.emitted unchanged:
// if the epoch aborts, its rows are read again and must not be late.
func (c *Epoch) emittedAfter(watermarks map[*dsl.Node]int64) map[string]int64 {
	emitted := merged(c.emitted, nil)
	for n, watermark := range watermarks {
		if watermark == columnar.MinTime || watermark == columnar.MaxTime {
			continue // nothing was emitted, or only provisional results
		}
		as := c.StableName(n)
		was, known := c.emitted[as]
		if !known {
			was = columnar.MinTime
		}
		switch {
		case plan.DropsFinalWindows(n):
			emitted[as] = columnar.MinTime
		case n.Op.Timing != nil:
			emitted[as] = emittedUntil(n.Op.Timing, watermark, was)
		case plan.DatesChanges(n), n.Op.Expires, n.Op.ReadsClock:
			emitted[as] = max(was, watermark)
		}
	}
	return emitted
}

// HasEnded reports whether an operator has emitted all of its results for good, whatever EmittedBy returns. That happens
// downstream of files that have been read to their end, in a pipeline whose other input is unbounded.
func (c *Epoch) HasEnded(n *dsl.Node) bool { return c.ended[c.StableName(n)] }

// endedAfter returns what c.ended becomes if an epoch commits.
func (c *Epoch) endedAfter(watermarks map[*dsl.Node]int64) map[string]bool {
	ended := merged(c.ended, nil)
	for n, watermark := range watermarks {
		if watermark == columnar.MaxTime && n.Op.Timing != nil && !c.plan.Graph.Bounded() {
			ended[c.StableName(n)] = true
		} else if watermark != columnar.MinTime {
			delete(ended, c.StableName(n))
		}
	}
	return ended
}

// Backfilled makes the next epoch record the watermark up to which a backfill has computed an operator's state. If the
// old state had come further, the windows in between are open again, and must accept the rows that upstream operators
// still hold.
func (c *Epoch) Backfilled(n *dsl.Node, watermark int64) {
	t, as := n.Op.Timing, c.StableName(n)
	was, known := c.emitted[as]
	switch {
	case n.Op.ReadsClock: // the old state's clock may have been ahead
		delete(c.emitted, as)
	case n.Op.Corrected != nil: // the old state may have had final windows
		delete(c.emitted, as)
		delete(c.ended, as)
	case t == nil || watermark == columnar.MaxTime:
	case watermark == columnar.MinTime:
		if known {
			c.emitted[as] = columnar.MinTime
		}
	default:
		if at := emittedUntil(t, watermark, columnar.MinTime); !known || t.FirstEnd(at) <= was {
			c.emitted[as] = at
		}
	}
}
