package typed

import (
	"cmp"
	"errors"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/keyed"
)

// Process is the logic of a keyed operator. For each key, the callbacks get rows and timers merged in
// event-time order: rows of one time by source, partition and offset, and after a timer of that time.
// If they depend only on their arguments, the operator is exact.
//
// A callback that returns an error or panics produces an error row, and its changes to state and timer and its
// results are discarded. Timer's own timer does not fire again.
type Process[In, State, Out any] struct {
	// Row is called for each row that is not late.
	Row func(k *Key[State, Out], row In) error
	// Timer is called when event time reaches the key's timer, which is then no longer set. It may be nil if no
	// timer is ever set. All timers fire at the end of bounded input. One that sets itself 1000 times there
	// fails unless the node has expire, and so does one that sets itself as often to its own time. A timer
	// after its key's expiry does not fire, and adds to the counter expired_timers.
	Timer func(k *Key[State, Out]) error
	// Migrate converts the State of the previous program. A State that has only gained fields needs none.
	Migrate Migration[State]
}

// handler adapts a Process to keyed.Handler and keyed.Migrator.
type handler[In, State, Out any] struct {
	evolution[State]
	process Process[In, State, Out]
	reader  *bind.Reader[In]
	row     In
	key     Key[State, Out]
}

var errNoTimer = errors.New("a timer was set, but the Process has no Timer")

func (h *handler[In, State, Out]) Begin(b *columnar.Batch) error {
	h.reader.Reset(b.Cols)
	return nil
}

func (h *handler[In, State, Out]) Row(c *keyed.Call, row int32) error {
	if err := cmp.Or(h.reader.Read(int(row), &h.row), h.load(c)); err != nil {
		return err
	}
	return h.store(c, h.process.Row(&h.key, h.row))
}

func (h *handler[In, State, Out]) Timer(c *keyed.Call) error {
	if h.process.Timer == nil {
		return errNoTimer
	}
	if err := h.load(c); err != nil {
		return err
	}
	return h.store(c, h.process.Timer(&h.key))
}

func (h *handler[In, State, Out]) load(c *keyed.Call) error {
	h.key.call, h.key.failure = c, nil
	if len(c.State) == 0 {
		h.key.ClearState()
		return nil
	}
	return h.codec.Decode(c.State, &h.key.State)
}

// store ends a call whose callback has returned failure.
func (h *handler[In, State, Out]) store(c *keyed.Call, failure error) error {
	if failure != nil {
		return failure
	}
	c.State = h.encode(&h.key.State)
	return h.key.failure
}

func (h *handler[In, State, Out]) Len() int       { return h.key.writer.Len() }
func (h *handler[In, State, Out]) Truncate(n int) { h.key.writer.Truncate(n) }

func (h *handler[In, State, Out]) Emit(b *columnar.Batch, out operators.Output) error {
	b.Cols = append(b.Cols, h.key.writer.Arrays()...)
	return out.Emit(b)
}
