package builtin

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(setSpec) }

var setSpec = &operators.Spec{
	Name:    "set",
	Summary: "Adds columns, or gives them new values; all others stay.",
	Doc: `Every entry is the name of a column and the expression that gives its values. A column of that
name is replaced where it stands; a new one comes behind the others. The expressions see the row as it
was: what one entry computes, another one of the same ` + "`set`" + ` cannot read. Event time stays with the row,
also if its column gets other values. A row for which an expression fails goes to the errors port whole.`,
	Fields: []spec.Field{
		{Name: "columns", Type: spec.ExprMap, Primary: true, Required: true, Doc: "column name: expression", Example: `{amount: price * quantity}`},
	},
	Example: `priced:
  from: lines
  set: {amount: price * quantity, city: upper(city)}
`,
	Tables: true,
	Plan:   planSet,
}

func planSet(in operators.PlanInput) (*operators.Plan, error) {
	schema := in.Inputs[0]
	entries := in.Config.Get("columns")
	if len(entries.Map) == 0 {
		return nil, spec.Errorf(entries.Pos, "empty", "set needs at least one column")
	}
	others := map[string]bool{}
	for _, e := range entries.Map {
		others[e.Key] = true
	}
	made, notes, errs := computed(entries, schema, func(text string, e *expr.Error) {
		if name := string([]rune(text)[e.From:e.To]); e.Rule == "unknown-column" && others[name] {
			e.Msg, e.Hint = fmt.Sprintf("there is no column %q yet", name), "columns of one set do not see each other: use a second set"
		}
	})
	if len(errs) > 0 {
		return nil, errs
	}
	replaced := map[int]string{} // by column: the entry in whose place it stands
	for _, e := range entries.Map {
		for _, i := range schema.Find(e.Key) {
			replaced[i] = e.Key
		}
	}
	var columns []outColumn
	take := func(entry string) { // once
		made = slices.DeleteFunc(made, func(c outColumn) bool {
			if c.entry == entry {
				columns = append(columns, c)
			}
			return c.entry == entry
		})
	}
	for i, c := range passThrough(schema) {
		if entry, ok := replaced[i]; ok {
			take(entry)
		} else {
			columns = append(columns, c)
		}
	}
	return planColumns(schema, append(columns, made...), notes)
}
