package builtin

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(tableSpec) }

// tableStateVersion increases when the encoding changes under the same layout.
const tableStateVersion = 1

//go:embed table.md
var tableDoc string

var tableSpec = &operators.Spec{
	Name:    "table",
	Summary: "Keeps the latest row per key, as a table.",
	Doc:     tableDoc,
	Fields: []spec.Field{
		{Name: "key", Type: spec.Names, Primary: true, Required: true, Doc: "the columns that identify a row", Example: "device"},
		{Name: "order", Type: spec.Expr, Doc: "decides which row is newer; takes precedence over time", Example: "version"},
		{Name: "delete", Type: spec.Expr, Doc: "a row for which this is true deletes its key", Example: `status == "gone"`},
	},
	Example: `devices:
  from: readings
  table: {key: device, delete: status == "gone"}
`,
	Tables: true,
	Plan:   planTable,
}

func planTable(in operators.PlanInput) (*operators.Plan, error) {
	schema := in.Inputs[0]
	key, errs := verb.PlanBy(in.Config.Get("key"), schema)
	if len(key) == 0 && len(errs) == 0 {
		errs = append(errs, spec.Errorf(in.Config.Get("key").Pos, "empty", "a table needs at least one key column"))
	}
	known, at := verb.KeyColumns(key, schema)
	plan := &operators.Plan{
		Output: schema, Table: &operators.Table{Key: known},
		Class: operators.Convergent, Key: [][]string{known},
		Positions: true, RisingTimes: true,
		StateVersion: tableStateVersion,
		KeepsTraces:  true,
	}
	layout := fmt.Sprintf("table by {%s} of %s", strings.Join(known, ", "), schema)
	var programs []*expr.Program
	order, remove := -1, -1
	for _, e := range []struct {
		name string
		want columnar.Kind
		at   *int
	}{{"order", columnar.Invalid, &order}, {"delete", columnar.Bool, &remove}} {
		v := in.Config.Get(e.name)
		if !v.Set {
			continue
		}
		p, err := verb.Compile(v, v.Text, 0, schema, e.want)
		if err != nil {
			errs = verb.AppendErrors(errs, err)
			continue
		}
		*e.at = len(programs)
		programs = append(programs, p)
		plan.Notes = append(plan.Notes, verb.Note(e.name, p))
	}
	if order >= 0 {
		p := programs[order]
		if p.Type().Nested() {
			errs = append(errs, spec.Errorf(in.Config.Get("order").Pos, "type-mismatch", "%s has no order", p.Type().Values()))
		}
		layout += fmt.Sprintf(" order %s: %s", verb.Unspaced(p.Text()), p.Type().Values())
		if p.Zone() != "" {
			layout += " in " + p.Zone()
		}
	}
	if len(errs) > 0 {
		return nil, errs
	}
	plan.StateLayout = layout
	plan.MayFail = verb.AnyMayFail(programs)
	if in.Tables[0] != nil {
		plan.StateLayout = "rows of a " + layout
		plan.Positions, plan.RisingTimes = false, false
		plan.New = func() (operators.Operator, error) { return newRekeyed(schema, at, programs, order, remove), nil }
		return plan, nil
	}
	plan.New = func() (operators.Operator, error) {
		return newLatest(schema, at, programs, order, remove), nil
	}
	return plan, nil
}
