package aggregate

import (
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// Silence leaves all computing to one ScanTable. The engine calls it if only the final table is needed.
func (o *over) Silence() { o.silent = true }

// ScanTable implements operators.TableScanner.
func (o *over) ScanTable(out operators.Output) error {
	if o.silent {
		return o.computeAll(o.load, out)
	}
	return o.scan(table.AllKeys, out)
}

// ReadKey implements operators.KeyReader.
func (o *over) ReadKey(partition int32, key []byte, out operators.Output) error {
	return o.scan(statestore.Prefixed(partition, key), out)
}

// ListKeys implements operators.KeyReader. It returns a key for each stored row, not for each value of `by`.
func (o *over) ListKeys(partition int32, from []byte, limit int) ([][]byte, error) {
	return verb.LeastKeys(partition, from, limit, o.rows)
}

// scan emits the stored results in a span.
func (o *over) scan(span statestore.Span, out operators.Output) error {
	o.out.Trace = nil
	return table.EachPage(o.rows.At(0), span, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			if page.Words()[s+overStatus] != wasEmitted {
				continue
			}
			if err := o.out.Reserve(1, out); err != nil {
				return err
			}
			o.key = page.Key(o.key[:0], s)
			e := overEntry{data: o.key, keySize: uint32(len(o.key)), id: page.Words()[s+overID]}
			if err := o.emit(&e, page.Blob(s, 0), false); err != nil {
				return err
			}
		}
		return o.out.Flush(out)
	})
}

// overLoader copies the rows that state has under a key to the last partition in memory.
type overLoader func(key []byte, page *statestore.Table, s statestore.Slot) error

// computeAll emits the results of all partitions, and drops the state.
func (o *over) computeAll(load overLoader, out operators.Output) error {
	for _, statePartition := range o.view.Partitions() {
		err := table.EachPage(o.rows.At(0), statestore.Span{Partition: statePartition}, func(page *statestore.Table, slots []statestore.Slot) error {
			return o.computePage(page, slots, load, out)
		})
		if err != nil {
			return err
		}
	}
	if err := o.withResults(o.emitAll, out); err != nil {
		return err
	}
	if err := o.out.Flush(out); err != nil {
		return err
	}
	o.rows.Drop(0)
	return nil
}

// computePage loads the next rows in key order. Before it begins a new partition, it emits the loaded partitions if
// they fill a batch.
func (o *over) computePage(page *statestore.Table, slots []statestore.Slot, load overLoader, out operators.Output) error {
	for _, s := range slots {
		o.key = page.Key(o.key[:0], s)
		begins := !o.loaded.continues(o.key)
		if begins && o.loaded.full() {
			if err := o.withResults(o.emitAll, out); err != nil {
				return err
			}
		}
		if begins {
			o.loaded.begin(page.Partition(s), o.key[:columnar.KeyLen(o.key, o.compute.key)])
		}
		if err := load(o.key, page, s); err != nil {
			return err
		}
	}
	return nil
}

// emitAll emits the partitions in memory, each in its order.
func (o *over) emitAll(out operators.Output) error {
	for _, row := range o.results.order {
		if err := o.out.Reserve(1, out); err != nil {
			return err
		}
		if err := o.emitPresent(int(row.entry), out); err != nil {
			return err
		}
	}
	return nil
}

// StoredRows implements operator.Lister.
func (o *over) StoredRows(layout statelayout.Stored, _ int) *operator.StoredRows {
	if layout.Version != overVersion || layout.Kind != statelayout.Over || layout.Input(0).Table != o.ofTable {
		return nil
	}
	schema, kind := layout.Input(0).Schema(o.input), operator.StreamRows
	if schema == nil {
		return nil
	}
	if o.ofTable {
		kind = operator.TableRows
	}
	return &operator.StoredRows{Kind: kind, Schema: schema, List: func(v *statestore.View, out operators.Output) error {
		state, err := v.Paged(overRowSpace, overLayout)
		if err != nil {
			return err
		}
		rows := table.NewChanges(schema)
		return rows.ListCounted(state.At(0), out, func(key []byte) error { return columnar.DecodeKey(overValues(key), rows.Cols) })
	}}
}
