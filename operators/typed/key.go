package typed

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/bind"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/internal/keyed"
)

// Key is what a callback of a [Process] knows of its key. It is valid only during the call.
type Key[State, Out any] struct {
	// State is the key's state, which the callback may change. It starts as the zero value, and that is not
	// stored. It may have up to 4 MiB. The next call gets a copy, unless [Process.CacheState] is set.
	State State

	call    *keyed.Call
	ctx     *operators.Context
	writer  *bind.Writer[Out]
	result  Out      // keeps Emit's argument off the heap
	failure error    // of a method; it fails the call
	counts  *[]count // of the calls that can still be undone; a pointer keeps Key comparable
}

type count struct {
	counter *operators.Counter
	n       int64
}

// Time returns the event time of the row or timer, in UTC. Without event time, a row has its time of arrival.
func (k *Key[State, Out]) Time() time.Time { return time.UnixMicro(k.call.Time).UTC() }

// Emit adds a result, which gets the key's columns and the event time of the call, if it has one.
func (k *Key[State, Out]) Emit(result Out) {
	k.result = result
	k.failure = cmp.Or(k.failure, k.writer.Append(&k.result))
}

// timersEnd is the year 10000, which not every format can write.
var timersEnd = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)

// SetTimer sets the key's one timer, in place of any other. A time that has passed fires right after this call,
// at [Key.Time]; without event time, at the next commit. For several deadlines, keep them in State and set the earliest.
func (k *Key[State, Out]) SetTimer(t time.Time) {
	switch {
	case t.Before(time.Time{}): // its microseconds may overflow
		k.call.Timer = k.call.Time
	case t.Before(timersEnd):
		k.call.Timer = t.UnixMicro()
	default:
		k.failure = cmp.Or(k.failure, fmt.Errorf("a timer in the year %d; the last is 9999", t.Year()))
	}
}

// ClearTimer cancels the timer, if one is set.
func (k *Key[State, Out]) ClearTimer() { k.call.Timer = keyed.Never }

// ClearState sets State to the zero value. A key with neither state nor timer takes no space.
func (k *Key[State, Out]) ClearState() { k.State = *new(State) }

// Log returns the operator's logger.
func (k *Key[State, Out]) Log() *slog.Logger { return k.ctx.Log() }

// Count adds n to a counter of the operator, which is a metric. It counts even if the call fails.
func (k *Key[State, Out]) Count(name string, n int64) {
	if k.call.Cached == 0 {
		k.ctx.Counter(name).Add(n)
	} else {
		*k.counts = append(*k.counts, count{k.ctx.Counter(name), n})
	}
}
