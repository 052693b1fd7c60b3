package keyed

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
)

// A call with several results repeats its row. The results are emitted once such copies take repeatedBytes, and one call
// may not add more than maxRepeatedBytes, since the offsets of a column have 31 bits.
const (
	repeatedBytes    = 16 << 20
	maxRepeatedBytes = 256 << 20
)

// keptRows gives each result the columns of the row whose call has emitted it; see Config.Keep. It records only the
// row's index, and copies whole columns when the results are emitted. So that must happen before the batch ends.
type keptRows struct {
	pruner  *verb.Pruner
	batch   columnar.Batch // the pruned batch of the calls
	lacking []int          // the columns of batch that have nulls, although their types allow none

	rows     []int32 // by result: its row in batch
	repeated int     // the bytes of the rows that have several results
	copies   []*columnar.Buffer
	arrays   []arrow.Array
}

func newKeptRows(in Input, wanted []string) (*keptRows, error) {
	pruner, err := verb.NewPruner(in.Schema, wanted, in.By.Names)
	if err != nil {
		return nil, err
	}
	return &keptRows{pruner: pruner, copies: verb.NewBuffers(pruner.Held.Columns)}, nil
}

// begin announces the batch of the following calls.
func (k *keptRows) begin(b *columnar.Batch) {
	k.batch = *k.pruner.Prune(b)
	k.lacking = k.lacking[:0]
	for column, at := range k.pruner.At {
		if k.pruner.Lacking(column, b.Cols[column]) {
			k.lacking = append(k.lacking, at)
		}
	}
}

// check returns an error if a row cannot be kept for n results.
func (k *keptRows) check(row int32, n int) error {
	if n == 0 {
		return nil
	}
	for _, column := range k.lacking {
		if k.batch.Cols[column].IsNull(int(row)) {
			return verb.NotKept(k.batch.Schema.Columns[column].Name)
		}
	}
	if size := k.repeats(row, n); size > maxRepeatedBytes {
		return fmt.Errorf("%d results with a copy of this row would take %d MiB, and the limit is %d MiB; emit a list, or drop large columns first",
			n, size>>20, maxRepeatedBytes>>20)
	}
	return nil
}

// repeats returns the bytes that n results of a row take beyond the first.
func (k *keptRows) repeats(row int32, n int) (size int) {
	if n == 1 {
		return 0
	}
	for _, values := range k.batch.Cols {
		size += (n - 1) * columnar.ValueBytes(values, int(row))
	}
	return size
}

// add records n results of a row.
func (k *keptRows) add(row int32, n int) {
	k.repeated += k.repeats(row, n)
	for range n {
		k.rows = append(k.rows, row)
	}
}

// columns returns the input's columns for the results. Those that nothing reads are null.
func (k *keptRows) columns() []arrow.Array {
	k.arrays = k.arrays[:0]
	for i, c := range k.copies {
		c.Reset(c.Type)
		c.Gather(k.batch.Cols[i], k.rows)
		k.arrays = append(k.arrays, c.Array())
	}
	return k.pruner.Expand(&columnar.Batch{Cols: k.arrays, Rows: len(k.rows)}).Cols
}

// drop forgets all results.
func (k *keptRows) drop() {
	k.rows = k.rows[:0]
	k.repeated = 0
}
