package table

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
)

// waitingRows holds rows under the times that count for an Expiry. A row's own event time, which is
// earlier if the row is behind its watermark, travels in one more column.
type waitingRows struct {
	rows   *rowbuffer.Rows
	pruner *verb.Pruner
	cols   []arrow.Array
}

var ownTime = columnar.Column{Name: "= event time", Type: columnar.Type{Kind: columnar.Int64}}

func openWaiting(ctx *operators.Context, space uint8, p ExpiryPlan) (*waitingRows, error) {
	pruner, err := verb.NewPruner(p.schema, ctx.WantedOf(0), p.key.Names)
	if err != nil {
		return nil, err
	}
	stored, err := columnar.NewSchema(append(slices.Clone(pruner.Held.Columns), ownTime)...)
	if err != nil {
		return nil, err
	}
	rows, err := rowbuffer.Open(ctx.State, space, stored, pruner.Columns(p.key.Indexes))
	return &waitingRows{rows: rows, pruner: pruner}, err
}

// audit is the operators.Plan.Holds of an operator with an Expiry.
func (p ExpiryPlan) audit(wanted [][]string) operators.HeldRows {
	needs := verb.Kept(p.schema, wanted[0], p.key.Names)
	return rowbuffer.Audit(rowbuffer.Buffer{Space: aheadSpace, Needs: needs}, rowbuffer.Buffer{Space: doubtfulSpace, Needs: needs})
}

// add holds some rows of b under the times at.
func (w *waitingRows) add(b *columnar.Batch, rows []int32, at []int64) error {
	if len(rows) == 0 {
		return nil
	}
	c := w.pruner.Prune(b.Select(rows))
	w.cols = append(append(w.cols[:0], c.Cols...), columnar.Integers(ownTime.Type, b.EventTime[:b.Rows]))
	c.Cols, c.EventTime = w.cols, at
	return w.rows.Add(c)
}

// release is like rowbuffer.Rows.Release. fn gets the rows as they were added, and the times that they had.
func (w *waitingRows) release(t int64, fn func(b *columnar.Batch, at []int64) error) error {
	return w.rows.Release(t, func(b *columnar.Batch) error {
		c := w.pruner.Expand(b)
		c.EventTime = b.Cols[len(b.Cols)-1].(*array.Int64).Int64Values()
		return fn(c, b.EventTime)
	})
}
