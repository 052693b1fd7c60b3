package builtin

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(joinSpec) }

// Values of the keep field.
const (
	keepInner = "inner"
	keepLeft  = "left"
	keepRight = "right"
	keepFull  = "full"
)

var joinSpec = &operators.Spec{
	Name:    "join",
	Summary: "Joins two streams within a time interval, a stream with a table, or two tables.",
	Doc: `**Two streams** (interval join). Each left row is paired with every right row that has the same ` + "`on`" + ` values and an event
time ` + "`within`" + ` the given interval. Null matches nothing. A pair is emitted as soon as both rows have arrived, with the
later of their event times.

The output has the left columns, then the right columns except those in ` + "`on`" + `, with ` + "`prefix`" + ` added to their names. ` + "`keep`" + `
makes it an outer join: an unmatched row is emitted with nulls for the other side once no match can arrive any more, so
later than a pair would be. It keeps its own event time.

Late rows go to ` + "`<node>.left_late`" + ` and ` + "`<node>.right_late`" + `. Both inputs stay in memory for as long as a match can
arrive, with only the columns that are needed downstream.

**A stream and a table** (temporal join). Each stream row is joined with the table's row for its key as of the stream
row's event time:

` + "```yaml" + `
clicks_of_users:
  from: {left: clicks, right: users}        # users is a source with table: {key: id}
  join: {on: {left: user, right: id}, keep: left, prefix: user_}
` + "```" + `

` + "`on`" + ` must name the table's key, ` + "`within`" + ` is not allowed, and ` + "`keep`" + ` can name only the stream's side. A row waits until
the table has caught up to its event time. A table partition that has been idle for a second counts as caught up with
the streams; a change that arrives later takes effect from that point on.

Whatever the table's source contained when the pipeline first started is valid from the beginning of time, so stream
rows older than a snapshot still match. If the source has the complete change history, use
` + "`table: {key: id, history: true}`" + `; each change is then valid from its own time. ` + "`filter`, `split`, `map`, `set`, `rename`" + ` and
` + "`drop`" + ` between the source and the join keep these versions, provided that they keep the key. A version that is filtered
out counts as a delete. If all input is bounded, results after the table's last change are provisional, like open
windows, unless a task has more than 30 000 of them or state takes a quarter of ` + "`state_memory`" + `.

The join is a **lookup** in the table's current rows if the table has no versions, or the stream has no event time. A file
has none, and neither has a table that the pipeline computes, for instance with ` + "`table`" + ` or ` + "`aggregate`" + `. At every start, the
stream waits until the table reflects all that its sources hold at that moment. Later rows see the table as it is when
they arrive, such as a file's new contents. No row is late at a lookup unless you set a ` + "`lateness`" + ` above zero; the next
window decides. If the stream also feeds the table, its rows wait in state, and above half of ` + "`state_memory`" + ` they stop
waiting, with a warning.

**Two tables.** The result is a table that is updated when either side changes:

` + "```yaml" + `
orders_with_user:
  from: {left: orders, right: users}        # both are tables
  join: {on: {left: user, right: id}, keep: left}
` + "```" + `

One table must be matched by its key (here ` + "`users`" + ` by ` + "`id`" + `). The result has the other table's key, and ` + "`keep`" + ` can retain
that table's unmatched rows. ` + "`within`" + ` is not allowed. Both tables are held in memory.

If both are matched by their keys, ` + "`keep: full`" + ` gives one row for each key in either table. Null is then an ordinary
key, because the result cannot have two rows for it.`,
	Inputs: []string{"left", "right"},
	Fields: []spec.Field{
		{Name: "on", Type: spec.Mapping, Required: true, Scalar: "columns", Doc: "the columns that must be equal", Example: "{left: id, right: order_id}", Fields: []spec.Field{
			{Name: "columns", Type: spec.Names, Doc: "columns that have the same name on both sides", Example: "[user]"},
			{Name: "left", Type: spec.Names, Doc: "columns of the left input", Example: "[id]"},
			{Name: "right", Type: spec.Names, Doc: "the corresponding columns of the right input", Example: "[order_id]"},
		}},
		{Name: "within", Type: spec.Mapping, Scalar: "apart", Doc: "how far the right row may be from the left one, in event time", Example: "{before: 5m, after: 1h}", Fields: []spec.Field{
			{Name: "apart", Type: spec.Duration, Min: "0s", Doc: "the maximum distance in either direction", Example: "1h"},
			{Name: "before", Type: spec.Duration, Min: "0s", Doc: "how much earlier the right row may be; 0s if only `after` is set", Example: "5m"},
			{Name: "after", Type: spec.Duration, Min: "0s", Doc: "how much later the right row may be; 0s if only `before` is set", Example: "1h"},
		}},
		{Name: "keep", Type: spec.Enum, Values: []string{keepInner, keepLeft, keepRight, keepFull}, Default: keepInner, Doc: "the join type: which side's unmatched rows are emitted too"},
		{Name: "prefix", Type: spec.String, Doc: "a prefix for the names of the right columns", Example: "payment_"},
		latenessField,
	},
	Example: `paid_orders:
  from: {left: orders, right: payments}
  join: {on: {left: id, right: order_id}, within: {before: 5m, after: 1h}, keep: left, prefix: payment_, lateness: 10s}
`,
	Tables: true,
	Plan:   planJoin,
}

