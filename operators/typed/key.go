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

// Key is what a callback of a [Process] knows of its key. It is valid only during the call: afterwards its methods
// panic, and its State is zero and belongs to no key. So a callback must wait for the goroutines that use its Key.
type Key[State, Out any] struct {
	// State is the key's state, which the callback may change. It starts as the zero value, and that is not
	// stored. It may have up to 4 MiB. The next call gets a copy, unless [Process.CacheState] is set.
	State State

	scope  *scope[Out]
	serial uint64 // of its call
}

// scope is what the calls of a handler share.
type scope[Out any] struct {
	serial  uint64 // of the call that is running, or else of the next one
	call    *keyed.Call
	ctx     *operators.Context
	writer  *bind.Writer[Out]
	result  Out     // keeps Emit's argument off the heap
	failure error   // of a method; it fails the call
	counts  []count // of the calls that can still be undone
}

const usedLate = "a Key was used after its callback returned; wait for the goroutine that has it, or keep the work in State and set a timer"

// current returns the scope of the key's call, which must be running.
func (k *Key[State, Out]) current() *scope[Out] {
	if k.serial != k.scope.serial {
		panic(usedLate)
	}
	return k.scope
}

type count struct {
	counter *operators.Counter
	n       int64
}

// Time returns the event time of the row or timer, in UTC. Without event time, a row has its time of arrival.
func (k *Key[State, Out]) Time() time.Time { return time.UnixMicro(k.current().call.Time).UTC() }

// Emit adds a result, which gets the key's columns and the event time of the call, if it has one. If the node has
// keep, the result gets all columns of the call's row.
func (k *Key[State, Out]) Emit(result Out) {
	s := k.current()
	s.result = result
	if err := s.writer.Append(&s.result); err != nil {
		s.failure = cmp.Or(s.failure, err)
	}
}

// timersEnd is the year 10000, which not every format can write.
var timersEnd = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)

// SetTimer sets the key's one timer, in place of any other. A time that has passed fires right after this call,
// at [Key.Time]; without event time, at the next commit. For several deadlines, keep them in State and set the earliest.
func (k *Key[State, Out]) SetTimer(t time.Time) {
	s := k.current()
	switch {
	case t.Before(time.Time{}): // its microseconds may overflow
		s.call.Timer = s.call.Time
	case t.Before(timersEnd):
		s.call.Timer = t.UnixMicro()
	default:
		s.failure = cmp.Or(s.failure, fmt.Errorf("a timer in the year %d; the last is 9999", t.Year()))
	}
}

// ClearTimer cancels the timer, if one is set.
func (k *Key[State, Out]) ClearTimer() { k.current().call.Timer = keyed.Never }

// ClearState sets State to the zero value. A key with neither state nor timer takes no space.
func (k *Key[State, Out]) ClearState() {
	k.current()
	k.State = *new(State)
}

// Log returns the operator's logger. The command shows its Info lines only with -v.
func (k *Key[State, Out]) Log() *slog.Logger { return k.current().ctx.Log() }

// Count adds n to a counter of the operator, which is a metric. It counts even if the call fails.
func (k *Key[State, Out]) Count(name string, n int64) {
	s := k.current()
	if s.call.Cached == 0 {
		s.ctx.Counter(name).Add(n)
	} else {
		s.counts = append(s.counts, count{s.ctx.Counter(name), n})
	}
}
