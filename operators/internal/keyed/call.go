package keyed

import (
	"fmt"

	"github.com/millrace/millrace/internal/program/gocall"
)

// noRow is passed in place of a row's index to call the Handler's timer.
const noRow = -1

var (
	errNoProgress = fmt.Errorf("the timer has set itself %d times without moving on; set it to a later time than its own", maxRepeats)
	errNoEnd      = fmt.Errorf("the timer has set itself %d times after the end of input; set expire, which ends it", maxRepeats)
)

// callRow passes the row of an item to the handler.
func (o *operator) callRow(item int) error {
	a := &o.agenda
	e, input := a.entry(item), a.inputOf(item)
	b, row := &a.batches[input], a.rows[item]
	at := o.clock.arrival
	if a.times != nil {
		at = a.times[item]
	}
	isNew := o.isEmpty(e)
	if failure := o.callHandler(e, at, input, row); o.discardIfFailed(failure) {
		if o.run.open {
			return nil
		}
		o.out.RowError(b, row, failure)
		return o.refuseIfFull(item, failure)
	}
	if isNew || at > e.last() { // a later run can read a file of older rows
		e.setLast(at)
	}
	e.words[repeatsWord] = 0
	return o.applyCall(e, row, b.Traces.At(row))
}

// callTimer fires a key's timer. endless is set if no row, watermark or expiry will ever stop the key's timers.
func (o *operator) callTimer(e entry, endless bool) error {
	at, repeats := e.timer(), e.words[repeatsWord]+1
	failure := o.callHandler(e, at, 0, noRow)
	e.setTimer(Never)
	switch next := o.call.Timer; {
	case failure != nil:
	case next == Never || next > at && !endless:
		repeats = 0
	case repeats > maxRepeats && next <= at:
		failure = errNoProgress
	case repeats > maxRepeats:
		failure = errNoEnd
	}
	if o.discardIfFailed(failure) {
		if o.run.open {
			return nil
		}
		return o.failTimer(e, at, failure)
	}
	e.words[repeatsWord] = repeats
	return o.applyCall(e, noRow, nil)
}

// discardIfFailed drops the results of a call that has failed, and reports whether the call has failed.
func (o *operator) discardIfFailed(failure error) bool {
	o.run.failed = failure != nil
	if o.run.failed {
		o.handler.Truncate(len(o.results.times))
	}
	return o.run.failed
}

// callHandler calls the Handler for a row or a timer without changing the entry, and leaves the outcome in o.call.
func (o *operator) callHandler(e entry, at int64, input int, row int32) (failure error) {
	if o.config.Custom {
		o.calls.Count()
	}
	defer o.recoverPanic(&failure)
	c := &o.call
	*c = Call{Time: at, Timer: e.timer(), CallbackTime: o.callbackTime}
	decoded := false
	if o.run.open {
		c.Cached, decoded = o.run.number(e)
	}
	if !decoded {
		if c.State, failure = o.formats.stateOf(e); failure != nil {
			return failure
		}
	}
	if row == noRow {
		c.Timer = Never
		failure = o.handler.Timer(c)
	} else {
		failure = o.handler.Row(c, input, row)
	}
	if failure == nil && o.config.Keep {
		failure = o.results.kept.check(row, o.handler.Len()-len(o.results.times))
	}
	if failure != nil {
		return failure
	}
	return checkSize(c.State)
}

// recoverPanic turns a panic into a failure. The first panic is also logged, since error rows may be dropped.
func (o *operator) recoverPanic(failure *error) {
	cause := recover()
	if cause == nil {
		return
	}
	*failure = gocall.Recovered(cause)
	if !o.panicked {
		o.panicked = true
		o.ctx.Log().Warn("a callback has panicked", "error", *failure)
	}
}

// applyCall stores the timer and state that a successful call has left in o.call, and records the call's results.
func (o *operator) applyCall(e entry, row int32, trace []byte) error {
	c := &o.call
	// A timer that is set in the past fires at the call's time. But a timer that is already overdue, and waits for a
	// backlog, must not be postponed by each row.
	e.setTimer(max(c.Timer, min(c.Time, e.timer())))
	if c.Cached == 0 {
		if err := e.setState(c.State, o.formats.present); err != nil {
			return err
		}
	}
	if n := o.handler.Len(); n > len(o.results.times) {
		return o.results.extend(n, e, row, c.Time, trace)
	}
	return nil
}
