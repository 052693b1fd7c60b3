package project

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(dropSpec)) }

var dropSpec = &operators.Spec{
	Name:    "drop",
	Summary: "Removes columns and keeps all others.",
	Doc:     "A row keeps its event time even if the event-time column is dropped.",
	Fields: []spec.Field{
		{Name: "columns", Type: spec.Names, Primary: true, Required: true, Doc: "the columns to remove", Example: "[trace, agent]"},
	},
	Example: `slim:
  from: priced
  drop: [trace, agent]
`,
	Tables: true,
	Plan:   planDrop,
}

func planDrop(in operators.PlanInput) (*operators.Plan, error) {
	c, schema := verb.Read(in), in.Inputs[0]
	names := c.Get("columns")
	columns := verb.PassThrough(schema)
	for _, name := range names.Names {
		dropped := schema.Find(name.Text)
		if dropped == nil {
			c.UnknownColumn(name, schema)
		}
		columns = slices.DeleteFunc(columns, func(c verb.OutColumn) bool { return slices.Contains(dropped, c.Input) })
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	if len(columns) == 0 {
		return nil, spec.Errorf(names.Pos, "empty", "no column is left")
	}
	return project(in, columns, nil)
}
