package join

import (
	_ "embed"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(joinSpec)) }

// Values of the keep field.
const (
	keepInner = "inner"
	keepLeft  = "left"
	keepRight = "right"
	keepFull  = "full"

	keepMatched   = "matched"
	keepUnmatched = "unmatched"
)

// isExistence reports whether a join emits left rows instead of pairs.
func isExistence(keep string) bool { return keep == keepMatched || keep == keepUnmatched }

//go:embed join.md
var joinDoc string

var joinSpec = &operators.Spec{
	Name:    "join",
	Summary: "Joins two streams, a stream with a table, or two tables.",
	Doc:     joinDoc,
	Inputs:  []string{"left", "right"},
	Fields: []spec.Field{
		{Name: "on", Type: spec.Mapping, Required: true, Scalar: "columns", Doc: "the columns that must be equal; `[]` matches every row of a table", Example: "{left: id, right: order_id}", Fields: []spec.Field{
			{Name: "columns", Type: spec.Names, Doc: "columns that have the same name on both sides", Example: "[user]"},
			{Name: "left", Type: spec.Names, Doc: "columns of the left input", Example: "[id]"},
			{Name: "right", Type: spec.Names, Doc: "the corresponding columns of the right input", Example: "[order_id]"},
		}},
		{Name: "within", Type: spec.Mapping, Scalar: "apart", Doc: "how far the right row may be from the left one, in event time", Example: "{before: 5m, after: 1h}", Fields: []spec.Field{
			{Name: "apart", Type: spec.Duration, Min: "0s", Doc: "the maximum distance in either direction", Example: "1h"},
			{Name: "before", Type: spec.Duration, Min: "0s", Doc: "how much earlier the right row may be; 0s if only `after` is set", Example: "5m"},
			{Name: "after", Type: spec.Duration, Min: "0s", Doc: "how much later the right row may be; 0s if only `before` is set", Example: "1h"},
		}},
		{Name: "regular", Type: spec.Boolean, Default: "false", Doc: "keeps a stream's rows forever and joins them regardless of time, as the rows of two tables always are"},
		{Name: "lookup", Type: spec.Boolean, Default: "false", Doc: "joins each row of a stream once, with the table's current rows"},
		{Name: "where", Type: spec.Expr, Doc: "a further condition that a pair must satisfy to be a match, over the columns of both sides", Example: "at <= offer_until"},
		{Name: "keep", Type: spec.Enum, Values: []string{keepInner, keepLeft, keepRight, keepFull, keepMatched, keepUnmatched}, Default: keepInner,
			Doc: "the join type: which side's unmatched rows are emitted too; or, instead of pairs, the left rows that have a match or have none"},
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
	lookup, regular := in.Config.Get("lookup"), in.Config.Get("regular").Bool
	switch left, right := in.Tables[0] != nil, in.Tables[1] != nil; {
	case lookup.Bool && regular:
		return nil, spec.Errorf(lookup.Pos, "join-kind", "set either lookup or regular")
	case lookup.Bool && left == right:
		e := spec.Errorf(lookup.Pos, "join-kind", "a lookup needs a stream and a table")
		e.Hint = "remove lookup"
		return nil, e
	case left && right || regular:
		return withEqualTypes(in, planRegular)
	case left || right:
		return planWithTable(in)
	}
	return withEqualTypes(in, planStreams)
}

// planStreams plans an interval join of two streams.
func planStreams(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	on := planOn(c, in.Inputs)
	if c.ErrorCount() == 0 && len(on[0].Names) == 0 {
		c.Errorf(c.Get("on").Pos, "join-on", "a join of two streams needs a column in on").
			Hint = "to pair the results of the same window, write on: window_end and within: 0s"
	}
	before, after, err := planWithin(in.Config)
	c.Add(err)
	lateness := c.Micros("lateness")
	if err := c.Err(); err != nil {
		return nil, err
	}
	keep := c.Get("keep").Text
	kept := [2]bool{keep == keepLeft || keep == keepFull || isExistence(keep), keep == keepRight || keep == keepFull}
	shape, where, err := planShape(in, on, kept)
	if err != nil {
		return nil, err
	}
	sides := [2]intervalSide{{reach: rowbuffer.Reach{Back: before, Ahead: after}, outer: kept[0]}, {reach: rowbuffer.Reach{Back: after, Ahead: before}, outer: kept[1]}}
	behind, keys := int64(0), [][]string{on[0].Names, on[1].Names}
	for i := range sides {
		if kept[i] {
			behind = max(behind, sides[i].reach.Ahead)
		}
		sides[i].schema = in.Inputs[i]
		sides[i].on = on[i]
		sides[i].reads = slices.Clone(on[i].Names)
		for _, column := range where.columns(i) {
			if !slices.Contains(on[i].Indexes, column) {
				sides[i].reads = append(sides[i].reads, in.Inputs[i].Columns[column].Name)
			}
		}
	}
	timing := verb.PointTiming(lateness, behind)
	timing.Reach = max(before, 0) + max(after, 0) + 1
	return where.describe(&operators.Plan{
		Output: shape.schema, Columns: [][]string{sides[0].reads, sides[1].reads}, Through: shape.through(in.Inputs), Class: operators.Exact, Key: keys, Timing: timing,
		StateVersion: 3, OldestState: 1,
		StateLayout: where.addTo(statelayout.Layout{
			Kind: statelayout.IntervalJoin, Keep: keep, Inputs: []statelayout.Input{{Key: on[0].Layout()}, {Key: on[1].Layout()}},
			Window: statelayout.Window{Kind: statelayout.Interval, Before: statelayout.Micros(before), After: statelayout.Micros(after)},
		}),
		KeepsEventTime: true,
		Keeps: fmt.Sprintf("left rows until the watermark is %s, right rows until it is %s",
			verb.PastText(lateness+retention(sides, 0)), verb.PastText(lateness+retention(sides, 1))),
		KeepsTraces: true,
		Holds: func(wanted [][]string) traits.HeldRows {
			var buffers []rowbuffer.Buffer
			for i, s := range sides {
				needs := verb.Kept(s.schema, wanted[i], s.reads)
				buffers = append(buffers, rowbuffer.Buffer{Kind: rowbuffer.OfIndex, Space: uint8(i), Needs: needs}, rowbuffer.Buffer{Space: backlogSpace + uint8(i), Needs: needs})
			}
			return rowbuffer.Audit(buffers...)
		},
		New: func() (operators.Operator, error) {
			return &intervalJoin{sides: sides, shape: shape, lateness: lateness, condition: where, existence: isExistence(keep), keepsMatched: keep == keepMatched}, nil
		},
	}), nil
}

// planOn returns the columns that are compared, per input. Call it before reading other fields.
func planOn(c *verb.Reader, inputs []*columnar.Schema) (on [2]verb.Key) {
	v := c.Get("on")
	sides := [2]spec.Value{v.Sub.Get("left"), v.Sub.Get("right")}
	if both := v.Sub.Get("columns"); both.Set {
		if sides[0].Set || sides[1].Set {
			c.Errorf(both.Pos, "join-on", "set either columns, or left and right")
			return on
		}
		sides = [2]spec.Value{both, both}
	}
	if n := len(sides[0].Names); n == 0 && !(sides[0].Set && sides[1].Set) || n != len(sides[1].Names) {
		c.Errorf(v.Pos, "join-on", "on has %d columns of the left input and %d of the right one", n, len(sides[1].Names)).
			Hint = "for instance on: {left: id, right: order_id}, or on: id if both have the name"
		return on
	}
	on = [2]verb.Key{c.KeyOf(sides[0], inputs[0]), c.KeyOf(sides[1], inputs[1])}
	if c.ErrorCount() > 0 {
		return on
	}
	for i, l := range on[0].Columns {
		r := on[1].Columns[i]
		if l.Type.SameValues(r.Type) || isNumber(l.Type) && isNumber(r.Type) {
			continue
		}
		e := c.Errorf(sides[0].Names[i].Pos, "type-mismatch", "on compares %s (%s) with %s (%s)", l.Name, l.Type.Values(), r.Name, r.Type.Values())
		if f, ok := conversions[r.Type.Kind]; ok {
			e.Hint = fmt.Sprintf("convert one, for instance set: {%s: %s(%s)}", l.Name, f, l.Name)
		}
	}
	return on
}

// isKey reports whether the join columns are a table's key, so that a row of the other input has
// at most one match. A table of one row has the empty key.
func isKey(on verb.Key, key []string) bool {
	return key != nil && slices.Equal(slices.Sorted(slices.Values(on.Names)), slices.Sorted(slices.Values(key)))
}

// conversions names the conversion function to suggest for each kind.
var conversions = map[columnar.Kind]string{columnar.Int64: "int", columnar.Float64: "float", columnar.String: "string", columnar.Date: "date"}

func planWithin(c spec.Config) (before, after int64, err error) {
	v := c.Get("within")
	if !v.Set {
		e := spec.Errorf(c.Pos, "join-unbounded", "a join of two streams needs a time bound, or it would keep all rows forever")
		e.Hint = "add within: 1h, or regular: true if it should keep them"
		return 0, 0, e
	}
	apart := v.Sub.Get("apart")
	b := v.Sub.Get("before")
	a := v.Sub.Get("after")
	switch {
	case apart.Set && (b.Set || a.Set):
		return 0, 0, spec.Errorf(apart.Pos, "range", "set either apart, or before and after")
	case apart.Set:
		b, a = apart, apart
	case !b.Set && !a.Set:
		return 0, 0, spec.Errorf(v.Pos, "range", "within needs a duration, for instance within: 1h")
	}
	if before, err = verb.Micros(b); err != nil {
		return 0, 0, err
	}
	after, err = verb.Micros(a)
	return before, after, err
}

// pairShape describes a join's output columns.
type pairShape struct {
	schema *columnar.Schema
	// from holds each column's index in the left and right input, or -1. Only `on` columns are in both.
	from [][2]int
}

// through returns the Plan.Through of a join.
func (s *pairShape) through(inputs []*columnar.Schema) []map[string]string {
	through := []map[string]string{{}, {}}
	for c, from := range s.from {
		for i, in := range inputs {
			if from[i] >= 0 {
				through[i][s.schema.Columns[c].Name] = in.Columns[from[i]].Name
			}
		}
	}
	return through
}

// planShape plans a join's output columns and its condition. kept marks the inputs whose unmatched rows are emitted.
func planShape(in operators.PlanInput, on [2]verb.Key, kept [2]bool) (*pairShape, *condition, error) {
	shape, clashes, err := pairColumns(in.Config, in.Inputs, on, kept)
	n := len(in.Inputs[0].Columns)
	switch {
	case err != nil:
		return nil, nil, err
	case isExistence(in.Config.Get("keep").Text):
		shape.from = shape.from[:n]
		if shape.schema, err = columnar.NewSchema(in.Inputs[0].Columns...); err != nil {
			return nil, nil, err
		}
	case len(clashes) > 0:
		return nil, nil, errClash(in.Config.Pos, clashes[0])
	}
	where, err := planCondition(in, on)
	return shape, where, err
}

// pairColumns returns the columns of a pair, and the names that both sides have. In the schema, a right column with
// such a name is renamed to "right NAME".
func pairColumns(c spec.Config, inputs []*columnar.Schema, on [2]verb.Key, kept [2]bool) (_ *pairShape, clashes []string, err error) {
	s := &pairShape{}
	var columns []columnar.Column
	for i, col := range inputs[0].Columns {
		from := [2]int{i, -1}
		if at := slices.Index(on[0].Indexes, i); at >= 0 {
			from[1] = on[1].Indexes[at]
			col.Type.Nullable = col.Type.Nullable || kept[1] && on[1].Columns[at].Type.Nullable
		} else {
			col.Type.Nullable = col.Type.Nullable || kept[1]
		}
		columns, s.from = append(columns, col), append(s.from, from)
	}
	prefix := c.Get("prefix")
	for i, col := range inputs[1].Columns {
		if slices.Contains(on[1].Indexes, i) {
			continue
		}
		col = withPrefix(prefix, col)
		if slices.ContainsFunc(columns, func(l columnar.Column) bool { return l.Name == col.Name }) {
			clashes, col.Name = append(clashes, col.Name), "right "+col.Name
		}
		col.Type.Nullable = col.Type.Nullable || kept[0]
		columns, s.from = append(columns, col), append(s.from, [2]int{-1, i})
	}
	s.schema, err = columnar.NewSchema(columns...)
	return s, clashes, err
}

// withPrefix renames a column, or the object of which it is a member.
func withPrefix(prefix spec.Value, c columnar.Column) columnar.Column {
	path := c.Path()
	if path == nil {
		c.Name = prefix.Text + c.Name
		return c
	}
	path[0] = prefix.Text + path[0]
	return columnar.Member(c.Type, path...)
}
