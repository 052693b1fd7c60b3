package builtin

import (
	"fmt"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(renameSpec) }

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
	schema := in.Inputs[0]
	entries := in.Config.Get("columns")
	if len(entries.Map) == 0 {
		return nil, spec.Errorf(entries.Pos, "empty", "rename needs at least one column")
	}
	columns := passThrough(schema)
	var errs spec.Errors
	for _, e := range entries.Map {
		renamed := schema.Rename(e.Key, e.Value.Text)
		switch {
		case len(renamed) == 0:
			specErr := verb.UnknownColumn(spec.Value{Text: e.Key, Pos: e.Pos}, schema)
			if schema.Index(e.Value.Text) >= 0 {
				specErr.Hint = fmt.Sprintf("the old name comes first: {%s: %s}", e.Value.Text, e.Key)
			}
			errs = append(errs, specErr)
		case e.Value.Text == "":
			errs = append(errs, spec.Errorf(e.Pos, "name", "column %q needs a new name", e.Key))
		default:
			for i, c := range renamed {
				columns[i].Column = c
			}
		}
	}
	taken := map[string]string{} // from the new name to the old one
	for i, c := range columns {
		old := schema.Columns[i].Name
		if other, dup := taken[c.Name]; dup && len(errs) == 0 {
			specErr := spec.Errorf(entries.Pos, "duplicate", "both %s and %s would be named %s", other, old, c.Name)
			specErr.Hint = "drop or rename one of them first"
			errs = append(errs, specErr)
		}
		taken[c.Name] = old
	}
	if len(errs) > 0 {
		return nil, errs
	}
	return planColumns(schema, columns, nil)
}
