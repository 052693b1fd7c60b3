package committed

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// A watermark does not determine which results were emitted: a new file lowers it, and a new pipeline version
// changes the windows or their lateness. So epochs record the earliest event time that each operator still accepts.
// It never falls, unless the state is replaced. For an operator that dates a table's changes, it is their latest time.
// For one that forgets the final windows of its tables it is MinTime, and only says that the state may lack some.

// emittedUntil returns that time for a watermark. was is its result for an earlier watermark.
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

// EmittedBy returns the earliest event time that a keyed operator still accepts, if it is known. For one whose keys
// expire, and which accepts any, it is the watermark. For one that reads the clock it is its time.
func (c *Epoch) EmittedBy(n *dsl.Node) (at int64, known bool) {
	if plan.Forgets(n) {
		return c.EmittedByWindows(n)
	}
	at, known = c.emitted[c.StableName(n)]
	return at, known
}

// EmittedByWindows is EmittedBy for the slowest aggregate before an operator with dsl.ByWindow.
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

// recordForgottenWindows sets HasForgotten for state that a backfill has computed.
func (c *Epoch) recordForgottenWindows(n *dsl.Node) {
	as := c.StableName(n)
	if plan.Forgets(n) {
		c.emitted = merged(c.emitted, map[string]int64{as: columnar.MinTime})
	} else if c.HasForgotten(n) {
		delete(c.emitted, as)
	}
}

// emittedAfter returns what c.emitted becomes if an epoch commits. The rows of one that aborts are read again,
// and must not be late then.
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
		case plan.Forgets(n):
			emitted[as] = columnar.MinTime
		case n.Op.Timing != nil:
			emitted[as] = emittedUntil(n.Op.Timing, watermark, was)
		case plan.DatesChanges(n), n.Op.Expires, n.Op.ReadsClock:
			emitted[as] = max(was, watermark)
		}
	}
	return emitted
}

// HasEnded reports whether an operator has emitted all of its results for good, whatever EmittedBy says. That
// happens behind files that have ended in a pipeline whose other input does not.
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

// Backfilled makes the next epoch record how far a backfill has brought an operator whose state it has computed. If
// that is not as far as the old state was, the rest is open again, and must accept the rows that are held upstream.
func (c *Epoch) Backfilled(n *dsl.Node, watermark int64) {
	t, as := n.Op.Timing, c.StableName(n)
	was, known := c.emitted[as]
	switch {
	case n.Op.ReadsClock: // the old state's clock may have been ahead
		delete(c.emitted, as)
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
