package typed

import (
	"cmp"
	"errors"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/keyed"
)

var errNoTimer = errors.New("a timer was set, but the Process has no Timer")

// handler adapts a Process2 to keyed.Handler, keyed.Cache and keyed.Migrator. A Process is one without Right.
type handler[Left, Right, State, Out any] struct {
	evolution[State]
	process Process2[Left, Right, State, Out]
	left    rowReader[Left]
	right   rowReader[Right]
	key     Key[State, Out]
	byClock bool

	cached []State // by keyed.Call.Cached, from 1
	counts []count
}

// rowReader reads the rows of one input.
type rowReader[In any] struct {
	*bind.Reader[In]
	row In // keeps Read's argument off the heap
}

func (h *handler[Left, Right, State, Out]) Begin(input int, b *columnar.Batch) error {
	if input == 0 {
		h.left.Reset(b.Cols)
	} else {
		h.right.Reset(b.Cols)
	}
	return nil
}

func (h *handler[Left, Right, State, Out]) Row(c *keyed.Call, input int, row int32) error {
	before := c.Timer
	err := h.load(c)
	switch {
	case err != nil:
	case input == 0:
		err = callWith(h.process.Left, &h.key, &h.left, row)
	default:
		err = callWith(h.process.Right, &h.key, &h.right, row)
	}
	if h.byClock && h.process.Timer == nil && c.Timer != before && c.Timer != keyed.Never {
		err = cmp.Or(err, errNoTimer) // no clock may run that would report it later
	}
	return h.store(c, err)
}

func callWith[K, In any](callback func(*K, In) error, k *K, from *rowReader[In], row int32) error {
	if err := from.Read(int(row), &from.row); err != nil {
		return err
	}
	return callback(k, from.row)
}

func (h *handler[Left, Right, State, Out]) Timer(c *keyed.Call) error {
	if h.process.Timer == nil {
		return errNoTimer
	}
	if err := h.load(c); err != nil {
		return err
	}
	return h.store(c, h.process.Timer(&h.key))
}

func (h *handler[Left, Right, State, Out]) load(c *keyed.Call) error {
	h.key.call, h.key.failure = c, nil
	switch {
	case c.Cached > 0 && c.Cached <= len(h.cached):
		h.key.State = h.cached[c.Cached-1]
	case len(c.State) == 0:
		h.key.ClearState()
	default:
		return h.codec.Decode(c.State, &h.key.State)
	}
	return nil
}

// store ends a call whose callback has returned failure.
func (h *handler[Left, Right, State, Out]) store(c *keyed.Call, failure error) error {
	switch {
	case failure != nil:
		return failure
	case c.Cached == 0:
		c.State, failure = h.encode(&h.key.State)
	case c.Cached > len(h.cached):
		h.cached = append(h.cached, h.key.State)
	default:
		h.cached[c.Cached-1] = h.key.State
	}
	return cmp.Or(h.key.failure, failure)
}

func (h *handler[Left, Right, State, Out]) Encode(cached int) ([]byte, error) {
	return h.encode(&h.cached[cached-1])
}

func (h *handler[Left, Right, State, Out]) Evict(undone bool) {
	if !undone {
		for _, c := range h.counts {
			c.counter.Add(c.n)
		}
	}
	clear(h.cached)
	h.cached, h.counts = h.cached[:0], h.counts[:0]
}

func (h *handler[Left, Right, State, Out]) Len() int       { return h.key.writer.Len() }
func (h *handler[Left, Right, State, Out]) Truncate(n int) { h.key.writer.Truncate(n) }

func (h *handler[Left, Right, State, Out]) Emit(b *columnar.Batch, out operators.Output) error {
	b.Cols = append(b.Cols, h.key.writer.Arrays()...)
	return out.Emit(b)
}
