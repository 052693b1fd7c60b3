package dataflow

import (
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// A stream row must not overtake the changes that a lookup's table had before it, nor the change that the row itself makes to
// that table. So if the table's sources can be asked for their ends, or also feed the stream:
//
//  1. All stream rows wait in the lookup's state. They are joined at the first barrier at which the table has reached the
//     inquiry that they need; see epoch_inquiries.go. In one shard that is usually their own barrier, so they are never stored.
//  2. In one shard, a lookup that feeds its own table has steps left while an operator on that table's path has. So no source
//     is read, and a restart joins the rows before it reads.
//  3. While rows wait, epochs follow each other without input, and a layout does not end. That stops if the table stands
//     still while no source may be read. The rows then stay in state.
//  4. Once a row has waited for two seconds, the stream's sources pause, as they do while the table loads.
//  5. The watermark, and the news that the stream is loaded, are passed on after the rows that came before them.

// maxPositions bounds the barriers that a task tells apart while their rows wait. Further rows join those of the last.
const maxPositions = 64

// streamPosition is how far the input of a lookup's task had come at a barrier.
type streamPosition struct {
	end       int64 // see operator.RowHolder.HeldRows
	watermark int64
	loaded    bool
	asOf      int64 // see inputTimes
	reached   int64 // the inquiry that all inputs had reached

	// These belong to the barrier that has brought the last rows before end.
	needs int64 // the inquiry that the table must reach
	epoch uint64
	at    time.Time
}

// heldRows decides when the task of a lookup joins its rows. It is nil in other tasks, and in a lookup whose rows need not wait.
type heldRows struct {
	holder  operator.RowHolder
	path    []*task          // the tasks on the path of its own table, for rule 2; nil among several shards
	windows []*dsl.Node      // the final windows that take all its results, or nil
	waiting []streamPosition // oldest first
	due     streamPosition   // the rows up to this position can be joined
	joined  int64            // the end of the last JoinHeld

	stalls, maxStalls int  // the barriers since rows became due, and more than any change needs to reach the table
	pausesStream      bool // see rule 4
	usualEpochs       int  // see Builder.heldEpochs
	delaysWhole       bool // its rows can belong to a transaction that a sink takes whole
}

// newHeldRows returns nil unless the rows of the task's operator, which is not open yet, must wait.
func (b *Builder) newHeldRows(t *task, f *plan.Fragment) *heldRows {
	holder, holds := t.op.(operator.RowHolder)
	if !holds || !slices.Contains(b.inquiries.holders, t.node) {
		return nil
	}
	holder.HoldRows()
	start := streamPosition{end: columnar.MinTime, watermark: columnar.MinTime}
	h := &heldRows{holder: holder, due: start, joined: start.end, maxStalls: 2*len(b.env.Plan.Stages) + 4, usualEpochs: b.heldEpochs(t.node)}
	all := func(is func(*dsl.Node) bool) bool {
		return len(f.Sinks) == 0 && !slices.ContainsFunc(f.Keyed, func(n *dsl.Node) bool { return !is(n) })
	}
	if all(func(n *dsl.Node) bool { return n.Op.Corrected != nil }) {
		t.hasResults = &b.hasCorrections
	} else if all(plan.HasFinalFixedWindows) {
		h.windows = f.Keyed
	}
	streams, _ := b.env.Plan.LookupSources(t.node)
	h.delaysWhole = slices.ContainsFunc(b.env.Plan.Graph.Changefeeds(), func(feed dsl.Changefeed) bool {
		return len(feed.Sinks) > 0 && slices.ContainsFunc(feed.Members, func(n *dsl.Node) bool { return slices.Contains(streams, n) })
	})
	if path, own := b.env.Plan.OwnTablePath(t.node); own && b.link == nil {
		for _, n := range path.Operators {
			h.path = append(h.path, b.stages[n].tasks...)
		}
	}
	return h
}

// heldEpochs returns for how many epochs an operator usually keeps rows: among several shards, a table's change takes one for
// each keyed operator on its way, and an inquiry takes one more.
func (b *Builder) heldEpochs(n *dsl.Node) int {
	if b.link == nil {
		return 0
	}
	path, _ := b.env.Plan.OwnTablePath(n)
	if b.env.Plan.AwaitsOtherSources(n) {
		return path.Epochs + 1
	}
	return path.Epochs
}

// joinDueRows joins, at a barrier, the rows that the table has caught up with.
func (t *task) joinDueRows(e *Epoch) error {
	h := t.held
	if h == nil {
		return nil
	}
	end, waiting := h.holder.HeldRows()
	now := streamPosition{
		end: end, watermark: t.min.min, loaded: len(t.load.unloaded) == 0, asOf: e.input.of(t.node), reached: e.inquiry.ofInputs(t.node),
		needs: e.inquiry.neededBy(t.node), epoch: e.Number, at: time.Now(),
	}
	h.add(now)
	if t.load.awaiting {
		return nil
	}
	h.stalls++
	if e.heard&exchange.Unfinished != 0 {
		h.stalls = 0
	}
	// The tasks in path have sent their barriers, and do nothing until the epoch has committed, so their steps can be read.
	t.steps.behind = waiting && slices.ContainsFunc(h.path, func(before *task) bool { return before.steps.unfinished })
	if !t.steps.behind {
		h.release(e.inquiry.ofTable(t.node))
	}
	err := t.catchUp()
	if waiting = h.any(); !waiting {
		h.due, h.waiting = now, h.waiting[:0]
		h.stalls = 0
	}
	long := len(h.waiting) > 0 && time.Since(h.waiting[0].at) >= behindAfter
	t.load.lookup.change(h.pausesStream, long)
	h.pausesStream = long
	if err != nil || waiting {
		return err
	}
	return t.catchUp()
}

// add appends the position at a barrier.
func (h *heldRows) add(now streamPosition) {
	n := len(h.waiting)
	switch {
	case n > 0 && h.waiting[n-1].end == now.end:
		last := h.waiting[n-1]
		now.needs, now.epoch = last.needs, last.epoch
		now.at = last.at
		n--
	case n == maxPositions:
		n--
	}
	h.waiting = append(h.waiting[:n], now)
}

// release makes the rows due that need no later inquiry than the given one.
func (h *heldRows) release(reached int64) {
	for len(h.waiting) > 0 && h.waiting[0].needs <= reached {
		h.due = h.waiting[0]
		h.waiting = slices.Delete(h.waiting, 0, 1)
		h.stalls = 0
	}
}

// rowsDue reports whether JoinHeld must be called.
func (h *heldRows) rowsDue() bool { return h != nil && h.due.end > h.joined }

// watermark returns the highest watermark that the operator may get.
func (h *heldRows) watermark() int64 {
	if !h.any() {
		return columnar.MaxTime
	}
	return h.due.watermark
}

// any reports whether a row waits.
func (h *heldRows) any() bool {
	if h == nil {
		return false
	}
	_, waiting := h.holder.HeldRows()
	return waiting
}

// holdsDueRows reports whether a result may be waiting for the task's rows, or for the watermark behind them.
func (t *task) holdsDueRows() bool {
	if !t.held.any() {
		return false
	}
	passed := t.steps.watermark
	return t.held.windows == nil || passed == columnar.MinTime || slices.ContainsFunc(t.held.windows, func(n *dsl.Node) bool {
		timing := n.Op.Timing
		return t.min.min >= eventtime.Add(timing.FirstEnd(eventtime.Sub(passed, timing.Lateness)), timing.Lateness)
	})
}

// loaded reports whether the task may report that it is loaded, once it has no steps left.
func (h *heldRows) loaded() bool { return h == nil || h.due.loaded }

// HeldRows describes the rows that wait in lookups whose tables are loaded.
type HeldRows struct {
	Holding bool // some do
	Waiting bool // further epochs will join them, even without input
	Overdue bool // some have waited for more epochs than wholeEpochs counts
}

func (h HeldRows) or(o HeldRows) HeldRows {
	return HeldRows{h.Holding || o.Holding, h.Waiting || o.Waiting, h.Overdue || o.Overdue}
}

// reportHeldRows follows joinDueRows.
func (t *task) reportHeldRows(e *Epoch) HeldRows {
	h := t.held
	if t.load.awaiting || !h.any() {
		return HeldRows{}
	}
	halted := t.steps.pause.held() != nil || t.steps.throttle.held() != nil
	return HeldRows{
		Holding: true, Waiting: !halted || h.stalls <= h.maxStalls,
		Overdue: h.delaysWhole && len(h.waiting) > 0 && int(e.Number-h.waiting[0].epoch) >= h.usualEpochs,
	}
}
