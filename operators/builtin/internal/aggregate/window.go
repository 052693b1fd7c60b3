package aggregate

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/builtin/internal/table"
	"github.com/millrace/millrace/operators/builtin/internal/window"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/operators/internal/verb"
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
	eval       *verb.Evaluator
	grouper    window.Grouper
	part       aggfunc.Input
	validators validators
	emitter    resultEmitter
	partials   partialReader

	strategy  windowStrategy // nil for tumbling windows without fill or early results
	early     earlyStrategy  // the strategy, if it emits early results; else nil
	sessions  *sessions      // the strategy or a part of it, for session windows; else nil
	filled    bool           // empty windows have results
	watermark int64          // used only to detect late rows
}

// windowState holds the panes or windows into which the aggregate accumulates rows. It is all that a windowStrategy
// sees of the operator.
type windowState struct {
	windows window.Assigner
	compute *computation
	accs    []aggfunc.Accumulator
	results []aggfunc.Accumulator // accs, wrapped to apply the masks of late calls
	panes   *windowTables
	traces  *table.Traces
	closing *windowCloser
}

// closeDue closes the windows that next returns while they are final at a watermark, and the epoch has room.
func (s *windowState) closeDue(watermark int64, next func() (label int64, found bool), close func(label int64) error) error {
	for {
		label, found := next()
		if !found || !s.windows.Due(label, watermark) {
			return nil
		}
		if s.closing.shouldYield() {
			return operators.ErrUnfinished
		}
		if err := close(label); err != nil {
			return err
		}
		s.traces.Drop(label)
		if err := s.closing.finish(label); err != nil {
			return err
		}
	}
}

// emit emits a window whose groups are in one table.
func (s *windowState) emit(label int64, groups *statestore.Table, out operators.Output, c *resultEmitter) error {
	return s.closing.walk(label, 0, groups, func(t *statestore.Table, slots []statestore.Slot) error {
		return c.emit(t, label, slots, s.results, out)
	})
}

// discard implements windowStrategy for the strategies that derive nothing from state.
func (windowState) discard() {}

// windowStrategy turns a windowState into results.
type windowStrategy interface {
	open(v *statestore.View) error
	// advance emits what is final at a watermark, or a part of it if it returns operators.ErrUnfinished.
	advance(watermark int64, out operators.Output, c *resultEmitter) error
	// discard frees what the strategy has derived from state.
	discard()
}

// earlyStrategy is a windowStrategy that also emits the results of open windows.
type earlyStrategy interface {
	emitChanges(operators.Output) error
	// assumeEmitted is the last step of a conversion. It records the present results of the open windows as emitted,
	// since downstream readers get these windows from the converted state.
	assumeEmitted(*converter) error
}

// newPaneFiller returns an aggregate that accumulates rows but cannot emit.
func newPaneFiller(w window.Assigner, c *computation) *aggregate {
	state := windowState{windows: w, compute: c, accs: c.accumulators(), panes: &windowTables{}, traces: &table.Traces{}, closing: &windowCloser{}}
	state.results = c.masking(state.accs)
	return &aggregate{windowState: state, eval: verb.NewEvaluator(c.programs), validators: c.validators(), watermark: math.MinInt64}
}

func newAggregate(output *columnar.Schema, keys int, w window.Assigner, f *fill, c *computation, emit string) *aggregate {
	a := newPaneFiller(w, c)
	state := a.windowState
	a.emitter, a.filled = newResultEmitter(output, keys, w, state.traces), f != nil
	switch {
	case w.Panes > 1:
		a.strategy = &hopping{windowState: state}
	case w.Steps != nil:
		a.strategy = &cumulative{windowState: state}
	case f != nil:
		a.strategy = &filling{windowState: state, fill: f, blank: f.accumulators(c, state.results)}
	case w.Gap > 0 && emit == onChange:
		e := &earlySessions{early: *newEarly(output, keys, state)}
		e.sessions = sessions{windowState: state, finished: e.end}
		a.strategy = e
		a.early = e
		a.sessions = &e.sessions
	case w.Gap > 0:
		a.sessions = &sessions{windowState: state}
		a.strategy = a.sessions
	case emit == onChange:
		e := newEarlyTumbling(output, keys, state)
		a.strategy, a.early = e, e
	}
	return a
}

// Silence leaves out the early results. The engine calls it if only the final table is needed.
func (a *aggregate) Silence() {
	a.strategy = nil
	a.early = nil
	a.emitter.final = true
	if a.sessions != nil {
		a.sessions = &sessions{windowState: a.windowState}
		a.strategy = a.sessions
	}
}

