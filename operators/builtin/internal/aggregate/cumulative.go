package aggregate

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// cumulative implements cumulative windows, with one pane per step. When a step is final,
// its pane is merged into the window's running totals and all keys are emitted. Each row
// and each key of a pane is therefore looked up once.
type cumulative struct {
	view *statestore.View
	windowState
	sums    windowTables           // running totals per window
	reached map[int64]*lastEmitted // the last step emitted, per window in sums
	pairs   aggfunc.Merge
}

func (c *cumulative) open(v *statestore.View) error {
	c.reached = map[int64]*lastEmitted{}
	if err := c.sums.open(v, rowSpace, c.compute); err != nil {
		return err
	}
	for _, whole := range c.sums.rows.Namespaces(nil) {
		c.reached[whole] = &lastEmitted{}
		if err := c.reached[whole].open(v, whole); err != nil {
			return err
		}
	}
	c.view = v
	return nil
}

// next returns the first step not yet emitted; a key appears in all later steps of its window. The
// first pane may precede the open windows, because a later run can find a file with older data.
func (c *cumulative) next() (label int64, found bool) {
	pane, found := c.panes.rows.First()
	whole, open := c.sums.rows.First()
	if !open || found && c.windows.Grid.At(pane-1).Label < whole {
		return pane, found
	}
	// New zone data can end the window before the last step that was emitted.
	return min(c.windows.At(c.reached[whole].label).Label, c.windows.Grid.End(whole)), true
}

// advance emits the steps that are final at a watermark.
func (c *cumulative) advance(watermark int64, out operators.Output, emitter *resultEmitter) error {
	for {
		label, found := c.next()
		if !found || !c.windows.Due(label, watermark) {
			break
		}
		whole := c.windows.Grid.At(label - 1)
		if c.reached[whole.Label] == nil {
			c.reached[whole.Label] = &lastEmitted{view: c.view, ns: whole.Label, saved: columnar.MinTime}
		}
		if err := c.merge(whole.Label, label); err != nil {
			return err
		}
		if err := emitter.emit(c.pairs.Into.Table, label, c.accs, out); err != nil {
			return err
		}
		if c.reached[whole.Label].label = label; label < whole.End {
			continue
		}
		c.sums.drop(whole.Label)
		delete(c.reached, whole.Label)
		if err := c.view.Drop(whole.Label); err != nil {
			return err
		}
	}
	for _, r := range c.reached {
		if err := r.save(); err != nil {
			return err
		}
	}
	return nil
}

// merge merges the panes up to a step into their window.
func (c *cumulative) merge(whole, label int64) error {
	m := &c.pairs
	c.sums.at(whole, &m.Into)
	for {
		pane, found := c.panes.rows.First()
		if !found || pane > label {
			return nil
		}
		c.panes.at(pane, &m.From)
		m.Src = m.From.Table.Slots(m.Src[:0])
		if err := m.Locate(); err != nil {
			return err
		}
		if err := c.compute.merge(c.accs, m); err != nil {
			return err
		}
		c.panes.drop(pane)
	}
}
