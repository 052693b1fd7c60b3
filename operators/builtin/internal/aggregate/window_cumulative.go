package aggregate

import (
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// cumulative implements cumulative windows, with one pane per step. A step is here the interval at which the window
// emits. When a step is final, its pane is merged into the window's running totals and all keys are emitted. Each row
// and each key of a pane is therefore looked up once.
//
// The phases of closing a step are to merge the pane's groups, to merge its elements function by
// function, and to emit. A state partition that has totals also has a record in reached.
type cumulative struct {
	view *statestore.View
	windowState
	sums     windowTables           // running totals per window
	reached  map[int64]*lastEmitted // the last step emitted, per window in sums
	distinct []*aggfunc.Distinct
	others   []aggfunc.Accumulator // accs, with nil in place of the distinct counts
	pairs    aggfunc.Merge
}

func (c *cumulative) open(v *statestore.View) (err error) {
	c.view, c.reached = v, map[int64]*lastEmitted{}
	c.distinct, c.others = splitDistinct(c.accs)
	if err := c.sums.open(v.Paged, rowSpace, c.compute); err != nil {
		return err
	}
	for _, whole := range c.sums.rows.Namespaces(nil) {
		if c.reached[whole], err = openLastEmitted(v, whole); err != nil {
			return err
		}
	}
	return nil
}

// next returns the first step not yet emitted; a key appears in all later steps of its window.
//
// A later run can find a file with older data. The first pane may then precede the open windows, or be
// stale: its own step has been emitted, so it only joins the totals.
func (c *cumulative) next() (label int64, stale, found bool) {
	pane, found := c.panes.rows.First()
	whole, open := c.sums.rows.First()
	if !open || found && c.windows.Grid.At(pane-1).Label < whole {
		return pane, false, found
	}
	// New zone data can end the window before the last step that was emitted.
	label, reached := c.windows.Grid.End(whole), c.reached[whole]
	if last := reached.lowestKnown(); last != columnar.MinTime {
		label = min(label, c.windows.At(last).Label)
	}
	if found && pane < label {
		return pane, reached.lowest != columnar.MinTime, true
	}
	return label, false, true
}

// advance emits the steps that are final at a watermark.
func (c *cumulative) advance(watermark int64, out operators.Output, emitter *resultEmitter) error {
	stale := false
	err := c.closeDue(watermark, func() (label int64, found bool) {
		label, stale, found = c.next()
		return label, found
	}, func(label int64) error {
		if stale {
			return c.merge(c.windows.Grid.At(label-1).Label, label)
		}
		return c.close(label, out, emitter)
	})
	for _, r := range c.reached {
		if err := r.save(); err != nil {
			return err
		}
	}
	return err
}

// close emits a step, and drops its window if it is the last one.
func (c *cumulative) close(label int64, out operators.Output, emitter *resultEmitter) error {
	whole := c.windows.Grid.At(label - 1)
	if c.reached[whole.Label] == nil {
		c.reached[whole.Label] = newLastEmitted(c.view, whole.Label)
	}
	reached, last := c.reached[whole.Label], label >= whole.End
	reached.reach(label - 1)
	if err := c.merge(whole.Label, label); err != nil {
		return err
	}
	err := c.closing.walk(label, uint8(1+len(c.distinct)), c.sums.rows.Lookup(whole.Label), func(t *statestore.Table, slots []statestore.Slot) error {
		if !last && reached.highest >= label {
			slots = slices.DeleteFunc(slots, func(s statestore.Slot) bool { return reached.has(t.Partition(s), label) })
		}
		return emitter.emit(t, label, slots, c.results, out)
	})
	if err != nil {
		return err
	}
	reached.reach(label)
	if !last {
		return nil
	}
	c.sums.drop(whole.Label)
	delete(c.reached, whole.Label)
	return c.view.Drop(whole.Label)
}

// merge merges a pane into its window.
func (c *cumulative) merge(whole, pane int64) error {
	m := &c.pairs
	c.sums.at(whole, &m.Into)
	err := c.closing.walkAnyOrder(pane, 0, c.panes.rows.Lookup(pane), func(t *statestore.Table, slots []statestore.Slot) error {
		m.From.Table, m.Src = t, slots
		if err := m.Locate(); err != nil {
			return err
		}
		return c.compute.merge(c.others, m)
	})
	if err != nil {
		return err
	}
	for i, d := range c.distinct {
		err := c.closing.walkAnyOrder(pane, uint8(1+i), c.panes.elements[i].Lookup(pane), func(t *statestore.Table, slots []statestore.Slot) error {
			return d.MergeElements(&m.Into, t, slots)
		})
		if err != nil {
			return err
		}
	}
	c.panes.drop(pane)
	return nil
}
