package keyed

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/program/gocall"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/operators/internal/verb"
	"github.com/millrace/millrace/statestore"
)

// The spaces of the state.
const (
	rowSpace = iota
	entrySpace
	timerQueueSpace
)

// A step is the work of one call from the engine. It ends when the epoch is full, which the operator checks every
// timersPerCheck timers, and every few rows if the Handler runs a user's code. Timers that change nothing never fill an
// epoch, so timersPerStep limits their number too.
const (
	timersPerCheck = 16
	timersPerStep  = 1 << 20
)

// operator is one instance of a keyed operator. Between the engine's calls, the timer queue lists every entry at or
// before the time at which it is due. Between epochs, every entry has state or a timer.
type operator struct {
	verb.NoHooks
	config  Config
	ctx     *operators.Context
	handler Handler

	waiting    *waitingRows
	entries    *statestore.Tables
	timerQueue timerQueue
	results    results
	formats    formats
	clock      clock
	agenda     agenda
	run        run
	overflows  map[statestore.Slot]int // by nearly full key: how many of its rows have failed in the open epoch

	copies         copyCost
	warnedOfCopies *atomic.Bool   // shared by the instances of a plan
	callbackTime   *time.Duration // see Call.CallbackTime

	// These describe the running step.
	out     operators.Output
	ended   bool // the input has ended
	fired   int  // the number of timers that have fired
	stopped bool // the step is over
	rapid   bool // a timer has set itself again within rapidTimers

	call      Call
	calls     gocall.Counter
	rowChecks rowChecks
	panicked  bool
	arrived   []columnar.Batch // by input
	selected  []int32
	all       []int32
	slots     []statestore.Slot
}

func (o *operator) Open(ctx *operators.Context) (err error) {
	o.ctx = ctx
	if ctx.State == nil {
		return errors.New("opened without state")
	}
	o.clock.committed = columnar.MinTime
	o.results.noEventTime = o.config.ByClock
	o.arrived = make([]columnar.Batch, len(o.config.Inputs))
	if o.handler, err = o.config.New(ctx); err != nil {
		return err
	}
	if o.config.Caches {
		o.run = run{cache: o.handler.(Cache), cached: map[statestore.Slot]int{}}
		o.overflows = map[statestore.Slot]int{}
	}
	if o.config.Keep {
		if o.results.kept, err = newKeptRows(o.config.Inputs[0], ctx.WantedOf(0)); err != nil {
			return err
		}
	}
	if o.waiting, err = openWaitingRows(ctx.State, o.config.newRowLayout(ctx.WantedOf(0))); err != nil {
		return err
	}
	if o.entries, err = ctx.State.Paged(entrySpace, entryLayout); err != nil {
		return err
	}
	return cmp.Or(o.timerQueue.open(ctx.State, o.entries), o.loadFormats())
}

// Custom implements contract.Callbacks.
func (o *operator) Custom() bool { return o.config.Custom }

func (o *operator) Process(input int, b *columnar.Batch, out operators.Output) error {
	if o.config.ByClock {
		return o.processAtOnce(input, b, out)
	}
	c := *b
	if s, ok := o.handler.(Prefilterer); ok {
		rows, err := s.Prefilter(b, out)
		if err != nil || len(rows) == 0 {
			return err
		}
		c.Sel = rows
	}
	return o.waiting.put(input, c)
}

func (o *operator) Watermark(t int64, out operators.Output) error {
	if o.config.ByClock {
		return nil
	}
	return o.advance(verb.Cutoff(t, o.config.Lateness), out)
}

func (o *operator) beginStep(out operators.Output) {
	o.out = out
	o.fired = 0
	o.stopped = false
	o.rapid = false
}

// advance delivers the waiting rows before t and fires the timers up to it, or returns operators.ErrUnfinished.
func (o *operator) advance(t int64, out operators.Output) error {
	o.beginStep(out)
	o.ended = t == columnar.MaxTime
	err := o.waiting.ReleaseWhile(t, o.deliver)
	for err == nil && o.timerQueue.due(t) {
		if err = o.advanceDueKeys(t); err == nil && o.timerQueue.due(t) && (o.stopped || o.ctx.State.EpochFull()) {
			err = operators.ErrUnfinished
		}
	}
	if err != nil && !errors.Is(err, operators.ErrUnfinished) {
		return err
	}
	return cmp.Or(o.results.flush(o.handler, out), err)
}

// FlushEpoch implements operators.EpochFlusher.
func (o *operator) FlushEpoch(out operators.Output) (unfinished error) {
	defer clear(o.overflows)
	if o.config.ByClock {
		unfinished = o.advanceByClock(out)
	}
	if unfinished != nil && !errors.Is(unfinished, operators.ErrUnfinished) {
		return unfinished
	}
	if err := cmp.Or(o.waiting.Flush(), o.sweep()); err != nil {
		return err
	}
	return cmp.Or(o.timerQueue.flush(), unfinished)
}

// deliver passes sorted rows to the Handler, each after its key's earlier timers. It returns how many rows it delivered
// before the step was full.
func (o *operator) deliver(b *columnar.Batch) (n int, err error) {
	o.all = statekey.Iota(o.all, b.Rows)
	rows := o.all[:b.Rows]
	if err := o.upsert(b, rows); err != nil {
		return 0, err
	}
	views, inputs := o.waiting.separate(b)
	for input := range views {
		if err := o.handler.Begin(input, &views[input]); err != nil {
			return 0, err
		}
	}
	return o.runAgenda(agenda{slots: o.slots, times: b.EventTime, rows: rows, batches: views, inputs: inputs})
}

// upsert sets o.slots to the entries of some rows.
func (o *operator) upsert(b *columnar.Batch, rows []int32) error {
	o.slots = slices.Grow(o.slots[:0], len(rows))[:len(rows)]
	return o.entries.At(0).Upsert((*statestore.Keys)(b.Keys), rows, o.slots)
}

// advanceDueKeys fires the timers of a page of the keys that the timer queue lists up to t, and expires the keys that
// are due.
func (o *operator) advanceDueKeys(t int64) error {
	found, err := o.timerQueue.next(t)
	if err != nil {
		return err
	}
	table := o.entries.At(0)
	o.slots = o.slots[:0]
	for _, slot := range found {
		if e := entryAt(table, slot); e.listed() <= t {
			e.setListed(Never)
			o.slots = append(o.slots, slot)
		}
	}
	done, err := o.runAgenda(agenda{slots: o.slots, until: t})
	for item := 0; o.ended && item < done; item++ {
		o.countLostTimer(o.agenda.entry(item))
	}
	return err
}

// expiry returns the time at which a key expires, or Never.
func (o *operator) expiry(e entry) int64 {
	if o.config.Expire == 0 {
		return Never
	}
	return e.last() + o.config.Expire
}

// due returns the time at which a key's timer fires or the key expires, if the key gets no further row.
func (o *operator) due(e entry) int64 {
	if e.empty() {
		return Never
	}
	return min(e.timer(), o.expiry(e))
}

// schedule puts an entry in the timer queue. After the end of input only timers are due.
func (o *operator) schedule(e entry) {
	if due := o.due(e); !o.ended || due == e.timer() {
		o.timerQueue.list(e, due)
	}
}
