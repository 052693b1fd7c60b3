package aggregate

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/internal/held"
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
	return compute.finish(c, by, &operators.Plan{
		Output: output, Columns: [][]string{verb.ColumnsOf(schema, compute.programs, by.Names...)}, Through: verb.AllThrough(schema), Class: operators.Exact, Key: [][]string{by.Names}, Positions: true,
		MayFail:        compute.mayFail || verb.AnyMayFail(compute.programs),
		Timing:         verb.PointTiming(w.Lateness, 0),
		StateVersion:   3, // 2: buffered rows can be in panes longer than a second; 3: rows can be stored by key
		OldestState:    1,
		StateLayout:    fmt.Sprintf("by {%s} %s compute %s", by, w, strings.Join(compute.notes, ", ")),
		KeepsEventTime: true,
		Keeps:          fmt.Sprintf("rows until the watermark is %s, and what the functions need of the %s of each key", verb.PastText(w.Lateness), w),
		Notes:          compute.explained,
		Warnings:       compute.warnings,
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			return newTrailing(waiting, output, by.Indexes, args, verb.NewEvaluator(computed), w, compute), nil
		},
	})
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

// trailing runs an aggregate with trailing windows. State space 0 holds rows waiting for
// the watermark, the following ones the history of emitted rows.
type trailing struct {
	verb.NoHooks
	waiting, output *columnar.Schema
	key             []int
	args            []int // by program: its column in waiting
	eval            *verb.Evaluator
	screens         screens
	window          window.Trailing
	pruner          *verb.Pruner
	rows            *held.Rows
	past            *trailHistory

	cols   []arrow.Array
	values []arrow.Array
	added  []*columnar.Buffer // the computed columns
}

func newTrailing(waiting, output *columnar.Schema, key, args []int, eval *verb.Evaluator, w window.Trailing, c *computation) *trailing {
	return &trailing{waiting: waiting, output: output, key: key, args: args, eval: eval, screens: c.screens(), window: w, past: newTrailHistory(w, c), added: verb.NewBuffers(c.columns)}
}

func (t *trailing) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("aggregate: opened without state")
	}
	var own []string
	for _, c := range append(slices.Clone(t.key), t.args...) {
		own = append(own, t.waiting.Columns[c].Name)
	}
	if t.pruner, err = verb.NewPruner(t.waiting, ctx.WantedOf(0), own); err != nil {
		return err
	}
	if t.rows, err = held.Open(ctx.State, 0, t.pruner.Held, t.pruner.Columns(t.key)); err != nil {
		return err
	}
	return t.past.open(ctx.State)
}

func (t *trailing) Process(_ int, b *columnar.Batch, out operators.Output) error {
	computed, sel, err := t.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	t.cols = append(append(t.cols[:0], b.Cols...), computed...)
	if sel = t.screens.run(b, t.arguments(t.cols), sel, out); len(sel) == 0 {
		return nil
	}
	b = b.Select(sel)
	b.Cols = t.cols
	return t.rows.Add(t.pruner.Prune(b))
}

// arguments returns the result of each program, given the columns of waiting rows.
func (t *trailing) arguments(cols []arrow.Array) []arrow.Array {
	t.values = t.values[:0]
	for _, c := range t.args {
		t.values = append(t.values, cols[c])
	}
	return t.values
}

func (t *trailing) Watermark(now int64, out operators.Output) error {
	now = verb.Cutoff(now, t.window.Lateness)
	if err := t.past.prepare(); err != nil {
		return err
	}
	err := t.rows.Release(now, func(b *columnar.Batch) error { return t.emit(b, out) })
	switch {
	case errors.Is(err, operators.ErrUnfinished):
		return cmp.Or(t.past.pause(now), err)
	case err != nil:
		return err
	}
	return t.past.evict(now)
}

// emit sends a sorted batch downstream, each row with the results of its window.
func (t *trailing) emit(b *columnar.Batch, out operators.Output) error {
	b = t.pruner.Expand(b)
	for _, c := range t.added {
		c.Reset(c.Type)
	}
	inputs := len(t.output.Columns) - len(t.added)
	var errs []verb.Failure
	err := t.past.process(b, t.arguments(b.Cols), trailOutput{t.added, func(row int32, call int, cause error) {
		errs = append(errs, verb.Failure{Row: row, Cause: fmt.Errorf("%s: %w", t.output.Columns[inputs+call].Name, cause)})
	}})
	if err != nil {
		return err
	}
	slices.SortStableFunc(errs, func(a, b verb.Failure) int { return cmp.Compare(a.Row, b.Row) })
	t.cols = append(t.cols[:0], b.Cols[:inputs]...)
	for _, c := range t.added {
		t.cols = append(t.cols, c.Array())
	}
	result := &columnar.Batch{Schema: t.output, Cols: t.cols, Rows: b.Rows, EventTime: b.EventTime, Pos: b.Pos, Traces: b.Traces}
	return verb.EmitWhole(result, func(column int) bool { return column < inputs && t.pruner.Lacking(column, t.cols[column]) }, out, errs...)
}

// FlushEpoch implements operators.EpochFlusher.
func (t *trailing) FlushEpoch(operators.Output) error {
	return errors.Join(t.rows.Flush(), t.past.flush())
}

func (t *trailing) Close() error {
	t.past.discard()
	return nil
}
