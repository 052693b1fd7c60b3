package builtin

import (
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(mapSpec) }

var mapSpec = &operators.Spec{
	Name:    "map",
	Summary: "Makes new columns from expressions over the old ones.",
	Doc: `Every entry is the name of a new column and the expression that gives its values;
the columns come out in this order, and only these. An entry such as ` + "`ad: ad`" + ` passes
a column through as it is, at no cost. Event time stays with the row, whatever the
columns are. A row for which an expression fails goes to the errors port whole. To keep the
other columns, use set.`,
	Fields: []spec.Field{
		{Name: "columns", Type: spec.ExprMap, Primary: true, Required: true, Doc: "column name: expression", Example: `{ad: ad, spend: price / 1e6}`},
	},
	Example: `spend:
  from: paid
  map: {ad: ad, spend: price / 1e6}
`,
	Tables: true,
	Plan:   planMap,
}

func planMap(in operators.PlanInput) (*operators.Plan, error) {
	schema := in.Inputs[0]
	entries := in.Config.Get("columns")
	if len(entries.Map) == 0 {
		return nil, spec.Errorf(entries.Pos, "empty", "map needs at least one column")
	}
	columns, notes, errs := computed(entries, schema, nil)
	if len(errs) > 0 {
		return nil, errs
	}
	return planColumns(schema, columns, notes)
}
