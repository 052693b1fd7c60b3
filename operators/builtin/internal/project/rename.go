package project

import (
	"fmt"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(renameSpec)) }

var renameSpec = &operators.Spec{
	Name:    "rename",
	Summary: "Renames columns.",
	Doc:     "Each entry maps an old name to a new one. Columns keep their order and values, and two columns can swap names.",
	Fields: []spec.Field{
		{Name: "columns", Type: spec.StringMap, Primary: true, Required: true, Doc: "old name: new name", Example: "{at: sold_at}"},
	},
	Example: `named:
  from: slim
  rename: {at: sold_at, city: town}
`,
	Tables: true,
	Plan:   planRename,
}

func planRename(in operators.PlanInput) (*operators.Plan, error) {
	c, schema := verb.Read(in), in.Inputs[0]
	entries := c.Get("columns")
	if len(entries.Map) == 0 {
		return nil, spec.Errorf(entries.Pos, "empty", "rename needs at least one column")
	}
	columns := verb.PassThrough(schema)
	for _, e := range entries.Map {
		renamed := schema.Rename(e.Key, e.Value.Text)
		switch {
		case len(renamed) == 0:
			unknown := c.UnknownColumn(spec.Value{Text: e.Key, Pos: e.Pos}, schema)
			if schema.Index(e.Value.Text) >= 0 {
				unknown.Hint = fmt.Sprintf("the old name comes first: {%s: %s}", e.Value.Text, e.Key)
			}
		case e.Value.Text == "":
			c.Errorf(e.Pos, "name", "column %q needs a new name", e.Key)
		default:
			for i, column := range renamed {
				columns[i].Column = column
			}
		}
	}
	taken := map[string]string{} // from the new name to the old one
	for i, column := range columns {
		old := schema.Columns[i].Name
		if other, dup := taken[column.Name]; dup && c.ErrorCount() == 0 {
			c.Errorf(entries.Pos, "duplicate", "both %s and %s would be named %s", other, old, column.Name).Hint = "drop or rename one of them first"
		}
		taken[column.Name] = old
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	return project(in, columns, nil)
}
