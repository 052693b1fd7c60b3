package table

import (
	_ "embed"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(tableSpec)) }

// tableStateVersion increases when the encoding changes under the same layout.
const tableStateVersion = 1

//go:embed table.md
var tableDoc string

var tableSpec = &operators.Spec{
	Name:    "table",
	Summary: "Keeps the latest row per key, as a table.",
	Doc:     tableDoc,
	Fields: []spec.Field{
		{Name: "key", Type: spec.Names, Primary: true, Doc: "the columns that identify a row; required unless `row_id` is set", Example: "device"},
		{Name: "order", Type: spec.Expr, Doc: "decides which row is newer; takes precedence over the event time", Example: "version"},
		{Name: "delete", Type: spec.Expr, Doc: "a row for which this is true deletes its key", Example: `status == "gone"`},
		ExpireField,
		{Name: RowID, Type: spec.String, Doc: "in place of `key`: keeps every row, and adds a key column of this name", Example: "id"},
	},
	Example: `devices:
  from: readings
  table: {key: device, delete: status == "gone"}
`,
	Tables: true,
	Plan:   planTable,
}

func planTable(in operators.PlanInput) (*operators.Plan, error) {
	c, schema := verb.Read(in), in.Inputs[0]
	if c.Values[RowID].Set { // not c.Get: the `table` setting of a source has no `row_id`
		return planNumbered(c, in)
	}
	key := c.Key("key")
	if given := c.Get("key"); !given.Set && len(given.Names) == 0 {
		c.Errorf(c.Pos, "missing-key", `table needs "key"`).Hint = "for example key: device; or row_id: id to keep every row"
	} else if len(c.Get("key").Names) == 0 {
		c.Errorf(c.Get("key").Pos, "empty", "a table needs at least one key column")
	}
	byTime := in.Tables[0] == nil && in.EventTime[0] && !in.ReadOrder
	plan := &operators.Plan{
		Output: schema, Through: verb.AllThrough(schema), Table: &operators.Table{Key: key.Names},
		Class: operators.Convergent, Key: [][]string{key.Names},
		Positions: true, RisingTimes: !byTime, KeepsNewest: byTime,
		StateVersion: tableStateVersion,
		KeepsTraces:  true,
	}
	layout := statelayout.Layout{Kind: statelayout.Table, Inputs: []statelayout.Input{{Rows: statelayout.Rows(schema), Table: in.Tables[0] != nil, TableKey: key.Names}}}
	var programs []*expr.Program
	optional := func(field string, want columnar.Kind) (index int) {
		if v := c.Get(field); v.Set {
			if p := c.Compile(v, want); p != nil {
				programs, plan.Notes = append(programs, p), append(plan.Notes, verb.Note(field, p))
				return len(programs) - 1
			}
		}
		return -1
	}
	order, remove := optional("order", columnar.Invalid), optional("delete", columnar.Bool)
	if order >= 0 {
		p := programs[order]
		if p.Type().Nested() {
			c.Errorf(c.Get("order").Pos, "type-mismatch", "%s has no order", p.Type().Values())
		}
		layout.Order = []statelayout.Order{{Text: verb.Unspaced(p.Text()), Zone: p.Zone(), Type: p.Type().Values()}}
	}
	expiry := PlanExpiry(c, in, key, order >= 0, plan)
	expiry.byOwnTime = byTime && order < 0
	if err := c.Err(); err != nil {
		return nil, err
	}
	plan.StateLayout = layout
	plan.MayFail = verb.AnyMayFail(programs)
	if in.Tables[0] != nil {
		plan.Positions, plan.RisingTimes = false, false
		plan.New = func() (operators.Operator, error) {
			return newRekeyed(schema, key.Indexes, programs, order, remove), nil
		}
		return plan, nil
	}
	create := func() *Latest {
		l := newLatest(schema, key.Indexes, programs, order, remove)
		l.expires, l.layout = expiry, layout
		l.dropsTombstones = !byTime && order < 0
		return l
	}
	plan.New = func() (operators.Operator, error) { return create(), nil }
	if !plan.Expires { // with `expire`, rows that wait for the watermark are stored with all their columns
		plan.Final = storeOnlyRead(append(verb.ColumnsOf(schema, programs), key.Names...), create)
	}
	return plan, nil
}
