package builtin

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(tableSpec) }

// tableStateVersion is raised when the state of equal layouts changes its meaning.
const tableStateVersion = 1

var tableSpec = &operators.Spec{
	Name:    "table",
	Summary: "Keeps the latest row per key, as a table.",
	Doc: `A stream is rows that happened; a table is rows that hold until they are replaced, one per key. A sink that can replace
rows, such as a topic, then holds exactly the table. Any other gets each change as a row, with a first column ` + "`change`" + ` that
is ` + "`set`" + ` or ` + "`delete`" + `. What leaves at the end of an epoch is the difference between two whole states: a key that changed
several times leaves once.

The latest row of a partition is the one that was read last, and its time counts as no earlier than that of the rows before it.
Between partitions the later time decides, then the higher partition. The time is the event time, and that of the record where the source
declares none. So the table is the same however the partitions interleave, and there are no late rows. Behind a join, rows have
no partition: of those without event time the last to arrive counts, and of those with the same event time always the same one, but any.

With ` + "`order`" + ` the value of an expression decides first, for instance a version: a row whose value is lower than that of the row
held changes nothing. Null is lower than all others.

A table's rows have no event time: they hold from when they changed until they change again.

Over a table the verb knows its rows by other columns. Of several rows with the same key the greatest by ` + "`order`" + ` holds, and the next one
when that is gone; without ` + "`order`" + `, or where it is equal, it is always the same one, but any.`,
	Fields: []spec.Field{
		{Name: "key", Type: spec.Names, Primary: true, Required: true, Doc: "the columns by which a row is known", Example: "device"},
		{Name: "order", Type: spec.Expr, Doc: "what makes a row later than another, before time does", Example: "version"},
		{Name: "delete", Type: spec.Expr, Doc: "a row for which it is true deletes the one of its key", Example: `status == "gone"`},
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
	key, errs := planBy(in.Config.Get("key"), schema)
	if len(key) == 0 && len(errs) == 0 {
		errs = append(errs, spec.Errorf(in.Config.Get("key").Pos, "empty", "a table needs a key, the columns by which a row is known"))
	}
	known, at := keyColumns(key, schema)
	plan := &operators.Plan{
		Output: schema, Table: &operators.Table{Key: known},
		Class: operators.Convergent, Key: [][]string{known},
		Positions: true, RisingTimes: true,
		StateVersion: tableStateVersion,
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
		p, err := compile(v, v.Text, 0, schema, e.want)
		if err != nil {
			errs = appendErrors(errs, err)
			continue
		}
		*e.at = len(programs)
		programs = append(programs, p)
		plan.Notes = append(plan.Notes, note(e.name, p))
	}
	if order >= 0 {
		p := programs[order]
		if p.Type().Nested() {
			errs = append(errs, spec.Errorf(in.Config.Get("order").Pos, "type-mismatch", "%s has no order", p.Type().Values()))
		}
		layout += fmt.Sprintf(" order %s: %s", unspaced(p.Text()), p.Type().Values())
		if p.Zone() != "" {
			layout += " in " + p.Zone()
		}
	}
	if len(errs) > 0 {
		return nil, errs
	}
	plan.StateLayout = layout
	plan.MayFail = anyMayFail(programs)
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
