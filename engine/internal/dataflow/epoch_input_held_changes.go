package dataflow

import (
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/engine/internal/plan"
)

// heldRowBytes is about what an operator needs to hold a change, besides its values.
const heldRowBytes = 192

// heldChanges estimates the memory that an epoch's input costs the operators that read tables. Those operators get all of the
// epoch's changes at its barrier, when nothing can be evicted, and consolidate them in memory outside the budget.
//
// At first the estimate assumes that every row reaches each input of those operators. That would keep epochs needlessly short
// behind a filter or an aggregate, so the estimate then approaches what has really arrived, at most halving in each epoch. The
// zero value has no limit.
type heldChanges struct {
	limit  int64           // bytes: an eighth of the buffer memory, but at least 2 MiB
	nodes  []*monitor.Node // the operators that read tables
	inputs float64         // how many inputs those operators have in all
	perRow float64         // changes held for each row that is read

	arrived  int64 // the rows that the operators had received when the last barrier began
	flushing int64 // the rows that were read for that barrier
}

func newHeldChanges(env Env) heldChanges {
	h := heldChanges{limit: max(env.State.BufferMemory()/8, 2<<20)}
	for _, stage := range env.Plan.Stages {
		if n := stage.Head; plan.ReadsOnlyTables(n) || n.Op.FollowsTables {
			h.nodes, h.inputs = append(h.nodes, env.Progress.Node(n)), h.inputs+float64(len(n.Inputs))
		}
	}
	h.perRow = h.inputs
	return h
}

// exceeded reports whether that much input is too much for one epoch.
func (h *heldChanges) exceeded(bytes, rows int64) bool {
	return h.perRow*float64(bytes+heldRowBytes*rows) > float64(h.limit)
}

// after returns the estimate for the next epoch. It is called when the barrier of an epoch begins, with that epoch's rows.
func (h *heldChanges) after(rows int64) heldChanges {
	next := *h
	next.arrived, next.flushing = 0, rows
	for _, n := range h.nodes {
		next.arrived += n.In.Load()
	}
	if h.flushing > 0 {
		next.perRow = min(max(float64(next.arrived-h.arrived)/float64(h.flushing), h.perRow/2), h.inputs)
	}
	return next
}
