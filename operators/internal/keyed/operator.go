package keyed

import (
	"cmp"
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/rowbuffer"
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

// A step ends when the epoch is full, which it checks every few timers. Timers that change nothing never fill
// an epoch, so their number is limited too.
const (
	timersPerCheck = 16
	timersPerStep  = 1 << 20
)

// operator is one instance. Between its calls every entry is in the timer queue no later than it is due, and between
// epochs every entry has state or a timer.
type operator struct {
	verb.NoHooks
	config  Config
	held    *columnar.Schema // of buffered rows
	ctx     *operators.Context
	handler Handler

	rows       *rowbuffer.Rows
	entries    *statestore.Tables
	timerQueue timerQueue
	results    results
	formats    formats

	// These describe the running call of Watermark.
	out     operators.Output
	ended   bool // the input has ended
	fired   int  // timers
	stopped bool // the step is over
	rapid   bool // the last watermark has fired rapidTimers

	call     Call
	panicked bool
	inputs   []int // by column of held: its index in the input
	cols     []arrow.Array
	all      []int32
	slots    []statestore.Slot
}

func (o *operator) Open(ctx *operators.Context) (err error) {
	o.ctx = ctx
	if ctx.State == nil {
		return errors.New("opened without state")
	}
	var key []int
	for _, name := range o.config.By.Names {
		key = append(key, o.held.Index(name))
	}
	for _, c := range o.held.Columns {
		o.inputs = append(o.inputs, o.config.Input.Index(c.Name))
	}
	if o.handler, err = o.config.New(ctx); err != nil {
		return err
	}
	if o.rows, err = rowbuffer.Open(ctx.State, rowSpace, o.held, key); err != nil {
		return err
	}
	if o.entries, err = ctx.State.Paged(entrySpace, entryLayout); err != nil {
		return err
	}
	return cmp.Or(o.timerQueue.open(ctx.State, o.entries), o.loadFormats())
}

func (o *operator) Process(_ int, b *columnar.Batch, out operators.Output) error {
	c := *b
	if s, ok := o.handler.(Prefilterer); ok {
		rows, err := s.Prefilter(b, out)
		if err != nil || len(rows) == 0 {
			return err
		}
		c.Sel = rows
	}
	o.cols = o.cols[:0]
	for _, i := range o.inputs {
		o.cols = append(o.cols, b.Cols[i])
	}
	c.Schema, c.Cols = o.held, o.cols
	return o.rows.Add(&c)
}

func (o *operator) Watermark(t int64, out operators.Output) error {
	o.out = out
	o.ended = t == columnar.MaxTime
	o.fired = 0
	o.stopped = false
	o.rapid = false
	t = verb.Cutoff(t, o.config.Lateness)
	err := o.rows.ReleaseWhile(t, o.deliver)
	for err == nil && o.timerQueue.due(t) {
		if err = o.wake(t); err == nil && o.timerQueue.due(t) && (o.stopped || o.ctx.State.EpochFull()) {
			err = operators.ErrUnfinished
		}
	}
	if err != nil && !errors.Is(err, operators.ErrUnfinished) {
		return err
	}
	return cmp.Or(o.results.flush(o.handler, out), err)
}

// EmitsAtBarrier tells the engine whether FlushEpoch may have results.
func (o *operator) EmitsAtBarrier() bool { return false }

// FlushEpoch implements operators.EpochFlusher.
func (o *operator) FlushEpoch(operators.Output) error {
	if err := cmp.Or(o.rows.Flush(), o.sweep()); err != nil {
		return err
	}
	return o.timerQueue.flush()
}

// deliver hands sorted rows to the handler, each after the timers before it. It returns how many rows
// the step has had room for.
func (o *operator) deliver(b *columnar.Batch) (n int, err error) {
	table := o.entries.At(0)
	o.all, o.slots = statekey.Iota(o.all, b.Rows), slices.Grow(o.slots[:0], b.Rows)[:b.Rows]
	if err := cmp.Or(table.Upsert((*statestore.Keys)(b.Keys), o.all[:b.Rows], o.slots), o.begin(b)); err != nil {
		return 0, err
	}
	for ; n < b.Rows; n++ {
		e, at := entryAt(table, o.slots[n]), b.EventTime[n]
		if o.due(e) <= at {
			if err := o.advance(e, at); err != nil {
				return 0, err
			}
			if o.stopped {
				break
			}
		}
		if err := o.callRow(e, b, int32(n)); err != nil {
			return 0, err
		}
		o.schedule(e)
	}
	return n, nil
}

// begin shows the handler a batch of buffered rows with the input's schema.
func (o *operator) begin(b *columnar.Batch) error {
	c := *b
	c.Schema, c.Cols = o.config.Input, append(o.cols[:0], make([]arrow.Array, len(o.config.Input.Columns))...)
	for at, i := range o.inputs {
		c.Cols[i] = b.Cols[at]
	}
	o.cols = c.Cols
	return o.handler.Begin(&c)
}

// wake advances a page of the keys that the timer queue lists up to t.
func (o *operator) wake(t int64) error {
	slots, err := o.timerQueue.next(t)
	if err != nil {
		return err
	}
	table := o.entries.At(0)
	for _, slot := range slots {
		e := entryAt(table, slot)
		if e.listed() > t {
			continue
		}
		e.setListed(Never)
		if err := o.advance(e, t); err != nil {
			return err
		}
		o.schedule(e)
	}
	return nil
}

// advance fires a key's timers up to t and lets it expire, unless the step ends first. Nothing expires
// at the end of input, which may grow before the next run.
func (o *operator) advance(e entry, t int64) error {
	expiry := o.expiry(e)
	for !o.stopped && e.timer() <= min(t, expiry, Never-1) {
		at := e.timer()
		if err := o.callTimer(e, t == Never && expiry == Never); err != nil {
			return err
		}
		o.rapid = o.rapid || e.timer()-rapidTimers <= at
		o.fired++
		o.stopped = o.fired == timersPerStep || o.fired%timersPerCheck == 0 && o.ctx.State.EpochFull()
	}
	if o.stopped || expiry > t || t == Never || e.empty() {
		return nil
	}
	if e.timer() != Never {
		o.ctx.Loss("expired_timers", "their keys expired before their timers were due, so those never fired; raise expire").Add(1)
	}
	e.setTimer(Never)
	return e.setState(nil, 0)
}

func (o *operator) expiry(e entry) int64 {
	if o.config.Expire == 0 {
		return Never
	}
	return e.last() + o.config.Expire
}

// due returns the time at which something happens to a key that gets no row.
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
