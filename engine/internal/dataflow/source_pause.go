package dataflow

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/internal/stopwatch"
	"github.com/millrace/millrace/internal/wait"
)

// StopReading pauses all splits for good.
func (ex *Execution) StopReading() { ex.build.pause.change(ex.readsNoMore.Swap(true), true) }

// Suspend pauses all splits while the user has paused the pipeline, or lets them continue. Tasks continue their steps.
func (ex *Execution) Suspend(on bool) { ex.build.pause.change(ex.build.pause.suspended.Swap(on), on) }

// Paused reports whether the splits are paused, so that the epoch has no rows to wait for.
func (ex *Execution) Paused() bool { return ex.build.pause.held() != nil }

// pause keeps the splits of an execution from reading while anything holds it: a task or a shard with steps left, StopReading
// or Suspend. A second pause, the throttle, is held while an outbox is full. It is safe for concurrent use.
type pause struct {
	wakeup wait.Signal                   // wakes the coordinator when the pause begins; can be nil
	over   atomic.Pointer[chan struct{}] // closed when the pause ends; nil while nothing holds it
	// suspended is set while Execution.Suspend is one of the holders.
	suspended atomic.Bool

	mu      sync.Mutex // guards holders, and writes of over
	holders int
}

func (p *pause) hold() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.holders++; p.holders == 1 {
		over := make(chan struct{})
		p.over.Store(&over)
		p.wakeup.Notify()
	}
}

func (p *pause) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.holders--; p.holders == 0 {
		close(*p.over.Swap(nil))
	}
}

// change holds or releases the pause for one holder. held is the holder's present state, and hold its new state.
func (p *pause) change(held, hold bool) {
	switch {
	case hold == held:
	case hold:
		p.hold()
	default:
		p.release()
	}
}

// held returns a channel that is closed when the pause is over, or nil if there is no pause.
func (p *pause) held() <-chan struct{} {
	if over := p.over.Load(); over != nil {
		return *over
	}
	return nil
}

// heldOnce reports whether the pause has exactly one holder.
func (p *pause) heldOnce() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.holders == 1
}

func (s *splitTask) paused() bool { return s.pause.held() != nil || s.throttle.held() != nil }

// awaitUnpaused blocks while the splits are paused. It returns false if ctx ends first, or they are paused again.
func (s *splitTask) awaitUnpaused(ctx context.Context) bool {
	over := cmp.Or(s.pause.held(), s.throttle.held())
	if over == nil {
		return true
	}
	if s.pause.suspended.Load() { // as after a restart, the split must wait for event_time.idle again
		s.endIdleness()
	}
	s.chain.stopwatch.Set(stopwatch.Blocked)
	defer s.chain.stopwatch.Set(stopwatch.Busy)
	defer s.skipPause(time.Now())
	select {
	case <-over:
		return !s.paused()
	case <-ctx.Done():
		return false
	}
}

// Throttle pauses the splits and the steps of operators while an outbox is full, or lets them continue.
// Tasks must be paused. Unlike a pause for steps, it does not end epochs early.
func (ex *Execution) Throttle(full bool) {
	ex.build.throttle.change(ex.Throttled(), full)
}

// Throttled reports the last argument of Throttle.
func (ex *Execution) Throttled() bool { return ex.build.throttle.held() != nil }
