// Package dedup implements the verb dedup, which drops rows whose key has passed recently.
package dedup

import (
	_ "embed"
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/contract/forecast"
	"github.com/millrace/millrace/internal/contract/naming"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/internal/contract/traits"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/operators/spec"
	"github.com/millrace/millrace/statestore"
)

func init() { operators.Register(naming.Builtin(dedupSpec)) }

// Values of dedup's emit field.
const (
	inOrder   = "in_order"
	onArrival = "on_arrival"
)

//go:embed dedup.md
var dedupDoc string

var dedupSpec = &operators.Spec{
	Name:    "dedup",
	Summary: "Drops duplicate rows.",
	Doc:     dedupDoc,
	Fields: []spec.Field{
		byField(),
		{Name: "within", Type: spec.Duration, Required: true, Min: "1ms", Doc: "how long a row suppresses its duplicates, in event time", Example: "1h"},
		verb.LatenessField,
		{Name: "emit", Type: spec.Enum, Values: []string{inOrder, onArrival}, Default: inOrder, Doc: "whether to emit rows in event-time order or as they arrive"},
	},
	Example: `once:
  from: sales
  dedup: {by: [shop, sold_at], within: 1h, lateness: 10s}
`,
	Plan: planDedup,
}

func byField() spec.Field {
	by := verb.By("the columns that identify duplicates", "[shop, sold_at]")
	by.Required = true
	return by
}

func planDedup(in operators.PlanInput) (*operators.Plan, error) {
	c := verb.Read(in)
	key := c.Key("by")
	schema := c.Schema
	if len(c.Get("by").Names) == 0 {
		c.Errorf(c.Get("by").Pos, "empty", "dedup needs at least one column")
	}
	within, lateness := c.Micros("within"), c.Micros("lateness")
	if err := c.Err(); err != nil {
		return nil, err
	}
	waits := c.Get("emit").Text == inOrder
	plan := &operators.Plan{
		Output: schema, PassesThrough: true, Columns: [][]string{key.Names}, Class: operators.Exact, Key: [][]string{key.Names}, Positions: true,
		Timing:       verb.PointTiming(lateness, 0),
		StateVersion: 3, OldestState: 1,
		StateLayout: statelayout.Layout{
			Kind: statelayout.Dedup, Inputs: []statelayout.Input{{Key: key.Layout()}},
			Window: statelayout.Window{Kind: statelayout.Within, Size: statelayout.Micros(within)},
		},
		KeepsEventTime: true,
		Keeps:          fmt.Sprintf("rows until the watermark is %s, and the keys of those that pass for %s", verb.PastText(lateness), spec.DurationText(verb.Duration(within))),
		KeepsTraces:    true,
		Holds: func(wanted [][]string) traits.HeldRows {
			return rowbuffer.Audit(rowbuffer.Buffer{Needs: verb.Kept(schema, wanted[0], key.Names)})
		},
		New: func() (operators.Operator, error) {
			return &dedup{schema: schema, key: key, lateness: lateness, waits: waits, seen: seen{within: within}}, nil
		},
	}
	if !waits {
		plan.Class = operators.Arrival
		plan.Keeps = "the keys of rows that pass for " + spec.DurationText(verb.Duration(within))
	}
	return key.Attach(plan), nil
}

// dedup runs the dedup operator. State space 0 holds buffered rows, space 1 the keys seen.
type dedup struct {
	verb.NoHooks
	schema   *columnar.Schema
	key      verb.Key
	lateness int64
	waits    bool
	pruner   *verb.Pruner
	rows     *rowbuffer.Rows // used if waits is set
	seen     seen
}

func (d *dedup) Open(ctx *operators.Context) (err error) {
	if ctx.State == nil {
		return errors.New("dedup: opened without state")
	}
	if d.pruner, err = verb.NewPruner(d.schema, ctx.WantedOf(0), d.key.Names); err != nil {
		return err
	}
	if d.rows, err = rowbuffer.Open(ctx.State, 0, d.pruner.Held, d.pruner.Columns(d.key.Indexes)); err != nil {
		return err
	}
	d.seen.tables, err = ctx.State.Paged(1, statestore.Layout{Words: 1})
	return err
}

func (d *dedup) Process(_ int, b *columnar.Batch, out operators.Output) error {
	if b.EventTime == nil || b.Keys == nil {
		return errors.New("dedup: a batch without event time or keys")
	}
	b = d.pruner.Prune(b)
	if d.waits {
		b, err := d.seen.prefilter(b)
		if err != nil {
			return err
		}
		return d.rows.Add(b)
	}
	rows, err := d.seen.first(b)
	if err != nil || len(rows) == 0 {
		return err
	}
	return d.emit(b.Select(rows), out)
}

func (d *dedup) emit(b *columnar.Batch, out operators.Output) error {
	b = d.pruner.Expand(b)
	b.Keys = nil
	return verb.EmitWhole(b, func(column int) bool { return d.pruner.Lacking(column, b.Cols[column]) }, out)
}

func (d *dedup) Watermark(t int64, out operators.Output) error {
	t = verb.Cutoff(t, d.lateness)
	d.seen.rising = d.waits && t != columnar.MaxTime
	if err := d.rows.ReleaseSome(t, d.seen.first, func(b *columnar.Batch) error { return d.emit(b, out) }); err != nil {
		return err
	}
	d.seen.evict(t)
	return nil
}

// NextDue implements operators.Forecaster.
func (d *dedup) NextDue() int64 { return verb.DueAt(d.rows.Earliest(), d.lateness) }

// SearchDue implements operator.DueSearcher.
func (d *dedup) SearchDue(s *forecast.Search) error { return d.rows.SearchDue(s, d.lateness) }

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (d *dedup) EmitsAtBarrier() bool { return false }

// FlushEpoch implements operators.EpochFlusher.
func (d *dedup) FlushEpoch(operators.Output) error { return d.rows.Flush() }

// Within implements operator.Deduplicator.
func (d *dedup) Within() int64 { return d.seen.within }

var (
	_ operators.EpochFlusher  = (*dedup)(nil)
	_ operators.Forecaster    = (*dedup)(nil)
	_ operator.BarrierEmitter = (*dedup)(nil)
	_ operator.Deduplicator   = (*dedup)(nil)
	_ operator.DueSearcher    = (*dedup)(nil)
)
