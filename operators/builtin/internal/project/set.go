package project

import (
	_ "embed"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(setSpec)) }

//go:embed set.md
var setDoc string

var setSpec = &operators.Spec{
	Name:    "set",
	Summary: "Adds or replaces columns and keeps all others.",
	Doc:     setDoc,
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
	c, schema := verb.Read(in), in.Inputs[0]
	entries := c.Get("columns")
	if len(entries.Map) == 0 {
		return nil, spec.Errorf(entries.Pos, "empty", "set needs at least one column")
	}
	others := map[string]bool{}
	for _, e := range entries.Map {
		others[e.Key] = true
	}
	made, notes := computed(c, entries, func(text string, e *expr.Error) {
		if name := string([]rune(text)[e.From:e.To]); e.Rule == "unknown-column" && others[name] {
			e.Msg, e.Hint = fmt.Sprintf("column %q does not exist yet", name), "columns of one set do not see each other: use a second set"
		}
	})
	if err := c.Err(); err != nil {
		return nil, err
	}
	replaced := map[int]string{} // by column: the entry that replaces it
	for _, e := range entries.Map {
		for _, i := range schema.Find(e.Key) {
			replaced[i] = e.Key
		}
	}
	var columns []verb.OutColumn
	take := func(entry string) { // once
		made = slices.DeleteFunc(made, func(c verb.OutColumn) bool {
			if c.Entry == entry {
				columns = append(columns, c)
			}
			return c.Entry == entry
		})
	}
	for i, c := range verb.PassThrough(schema) {
		if entry, ok := replaced[i]; ok {
			take(entry)
		} else {
			columns = append(columns, c)
		}
	}
	return project(in, append(columns, made...), notes)
}