func planJoin(in operators.PlanInput) (*operators.Plan, error) {
	switch left, right := in.Tables[0] != nil, in.Tables[1] != nil; {
	case left && right:
		return planTables(in)
	case left || right:
		return planWithTable(in)
	}
	return planStreams(in)
}

// planStreams plans a join of two streams.
func planStreams(in operators.PlanInput) (*operators.Plan, error) {
	on, errs := planOn(in.Config.Get("on"), in.Inputs)
	before, after, err := planWithin(in.Config)
	errs = appendErrors(errs, err)
	lateness, err := ticks(in.Config.Get("lateness"))
	errs = appendErrors(errs, err)
	if len(errs) > 0 {
		return nil, errs
	}
	keep := in.Config.Get("keep").Text
	kept := [2]bool{keep == keepLeft || keep == keepFull, keep == keepRight || keep == keepFull}
	shape, err := planPairs(in.Config, in.Inputs, on, kept)
	if err != nil {
		return nil, err
	}
	sides := [2]joinSide{{ahead: after, back: before, outer: kept[0]}, {ahead: before, back: after, outer: kept[1]}}
	behind, keys, layout := int64(0), make([][]string, 2), ""
	for i := range sides {
		if kept[i] {
			behind = max(behind, sides[i].ahead)
		}
		sides[i].schema = in.Inputs[i]
		keys[i], sides[i].key = keyColumns(on[i], in.Inputs[i])
		sides[i].on = keys[i]
		layout += fmt.Sprintf("{%s} ", keyText(on[i]))
	}
	through := make([]map[string]string, 2)
	for i, in := range in.Inputs {
		through[i] = map[string]string{}
		for c, from := range shape.from {
			if from[i] >= 0 {
				through[i][shape.schema.Columns[c].Name] = in.Columns[from[i]].Name
			}
		}
	}
	return &operators.Plan{
		Output: shape.schema, Columns: keys, Through: through, Class: operators.Exact, Key: keys, Timing: pointTiming(lateness, behind),
		StateVersion:   1,
		StateLayout:    fmt.Sprintf("join %son %s before and %s after, keep %s", layout, micros(before), micros(after), keep),
		KeepsEventTime: true,
		Keeps: fmt.Sprintf("left rows until the watermark is %s, right rows until it is %s",
			pastText(lateness+retention(sides, 0)), pastText(lateness+retention(sides, 1))),
		KeepsTraces: true,
		New:         func() (operators.Operator, error) { return newJoin(sides, shape, lateness), nil },
	}, nil
}

func micros(t int64) time.Duration { return time.Duration(t) * time.Microsecond }