func (a *aggregate) Open(ctx *operators.Context) error {
	if ctx.State == nil {
		return errors.New("aggregate: opened without state")
	}
	space := uint8(rowSpace)
	if a.windows.Panes > 1 || a.windows.Steps != nil {
		space = paneSpace
	}
	if err := a.panes.open(ctx.State.Paged, space, a.compute); err != nil {
		return err
	}
	if err := a.closing.open(ctx.State); err != nil {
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

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (a *aggregate) EmitsAtBarrier() bool { return a.early != nil }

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
	if sel, a.part.Unvalidated = a.validators.runIfNeeded(b, args, sel, out); len(sel) == 0 {
		return nil
	}
	groups, err := a.grouper.Group(a.windows, b.EventTime, sel)
	if err != nil {
		return err
	}
	a.part.Split(sel)
	return a.distribute(b, groups, out, func(p *aggfunc.Input) error {
		if a.windows.Gap > 0 {
			extendSpans(p)
		}
		return a.compute.addTo(a.accs, p, args)
	})
}

// distribute finds the groups of b's rows or partials in each of their windows, and lets fold update them.
func (a *aggregate) distribute(b *columnar.Batch, groups []window.Group, out operators.Output, fold func(*aggfunc.Input) error) error {
	if err := a.closeBefore(groups, out); err != nil {
		return err
	}
	for _, g := range groups {
		if s, ok := a.strategy.(*hopping); ok && g.Label <= s.closed.highest {
			for _, label := range s.reopened(g.Label) {
				if err := a.add(&s.wholeWindows, b, s.emitted(label, b.Keys, g.Rows), label, fold); err != nil {
					return err
				}
			}
			if !s.needed(g.Label) {
				continue
			}
		}
		if err := a.add(a.panes, b, g.Rows, g.Label, fold); err != nil {
			return err
		}
	}
	return nil
}

// closeBefore finishes closing the half-closed windows if new rows may belong to them. That happens only after a
// restart with more `lateness` or with older data. Such rows then reopen the window, as they reopen a window that is
// fully closed.
func (a *aggregate) closeBefore(groups []window.Group, out operators.Output) error {
	label, found := a.closing.latest()
	if !found || !slices.ContainsFunc(groups, func(g window.Group) bool { return g.Label <= label }) {
		return nil
	}
	err := operators.ErrUnfinished
	for errors.Is(err, operators.ErrUnfinished) {
		err = a.step(a.windows.End(label)+a.windows.Lateness, out)
	}
	if a.strategy != nil {
		a.strategy.discard()
	}
	return err
}

// add accumulates rows into the window with the given label.
func (a *aggregate) add(to *windowTables, b *columnar.Batch, rows []int32, label int64, fold func(*aggfunc.Input) error) error {
	if len(rows) == 0 {
		return nil
	}
	if a.windows.Due(label, a.watermark) {
		return fmt.Errorf("aggregate: a row for the window that ends at %d us arrived behind the watermark %d us; the upstream operator emits late rows", a.windows.End(label), a.watermark)
	}
	p := &a.part
	to.at(label, &p.Groups)
	if err := p.Locate(b, rows); err != nil {
		return err
	}
	if err := fold(p); err != nil {
		return err
	}
	if a.sessions != nil {
		if err := a.sessions.order.update(label, p.Table, p.Slots); err != nil {
			return err
		}
	}
	return a.traces.Add(label, b, b.Keys, rows)
}

// Watermark emits and drops the windows that are final, by ascending end.
func (a *aggregate) Watermark(t int64, out operators.Output) error {
	a.watermark = t
	return a.step(t, out)
}

// step emits results that are final at a watermark, until the epoch is full.
func (a *aggregate) step(t int64, out operators.Output) error {
	a.closing.progressed = false
	err := a.advance(t, out)
	if err != nil && !errors.Is(err, operators.ErrUnfinished) {
		return err
	}
	return cmp.Or(a.emitter.flush(out), err)
}

func (a *aggregate) advance(t int64, out operators.Output) error {
	if a.strategy != nil {
		return a.strategy.advance(t, out, &a.emitter)
	}
	return a.closeDue(t, a.panes.rows.First, func(label int64) error {
		if err := a.emit(label, a.panes.rows.At(label), out, &a.emitter); err != nil {
			return err
		}
		a.panes.drop(label)
		return nil
	})
}

func (a *aggregate) Close() error {
	if a.strategy != nil {
		a.strategy.discard()
	}
	return nil
}
