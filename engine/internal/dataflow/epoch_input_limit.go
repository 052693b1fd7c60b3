package dataflow

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/exchange"
	"github.com/millrace/millrace/engine/internal/stopwatch"
)

// epochInput limits the bytes that an epoch reads to what all operators can hold a copy of.
//
// The growth of state ends an epoch too late for that: tables hand their changes on only at the barrier, and on a
// busy machine the splits read many batches before the coordinator runs. So the splits stop by themselves.
type epochInput struct {
	limit      int64
	timely     allowance // see pace
	held       heldChanges
	read, rows atomic.Int64
	began      atomic.Pointer[time.Time] // when it got its first row, if its rows are paced
}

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
	return &epochInput{limit: e.limit, timely: timely, held: e.held.after(e.rows.Load())}
}

func (e *epochInput) addRows(n int) {
	if n > 0 && e.rows.Add(int64(n)) == int64(n) && e.timely.rows != math.MaxInt64 {
		e.began.Store(new(time.Now()))
	}
}

func (e *epochInput) full() bool {
	read, rows := e.read.Load(), e.rows.Load()
	return read > min(e.limit, e.timely.bytes) || rows >= e.timely.rows || e.held.exceeded(read, rows)
}

// InputFull reports whether the splits have read all that the epoch has room for, and wait for its barrier.
func (ex *Execution) InputFull() bool { return ex.build.input.full() }

// awaitRoom reports whether the split may read, and otherwise waits until ctx ends. Every split may read once
// in an epoch, so that none starves, and may finish a transaction.
func (s *splitTask) awaitRoom(ctx context.Context, hasRead bool) bool {
	if !s.input.full() || !hasRead || s.barrierWaits {
		return true
	}
	s.wakeup.Notify()
	s.chain.stopwatch.Set(stopwatch.Blocked)
	<-ctx.Done()
	s.chain.stopwatch.Set(stopwatch.Busy)
	return false
}

// exhausted reports whether the epoch has no room for the rest of a transaction, which may exceed the limit by half.
func (s *splitTask) exhausted() bool {
	return s.epochFull() || s.input.read.Load()-s.input.limit > s.input.limit/2
}
