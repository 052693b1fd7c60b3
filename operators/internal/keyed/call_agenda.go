package keyed

import (
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// agenda is a list of work for the Handler. Each item names a key. The key's timers fire up to the item's time, and
// then the key receives the item's row, if the item has one.
type agenda struct {
	table *statestore.Table
	slots []statestore.Slot

	until int64   // the time of all items, if times is nil
	times []int64 // by item: the event time of its row

	rows    []int32          // by item: its row; nil if the items only fire timers
	batches []columnar.Batch // by input
	input   int              // the input of all rows, if inputs is nil
	inputs  []int64          // by item: the input of its row
	refused []bool           // by item, or nil; see call_size_limit.go
}

func (a *agenda) entry(item int) entry { return entryAt(a.table, a.slots[item]) }

func (a *agenda) timeOf(item int) int64 {
	if a.times == nil {
		return a.until
	}
	return a.times[item]
}

func (a *agenda) inputOf(item int) int {
	if a.inputs == nil {
		return a.input
	}
	return int(a.inputs[item])
}

func (a *agenda) isRefused(item int) bool { return a.refused != nil && a.refused[item] }

// runAgenda makes the calls of an agenda, and then lists its keys in the timer queue. It returns how many items it
// finished before the step was full.
func (o *operator) runAgenda(a agenda) (done int, err error) {
	a.table = o.entries.At(0)
	o.agenda = a
	keeps := o.config.Keep && a.rows != nil
	if keeps {
		o.results.kept.begin(&a.batches[0])
	}
	done, err = o.makeCalls()
	if keeps && err == nil {
		err = o.results.flush(o.handler, o.out)
	}
	if err != nil {
		return 0, err
	}
	o.reportRefused(done)
	for item := range a.slots {
		o.schedule(a.entry(item))
	}
	return done, nil
}

// callNext makes the next call of an item, if it has one left. It returns the item with which to continue.
func (o *operator) callNext(item int) (next int, err error) {
	a := &o.agenda
	e, t := a.entry(item), a.timeOf(item)
	if o.timerDue(e, t) {
		return item, o.fire(e, t)
	}
	if o.expiresNext(item) {
		if err := o.expire(e); err != nil {
			return 0, err
		}
	}
	if a.rows == nil || a.isRefused(item) {
		return item + 1, nil
	}
	if o.samplesNext() {
		err = o.callTimedRow(item)
	} else {
		err = o.callRow(item)
	}
	if a.times != nil && o.config.Custom { // one watermark can release more rows than slow code handles in an epoch
		o.stopped = o.rowChecks.due() && o.ctx.State.EpochFull()
	}
	return item + 1, err
}

func (o *operator) timerDue(e entry, t int64) bool { return e.timer() <= min(t, o.expiry(e), Never-1) }

// fire fires a key's timer, which is due at or before t, and ends the step if the step is full.
func (o *operator) fire(e entry, t int64) error {
	at := e.timer()
	err := o.callTimer(e, t == Never && o.config.Expire == 0)
	o.rapid = o.rapid || e.timer()-rapidTimers <= at
	o.fired++
	o.stopped = o.fired == timersPerStep || o.fired%timersPerCheck == 0 && o.ctx.State.EpochFull()
	return err
}

// expiresNext reports whether an item's key expires before its next call. Nothing expires at the end of input, because
// the input may grow before the next run.
func (o *operator) expiresNext(item int) bool {
	if o.config.Expire == 0 {
		return false
	}
	e, t := o.agenda.entry(item), o.agenda.timeOf(item)
	return o.expiry(e) <= t && t != Never && !o.timerDue(e, t) && !o.isEmpty(e)
}

// isEmpty is like entry.empty, but also counts a state that is held in the Cache.
func (o *operator) isEmpty(e entry) bool { return e.empty() && o.run.cached[e.slot] == 0 }

func (o *operator) expire(e entry) error {
	o.countLostTimer(e)
	e.setTimer(Never)
	return e.setState(nil, 0)
}

func (o *operator) countLostTimer(e entry) {
	if e.timer() != Never {
		o.ctx.Loss("expired_timers", "their keys expired before their timers were due, so those never fired; raise expire").Add(1)
	}
}
