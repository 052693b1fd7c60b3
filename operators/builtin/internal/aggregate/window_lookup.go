package aggregate

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// This file answers look-ups of a key's open windows.

// ListKeys implements operators.KeyReader.
func (a *aggregate) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, a.groupTables()...)
}

// groupTables returns the families that have a row per key.
func (a *aggregate) groupTables() []*statestore.Tables {
	switch s := a.strategy.(type) {
	case *hopping:
		return []*statestore.Tables{a.panes.rows, s.wholeWindows.rows}
	case *cumulative:
		return []*statestore.Tables{a.panes.rows, s.sums.rows}
	case *filling:
		return []*statestore.Tables{a.panes.rows, s.carried}
	}
	return []*statestore.Tables{a.panes.rows}
}

// ReadKey implements operators.KeyReader.
//
// Each kind of window computes results from panes in its own way, and can be half-way through closing a window. A
// second implementation for look-ups would have to agree with each of them. So ReadKey copies the key's state, and lets
// another instance of the operator close the windows of the copy.
func (a *aggregate) ReadKey(partition int32, key []byte, out operators.Output) error {
	excerpt, results := a.closing.view.Excerpt(partition), &openResults{Output: out}
	closer, err := a.newCloser(results)
	if err != nil {
		return err
	}
	defer closer.Close()
	if err = a.copyKey(excerpt, partition, key); err == nil {
		err = closer.Open(&operators.Context{State: excerpt.View})
	}
	if err == nil {
		err = closer.closeOpen(results)
	}
	if errors.Is(err, statestore.ErrMemory) {
		return fmt.Errorf("%w: a look-up holds the key's open windows in memory, and their distinct values exceed 128 MiB; use approx_count_distinct", statestore.ErrMemory)
	}
	return err
}

// newCloser returns an instance like a that emits only when windows close.
func (a *aggregate) newCloser(results *openResults) (closer *aggregate, err error) {
	schema := a.emitter.schema
	if a.early != nil || a.emitter.final {
		results.early = schema
		if schema, err = columnar.NewSchema(schema.Columns[:len(schema.Columns)-1]...); err != nil {
			return nil, err
		}
	}
	var f *fill
	if s, ok := a.strategy.(*filling); ok {
		f = s.fill
	}
	return newAggregate(schema, a.emitter.keys, a.windows, f, a.compute, ""), nil
}

// copyKey copies all that the closing of a key's windows reads.
func (a *aggregate) copyKey(e *statestore.Excerpt, partition int32, key []byte) error {
	err := e.CopyValues(closingSpace)
	for _, family := range a.groupTables() {
		err = errors.Join(err, copyTables(family, key, e.CopyKey))
	}
	// Only windows that are merged from panes count their elements again.
	if a.windows.Panes > 1 || a.windows.Steps != nil || a.windows.Gap > 0 {
		for _, family := range a.panes.elements {
			err = errors.Join(err, copyTables(family, key, e.CopyPrefixed))
		}
	}
	switch s := a.strategy.(type) {
	case *hopping:
		for _, family := range s.wholeWindows.elements {
			err = errors.Join(err, copyTables(family, key, e.CopyPrefixed))
		}
		return errors.Join(err, e.CopyValues(s.closed.ns))
	case *cumulative:
		return errors.Join(err, s.copyTotals(e, partition, key))
	}
	return err
}

func copyTables(family *statestore.Tables, key []byte, copyRows func(*statestore.Table, []byte) error) error {
	for _, label := range family.Namespaces(nil) {
		if err := copyRows(family.Lookup(label), key); err != nil {
			return err
		}
	}
	return nil
}

// copyTotals copies the progress of the open windows. From their running totals it copies only the key's elements that
// also occur in a pane. The other elements are counted already, and can be very many.
func (c *cumulative) copyTotals(e *statestore.Excerpt, partition int32, key []byte) error {
	for whole := range c.reached {
		if err := e.CopyValues(whole); err != nil {
			return err
		}
	}
	var element []byte
	for i, family := range c.panes.elements {
		for _, pane := range family.Namespaces(nil) {
			counted := c.sums.elements[i].Lookup(c.windows.Grid.At(pane - 1).Label)
			err := table.EachPage(family.Lookup(pane), statestore.Prefixed(partition, key), func(page *statestore.Table, slots []statestore.Slot) (err error) {
				for _, s := range slots {
					element = page.Key(element[:0], s)
					err = errors.Join(err, e.CopyKey(counted, element))
				}
				return err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// closeOpen closes the open windows of the only key in state.
//
// Cumulative windows and `fill` would repeat the key's last result far into the future. So closeOpen stops at the key's
// last pane, or after one result if that pane has already closed.
func (a *aggregate) closeOpen(out *openResults) error {
	var next func() (label int64, found bool)
	switch s := a.strategy.(type) {
	case *filling:
		next = s.next
	case *cumulative:
		next = func() (int64, bool) { label, _, found := s.next(); return label, found }
	default:
		return a.closeUpTo(columnar.MaxTime, out)
	}
	for label, found := next(); found; label, found = next() {
		if _, panes := a.panes.rows.First(); !panes && out.any {
			break
		}
		if err := a.closeUpTo(a.windows.End(label)+a.windows.Lateness, out); err != nil {
			return err
		}
	}
	return nil
}

func (a *aggregate) closeUpTo(watermark int64, out operators.Output) error {
	for {
		if err := a.Watermark(watermark, out); !errors.Is(err, operators.ErrUnfinished) {
			return err
		}
	}
}

// openResults passes on the results of windows that were closed for a look-up.
type openResults struct {
	operators.Output
	early *columnar.Schema // the schema with finalColumn, if the aggregate has early results; else nil
	any   bool
}

func (o *openResults) Emit(b *columnar.Batch) error {
	o.any = true
	if o.early == nil {
		return o.Output.Emit(b)
	}
	final := columnar.NewConstant(columnar.Type{Kind: columnar.Bool}, (*columnar.Buffer).AppendZero)
	return o.Output.Emit(&columnar.Batch{Schema: o.early, Cols: append(slices.Clip(b.Cols), final.Array(b.Rows)), Rows: b.Rows, Sel: b.Sel})
}

// RowError drops a failed result, since further rows of the open window may still make it succeed.
func (*openResults) RowError(*columnar.Batch, int32, error) {}