// planOn returns the columns that are compared, per input.
func planOn(v spec.Value, inputs []*columnar.Schema) (on [2][]columnar.Column, errs spec.Errors) {
	sides := [2]spec.Value{v.Sub.Get("left"), v.Sub.Get("right")}
	if both := v.Sub.Get("columns"); both.Set {
		if sides[0].Set || sides[1].Set {
			return on, spec.Errors{spec.Errorf(both.Pos, "join-on", "set either columns, or left and right")}
		}
		sides = [2]spec.Value{both, both}
	}
	if n := len(sides[0].Names); n == 0 || n != len(sides[1].Names) {
		e := spec.Errorf(v.Pos, "join-on", "on has %d columns of the left input and %d of the right one", n, len(sides[1].Names))
		e.Hint = "for instance on: {left: id, right: order_id}, or on: id if both have the name"
		return on, spec.Errors{e}
	}
	for i, side := range sides {
		columns, found := planBy(side, inputs[i])
		on[i], errs = columns, append(errs, found...)
	}
	if len(errs) > 0 {
		return on, errs
	}
	for i, l := range on[0] {
		r := on[1][i]
		if l.Type.SameValues(r.Type) {
			continue
		}
		e := spec.Errorf(sides[0].Names[i].Pos, "type-mismatch", "on compares %s (%s) with %s (%s)", l.Name, l.Type.Values(), r.Name, r.Type.Values())
		if f, ok := conversions[r.Type.Kind]; ok {
			e.Hint = fmt.Sprintf("convert one, for instance set: {%s: %s(%s)}", l.Name, f, l.Name)
		}
		errs = append(errs, e)
	}
	return on, errs
}

// conversions names the conversion function to suggest for each kind.
var conversions = map[columnar.Kind]string{columnar.Int64: "int", columnar.Float64: "float", columnar.String: "string"}

func planWithin(c spec.Config) (before, after int64, err error) {
	v := c.Get("within")
	if !v.Set {
		e := spec.Errorf(c.Pos, "join-unbounded", "a join of two streams needs a time bound, or it would keep all rows forever")
		e.Hint = "add within: 1h"
		return 0, 0, e
	}
	apart, b, a := v.Sub.Get("apart"), v.Sub.Get("before"), v.Sub.Get("after")
	switch {
	case apart.Set && (b.Set || a.Set):
		return 0, 0, spec.Errorf(apart.Pos, "range", "set either apart, or before and after")
	case apart.Set:
		b, a = apart, apart
	case !b.Set && !a.Set:
		return 0, 0, spec.Errorf(v.Pos, "range", "within needs a duration, for instance within: 1h")
	}
	if before, err = ticks(b); err != nil {
		return 0, 0, err
	}
	after, err = ticks(a)
	return before, after, err
}

// pairShape describes a join's output columns.
type pairShape struct {
	schema *columnar.Schema
	// from holds each column's index in the left and right input, or -1. Only `on` columns are in both.
	from [][2]int
}

func planPairs(c spec.Config, inputs []*columnar.Schema, on [2][]columnar.Column, kept [2]bool) (*pairShape, error) {
	s := &pairShape{}
	var columns []columnar.Column
	for i, col := range inputs[0].Columns {
		from := [2]int{i, -1}
		if at := slices.IndexFunc(on[0], func(o columnar.Column) bool { return o.Name == col.Name }); at >= 0 {
			from[1] = inputs[1].Index(on[1][at].Name)
			col.Type.Nullable = col.Type.Nullable || kept[1] && on[1][at].Type.Nullable
		} else {
			col.Type.Nullable = col.Type.Nullable || kept[1]
		}
		columns, s.from = append(columns, col), append(s.from, from)
	}
	prefix := c.Get("prefix").Text
	for i, col := range inputs[1].Columns {
		if slices.ContainsFunc(on[1], func(o columnar.Column) bool { return o.Name == col.Name }) {
			continue
		}
		col.Name = prefix + col.Name
		if slices.ContainsFunc(columns, func(l columnar.Column) bool { return l.Name == col.Name }) {
			e := spec.Errorf(c.Pos, "duplicate", "both sides have a column %q", col.Name)
			e.Hint = "add a prefix for the right columns, for instance prefix: right "
			return nil, e
		}
		col.Type.Nullable = col.Type.Nullable || kept[0]
		columns, s.from = append(columns, col), append(s.from, [2]int{-1, i})
	}
	var err error
	s.schema, err = columnar.NewSchema(columns...)
	return s, err
}
