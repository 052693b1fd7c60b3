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

// tableStateVersion increases when the encoding changes under the same layout.
const tableStateVersion = 1

var tableSpec = &operators.Spec{
	Name:    "table",
	Summary: "Keeps the latest row per key, as a table.",
	Doc: `A stream is a sequence of events; a table has one current row per key. A sink that supports upserts, such as a topic,
mirrors the table. Any other sink receives each change as a row whose first column, ` + "`change`" + `, is ` + "`set`" + ` or ` + "`delete`" + `.
Changes are emitted at the end of each epoch, so a key that changed several times in the epoch is emitted once.

Within a partition, the row read last wins, and its time counts as no earlier than that of the rows before it. Across
partitions the later time wins, then the higher partition. The time is the event time, or the record timestamp if the
source declares none. The table therefore does not depend on how partitions interleave, and no row is late. Rows keep
their partition and offset through ` + "`dedup`" + `, ` + "`top`" + `, a trailing window and a join with a table. The results of other windows
and of interval joins have none, so their ties in event time are broken arbitrarily but deterministically.

` + "`order`" + ` names an expression, such as a version, that takes precedence over time: a row with a lower value than the
current row is ignored. Null is the lowest value.

Table rows have no event time; each is valid until it is replaced.

If the input is already a table, ` + "`table`" + ` re-keys it. Among rows with the same new key, the one with the greatest ` + "`order`" + `
wins, and the next takes over when it is deleted. Without ` + "`order`" + `, or on a tie, the choice is arbitrary but
deterministic.`,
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
	key, errs := planBy(in.Config.Get("key"), schema)
	if len(key) == 0 && len(errs) == 0 {
		errs = append(errs, spec.Errorf(in.Config.Get("key").Pos, "empty", "a table needs at least one key column"))
	}
	known, at := keyColumns(key, schema)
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
