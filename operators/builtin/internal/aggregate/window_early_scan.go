package aggregate

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// ScanOpenWindows implements operator.WindowTable. It reads each row from the source that the row's retraction will
// use. So, unlike ReadKey, it needs no copy of a key's state.
func (a *aggregate) ScanOpenWindows(out operators.Output) error {
	switch e := a.strategy.(type) {
	case *earlySessions:
		return e.scanEmitted(out)
	case *earlyTumbling:
		for _, label := range e.panes.rows.Namespaces(nil) {
			if err := e.scanWindow(label, out); err != nil {
				return err
			}
		}
		return e.scanEmitted(out)
	}
	return nil
}

// scanEmitted emits the rows that are stored for their retraction.
func (e *early) scanEmitted(out operators.Output) (err error) {
	const first = 8 // the bytes that follow a group's key
	for _, p := range e.emitted.Partitions() {
		failed := e.emitted.Scan(p, emittedSpace, nil, nil, func(key, text []byte) bool {
			if len(key) == first || key[0] != markTag {
				err = cmp.Or(e.out.Insert(len(text), out), columnar.DecodeKey(key[:len(key)-first], e.oldKeys), columnar.DecodeKey(text, e.oldOthers))
			}
			return err == nil
		})
		if err = cmp.Or(err, failed); err != nil {
			return err
		}
	}
	return e.out.Flush(out)
}

// scanWindow emits the results of the keys that store no emitted rows. A result that fails is no row of the table.
func (e *earlyTumbling) scanWindow(label int64, out operators.Output) error {
	sources := e.sourcesOf(label)
	start, end := e.windows.Bounds(label)
	var open []statestore.Slot
	return table.EachPage(e.panes.rows.At(label), table.AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
		for some := range slices.Chunk(slots, verb.ResultBatch/2) { // half a batch, so that add does not flush
			open = slices.DeleteFunc(append(open[:0], some...), func(s statestore.Slot) bool {
				return sources[page.Partition(s)] != fromUndo || e.closing.bookmarks[label] != nil && e.closing.visited(label, 0, page, s)
			})
			if err := e.add(page, earlyResult{first: start, last: start}, end, out, open...); err != nil {
				return err
			}
			if err := e.emitPending(out); err != nil {
				return err
			}
		}
		return nil
	})
}

// emitPending emits the pending results that have not failed, and retracts nothing.
func (e *earlyTumbling) emitPending(out operators.Output) error {
	defer e.reset()
	e.wrap()
	e.keyRows = e.keyRows[:0]
	for i, r := range e.pending {
		if r.cause == nil {
			e.keyRows = append(e.keyRows, int32(i))
		}
	}
	if len(e.keyRows) == 0 {
		return nil
	}
	return out.Emit(e.now.Select(e.keyRows))
}
