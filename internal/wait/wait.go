// Package wait provides a sleep and a lock that a context can end, the delays between retries, and signals between goroutines.
package wait

import (
	"context"
	"time"
)

// For waits for d. If ctx ends first, it returns the cause.
func For(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Backoff is a delay that doubles from First up to Max. Callers count their retries and add any jitter.
type Backoff struct{ First, Max time.Duration }

// Delay returns the delay before retry n, counted from 0.
func (b Backoff) Delay(n int) time.Duration {
	if b.First > b.Max>>n {
		return b.Max
	}
	return b.First << n
}

// Ready receives from ch without blocking, and reports whether it was closed or had a value.
func Ready(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// Signal wakes a goroutine that receives from it, without blocking the sender. Notifications coalesce.
type Signal chan struct{}

// NewSignal returns a Signal with no notification pending.
func NewSignal() Signal { return make(Signal, 1) }

// Notify wakes the receiver, now or at its next receive.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Lock is a mutex that a context can give up on, so it can be held across requests.
type Lock chan struct{}

// NewLock returns a Lock that is free.
func NewLock() Lock { return make(Lock, 1) }

// Acquire takes the lock. It returns false if ctx ends first.
func (l Lock) Acquire(ctx context.Context) bool {
	select {
	case l <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// Release frees the lock.
func (l Lock) Release() { <-l }
