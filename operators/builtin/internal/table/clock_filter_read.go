package table

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// ScanTable implements operators.TableScanner.
func (f *clockFilter) ScanTable(out operators.Output) error { return f.scan(AllKeys, false, out) }

// ReadKey implements operators.KeyReader.
func (f *clockFilter) ReadKey(partition int32, key []byte, out operators.Output) error {
	return f.scan(OneKey(partition, key), false, out)
}

// ListKeys implements operators.KeyReader.
func (f *clockFilter) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, f.store.rows)
}

// scan emits the shown rows of a span. With asInput it emits all stored rows as the filter received them, with their
// hashes in place of their IDs.
func (f *clockFilter) scan(span statestore.Span, asInput bool, out operators.Output) error {
	f.out.Trace = nil
	return EachPage(f.store.rows.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			r := statusRowAt(page, s)
			f.key = page.Key(f.key[:0], s)
			if asInput {
				f.key, r.status = AppendID(f.key[:0], RowHash(r.columns())), shownBit
			}
			if err := cmp.Or(f.out.Reserve(1, out), f.emit(r, false)); err != nil {
				return err
			}
		}
		return f.out.Flush(out)
	})
}

// StoredRows implements operator.Lister. It lets the stored rows of a stream survive an edit, even if the source no
// longer has them.
func (f *clockFilter) StoredRows(layout statelayout.Stored, _ int) *operator.StoredRows {
	if !f.ofStream || !filtersStream(layout.Layout) || layout.Version != tableStateVersion {
		return nil
	}
	old := *f.clockPlan
	if old.output = layout.Input(0).Schema(f.output); old.output == nil {
		return nil
	}
	return &operator.StoredRows{Kind: operator.WinningRows, Schema: old.output, List: func(v *statestore.View, out operators.Output) error {
		was := newClockFilter(&old)
		if err := was.Open(&operators.Context{State: v}); err != nil {
			return err
		}
		return was.scan(AllKeys, true, out)
	}}
}

// Calls implements operator.ClockFilter.
func (f *clockFilter) Calls() []operator.Call { return f.calls }

// FirstKept implements operator.ClockFilter.
func (f *clockFilter) FirstKept(layout statelayout.Layout, now int64) map[string]int64 {
	bounds := f.bounds
	if !layout.Equal(f.layout) {
		bounds = f.boundsOf(layout)
	}
	kept := map[string]int64{}
	for _, b := range bounds {
		column, first := b.FirstKept(now)
		if was, has := kept[column]; column != "" && (!has || first > was) {
			kept[column] = first
		}
	}
	return kept
}

// filtersStream reports whether a layout is that of a clockFilter over a stream.
func filtersStream(l statelayout.Layout) bool {
	return l.Kind == statelayout.ClockFilter && !l.Input(0).Table
}

// boundsOf returns the bounds that make rows leave a filter over a stream with the given layout. It skips a bound that
// does not compile for the present input.
func (f *clockFilter) boundsOf(layout statelayout.Layout) (bounds []expr.ClockBound) {
	if !filtersStream(layout) {
		return nil
	}
	for _, b := range layout.Bounds {
		found, _, err := expr.CompileBounds(fmt.Sprintf("%s + (%d) <= %s", b.Clock, b.Shift, b.Value.Text), f.output, f.options)
		if err == nil && !b.Enters {
			bounds = append(bounds, found...)
		}
	}
	return bounds
}
