// Package top implements the verb top: the first rows of each key, per window or as a table.
package top

import (
	_ "embed"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(naming.Builtin(topSpec)) }

// The columns that top adds.
const (
	rankColumn = "rank"
	tieColumn  = "tie" // see planTiedTable
)

//go:embed top.md
var topDoc string

var topSpec = &operators.Spec{
	Name:    "top",
	Summary: "Keeps the top N rows of each key, per window or over all rows as a table.",
	Tables:  true,
	Doc:     topDoc,
	Fields: []spec.Field{
		{Name: "rows", Type: spec.Int, Required: true, Min: "1", Max: "10000", Doc: "how many rows to keep per key", Example: "3"},
		verb.By("the grouping columns; without them all rows form one group", "[city]"),
		{Name: "order", Type: spec.Names, Required: true, Doc: "the sort expressions, each optionally followed by `desc` and by `nulls first`", Example: "[amount desc, at]"},
		{Name: "ties", Type: spec.Boolean, Doc: "gives rows that are equal in `order` the same rank, as SQL's `RANK` does, and keeps all whose rank is at most `rows`", Example: "true"},
		{Name: "window", Type: spec.Mapping, Scalar: "of", Fields: windowFields(), Doc: "the event-time window: tumbling, or `input` for the windows that the input has; without it all rows are ranked", Example: "{tumbling: 1d}"},
	},
	Example: `best:
  from: sales
  top: {rows: 3, by: [city], order: amount desc, window: {tumbling: 1d, lateness: 10s}}
`,
	Plan: planTop,
}

func planTop(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	by := c.Key("by")
	in.Inputs = []*columnar.Schema{c.Schema}
	var w windows
	if given := c.Get("window"); given.Set {
		w = planWindows(c, given)
	}
	plan, err := planRanking(c, in, by, w)
	if err != nil {
		return nil, err
	}
	w.TakeOverUTC(by.Attach(plan))
	return plan, nil
}

func planRanking(c *verb.Reader, in operators.PlanInput, by verb.Key, w windows) (*operators.Plan, error) {
	schema, given := c.Schema, c.Get("window")
	order := c.Order("order")
	if schema.Index(rankColumn) >= 0 {
		c.Errorf(c.Pos, "duplicate", "top adds a column %q, which already exists", rankColumn).Hint = "rename it first"
	}
	if err := c.Err(); err != nil {
		return nil, err
	}
	output, err := columnar.NewSchema(append(slices.Clone(schema.Columns), columnar.Column{Name: rankColumn, Type: columnar.Type{Kind: columnar.Int64}})...)
	if err != nil {
		return nil, err
	}
	limit := rowbuffer.Limit{Rows: int(c.Get("rows").Int), Ties: c.Get("ties").Bool}
	switch {
	case !given.Set && limit.Ties:
		return planTiedTable(in, by, order, limit.Rows, output)
	case !given.Set:
		return planTopTable(in, by, order, limit.Rows, output)
	}
	by = w.key(by, schema)
	reads := verb.ColumnsOf(schema, order.Programs, w.columns(by)...)
	kept := fmt.Sprintf("up to %d rows of each key", limit.Rows)
	if limit.Ties {
		kept += ", and those that tie with them,"
	}
	return &operators.Plan{
		Output: output, Columns: [][]string{reads}, Through: verb.AllThrough(schema), Class: operators.Exact, Key: [][]string{by.Names}, Positions: true,
		MayFail:      w.ofInput() || verb.AnyMayFail(order.Programs),
		Timing:       w.Timing(),
		StateVersion: 2, OldestState: 1,
		StateLayout: statelayout.Layout{
			Kind: statelayout.Top, Limit: limit.Rows, Ties: limit.Ties, Order: order.Layout,
			Inputs: []statelayout.Input{{Key: by.Layout()}}, Window: w.layout(),
		},
		KeepsEventTime: true,
		Warnings:       w.warnings,
		Keeps:          kept + " until their window is final",
		Notes:          order.Notes,
		KeepsTraces:    true,
		Holds: func(wanted [][]string) traits.HeldRows {
			return rowbuffer.Audit(rowbuffer.Buffer{Kind: rowbuffer.OfRanked, Needs: verb.Kept(schema, wanted[0], reads)})
		},
		New: func() (operators.Operator, error) {
			return &top{input: schema, output: output, reads: reads, key: by.Indexes, limit: limit, windows: w, eval: verb.NewEvaluator(order.Programs), order: order.Sorter()}, nil
		},
	}, nil
}

