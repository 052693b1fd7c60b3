package committed

import (
	"cmp"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators/columnar"
)

// An operator can take over state whose windows have other boundaries, which is called another grid; see
// operators.Timing.FormerLayout. All tasks, and all that send them rows, must change grids at the same event time, also
// in every later run. So the first epoch records the latest event time in the former state, and later epochs repeat that
// time.

// loadFormerGrids passes to each operator the latest event time in its former state.
func (ops *OperatorProgress) loadFormerGrids(log *Recorded) {
	ops.formerGrids = map[string]int64{}
	for _, f := range ops.plan.Stages {
		n := f.Head
		if n.Op.Timing == nil || n.Op.Timing.FormerLayout == nil {
			continue
		}
		latest := ops.formerReach(n, &log.Epoch)
		n.Op.Timing.KeepFormer(latest)
		if latest != columnar.MinTime {
			ops.formerGrids[ops.names.Of(n)] = latest
		}
	}
}

// HasFormerGrid reports whether an operator's earlier windows lie on another grid.
func (ops *OperatorProgress) HasFormerGrid(n *dsl.Node) bool {
	_, has := ops.formerGrids[ops.names.Of(n)]
	return has
}

// DropFormerGrid puts all windows of an operator with a former grid on its present grid. The next epoch must replace the
// operator's state.
func (ops *OperatorProgress) DropFormerGrid(n *dsl.Node) {
	delete(ops.formerGrids, ops.names.Of(n))
	n.Op.Timing.KeepFormer(columnar.MinTime)
}

// formerReach returns the latest event time that an operator has processed under its former state layout, or MinTime.
func (ops *OperatorProgress) formerReach(n *dsl.Node, last *Record) int64 {
	as := ops.names.Of(n)
	had := func(layout statelayout.Layout) bool {
		for version := cmp.Or(n.Op.OldestState, n.Op.StateVersion); version <= n.Op.StateVersion; version++ {
			if last.Layouts[as] == layoutHash(version, layout) {
				return true
			}
		}
		return false
	}
	if latest, recorded := last.FormerGrids[as]; recorded && had(n.Op.StateLayout) {
		return latest
	}
	if had(*n.Op.Timing.FormerLayout) {
		return ops.positions.latestEventTime(n, last)
	}
	return columnar.MinTime
}
