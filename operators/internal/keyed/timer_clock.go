package keyed

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
)

// clock holds the processing times of an operator whose input has no event time.
//
//  1. A row is handled at once, at its time of arrival. So a timer that it sets is never early.
//  2. Timers fire and keys expire at the end of an epoch, by the clock that the epoch commits. That clock never overtakes
//     unread input, so a row that came in time cancels its timer even if it has waited in a backlog.
type clock struct {
	arrival   int64
	committed int64
}

// timersSoon is longer than an epoch without output lasts. So the engine learns of timers beyond it in time, through
// NextChange.
const timersSoon = int64(2 * time.Second / time.Microsecond)

// SetArrival implements contract.Callbacks.
func (o *operator) SetArrival(now int64) { o.clock.arrival = now }

// SetClock implements operator.ClockReader.
func (o *operator) SetClock(now int64) error {
	o.clock.committed = now
	return nil
}

// NextChange implements operator.ClockReader.
func (o *operator) NextChange() int64 { return o.timerQueue.firstItem() }

// EmitsAtBarrier tells the engine whether FlushEpoch may have results, now or soon.
func (o *operator) EmitsAtBarrier() bool {
	return o.config.ByClock && o.timerQueue.recent.due(o.clock.arrival+timersSoon)
}

// processAtOnce is Process for an input without event time. It passes the rows to the Handler without buffering them.
func (o *operator) processAtOnce(input int, b *columnar.Batch, out operators.Output) error {
	if err := o.drain(out); err != nil {
		return err
	}
	o.beginStep(out)
	o.selected = slices.AppendSeq(o.selected[:0], b.Selected())
	o.arrived[input] = *b
	if err := o.upsert(b, o.selected); err != nil {
		return err
	}
	if err := o.handler.Begin(input, b); err != nil {
		return err
	}
	if _, err := o.runAgenda(agenda{slots: o.slots, until: columnar.MinTime, rows: o.selected, batches: o.arrived, input: input}); err != nil {
		return err
	}
	return o.results.flush(o.handler, out)
}

// advanceByClock fires the timers that the clock has passed.
func (o *operator) advanceByClock(out operators.Output) error {
	if err := o.drain(out); err != nil {
		return err
	}
	return o.advance(o.clock.committed, out)
}

// drain delivers the rows that were buffered when an edit removed the event time. They must precede all other rows, so
// drain does not stop when the epoch is full.
func (o *operator) drain(out operators.Output) error {
	for o.waiting.Earliest() != Never {
		o.beginStep(out)
		if err := o.waiting.ReleaseWhile(Never, o.deliver); !errors.Is(err, operators.ErrUnfinished) {
			return err
		}
	}
	return nil
}
