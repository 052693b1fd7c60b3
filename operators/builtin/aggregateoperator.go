package builtin

import (
	"errors"
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/verb"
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
	windows windows
	compute *computation
	accs    []aggfunc.Accumulator
	eval    *verb.Evaluator
	grouper grouper
	part    aggfunc.Input
	emitter resultEmitter
	traces  groupTraces

	state     windowTables
	strategy  windowStrategy                                   // nil for tumbling windows without fill or early results
	early     interface{ emitChanges(operators.Output) error } // strategy, if it emits early results; else nil
	spans     *span                                            // nil unless windows are sessions
	watermark int64                                            // used only to detect late rows
}

// windowStrategy turns the panes or windows that the aggregate fills into results.
type windowStrategy interface {
	open(v *statestore.View) error
	// advance emits what is final at a watermark.
	advance(watermark int64, out operators.Output, c *resultEmitter) error
	discard()
}

func newAggregate(output *columnar.Schema, by []columnar.Column, w windows, c *computation, emit string) *aggregate {
	a := &aggregate{windows: w, compute: c, accs: c.accumulators(), eval: verb.NewEvaluator(c.programs), watermark: math.MinInt64}
	a.emitter = newResultEmitter(output, by, w, &a.traces)
	switch {
	case w.panes > 1:
		a.strategy = &sliding{windows: w, compute: c, accs: a.accs, panes: &a.state}
	case w.steps != nil:
		a.strategy = &cumulative{windows: w, compute: c, accs: a.accs, panes: &a.state}
	case w.fill != nil:
		a.strategy = &filling{windows: w, compute: c, accs: a.accs, blank: w.fill.accumulators(c, a.accs), panes: &a.state}
	case w.gap > 0:
		s := &sessions{windows: w, compute: c, accs: a.accs, panes: &a.state, traces: &a.traces}
		a.strategy, a.spans = s, &span{}
		if emit == onChange {
			s.early = &earlySessions{early: *newEarly(output, len(by), a), sessions: s}
			a.strategy, a.early = s.early, s.early
		}
	case emit == onChange:
		e := newEarly(output, len(by), a)
		a.strategy, a.early = e, e
	}
	return a
}

func (a *aggregate) Open(ctx *operators.Context) error {
	if ctx.State == nil {
		return errors.New("aggregate: opened without state")
	}
	space := uint8(rowSpace)
	if a.windows.panes > 1 || a.windows.steps != nil {
		space = paneSpace
	}
	if err := a.state.open(ctx.State, space, a.compute); err != nil {
		return err
	}
	if err := a.compute.openTraces(ctx.State, &a.traces); err != nil {
		return err
	}
	if a.early == nil && space == rowSpace {
		if err := ctx.State.Drop(emittedSpace); err != nil {
			return err
		}
	}
	if a.windows.fill == nil && a.windows.gap == 0 && space == rowSpace {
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
	groups, err := a.grouper.group(a.windows, b.EventTime, sel)
	if err != nil {
		return err
	}
	for _, g := range groups {
		if s, ok := a.strategy.(*sliding); ok && g.label <= s.closed.label {
			for _, label := range s.reopened(g.label) {
				if err := a.add(&s.old, b, g.rows, label, args); err != nil {
					return err
				}
			}
			if !s.needed(g.label) {
				continue
			}
		}
		if err := a.add(&a.state, b, g.rows, g.label, args); err != nil {
			return err
		}
	}
	return nil
}

// add accumulates rows into the window with the given label.
func (a *aggregate) add(to *windowTables, b *columnar.Batch, rows []int32, label int64, args []arrow.Array) error {
	if a.windows.due(label, a.watermark) {
		return fmt.Errorf("aggregate: a row for the window that ends at %d us arrived behind the watermark %d us; the upstream operator emits late rows", a.windows.end(label), a.watermark)
	}
	p := &a.part
	to.at(label, &p.Groups)
	if err := p.Locate(b, rows); err != nil {
		return err
	}
	if a.spans != nil {
		a.spans.add(p)
	}
	if err := a.traces.add(label, b, b.Keys, rows); err != nil {
		return err
	}
	return a.compute.addTo(a.accs, p, args)
}

// Watermark emits and drops the windows that are final, by ascending end.
func (a *aggregate) Watermark(t int64, out operators.Output) error {
	a.watermark = t
	if a.strategy != nil {
		return a.strategy.advance(t, out, &a.emitter)
	}
	for {
		label, found := a.state.rows.First()
		if !found || !a.windows.due(label, t) {
			return nil
		}
		if err := a.emitter.emit(a.state.rows.At(label), label, a.accs, out); err != nil {
			return err
		}
		a.state.drop(label)
	}
}

func (a *aggregate) Close() error {
	if a.strategy != nil {
		a.strategy.discard()
	}
	return nil
}
