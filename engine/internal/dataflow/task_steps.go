package dataflow

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/eventtime"
	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// One watermark, or one epoch's changes, can have more results than a transaction or the memory holds. The task then works in
// steps, one step in each epoch. A step ends when the operator returns operators.ErrUnfinished, or the epoch fills up while
// timers fire.
//
//  1. While a task is unfinished, it passes on neither the watermark nor the news that it is loaded.
//  2. The task still processes rows, so that barriers reach it. A newer watermark waits.
//  3. No split reads meanwhile, and the coordinator ends each epoch at once.
//  4. The epoch commits what the operator had Reached. The sources' watermarks would not do: a released split has sent a later
//     watermark than it commits, and a new file begins without any. After a failure, an execution that reads nothing takes the
//     remaining steps.

// Reached is how far the inputs of a keyed operator have come.
type Reached struct {
	Watermark int64
	Tables    int64 // the watermark of its table changes
	Loaded    bool  // it is a lookup whose table is loaded
	Clock     int64 // see taskClock
}

// steps is how far a task has brought its operator.
type steps struct {
	tables    int64 // the time of the last TableWatermark that has finished
	watermark int64 // the time of the last advance that has finished
	given     int64 // the time of the last call of the operator's Watermark

	truncations []*exchange.Truncation // asked for and not finished
	emptied     bool                   // no change has arrived since the last truncation finished
	lastStep    *reread.Step           // the Step of the last truncation

	repeat     timeCall // the call that the operator has not finished
	unfinished bool     // the task has steps left, and holds the pause
	flushing   bool     // the last call of FlushEpoch was unfinished
	behind     bool     // its rows wait for the steps of another operator; see task_lookup_held_rows.go
	spent      bool     // the open epoch has had its step
	pause      *pause
	throttle   *pause
}

// timeCall is a call of the operator that can take several steps.
type timeCall struct {
	kind callKind
	at   int64
}

type callKind uint8

const (
	noCall callKind = iota
	truncateCall
	tablesCall
	loadedCall
	heldRowsCall
	watermarkCall
)

func newSteps(p, throttle *pause) steps {
	return steps{tables: columnar.MinTime, watermark: columnar.MinTime, given: columnar.MinTime, pause: p, throttle: throttle}
}

// catchUp makes the calls of the operator that the task's inputs have made due, until a call is unfinished.
func (t *task) catchUp() error {
	for s := &t.steps; !s.spent; {
		c := t.nextCall()
		if c.kind == noCall {
			s.setUnfinished(s.flushing || s.behind)
			return nil
		}
		s.repeat = timeCall{}
		if err := t.makeCall(c); err != nil {
			return err
		}
	}
	return nil
}

// nextCall returns the call that is due next. The cases are in their order of precedence.
func (t *task) nextCall() timeCall {
	switch w := t.dueWatermark(); {
	case t.steps.repeat.kind != noCall:
		return t.steps.repeat
	case len(t.steps.truncations) > 0:
		return timeCall{kind: truncateCall}
	case t.tables != nil && min(t.tables.min, t.tablesLimit) > t.steps.tables:
		return timeCall{tablesCall, min(t.tables.min, t.tablesLimit)}
	case t.load.awaiting && t.load.ready:
		return timeCall{kind: loadedCall}
	case t.held.rowsDue():
		return timeCall{heldRowsCall, t.held.due.end}
	case !t.load.awaiting && w == columnar.MaxTime && t.highest > t.steps.watermark:
		return timeCall{watermarkCall, t.highest}
	case !t.load.awaiting && w > t.steps.watermark:
		return timeCall{watermarkCall, w}
	}
	return timeCall{}
}

// dueWatermark returns the watermark that the operator can be given.
func (t *task) dueWatermark() int64 { return min(t.min.min, t.limit, t.held.watermark()) }

func (t *task) makeCall(c timeCall) (err error) {
	t.announceWatermark()
	switch c.kind {
	case truncateCall:
		err = t.truncate()
	case tablesCall:
		if watcher, ok := t.op.(operator.TableWatcher); ok {
			err = t.try(c, func() error { return watcher.TableWatermark(c.at, t.out) })
		}
		t.steps.tables = c.at
	case loadedCall:
		err = t.try(c, func() error { return t.load.loader.TableLoaded(t.out) })
		t.load.awaiting = false
	case heldRowsCall:
		err = t.try(c, func() error { return t.held.holder.JoinHeld(c.at, t.out) })
		t.held.joined = c.at
	default:
		err = t.advance(c.at)
	}
	return err
}

