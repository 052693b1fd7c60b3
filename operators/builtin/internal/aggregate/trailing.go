package aggregate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
)

// planTrailing plans an aggregate with a trailing window.
func planTrailing(c *verb.Reader, by verb.Key) (*operators.Plan, error) {
	w, err := window.PlanTrailing(c.Get("window"))
	c.Add(err)
	if fill := c.Get("fill"); fill.Set {
		c.Errorf(fill.Pos, "window", "fill requires a tumbling window")
	}
	if emit := c.Get("emit"); emit.Text == onChange {
		c.Errorf(emit.Pos, "emit", "a trailing window emits each row exactly once; remove emit")
	}
	schema, compute := c.Schema, planCompute(c, by.Columns, window.Assigner{}, nil)
	if compute == nil {
		return nil, c.Err()
	}
	output := trailingSchema(c, compute)
	if err := c.Err(); err != nil {
		return nil, err
	}
	waiting, args, computed, err := trailingArguments(schema, compute.programs)
	if err != nil {
		return nil, err
	}
	return &operators.Plan{
		Output: output, Columns: [][]string{verb.ColumnsOf(schema, compute.programs, by.Names...)}, Through: verb.AllThrough(schema), Class: operators.Exact, Key: [][]string{by.Names}, Positions: true,
		MayFail:        compute.mayFail || verb.AnyMayFail(compute.programs),
		Timing:         verb.PointTiming(w.Lateness, 0),
		StateVersion:   1,
		StateLayout:    fmt.Sprintf("by {%s} %s compute %s", by, w, strings.Join(compute.notes, ", ")),
		KeepsEventTime: true,
		Keeps:          fmt.Sprintf("rows until the watermark is %s, and what the functions need of the %s of each key", verb.PastText(w.Lateness), w),
		Notes:          compute.explained,
		Warnings:       compute.warnings,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			return newTrailing(waiting, output, by.Indexes, args, verb.NewEvaluator(computed), w, compute), nil
		},
	}, nil
}

// trailingSchema returns the input's columns and those of compute.
func trailingSchema(c *verb.Reader, compute *computation) *columnar.Schema {
	list, before := c.Get("compute"), c.ErrorCount()
	for _, e := range list.Map {
		if c.Schema.Index(e.Key) >= 0 {
			c.Errorf(e.Pos, "duplicate", "column %q already exists", e.Key).Hint = "choose another name: a row keeps its columns"
		}
	}
	output, err := columnar.NewSchema(slices.Concat(c.Schema.Columns, compute.columns)...)
	if err != nil && c.ErrorCount() == before {
		c.Errorf(list.Pos, "duplicate", "%s", err)
	}
	return output
}

// trailingArguments returns the schema of buffered rows: the input columns, then the computed
// arguments, so that a row fails on arrival. args gives the column of each program.
func trailingArguments(schema *columnar.Schema, programs []*expr.Program) (waiting *columnar.Schema, args []int, computed []*expr.Program, err error) {
	columns := slices.Clone(schema.Columns)
	for _, p := range programs {
		if name, ok := p.Column(); ok {
			args = append(args, schema.Index(name))
			continue
		}
		args = append(args, len(columns))
		columns = append(columns, columnar.Column{Name: "= " + p.Text(), Type: p.Type()})
		computed = append(computed, p)
	}
	waiting, err = columnar.NewSchema(columns...)
	return waiting, args, computed, err
}