// top runs a windowed top. State space 0 holds the candidate rows.
type top struct {
	verb.NoHooks
	input, output *columnar.Schema
	reads         []string // columns of the key and of the order
	key           []int
	limit         rowbuffer.Limit
	windows       windows
	ends          windowEnds
	eval          *verb.Evaluator
	order         *verb.Sorter
	grouper       window.Grouper
	pruner        *verb.Pruner
	rows          *rowbuffer.Ranked
}

func (t *top) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("top: opened without state")
	}
	if t.pruner, err = verb.NewPruner(t.input, ctx.WantedOf(0), t.reads); err != nil {
		return err
	}
	t.rows, err = rowbuffer.OpenRanked(ctx.State, 0, t.pruner.Held, t.pruner.Columns(t.key), t.limit, func(b *columnar.Batch) (*columnar.Keys, error) {
		cols, sel, err := t.eval.Run(t.pruner.Expand(b), nil) // these rows succeeded on arrival, so none fails
		return t.order.Encode(cols, b.Rows, sel), err
	})
	return err
}

func (t *top) Process(_ int, b *columnar.Batch, out operators.Output) error {
	if b.EventTime == nil {
		return errors.New("top: a batch without event time")
	}
	cols, sel, err := t.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	times := b.EventTime
	if t.windows.ofInput() {
		if times, sel = t.ends.read(b, t.windows.end, sel, out); len(sel) == 0 {
			return nil
		}
	}
	order := t.order.Encode(cols, b.Rows, sel)
	groups, err := t.grouper.Group(t.windows.Assigner, times, sel)
	if err != nil {
		return err
	}
	b = t.pruner.Prune(b)
	for _, g := range groups {
		if err := t.rows.Add(g.Label, b, g.Rows, order); err != nil {
			return err
		}
	}
	return t.rows.FlushIfFull()
}

func (t *top) Watermark(now int64, out operators.Output) error {
	due := func(label int64) (int64, bool) {
		if !t.windows.Due(label, now) {
			return 0, false
		}
		return t.windows.End(label) - 1, true
	}
	return t.rows.Release(due, func(b *columnar.Batch, ranks []int64) error { return t.emit(b, ranks, out) })
}

func (t *top) emit(b *columnar.Batch, ranks []int64, out operators.Output) error {
	b = t.pruner.Expand(b)
	b.Schema, b.Cols = t.output, append(b.Cols, columnar.Integers(columnar.Type{Kind: columnar.Int64}, ranks))
	return verb.EmitWhole(b, func(column int) bool {
		return column < len(t.input.Columns) && t.pruner.Lacking(column, b.Cols[column])
	}, out)
}

// NextDue implements operators.Forecaster.
func (t *top) NextDue() int64 {
	if labels := t.rows.Labels(); len(labels) > 0 {
		return verb.DueAt(t.windows.End(labels[0]), t.windows.Lateness)
	}
	return columnar.MaxTime
}

// SearchDue implements operator.DueSearcher.
func (t *top) SearchDue(s *forecast.Search) error {
	for _, label := range t.rows.Labels() {
		s.Add(verb.DueAt(t.windows.End(label), t.windows.Lateness))
	}
	return nil
}

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (t *top) EmitsAtBarrier() bool { return false }

// FlushEpoch implements operators.EpochFlusher.
func (t *top) FlushEpoch(operators.Output) error { return t.rows.Flush() }