// try runs the operator's code for c, and ends the step if that is unfinished.
func (t *task) try(c timeCall, f func() error) error {
	return t.call(func() error {
		err := f()
		if !isUnfinished(err) {
			return err
		}
		t.steps.repeat = c
		t.steps.end()
		return nil
	})
}

func isUnfinished(err error) bool {
	return errors.Is(err, operators.ErrUnfinished) && !errors.As(err, new(downstreamError))
}

// tryFlush calls FlushEpoch. While that is unfinished, so is the task.
func (t *task) tryFlush(f operators.EpochFlusher) error {
	return t.call(func() error {
		s, err := &t.steps, f.FlushEpoch(t.out)
		if left := isUnfinished(err); left || s.flushing {
			s.flushing = left
			s.setUnfinished(left || s.spent && t.nextCall().kind != noCall)
		}
		if s.flushing {
			return nil
		}
		return err
	})
}

// awaitsFlush reports whether the watermark w is passed on only after the rows of FlushEpoch. The rows of a table have no event
// time, so they must precede only MaxTime, unless they belong to windows.
func (t *task) awaitsFlush(w int64) bool {
	if _, flushes := t.op.(operators.EpochFlusher); flushes && w == columnar.MaxTime && t.node.Table != nil {
		return plan.ReadsOnlyTables(t.node) || t.node.Op.FollowsTables
	}
	return t.node.Op.EmitsChanges || t.node.Op.ByCommit || t.byWindow != nil || plan.HasClockTimers(t.node) && w == columnar.MaxTime
}

// advance lets timers and windows up to w fire, then passes the watermark on.
func (t *task) advance(w int64) error {
	if w == columnar.MaxTime {
		t.out.latest = &t.closed
		if t.newest != columnar.MinTime {
			t.closed = max(t.closed, t.node.Op.Timing.FirstEnd(t.newest))
		}
	}
	// Timers that were cut short are followed by a watermark too, since an operator may hold their
	// results until then.
	fired, err := t.fireTimers(w)
	if err != nil {
		return err
	}
	given := max(t.steps.given, fired)
	t.steps.given = given
	if err := t.try(timeCall{watermarkCall, given}, func() error { return t.op.Watermark(given, t.out) }); err != nil || t.steps.spent {
		return err
	}
	t.steps.watermark = w
	if t.awaitsFlush(w) {
		return nil // see flushOperator
	}
	if timing := t.node.Op.Timing; timing != nil {
		w = eventtime.Sub(w, timing.Hold)
	}
	return t.chain.watermark(w)
}

// timersPerCheck is how many timers fire between two checks of the epoch's limits: sixteen.
const timersPerCheck = 16

// fireTimers fires the timers up to w, or ends the step. It returns the time up to which all have fired.
func (t *task) fireTimers(w int64) (int64, error) {
	for n := 1; ; n++ {
		partition, at, key, ok, err := t.view.PopTimer(w)
		if err != nil {
			return 0, fmt.Errorf("operator %s: timers: %w", t.node.Name, err)
		}
		if !ok {
			return w, nil
		}
		if err := guard(t.node, func() error { return t.op.Timer(partition, key, at, t.out) }); err != nil {
			return 0, err
		}
		if n%timersPerCheck == 0 && t.view.EpochFull() {
			t.steps.end()
			return eventtime.Sub(at, 1), nil
		}
	}
}

// end leaves the rest of the task's work to later epochs.
func (s *steps) end() {
	s.spent = true
	s.setUnfinished(true)
}

func (s *steps) setUnfinished(unfinished bool) {
	s.pause.change(s.unfinished, unfinished)
	s.unfinished = unfinished
}

func (t *task) reached() Reached {
	r := Reached{Watermark: t.min.min, Tables: columnar.MinTime, Loaded: t.load.ready, Clock: t.clock.committed()}
	if t.tables != nil {
		r.Tables = t.tables.min
	}
	return r
}

// FinishSteps prepares an execution to read nothing, and to take the steps that its operators have left.
func (ex *Execution) FinishSteps(unfinished map[*dsl.Node]Reached) {
	ex.StopReading()
	for _, t := range ex.tasks {
		r, ok := unfinished[t.node]
		if !ok {
			continue
		}
		t.min.raise(r.Watermark)
		if t.tables != nil {
			t.tables.raise(r.Tables)
		}
		t.load.ready = r.Loaded
		t.clock.finishing = true
	}
}
