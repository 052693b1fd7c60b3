package project

import (
	_ "embed"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(mapSpec)) }

//go:embed map.md
var mapDoc string

var mapSpec = &operators.Spec{
	Name:    "map",
	Summary: "Replaces all columns with the results of expressions.",
	Doc:     mapDoc,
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
	c := verb.Read(in)
	entries := c.Get("columns")
	if len(entries.Map) == 0 {
		return nil, spec.Errorf(entries.Pos, "empty", "map needs at least one column")
	}
	columns, notes := computed(c, entries, nil)
	if err := c.Err(); err != nil {
		return nil, err
	}
	return project(in, columns, notes)
}
