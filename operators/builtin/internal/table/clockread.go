package table

import (
	"cmp"
	"strings"

	"github.com/millrace/millrace/internal/stored"
	"github.com/millrace/millrace/operators"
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
	return LeastKeys(partition, from, limit, f.store.rows)
}

// scan emits the shown rows of a span. With asInput it emits all, with their hashes in place of their IDs.
func (f *clockFilter) scan(span statestore.Span, asInput bool, out operators.Output) error {
	f.out.Trace = nil
	return EachPage(f.store.rows.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			r := judgedAt(page, s)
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

// StoredRows implements stored.Lister. With it, the rows of a stream outlast an edit even if their input is gone.
func (f *clockFilter) StoredRows(layout statestore.StateLayout, _ int) *stored.Rows {
	groups := stored.Groups(layout.Text)
	if !f.ofStream || !strings.HasPrefix(layout.Text, clockStreamPrefix) || layout.Version != tableStateVersion || len(groups) == 0 {
		return nil
	}
	old := *f.clockPlan
	if old.output = stored.Schema(groups[0], f.output); old.output == nil {
		return nil
	}
	return &stored.Rows{Kind: stored.Winners, Schema: old.output, List: func(v *statestore.View, out operators.Output) error {
		was := newClockFilter(&old)
		if err := was.Open(&operators.Context{State: v}); err != nil {
			return err
		}
		return was.scan(AllKeys, true, out)
	}}
}
