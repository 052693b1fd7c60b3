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

// What keep says.
const (
	keepInner = "inner"
	keepLeft  = "left"
	keepRight = "right"
	keepFull  = "full"
)

var joinSpec = &operators.Spec{
	Name:    "join",
	Summary: "Joins the rows of two streams that lie close in time, a stream with a table, or two tables.",
	Doc: `**Two streams.** Each row of the left input leaves with each of the right input that has equal values in ` + "`on`" + ` and an event time
` + "`within`" + ` the time that is said. Nulls equal nothing. The pair's event time is the later one of both; it leaves as soon as both
rows are there.

A row has the columns of the left input, then those of the right one without ` + "`on`" + `, with ` + "`prefix`" + ` in front of their names.
With ` + "`keep`" + `, rows of one side or both that find no partner leave, too, once none can come any more; what the other side
would have brought is null. So they leave later than pairs.

Rows that come too late are at ` + "`<node>.left_late`" + ` and ` + "`<node>.right_late`" + `. Both inputs are held in memory for the time in
which partners may come, with those of their columns that something behind the join reads.

**A stream and a table.** Each row of the stream leaves with the table's row of its key, as that was at the row's event time:

` + "```yaml" + `
clicks_of_users:
  from: {left: clicks, right: users}        # users is a source with table: {key: id}
  join: {on: {left: user, right: id}, keep: left, prefix: user_}
` + "```" + `

` + "`on`" + ` names the table's key, there is no ` + "`within`" + `, and ` + "`keep`" + ` can name the stream's side. A row waits until the table
is known up to its time. Once nothing has come for a second from a partition of the table, that is as far as the streams are. A change
that comes still later takes effect from there on.

What the table's source held when the pipeline first started counts since ever, so that rows older than a snapshot find it, too.
` + "`table: {key: id, history: true}`" + ` says that the source has every change since the beginning: then each counts from its own time on.
Rows also wait until a file that is a table has been read; when it changes, they meet what it says then.

A table that the pipeline computes (by ` + "`table`, `aggregate`" + ` or any verb behind a source's table) has no times: a row meets what is
there when it comes. Such a table is empty until the first epoch has ended, so join with the source's table itself where you can, and
filter or rename behind the join.

Rows of a stream without event time meet the latest row of their key. They first wait until a source's table has been read, unless it
has ` + "`history`" + `.

**Two tables** give a table that is right after a change on either side:

` + "```yaml" + `
orders_with_user:
  from: {left: orders, right: users}        # both are tables
  join: {on: {left: user, right: id}, keep: left}
` + "```" + `

One of them is matched by its key, here the users by their id, and the result has the key of the other, whose rows ` + "`keep`" + ` can keep without
a partner. There is no ` + "`within`" + `. Both tables are held in memory.

If both are matched by their keys, ` + "`keep: full`" + ` gives one row for each key that either table has. Null then counts as a key
like any other, since the result cannot have two rows for it.`,
	Inputs: []string{"left", "right"},
	Fields: []spec.Field{
		{Name: "on", Type: spec.Mapping, Required: true, Scalar: "columns", Doc: "the columns that must be equal", Example: "{left: id, right: order_id}", Fields: []spec.Field{
			{Name: "columns", Type: spec.Names, Doc: "columns that have the same name on both sides", Example: "[user]"},
			{Name: "left", Type: spec.Names, Doc: "columns of the left input", Example: "[id]"},
			{Name: "right", Type: spec.Names, Doc: "as many of the right input", Example: "[order_id]"},
		}},
		{Name: "within", Type: spec.Mapping, Scalar: "apart", Doc: "how far the right row may be from the left one, in event time", Example: "{before: 5m, after: 1h}", Fields: []spec.Field{
			{Name: "apart", Type: spec.Duration, Min: "0s", Doc: "so far before or after it", Example: "1h"},
			{Name: "before", Type: spec.Duration, Min: "0s", Doc: "so far before it; 0s if only `after` is said", Example: "5m"},
			{Name: "after", Type: spec.Duration, Min: "0s", Doc: "so far after it; 0s if only `before` is said", Example: "1h"},
		}},
		{Name: "keep", Type: spec.Enum, Values: []string{keepInner, keepLeft, keepRight, keepFull}, Default: keepInner, Doc: "whose rows leave without a partner, too: none's, one side's, or both sides'"},
		{Name: "prefix", Type: spec.String, Doc: "stands in front of the names of the right columns", Example: "payment_"},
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
		Keeps: fmt.Sprintf("rows of the left input until the watermark is %s, those of the right one until it is %s",
			pastText(lateness+retention(sides, 0)), pastText(lateness+retention(sides, 1))),
		New: func() (operators.Operator, error) { return newJoin(sides, shape, lateness), nil },
	}, nil
}

func micros(t int64) time.Duration { return time.Duration(t) * time.Microsecond }

// planOn is the columns that are compared, per input.
func planOn(v spec.Value, inputs []*columnar.Schema) (on [2][]columnar.Column, errs spec.Errors) {
	sides := [2]spec.Value{v.Sub.Get("left"), v.Sub.Get("right")}
	if both := v.Sub.Get("columns"); both.Set {
		if sides[0].Set || sides[1].Set {
			return on, spec.Errors{spec.Errorf(both.Pos, "join-on", "say either columns, or left and right")}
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

// conversions are functions that make a value of a kind from one of many others.
var conversions = map[columnar.Kind]string{columnar.Int64: "int", columnar.Float64: "float", columnar.String: "string"}

func planWithin(c spec.Config) (before, after int64, err error) {
	v := c.Get("within")
	if !v.Set {
		e := spec.Errorf(c.Pos, "join-unbounded", "two streams are joined within a time, or all rows are kept for ever")
		e.Hint = "say within: 1h"
		return 0, 0, e
	}
	apart, b, a := v.Sub.Get("apart"), v.Sub.Get("before"), v.Sub.Get("after")
	switch {
	case apart.Set && (b.Set || a.Set):
		return 0, 0, spec.Errorf(apart.Pos, "range", "say either apart, or before and after")
	case apart.Set:
		b, a = apart, apart
	case !b.Set && !a.Set:
		return 0, 0, spec.Errorf(v.Pos, "range", "within has no time; say within: 1h")
	}
	if before, err = ticks(b); err != nil {
		return 0, 0, err
	}
	after, err = ticks(a)
	return before, after, err
}

// pairShape says what the columns of a pair are.
type pairShape struct {
	schema *columnar.Schema
	// from is, per column, where it is in the left and in the right input; -1: nowhere. Only
	// those of `on` are in both.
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
			e.Hint = "put a text in front of the right names, for instance prefix: right_"
			return nil, e
		}
		col.Type.Nullable = col.Type.Nullable || kept[0]
		columns, s.from = append(columns, col), append(s.from, [2]int{-1, i})
	}
	var err error
	s.schema, err = columnar.NewSchema(columns...)
	return s, err
}
