package committed

import (
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// OperatorProgress holds how far each keyed operator has come in event time, and which steps it has left.
//
// A watermark does not determine which results were emitted: a new input file lowers it, and a new pipeline version
// changes the windows or their lateness. So epochs record in Record.Emitted the earliest event time that each operator
// still accepts. That time never falls, unless the state is replaced.
//
// Some operators record another time. An operator that dates a table's changes records the latest time of these changes.
// An operator that forgets the final windows of its tables records MinTime, which only means that its state may lack some
// windows.
type OperatorProgress struct {
	plan      *plan.Plan
	names     *Names
	positions *Positions

	formerGrids map[string]int64 // the latest event time in each operator's windows of a former grid, by stable name
	operatorCommit
}

// operatorCommit is the part of OperatorProgress that an Outcome copies, and that its commit replaces. The keys are stable
// names.
type operatorCommit struct {
	emitted    map[string]int64 // the earliest event time that each operator still accepts
	ended      map[string]bool  // the operators whose input has ended while other input goes on
	Unfinished map[string]Unfinished
	EndFlush   bool // an end-of-input flush has committed a part of its results
}

// load restores the progress of the operators whose state is not dropped.
func (ops *OperatorProgress) load(log *Recorded) {
	last, names := &log.Epoch, ops.names.StableNames
	ops.emitted, ops.ended = owned(last.Emitted, names, dsl.Operator), owned(last.Ended, names, dsl.Operator)
	ops.Unfinished, ops.EndFlush = owned(last.Unfinished, names, dsl.Operator), last.EndFlush && ops.plan.Graph.Bounded()
	ops.loadFormerGrids(log)
}

func (ops *OperatorProgress) rename(to renames) {
	ops.emitted, ops.ended = renamed(to, ops.emitted), renamed(to, ops.ended)
	ops.Unfinished, ops.formerGrids = renamed(to, ops.Unfinished), renamed(to, ops.formerGrids)
}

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
func (ops *OperatorProgress) EmittedBy(n *dsl.Node) (at int64, known bool) {
	if plan.DropsFinalWindows(n) {
		return ops.EmittedByWindows(n)
	}
	at, known = ops.emitted[ops.names.Of(n)]
	return at, known
}

// EmittedByWindows returns EmittedBy of the slowest windowed aggregate upstream of an operator with dsl.ByWindow.
func (ops *OperatorProgress) EmittedByWindows(n *dsl.Node) (at int64, known bool) {
	least, highest := columnar.MaxTime, columnar.MinTime
	for _, w := range n.ByWindow.Windows {
		at, known := ops.EmittedBy(w)
		if known {
			highest = max(highest, at)
		}
		switch {
		case ops.HasEnded(w):
		case known:
			least = min(least, at)
		default:
			return 0, false
		}
	}
	return min(least, highest), true
}

// HasForgotten reports whether the state of an operator that reads tables may lack their final windows.
func (ops *OperatorProgress) HasForgotten(n *dsl.Node) bool {
	at, known := ops.emitted[ops.names.Of(n)]
	return known && at == columnar.MinTime && n.Op.Timing == nil && plan.ReadsOnlyTables(n)
}

// recordForgottenWindows sets what HasForgotten reports for an operator whose state a backfill has just computed.
func (ops *OperatorProgress) recordForgottenWindows(n *dsl.Node) {
	as := ops.names.Of(n)
	if plan.DropsFinalWindows(n) {
		ops.emitted = merged(ops.emitted, map[string]int64{as: columnar.MinTime})
	} else if ops.HasForgotten(n) {
		delete(ops.emitted, as)
	}
}

// emittedAfter returns what ops.emitted becomes if an epoch with these watermarks commits. It leaves ops.emitted unchanged:
// if the epoch aborts, its rows are read again and must not be late.
func (ops *OperatorProgress) emittedAfter(watermarks map[*dsl.Node]int64) map[string]int64 {
	emitted := merged(ops.emitted, nil)
	for n, watermark := range watermarks {
		if watermark == columnar.MinTime || watermark == columnar.MaxTime {
			continue // nothing was emitted, or only provisional results
		}
		as := ops.names.Of(n)
		was, known := ops.emitted[as]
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
func (ops *OperatorProgress) HasEnded(n *dsl.Node) bool { return ops.ended[ops.names.Of(n)] }

// endedAfter returns what ops.ended becomes if an epoch commits.
func (ops *OperatorProgress) endedAfter(watermarks map[*dsl.Node]int64) map[string]bool {
	ended := merged(ops.ended, nil)
	for n, watermark := range watermarks {
		if watermark == columnar.MaxTime && n.Op.Timing != nil && !ops.plan.Graph.Bounded() {
			ended[ops.names.Of(n)] = true
		} else if watermark != columnar.MinTime {
			delete(ended, ops.names.Of(n))
		}
	}
	return ended
}

// Backfilled makes the next epoch record the watermark up to which a backfill has computed an operator's state. If the
// old state had come further, the windows in between are open again, and must accept the rows that upstream operators
// still hold.
func (ops *OperatorProgress) Backfilled(n *dsl.Node, watermark int64) {
	t, as := n.Op.Timing, ops.names.Of(n)
	was, known := ops.emitted[as]
	switch {
	case n.Op.ReadsClock: // the old state's clock may have been ahead
		delete(ops.emitted, as)
	case n.Op.Corrected != nil: // the old state may have had final windows
		delete(ops.emitted, as)
		delete(ops.ended, as)
	case t == nil || watermark == columnar.MaxTime:
	case watermark == columnar.MinTime:
		if known {
			ops.emitted[as] = columnar.MinTime
		}
	default:
		if at := emittedUntil(t, watermark, columnar.MinTime); !known || t.FirstEnd(at) <= was {
			ops.emitted[as] = at
		}
	}
}
