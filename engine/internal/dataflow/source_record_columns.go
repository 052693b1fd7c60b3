package dataflow

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
)

// recordColumns adds columns computed from record metadata to a split's rows. A column that nothing reads is null, and so is
// the column for the event time until timeAssigner fills it.
type recordColumns struct {
	schema *columnar.Schema // including the added columns
	want   []int            // index in parts of each column of Read.Record
	parts  columnar.Batch
	evals  []*expr.Eval         // by column; nil if unused
	nulls  []*columnar.Constant // by column; set if unused
	cols   []arrow.Array
	lost   []bool // by row, whether an expression has failed; empty if none has
	sel    []int32
}

// newRecordColumns returns nil for a source without such columns.
func newRecordColumns(n *dsl.Node) *recordColumns {
	rec := n.Record
	if rec == nil && !plan.AddsTimeColumn(n) {
		return nil
	}
	if rec == nil {
		rec = &dsl.Record{Parts: &columnar.Schema{}}
	}
	r := &recordColumns{schema: n.Schema, parts: columnar.Batch{Schema: rec.Parts, Cols: make([]arrow.Array, len(rec.Parts.Columns))}}
	for _, name := range rec.Want {
		r.want = append(r.want, rec.Parts.Index(name))
	}
	added := n.Schema.Columns[len(n.Source.Schema.Columns):]
	r.evals, r.nulls = make([]*expr.Eval, len(added)), make([]*columnar.Constant, len(added))
	for i, c := range added {
		if i < len(rec.Programs) && (n.Want == nil || slices.Contains(n.Want, c.Name)) {
			r.evals[i] = rec.Programs[i].New()
		} else {
			r.nulls[i] = columnar.NewConstant(c.Type, (*columnar.Buffer).AppendNull)
		}
	}
	return r
}

// complete returns a read's batch with all columns, valid until the next call. It reports and
// omits rows for which an expression fails.
func (r *recordColumns) complete(rd *connectors.Read, failed func(row int32, cause error)) (*columnar.Batch, error) {
	b := rd.Batch
	if r == nil {
		return b, nil
	}
	r.parts.Rows = b.Rows
	for i, column := range r.want {
		r.parts.Cols[column] = rd.Record[i]
	}
	r.cols = append(r.cols[:0], b.Cols...)
	r.lost = r.lost[:0]
	for i, eval := range r.evals {
		if eval == nil {
			r.cols = append(r.cols, r.nulls[i].Array(b.Rows))
			continue
		}
		values, faults, err := eval.Run(&r.parts)
		if err != nil {
			return nil, err
		}
		r.cols = append(r.cols, values)
		if faults.Len() == 0 {
			continue
		}
		if len(r.lost) == 0 {
			r.lost = append(r.lost, make([]bool, b.Rows)...)
		}
		for _, f := range faults.List {
			if !r.lost[f.Row] {
				r.lost[f.Row] = true
				failed(f.Row, f.Err)
			}
		}
	}
	whole := *b
	whole.Schema, whole.Cols = r.schema, r.cols
	if len(r.lost) == 0 {
		return &whole, nil
	}
	r.sel = r.sel[:0]
	for row := range b.Selected() {
		if !r.lost[row] {
			r.sel = append(r.sel, row)
		}
	}
	return whole.Select(r.sel), nil
}
