package table

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
)

// waitingRows buffers the rows that an Expiry cannot apply yet, sorted by the time that counts for expiry. A row's own
// event time, which is earlier if the row is behind its watermark, is stored in an extra column.
type waitingRows struct {
	rows   *rowbuffer.Rows
	pruner *verb.Pruner
	cols   []arrow.Array

	flags    int // see WithFlags
	flag     *columnar.Constant
	released []arrow.Array
}

var ownTime = columnar.Column{Name: "= event time", Type: columnar.Type{Kind: columnar.Int64}}

// FlagType is the type of a flag. A flag is a column that is stored as true in every row. So it is null only in the
// rows that were stored before an edit added the flag.
var FlagType = columnar.Type{Kind: columnar.Bool, Nullable: true}

// NewFlag returns the values of a flag.
func NewFlag() *columnar.Constant {
	return columnar.NewConstant(FlagType, func(b *columnar.Buffer) { b.AppendBool(true) })
}

// WithFlags returns a plan whose waiting rows are stored with flags of the given names. In a batch for Expiring.Apply,
// the flags follow the rows' own columns. By them the owner can recognize older rows, which may lack the columns named
// in late. The audit of held rows then does not require those columns.
func (p ExpiryPlan) WithFlags(plan *operators.Plan, flags, late []string) ExpiryPlan {
	p.flags, p.late = flags, late
	if plan.Holds != nil {
		plan.Holds = p.audit
	}
	return p
}

func openWaiting(ctx *operators.Context, space uint8, p ExpiryPlan) (*waitingRows, error) {
	pruner, err := verb.NewPruner(p.schema, ctx.WantedOf(0), p.key.Names)
	if err != nil {
		return nil, err
	}
	columns := slices.Clone(pruner.Held.Columns)
	for _, name := range p.flags {
		columns = append(columns, columnar.Column{Name: name, Type: FlagType})
	}
	stored, err := columnar.NewSchema(append(columns, ownTime)...)
	if err != nil {
		return nil, err
	}
	rows, err := rowbuffer.Open(ctx.State, space, stored, pruner.Columns(p.key.Indexes))
	return &waitingRows{rows: rows, pruner: pruner, flags: len(p.flags), flag: NewFlag()}, err
}

// audit is the operators.Plan.Holds of an operator with an Expiry.
func (p ExpiryPlan) audit(wanted [][]string) traits.HeldRows {
	needs := slices.DeleteFunc(verb.Kept(p.schema, wanted[0], p.key.Names), func(c columnar.Column) bool { return slices.Contains(p.late, c.Name) })
	return rowbuffer.Audit(rowbuffer.Buffer{Space: aheadSpace, Needs: needs}, rowbuffer.Buffer{Space: doubtfulSpace, Needs: needs})
}

// add stores some rows of b, each under its time in at.
func (w *waitingRows) add(b *columnar.Batch, rows []int32, at []int64) error {
	if len(rows) == 0 {
		return nil
	}
	c := w.pruner.Prune(b.Select(rows))
	w.cols = append(w.cols[:0], c.Cols...)
	for i := range w.flags {
		if at := len(w.pruner.At) + i; at < len(b.Cols) { // the rows have waited before
			w.cols = append(w.cols, b.Cols[at])
		} else {
			w.cols = append(w.cols, w.flag.Array(b.Rows))
		}
	}
	w.cols = append(w.cols, columnar.Integers(ownTime.Type, b.EventTime[:b.Rows]))
	c.Cols, c.EventTime = w.cols, at
	return w.rows.Add(c)
}

// release is like rowbuffer.Rows.Release. fn gets the rows with their own event times, and in at the times under which
// they were stored.
func (w *waitingRows) release(t int64, fn func(b *columnar.Batch, at []int64) error) error {
	return w.rows.Release(t, func(b *columnar.Batch) error {
		c := w.pruner.Expand(b)
		last := len(b.Cols) - 1
		w.released = append(append(w.released[:0], c.Cols...), b.Cols[last-w.flags:last]...)
		c.Cols, c.EventTime = w.released, b.Cols[last].(*array.Int64).Int64Values()
		return fn(c, b.EventTime)
	})
}
