package verb

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// SelectTombstones implements operator.TombstoneSelector. It computes the columns that a tombstone's key and metadata
// decide, so that later conditions can judge it. The other computed columns are null.
func (r *projector) SelectTombstones(b *columnar.Batch, emit func(string, *columnar.Batch) error) error {
	computed := make([]arrow.Array, len(r.programs))
	for i := range computed {
		var err error
		if computed[i], err = r.computeForTombstones(i, b); err != nil {
			return err
		}
	}
	out := *b
	r.project(&out, computed, true)
	return emit("", &out)
}

// computeForTombstones returns the results of the ith program, with a null where it lacks an input or fails.
func (r *projector) computeForTombstones(i int, b *columnar.Batch) (arrow.Array, error) {
	p, reads := r.programs[i], r.programs[i].Columns()
	var known []int32
	for row := range b.Selected() {
		if !operator.TombstoneLacks(b, row, reads) {
			known = append(known, row)
		}
	}
	results := columnar.NewBuffer(p.Type(), b.Rows)
	padTo := func(rows int) {
		for results.Len() < rows {
			results.AppendNull()
		}
	}
	if known != nil {
		values, faults, err := r.eval.evals[i].Run(b.Select(known))
		if err != nil {
			return nil, err
		}
		for _, row := range known {
			if faults.Get(row) == nil {
				padTo(int(row))
				results.AppendFrom(values, int(row))
			}
		}
	}
	padTo(b.Rows)
	return results.Array(), nil
}

var _ operator.TombstoneSelector = (*projector)(nil)
