package project

import (
	_ "embed"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/skipping"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(filterSpec)) }

//go:embed filter.md
var filterDoc string

var filterSpec = &operators.Spec{
	Name:    "filter",
	Summary: "Keeps the rows for which an expression is true.",
	Doc:     filterDoc,
	Fields: []spec.Field{
		{Name: "where", Type: spec.Expr, Primary: true, Required: true, Doc: "a boolean expression over the columns", Example: `kind == "click" and price != nil`},
	},
	Example: `paid:
  from: clicks
  filter: kind == "click" and price != nil
`,
	Tables: true,
	Plan:   planFilter,
}

func planFilter(in operators.PlanInput) (*operators.Plan, error) {
	where := in.Config.Get("where")
	if expr.ReadsClock(where.Text) {
		return table.PlanClockFilter(in, where)
	}
	schema := in.Inputs[0]
	p, err := verb.Compile(where, where.Text, 0, schema, columnar.Bool)
	if err != nil {
		return nil, err
	}
	tombstones := newTombstoneCondition(where, schema)
	return &operators.Plan{
		Output:         schema,
		Columns:        [][]string{verb.ColumnsOf(schema, []*expr.Program{p})},
		PassesThrough:  true,
		InPlace:        true,
		Class:          operators.Exact,
		MayFail:        p.MayFail(),
		Notes:          []operators.Note{verb.Note("filter", p)},
		KeepsEventTime: true,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			return &filter{condition: p, eval: p.New(), tombstones: tombstones}, nil
		},
	}, nil
}

type filter struct {
	verb.NoHooks
	condition *expr.Program
	eval      *expr.Eval
	sel       []int32

	tombstones tombstoneCondition
}

func (f *filter) Process(_ int, b *columnar.Batch, out operators.Output) error {
	sel, errs, err := f.eval.Filter(b, f.sel)
	if err != nil {
		return err
	}
	f.sel = sel
	if errs != nil {
		for _, e := range errs.List {
			out.RowError(b, e.Row, e.Err)
		}
	}
	switch len(sel) {
	case 0:
		return nil
	case b.Len():
		return out.Emit(b)
	}
	return out.Emit(b.Select(sel))
}

// Foresee implements skipping.Filter.
func (f *filter) Foresee(ranges skipping.Ranges) (mayPass, mayFail bool) {
	return f.condition.Foresee(ranges)
}

var _ operator.TombstoneSelector = (*filter)(nil)
