package dataflow

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/stopwatch"
)

// epochInput counts what the splits read in one epoch, and limits it so that every keyed operator can hold a copy. All splits
// share it.
//
// Ending the epoch when state has grown would be too late: tables pass their changes on only at the barrier, and on a busy
// machine the splits read many batches before the coordinator runs. So the splits stop by themselves.
type epochInput struct {
	limit      int64                 // bytes
	timely     allowance             // the limit that keeps the epoch short; see pace
	affordable atomic.Pointer[Input] // see LimitInput; nil for no limit
	held       heldChanges
	read, rows atomic.Int64              // the bytes and the rows read so far
	began      atomic.Pointer[time.Time] // when the epoch got its first row, if its rows are paced
}

// Input is an amount of an epoch's input.
type Input struct{ Rows, Bytes int64 }

// Input returns what the splits have read in the epoch.
func (a *Acks) Input() Input {
	if a.input == nil {
		return Input{}
	}
	return Input{a.input.rows.Load(), a.input.read.Load()}
}

// LimitInput limits the input of the open epoch and of later ones, so that the log can take their results in time.
// Call it before Run, or between a barrier and the epoch's Announce.
func (ex *Execution) LimitInput(most Input) { ex.build.input.affordable.Store(&most) }

// newEpochInput divides a quarter of the memory at which the state store fails an epoch among the operators.
// The rest is for cached state, for the spare capacity of tables, and for the last batch.
func newEpochInput(env Env, timely allowance) *epochInput {
	operators := int64(len(env.Plan.Stages))
	if operators == 0 || env.ExchangeBytes == exchange.Unbounded {
		return &epochInput{limit: math.MaxInt64, timely: timely}
	}
	return &epochInput{limit: (env.State.BufferMemory()/2 + 16<<20) / operators, timely: timely, held: newHeldChanges(env)}
}

// next returns the input of the following epoch.
func (e *epochInput) next(timely allowance) *epochInput {
	next := &epochInput{limit: e.limit, timely: timely, held: e.held.after(e.rows.Load())}
	next.affordable.Store(e.affordable.Load())
	return next
}

// allowance returns what the epoch has time for.
func (e *epochInput) allowance() allowance {
	if most := e.affordable.Load(); most != nil {
		return allowance{min(e.timely.bytes, most.Bytes), min(e.timely.rows, most.Rows)}
	}
	return e.timely
}

func (e *epochInput) addRows(n int) {
	if n > 0 && e.rows.Add(int64(n)) == int64(n) && e.timely.rows != math.MaxInt64 {
		e.began.Store(new(time.Now()))
	}
}

func (e *epochInput) full() bool {
	read, rows := e.read.Load(), e.rows.Load()
	most := e.allowance()
	return read > min(e.limit, most.bytes) || rows >= most.rows || e.held.exceeded(read, rows)
}

// InputFull reports whether the splits have read all that the epoch has room for, and wait for its barrier.
func (ex *Execution) InputFull() bool { return ex.build.input.full() }

// awaitRoom reports whether the split may read. If the epoch is full, it blocks until ctx ends, as it does at a barrier, or
// until the epoch before has committed, which can raise the limit. Every split may read once in an epoch, so that no split starves, and may
// finish a transaction.
func (s *splitTask) awaitRoom(ctx context.Context, hasRead bool) bool {
	var committed <-chan struct{}
	if !s.gate.open() {
		committed = s.gate.prev.decided
	}
	if !s.input.full() || !hasRead || s.barrierWaits {
		return true
	}
	s.wakeup.Notify()
	s.chain.stopwatch.Set(stopwatch.Blocked)
	select {
	case <-ctx.Done():
	case <-committed:
	}
	s.chain.stopwatch.Set(stopwatch.Busy)
	return false
}

// exhausted reports whether the epoch has no room for the rest of a transaction, which may exceed the limit by half.
func (s *splitTask) exhausted() bool {
	return s.epochFull() || s.input.read.Load()-s.input.limit > s.input.limit/2
}
