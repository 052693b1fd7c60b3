package builtin

import (
	_ "embed"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/held"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

func init() { operators.Register(dedupSpec) }

// Values of dedup's emit field.
const (
	inOrder   = "in_order"
	onArrival = "on_arrival"
)

// latenessField is shared by operators that process rows in event-time order.
var latenessField = spec.Field{Name: "lateness", Type: spec.Duration, Default: "0s", Min: "0s", Example: "10s",
	Doc: "how far behind the watermark a row may arrive, in event time; buffered rows wait this much longer"}

//go:embed dedup.md
var dedupDoc string

var dedupSpec = &operators.Spec{
	Name:    "dedup",
	Summary: "Drops duplicate rows.",
	Doc:     dedupDoc,
	Fields: []spec.Field{
		{Name: "by", Type: spec.Names, Required: true, Doc: "the columns that identify duplicates", Example: "[shop, sold_at]"},
		{Name: "within", Type: spec.Duration, Required: true, Min: "1ms", Doc: "how long a row suppresses its duplicates, in event time", Example: "1h"},
		latenessField,
		{Name: "emit", Type: spec.Enum, Values: []string{inOrder, onArrival}, Default: inOrder, Doc: "whether to emit rows in event-time order or as they arrive"},
	},
	Example: `once:
  from: sales
  dedup: {by: [shop, sold_at], within: 1h, lateness: 10s}
`,
	Plan: planDedup,
}

func planDedup(in operators.PlanInput) (*operators.Plan, error) {
	schema := in.Inputs[0]
	by, errs := planBy(in.Config.Get("by"), schema)
	if len(errs) == 0 && len(by) == 0 {
		errs = spec.Errors{spec.Errorf(in.Config.Get("by").Pos, "empty", "dedup needs at least one column")}
	}
	within, err := ticks(in.Config.Get("within"))
	errs = appendErrors(errs, err)
	lateness, err := ticks(in.Config.Get("lateness"))
	errs = appendErrors(errs, err)
	if len(errs) > 0 {
		return nil, errs
	}
	key, columns := keyColumns(by, schema)
	waits := in.Config.Get("emit").Text == inOrder
	plan := &operators.Plan{
		Output: schema, PassesThrough: true, Columns: [][]string{key}, Class: operators.Exact, Key: [][]string{key}, Positions: true,
		Timing:       pointTiming(lateness, 0),
		StateVersion: 1, StateLayout: fmt.Sprintf("dedup by {%s} within %s", keyText(by), in.Config.Get("within").Duration),
		KeepsEventTime: true,
		Keeps:          fmt.Sprintf("rows until the watermark is %s, and the keys of those that pass for %s", pastText(lateness), spec.DurationText(micros(within))),
		KeepsTraces:    true,
		New: func() (operators.Operator, error) {
			return &dedup{schema: schema, by: key, key: columns, lateness: lateness, waits: waits, seen: seen{within: within}}, nil
		},
	}
	if !waits {
		plan.Class = operators.Arrival
		plan.Keeps = "the keys of rows that pass for " + spec.DurationText(micros(within))
	}
	return plan, nil
}

// pointTiming returns the Timing of an operator that works on points in time instead of
// windows. Its results can trail the watermark by lateness + behind.
func pointTiming(lateness, behind int64) *operators.Timing {
	return &operators.Timing{FirstEnd: func(t int64) int64 { return t + 1 }, Lateness: lateness, Hold: lateness + behind}
}

// pastText describes for explain how far the watermark must pass rows before they are evicted.
func pastText(t int64) string {
	if t == 0 {
		return "past them"
	}
	return spec.DurationText(micros(t)) + " past them"
}

// keyColumns returns the names and indexes of the key columns.
func keyColumns(by []columnar.Column, schema *columnar.Schema) (names []string, columns []int) {
	names = make([]string, len(by))
	for i, c := range by {
		names[i] = c.Name
		columns = append(columns, schema.Index(c.Name))
	}
	return names, columns
}

// keyText formats key columns for a state layout.
func keyText(by []columnar.Column) string {
	parts := make([]string, len(by))
	for i, b := range by {
		parts[i] = b.Name + ": " + b.Type.Values()
	}
	return strings.Join(parts, ", ")
}

// cutoff returns the event time before which no more rows are accepted.
func cutoff(watermark, lateness int64) int64 {
	switch {
	case watermark == columnar.MaxTime:
		return watermark
	case watermark < columnar.MinTime+lateness:
		return columnar.MinTime
	}
	return watermark - lateness
}

// dedup runs the dedup operator. State space 0 holds buffered rows, space 1 the keys seen.
type dedup struct {
	noHooks
	schema   *columnar.Schema
	by       []string
	key      []int // indexes of those columns
	lateness int64
	waits    bool
	pruner   *pruner
	rows     *held.Rows // used if waits is set
	seen     seen
}

func (d *dedup) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("dedup: opened without state")
	}
	if d.pruner, err = newPruner(d.schema, ctx.WantedOf(0), d.by); err != nil {
		return err
	}
	if d.rows, err = held.Open(ctx.State, 0, d.pruner.held, d.pruner.columns(d.key)); err != nil {
		return err
	}
	d.seen.tables, err = ctx.State.Tables(1, statestore.Layout{Words: 1})
	return err
}

func (d *dedup) Process(_ int, b *columnar.Batch, out operators.Output) error {
	if b.EventTime == nil || b.Keys == nil {
		return errors.New("dedup: a batch without event time or keys")
	}
	b = d.pruner.prune(b)
	if d.waits {
		return d.rows.Add(d.seen.prefilter(b))
	}
	rows, err := d.seen.first(b)
	if err != nil || len(rows) == 0 {
		return err
	}
	return d.emit(b.Select(rows), out)
}

func (d *dedup) emit(b *columnar.Batch, out operators.Output) error {
	b = d.pruner.expand(b)
	b.Keys = nil
	return emitWhole(b, func(column int) bool { return d.pruner.lacking(column, b.Cols[column]) }, out)
}

func (d *dedup) Watermark(t int64, out operators.Output) error {
	t = cutoff(t, d.lateness)
	if err := d.rows.ReleaseSome(t, d.seen.first, func(b *columnar.Batch) error { return d.emit(b, out) }); err != nil {
		return err
	}
	d.seen.evict(t)
	return nil
}

// FlushEpoch implements operators.EpochFlusher.
func (d *dedup) FlushEpoch(operators.Output) error { return d.rows.Flush() }

func kindsOf(columns []columnar.Column) (kinds []columnar.Kind) {
	for _, c := range columns {
		kinds = append(kinds, c.Type.Kind)
	}
	return kinds
}
