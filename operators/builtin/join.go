package builtin

import (
	_ "embed"
	"fmt"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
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

//go:embed join.md
var joinDoc string

var joinSpec = &operators.Spec{
	Name:    "join",
	Summary: "Joins two streams within a time interval, a stream with a table, or two tables.",
	Doc:     joinDoc,
	Inputs:  []string{"left", "right"},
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
		verb.LatenessField,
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
	errs = verb.AppendErrors(errs, err)
	lateness, err := verb.Ticks(in.Config.Get("lateness"))
	errs = verb.AppendErrors(errs, err)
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
		keys[i], sides[i].key = verb.KeyColumns(on[i], in.Inputs[i])
		sides[i].on = keys[i]
		layout += fmt.Sprintf("{%s} ", verb.KeyText(on[i]))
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
		Output: shape.schema, Columns: keys, Through: through, Class: operators.Exact, Key: keys, Timing: verb.PointTiming(lateness, behind),
		StateVersion:   1,
		StateLayout:    fmt.Sprintf("join %son %s before and %s after, keep %s", layout, verb.Micros(before), verb.Micros(after), keep),
		KeepsEventTime: true,
		Keeps: fmt.Sprintf("left rows until the watermark is %s, right rows until it is %s",
			verb.PastText(lateness+retention(sides, 0)), verb.PastText(lateness+retention(sides, 1))),
		KeepsTraces: true,
		New:         func() (operators.Operator, error) { return newJoin(sides, shape, lateness), nil },
	}, nil
}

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
		columns, found := verb.PlanBy(side, inputs[i])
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
	if before, err = verb.Ticks(b); err != nil {
		return 0, 0, err
	}
	after, err = verb.Ticks(a)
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
