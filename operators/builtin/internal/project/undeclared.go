package project

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

// project plans a projection. A column that arrives beside a "*" or leaves it also removes its namesake from that "*".
// Otherwise a later drop or rename would bring back the value that set has replaced.
func project(in operators.PlanInput, columns []verb.OutColumn, notes []operators.Note) (*operators.Plan, error) {
	schema := in.Inputs[0]
	plan, err := verb.Project(schema, columns, notes)
	if err != nil || in.Config.Values[operator.Generated].Bool || undeclared.Find(schema) < 0 {
		return plan, err
	}
	for i, c := range columns {
		if c.Program != nil || !undeclared.Is(schema.Columns[c.Input]) {
			continue
		}
		before := undeclared.Beside(schema, c.Input)
		var after []string
		if undeclared.Is(c.Column) {
			after = undeclared.Beside(plan.Output, i)
		}
		columns[i].Without = slices.DeleteFunc(slices.Concat(before, after), func(name string) bool {
			return slices.Contains(before, name) && slices.Contains(after, name)
		})
	}
	return verb.Project(schema, columns, notes)
}

// takesMembers reports whether the entry of that name is a "*" that takes the members of its value.
func takesMembers(config spec.Config, schema *columnar.Schema, name string) bool {
	return undeclared.Takes(schema, name, config.Values[operator.KeepsUndeclared].Bool)
}

// compileSpread compiles the entry "*" as json if it computes an object or a map. p is the entry as it would be
// under another name.
func compileSpread(p *expr.Program, e spec.Entry, schema *columnar.Schema) (*expr.Program, error) {
	if p.Members() != nil || p.Type().Map != nil {
		opts := verb.ObjectOptions(e.Value)
		opts.Want = columnar.JSON
		return expr.Compile(e.Value.Text, schema, opts)
	}
	if i := schema.Index(e.Key); p.Type().Kind != columnar.JSON && i >= 0 && undeclared.Is(schema.Columns[i]) {
		return nil, &expr.Error{Rule: "type-mismatch", Msg: `"*" takes an object, a map or json, not ` + p.Type().Values(), Hint: "to parse text, use fromJSON(...)"}
	}
	return p, nil
}
