// Package top implements the verb top: the first rows of each key, per window or as a table.
package top

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/expr"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
)

func init() { operators.Register(topSpec) }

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
		{Name: "order", Type: spec.Names, Required: true, Doc: "the sort expressions, each optionally followed by `desc`", Example: "[amount desc, at]"},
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
	order := &rowOrder{}
	for _, v := range c.Get("order").Names {
		c.Add(order.add(v, schema))
	}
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
	reads := verb.ColumnsOf(schema, order.programs, w.columns(by)...)
	rows, kept := fmt.Sprint(limit.Rows), fmt.Sprintf("up to %d rows of each key", limit.Rows)
	if limit.Ties {
		rows, kept = rows+" with ties", kept+", and those that tie with them,"
	}
	return &operators.Plan{
		Output: output, Columns: [][]string{reads}, Through: verb.AllThrough(schema), Class: operators.Exact, Key: [][]string{by.Names}, Positions: true,
		MayFail:      w.ofInput() || verb.AnyMayFail(order.programs),
		Timing:       w.Timing(),
		StateVersion: 2, OldestState: 1, StateLayout: fmt.Sprintf("top %s by {%s} %s order %s", rows, by, w, strings.Join(order.texts, ", ")),
		KeepsEventTime: true,
		Warnings:       w.warnings,
		Keeps:          kept + " until their window is final",
		Notes:          order.notes,
		KeepsTraces:    true,
		Holds: func(wanted [][]string) operators.HeldRows {
			return rowbuffer.Audit(rowbuffer.Buffer{Kind: rowbuffer.OfRanked, Needs: verb.Kept(schema, wanted[0], reads)})
		},
		New: func() (operators.Operator, error) {
			return &top{input: schema, output: output, reads: reads, key: by.Indexes, limit: limit, windows: w, eval: verb.NewEvaluator(order.programs), order: order.sorter()}, nil
		},
	}, nil
}

// rowOrder is the `order` list, planned.
type rowOrder struct {
	programs []*expr.Program
	desc     []bool
	texts    []string
	notes    []operators.Note
}

func (o *rowOrder) add(v spec.Value, schema *columnar.Schema) error {
	text := strings.TrimSpace(v.Text)
	bare, desc := strings.CutSuffix(text, " desc")
	if !desc {
		bare = strings.TrimSuffix(text, " asc")
	}
	p, err := verb.Compile(v, bare, 0, schema, columnar.Invalid)
	if err != nil {
		if e, ok := errors.AsType[*spec.Error](err); ok && e.Rule == "syntax" {
			e.Hint = cmp.Or(e.Hint, orderHint(text))
		}
		return err
	}
	if p.Type().Kind == columnar.JSON {
		return spec.Errorf(v.Pos, "type-mismatch", "cannot order by json; extract a value, for instance with float(...)")
	}
	if p.Type().Kind == columnar.List {
		return spec.Errorf(v.Pos, "type-mismatch", "cannot order by a list; extract a value, for instance with len(...)")
	}
	o.programs = append(o.programs, p)
	o.desc = append(o.desc, desc)
	o.texts = append(o.texts, verb.Unspaced(text))
	o.notes = append(o.notes, verb.Note("order", p))
	return nil
}

// orderHint returns what to write for an entry of `order` that ends as only SQL allows, or "".
func orderHint(text string) string {
	switch text = strings.ToLower(text); {
	case strings.HasSuffix(text, " nulls first"):
		return "nulls come last; to put them first write order: [x != nil, x desc]"
	case strings.HasSuffix(text, " nulls last"):
		return "nulls always come last, so leave that out"
	case strings.HasSuffix(text, " desc"), strings.HasSuffix(text, " asc"):
		return "end with one asc or desc, in lower case"
	}
	return ""
}

func (o *rowOrder) sorter() *rowSorter {
	return &rowSorter{desc: o.desc, keys: make([]columnar.Keys, len(o.desc))}
}

// rowSorter encodes the values of `order` as bytewise sort keys.
type rowSorter struct {
	desc    []bool
	encoder columnar.KeyEncoder
	keys    []columnar.Keys // by expression
	out     columnar.Keys
}

// encode returns the sort keys of the ascending rows sel. Only Off and Data are set; they
// are valid until the next call.
func (s *rowSorter) encode(cols []arrow.Array, rows int, sel []int32) *columnar.Keys {
	b := &columnar.Batch{Cols: cols, Rows: rows, Sel: sel}
	for c := range s.keys {
		s.encoder.Encode(b, []int{c}, 1, &s.keys[c])
	}
	off, data := s.out.Off[:0], s.out.Data[:0]
	for _, i := range sel {
		for len(off) <= int(i) {
			off = append(off, int32(len(data)))
		}
		for c := range s.keys {
			from := len(data)
			data = append(data, s.keys[c].Key(i)...)
			switch {
			case s.desc[c]:
				for j := from; j < len(data); j++ {
					data[j] = ^data[j]
				}
			case data[from] == 0: // null
				data[from] = 0xff
			}
		}
	}
	for len(off) <= rows {
		off = append(off, int32(len(data)))
	}
	s.out.Off, s.out.Data = off, data
	return &s.out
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
	order         *rowSorter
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
		return t.order.encode(cols, b.Rows, sel), err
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
	order := t.order.encode(cols, b.Rows, sel)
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

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (t *top) EmitsAtBarrier() bool { return false }

// FlushEpoch implements operators.EpochFlusher.
func (t *top) FlushEpoch(operators.Output) error { return t.rows.Flush() }
