package aggregate

import (
	"fmt"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// totalsResults holds the output rows of groups: key columns, then computed columns.
type totalsResults struct {
	keys     int // number of leading columns that no call computes
	cols     []*columnar.Buffer
	keyParts []*columnar.Buffer // the buffers that get the columns of a state key, in its order
	// addBounds, if not nil, appends those bounds of the groups' windows that are not in their keys.
	addBounds func(t *statestore.Table, slots []statestore.Slot)

	batch    columnar.Batch
	computed []int         // the columns after the key
	text     table.Encoded // the computed columns, encoded to compare rows
	causes   []error       // by row: why the result failed
	picked   []int32       // the rows to emit
	key      []byte
}

func newTotalsResults(schema *columnar.Schema, keys int) totalsResults {
	cols := verb.NewBuffers(schema.Columns)
	return totalsResults{keys: keys, cols: cols, keyParts: cols[:keys], batch: columnar.Batch{Schema: schema}, computed: verb.AllColumns(schema)[keys:]}
}

func (r *totalsResults) reset() {
	for _, c := range r.cols {
		c.Reset(c.Type)
	}
	r.causes, r.picked = r.causes[:0], r.picked[:0]
}

// add appends a row for each group in slots of t. It reads the groups' keys from the table now, at the slots in keys.
func (r *totalsResults) add(t *statestore.Table, slots []statestore.Slot, now *statestore.Table, keys []statestore.Slot, accs []aggfunc.Accumulator) error {
	var first, column int
	fail := func(row int, cause error) {
		r.causes[first+row] = fmt.Errorf("%s: %w", r.batch.Schema.Columns[column].Name, cause)
	}
	for len(slots) > 0 {
		n := min(len(slots), statestore.PrefetchRows)
		first, r.causes = len(r.causes), append(r.causes, make([]error, n)...)
		now.Prefetch(keys[:n])
		for _, s := range keys[:n] {
			r.key = now.Key(r.key[:0], s)
			if err := columnar.DecodeKey(r.key, r.keyParts); err != nil {
				return fmt.Errorf("aggregate: the key %x: %w", r.key, err)
			}
		}
		if r.addBounds != nil {
			r.addBounds(t, slots[:n])
		}
		for i, acc := range accs {
			column = r.keys + i
			acc.Emit(t, slots[:n], r.cols[column], fail)
		}
		slots, keys = slots[n:], keys[n:]
	}
	return nil
}

// encode sets r.batch and r.text.
func (r *totalsResults) encode() {
	r.batch.Cols, r.batch.Rows = r.batch.Cols[:0], len(r.causes)
	for _, c := range r.cols {
		r.batch.Cols = append(r.batch.Cols, c.Array())
	}
	r.text.Of(&r.batch, r.computed)
}

// next returns the row of the group whose key is in the slot key, or -1 if the group has no row or its result has
// failed. The rows that belong to keys begin at first. Groups must be requested in the order of keys; *at counts the
// groups found so far.
func (r *totalsResults) next(keys []statestore.Slot, first int, at *int, key statestore.Slot) int32 {
	if *at == len(keys) || keys[*at] != key {
		return -1
	}
	row := first + *at
	*at++
	if r.causes[row] != nil {
		return -1
	}
	return int32(row)
}

// pick begins a row in changes, whose values flush adds. It does nothing if row is -1.
func (r *totalsResults) pick(changes *table.Changes, row int32, retract bool) {
	if row >= 0 {
		changes.Begin(retract)
		r.picked = append(r.picked, row)
	}
}

// flush emits the picked rows.
func (r *totalsResults) flush(changes *table.Changes, out operators.Output) error {
	for i, col := range changes.Cols {
		col.Take(r.cols[i], r.picked)
	}
	return changes.Flush(out)
}
