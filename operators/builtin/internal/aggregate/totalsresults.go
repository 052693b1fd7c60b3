package aggregate

import (
	"fmt"

	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// results holds the output rows of groups: key columns, then computed columns.
type results struct {
	keys   int // number of leading key columns
	cols   []*columnar.Buffer
	batch  columnar.Batch
	all    []int             // 0, 1, 2, ...
	text   table.Encoded     // of whole rows, to compare them
	slots  []statestore.Slot // of the groups
	of     []statestore.Slot // where their keys are now
	causes []error           // by row: why the result failed
	key    []byte
}

func newResults(schema *columnar.Schema, keys int) results {
	return results{keys: keys, cols: verb.NewBuffers(schema.Columns), batch: columnar.Batch{Schema: schema}, all: verb.AllColumns(schema)}
}

func (r *results) reset() { r.slots, r.of = r.slots[:0], r.of[:0] }

func (r *results) add(slot, key statestore.Slot) {
	r.slots, r.of = append(r.slots, slot), append(r.of, key)
}

// compute builds the rows of groups in t, whose keys are in now.
func (r *results) compute(t, now *statestore.Table, accs []aggfunc.Accumulator) error {
	for _, c := range r.cols {
		c.Reset(c.Type)
	}
	r.causes = append(r.causes[:0], make([]error, len(r.slots))...)
	for _, s := range r.of {
		r.key = now.Key(r.key[:0], s)
		if err := columnar.DecodeKey(r.key, r.cols[:r.keys]); err != nil {
			return fmt.Errorf("aggregate: the key %x: %w", r.key, err)
		}
	}
	for i, acc := range accs {
		column := r.batch.Schema.Columns[r.keys+i].Name
		acc.Emit(t, r.slots, r.cols[r.keys+i], func(row int, cause error) { r.causes[row] = fmt.Errorf("%s: %w", column, cause) })
	}
	r.batch.Cols, r.batch.Rows = r.batch.Cols[:0], len(r.slots)
	for _, c := range r.cols {
		r.batch.Cols = append(r.batch.Cols, c.Array())
	}
	r.text.Of(&r.batch, r.all)
	return nil
}

// next returns the row of the group whose key is in the given slot, -1 if it has none.
// Groups must be requested in the order in which they were added.
func (r *results) next(at *int, key statestore.Slot) int32 {
	if *at == len(r.of) || r.of[*at] != key {
		return -1
	}
	*at++
	if r.causes[*at-1] != nil {
		return -1
	}
	return int32(*at - 1)
}

// copyTo adds a row to out; -1 is none.
func (r *results) copyTo(out *table.Changes, row int32, retract bool) {
	if row < 0 {
		return
	}
	out.Begin(retract)
	for i, col := range out.Cols {
		col.AppendFrom(r.batch.Cols[i], int(row))
	}
}
