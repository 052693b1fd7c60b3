package aggregate

import (
	"errors"
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// aggregate runs a windowed aggregate. State space 0 has one table per window label, with a row per
// key; functions with elements use further spaces. Closing a window drops it from all of them.
//
// Processing is vectorized: evaluate the arguments for the batch, group the rows by window (usually
// there is one), look up each window's keys in one call, then run each accumulator over the slots.
type aggregate struct {
	verb.NoHooks
	windowState
	eval    *verb.Evaluator
	grouper window.Grouper
	part    aggfunc.Input
	emitter resultEmitter

	strategy  windowStrategy                                   // nil for tumbling windows without fill or early results
	early     interface{ emitChanges(operators.Output) error } // strategy, if it emits early results; else nil
	filled    bool                                             // empty windows have results
	watermark int64                                            // used only to detect late rows
}

// windowState is the panes or windows that the aggregate fills, and all that a strategy knows.
type windowState struct {
	windows window.Assigner
	compute *computation
	accs    []aggfunc.Accumulator
	panes   *windowTables
	traces  *table.Traces
}

// discard is that of the strategies that derive no state of their own.
func (windowState) discard() {}

// windowStrategy turns a windowState into results.
type windowStrategy interface {
	open(v *statestore.View) error
	// advance emits what is final at a watermark.
	advance(watermark int64, out operators.Output, c *resultEmitter) error
	discard()
}

func newAggregate(output *columnar.Schema, keys int, w window.Assigner, f *fill, c *computation, emit string) *aggregate {
	state := windowState{windows: w, compute: c, accs: c.accumulators(), panes: &windowTables{}, traces: &table.Traces{}}
	a := &aggregate{windowState: state, eval: verb.NewEvaluator(c.programs), emitter: newResultEmitter(output, keys, w, state.traces),
		filled: f != nil, watermark: math.MinInt64}
	switch {
	case w.Panes > 1:
		a.strategy = &sliding{windowState: state}
	case w.Steps != nil:
		a.strategy = &cumulative{windowState: state}
	case f != nil:
		a.strategy = &filling{windowState: state, fill: f, blank: f.accumulators(c, state.accs)}
	case w.Gap > 0 && emit == onChange:
		e := &earlySessions{early: *newEarly(output, keys, state)}
		e.sessions = sessions{windowState: state, finished: e.end}
		a.strategy, a.early = e, e
	case w.Gap > 0:
		a.strategy = &sessions{windowState: state}
	case emit == onChange:
		e := newEarlyTumbling(output, keys, state)
		a.strategy, a.early = e, e
	}
	return a
}

func (a *aggregate) Open(ctx *operators.Context) error {
	if ctx.State == nil {
		return errors.New("aggregate: opened without state")
	}
	space := uint8(rowSpace)
	if a.windows.Panes > 1 || a.windows.Steps != nil {
		space = paneSpace
	}
	if err := a.panes.open(ctx.State, space, a.compute); err != nil {
		return err
	}
	if err := a.compute.openTraces(ctx.State, a.traces); err != nil {
		return err
	}
	if a.early == nil && space == rowSpace {
		if err := ctx.State.Drop(emittedSpace); err != nil {
			return err
		}
	}
	if !a.filled && a.windows.Gap == 0 && space == rowSpace {
		if err := dropCarried(ctx.State, a.compute); err != nil {
			return err
		}
	}
	if a.strategy == nil {
		return nil
	}
	return a.strategy.open(ctx.State)
}

// FlushEpoch implements operators.EpochFlusher.
func (a *aggregate) FlushEpoch(out operators.Output) error {
	if a.early == nil {
		return nil
	}
	return a.early.emitChanges(out)
}

func (a *aggregate) Process(_ int, b *columnar.Batch, out operators.Output) error {
	if b.EventTime == nil || b.Keys == nil {
		return errors.New("aggregate: a batch without event time or keys")
	}
	args, sel, err := a.eval.Run(b, out)
	if err != nil || len(sel) == 0 {
		return err
	}
	groups, err := a.grouper.Group(a.windows, b.EventTime, sel)
	if err != nil {
		return err
	}
	a.part.Split(sel)
	for _, g := range groups {
		if s, ok := a.strategy.(*sliding); ok && g.Label <= s.closed.label {
			for _, label := range s.reopened(g.Label) {
				if err := a.add(&s.old, b, g.Rows, label, args); err != nil {
					return err
				}
			}
			if !s.needed(g.Label) {
				continue
			}
		}
		if err := a.add(a.panes, b, g.Rows, g.Label, args); err != nil {
			return err
		}
	}
	return nil
}

// add accumulates rows into the window with the given label.
func (a *aggregate) add(to *windowTables, b *columnar.Batch, rows []int32, label int64, args []arrow.Array) error {
	if a.windows.Due(label, a.watermark) {
		return fmt.Errorf("aggregate: a row for the window that ends at %d us arrived behind the watermark %d us; the upstream operator emits late rows", a.windows.End(label), a.watermark)
	}
	p := &a.part
	to.at(label, &p.Groups)
	if err := p.Locate(b, rows); err != nil {
		return err
	}
	if a.windows.Gap > 0 {
		addSpans(p)
	}
	if err := a.traces.Add(label, b, b.Keys, rows); err != nil {
		return err
	}
	return a.compute.addTo(a.accs, p, args)
}

// Watermark emits and drops the windows that are final, by ascending end.
func (a *aggregate) Watermark(t int64, out operators.Output) error {
	a.watermark = t
	if err := a.advance(t, out); err != nil {
		return err
	}
	return a.emitter.flush(out)
}

func (a *aggregate) advance(t int64, out operators.Output) error {
	if a.strategy != nil {
		return a.strategy.advance(t, out, &a.emitter)
	}
	for {
		label, found := a.panes.rows.First()
		if !found || !a.windows.Due(label, t) {
			return nil
		}
		if err := a.emitter.emit(a.panes.rows.At(label), label, a.accs, out); err != nil {
			return err
		}
		a.panes.drop(label)
	}
}

func (a *aggregate) Close() error {
	if a.strategy != nil {
		a.strategy.discard()
	}
	return nil
}

// An element has no value, except in a multiset, where it has a row count.
var (
	elementLayout  = statestore.Layout{}
	multisetLayout = statestore.Layout{Words: 1}
)

// windowTables holds the state tables of all windows, by window end.
type windowTables struct {
	rows     *statestore.Tables
	elements []*statestore.Tables
}

// open opens a computation's tables: groups in the given space, elements in the following ones.
func (f *windowTables) open(v *statestore.View, space uint8, c *computation) (err error) {
	if f.rows, err = v.Tables(space, c.layout); err != nil {
		return err
	}
	layout := elementLayout
	if c.multisets {
		layout = multisetLayout
	}
	f.elements = make([]*statestore.Tables, c.elements)
	for i := range f.elements {
		if f.elements[i], err = v.Tables(space+elementSpace+uint8(i), layout); err != nil {
			return err
		}
	}
	return nil
}

// at sets g to the groups of a window.
func (f *windowTables) at(end int64, g *aggfunc.Groups) {
	g.Table, g.Elements = f.rows.At(end), g.Elements[:0]
	for _, e := range f.elements {
		g.Elements = append(g.Elements, e.At(end))
	}
}

func (f *windowTables) drop(end int64) {
	f.rows.Drop(end)
	for _, e := range f.elements {
		e.Drop(end)
	}
}
