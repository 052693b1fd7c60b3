package typed

import (
	"cmp"
	"errors"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/keyed"
)

// Keys are allocated together: as many as fit in keyBytes, but at least minKeys.
const keyBytes, minKeys = 16 << 10, 16

var errNoTimer = errors.New("a timer was set, but the Process has no Timer")

// handler adapts a Process2 to keyed.Handler, keyed.Cache and keyed.Migrator. A Process is one without Right.
type handler[Left, Right, State, Out any] struct {
	evolution[State]
	scope[Out]
	process Process2[Left, Right, State, Out]
	left    rowReader[Left]
	right   rowReader[Right]
	byClock bool

	cached []State // by keyed.Call.Cached, from 1

	keys     []Key[State, Out]
	keysUsed int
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
	k := h.begin(c)
	defer h.end(k)
	err := h.load(c, &k.State)
	var began time.Time
	if c.CallbackTime != nil {
		began = time.Now()
	}
	switch {
	case err != nil:
	case input == 0:
		err = callWith(h.process.Left, k, &h.left, row)
	default:
		err = callWith(h.process.Right, k, &h.right, row)
	}
	if c.CallbackTime != nil {
		*c.CallbackTime = time.Since(began)
	}
	if h.byClock && h.process.Timer == nil && c.Timer != before && c.Timer != keyed.Never {
		err = cmp.Or(err, errNoTimer) // no clock may run that would report it later
	}
	return h.store(c, &k.State, err)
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
	k := h.begin(c)
	defer h.end(k)
	if err := h.load(c, &k.State); err != nil {
		return err
	}
	return h.store(c, &k.State, h.process.Timer(k))
}

// begin returns the Key of a new call. A program can keep that pointer, so no other call ever gets the same one.
func (h *handler[Left, Right, State, Out]) begin(c *keyed.Call) *Key[State, Out] {
	if h.keysUsed == len(h.keys) {
		h.keys = make([]Key[State, Out], max(minKeys, keyBytes/unsafe.Sizeof(h.keys[0])))
		h.keysUsed = 0
	}
	k := &h.keys[h.keysUsed]
	h.keysUsed++
	k.scope, k.serial = &h.scope, h.serial
	h.call, h.failure = c, nil
	return k
}

// end is deferred, and makes a Key invalid. Its State must not stay in memory with the other keys.
func (h *handler[Left, Right, State, Out]) end(k *Key[State, Out]) {
	h.serial++
	k.State = *new(State)
}

// load sets a state that is zero to that of the call's key.
func (h *handler[Left, Right, State, Out]) load(c *keyed.Call, state *State) error {
	switch {
	case c.Cached > 0 && c.Cached <= len(h.cached):
		*state = h.cached[c.Cached-1]
	case len(c.State) > 0:
		return h.codec.Decode(c.State, state)
	}
	return nil
}

// store keeps the state of a call whose callback has returned failure.
func (h *handler[Left, Right, State, Out]) store(c *keyed.Call, state *State, failure error) error {
	switch {
	case failure != nil:
		return failure
	case c.Cached == 0:
		c.State, failure = h.encode(state)
	case c.Cached > len(h.cached):
		h.cached = append(h.cached, *state)
	default:
		h.cached[c.Cached-1] = *state
	}
	if h.failure != nil {
		return h.failure
	}
	return failure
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

func (h *handler[Left, Right, State, Out]) Len() int       { return h.writer.Len() }
func (h *handler[Left, Right, State, Out]) Truncate(n int) { h.writer.Truncate(n) }

func (h *handler[Left, Right, State, Out]) Emit(b *columnar.Batch, out operators.Output) error {
	b.Cols = append(b.Cols, h.writer.Arrays()...)
	return out.Emit(b)
}
