package dataflow

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// This file handles a lookup whose stream also feeds its table. Without care, a row would overtake the change that it makes to
// the table: tables change at barriers, after any steps, and among several shards an epoch later for each keyed operator. So:
//
//  1. All stream rows wait in the lookup's state, and are joined at a barrier, after the table's changes.
//  2. In one shard that is the first barrier at which no operator on the table's path has steps left. Until then the lookup has
//     steps left too, so no source is read, and a restart joins the rows before it reads.
//  3. Among several shards, rows wait one epoch without steps for each keyed operator on that path. Sources are read meanwhile,
//     so the rows of several epochs wait. While any do, the shards keep committing, and do not end their layout.
//  4. The count of those epochs is not stored. A shard that restarts with waiting rows sends exchange.Recounting, and every
//     lookup counts again from the start, since the counts further downstream include this lookup's.
//  5. The watermark, and the news that the stream is loaded, are passed on after the rows that came before them.

// streamPosition is how far the input of a lookup's task had come at a barrier.
type streamPosition struct {
	end       int64 // see operator.RowHolder.HeldRows
	watermark int64
	loaded    bool
	asOf      int64 // see inputTimes
}

// ownTable decides when the task of a lookup that feeds its own table joins its rows. It is nil in other tasks.
type ownTable struct {
	holder operator.RowHolder
	path   []*task // the tasks on the table's path, for rule 2; nil among several shards
	// waited holds at index i the latest position that has waited i epochs. The last element has waited long enough.
	waited []streamPosition
	due    streamPosition // the rows up to this position can be joined
	joined int64          // the end of the last JoinHeld
}

// newOwnTable returns nil unless a source feeds both inputs of the task's operator, which is not open yet.
func (b *Builder) newOwnTable(t *task) *ownTable {
	holder, holds := t.op.(operator.RowHolder)
	path, shared := b.env.Plan.OwnTablePath(t.node)
	if !holds || !shared {
		return nil
	}
	holder.HoldRows()
	start := streamPosition{end: columnar.MinTime, watermark: columnar.MinTime}
	o := &ownTable{holder: holder, waited: slices.Repeat([]streamPosition{start}, 1+b.ownTableEpochs(t.node)), due: start, joined: start.end}
	if b.link == nil {
		for _, n := range path.Operators {
			o.path = append(o.path, b.stages[n].tasks...)
		}
	}
	return o
}

// ownTableEpochs returns for how many epochs without steps rule 3 keeps rows in an operator.
func (b *Builder) ownTableEpochs(n *dsl.Node) int {
	if b.link == nil {
		return 0
	}
	path, _ := b.env.Plan.OwnTablePath(n)
	return path.Epochs
}

// joinDueRows joins, at a barrier, the rows whose changes have reached the table.
func (t *task) joinDueRows(e *Epoch) error {
	o := t.ownTable
	if o == nil {
		return nil
	}
	end, waiting := o.holder.HeldRows()
	now := streamPosition{end: end, watermark: t.min.min, loaded: len(t.load.unloaded) == 0, asOf: e.input.of(t.node)}
	o.count(now, e.heard)
	if t.load.awaiting {
		return nil
	}
	// The tasks in path have sent their barriers, and do nothing until the epoch has committed, so their steps can be read.
	t.steps.behind = waiting && slices.ContainsFunc(o.path, func(before *task) bool { return before.steps.unfinished })
	if !t.steps.behind {
		o.due = o.waited[len(o.waited)-1]
	}
	if err := t.catchUp(); err != nil {
		return err
	}
	if _, waiting := o.holder.HeldRows(); waiting {
		return nil
	}
	o.due = now // a watermark waits only for rows
	o.beginCount()
	return t.catchUp()
}

// count adds the position at a barrier, and ages the earlier positions. heard holds the flags that the shards have sent in the
// epoch before.
func (o *ownTable) count(now streamPosition, heard exchange.Flags) {
	switch {
	case heard&exchange.Recounting != 0:
		o.beginCount()
	case heard&exchange.Unfinished == 0:
		copy(o.waited[1:], o.waited)
	}
	o.waited[0] = now
}

// beginCount restarts the wait of all rows that are not due yet.
func (o *ownTable) beginCount() {
	for i := range o.waited {
		o.waited[i] = o.due
	}
}

// rowsDue reports whether JoinHeld must be called.
func (o *ownTable) rowsDue() bool { return o != nil && o.due.end > o.joined }

// watermark returns the highest watermark that the operator may get.
func (o *ownTable) watermark() int64 {
	if o == nil {
		return columnar.MaxTime
	}
	return o.due.watermark
}

// loaded reports whether the task may report that it is loaded, once it has no steps left.
func (o *ownTable) loaded() bool { return o == nil || o.due.loaded }

// awaitsEpochs reports whether the task has rows that further epochs will join, even without input.
func (t *task) awaitsEpochs() bool {
	if t.ownTable == nil || t.load.awaiting {
		return false
	}
	_, waiting := t.ownTable.holder.HeldRows()
	return waiting
}
