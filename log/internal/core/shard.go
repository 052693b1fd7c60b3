package core

import (
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

// envelope is an input on its way to a core.
type envelope struct {
	to *Handle
	in Input
}

// shard is one goroutine of a Driver and the cores that it owns.
type shard struct {
	driver *Driver
	inbox  chan envelope

	mu        sync.Mutex
	completed []envelope  // never blocks; see invariant 3 of Driver
	wake      wait.Signal // completed is not empty

	// Owned by run.
	handles map[*Handle]struct{}
	timers  Timers[*Handle]
	spare   []envelope // the previous batch, reused for completed
}

func newShard(d *Driver) *shard {
	return &shard{driver: d, inbox: make(chan envelope, d.opts.Mailbox),
		wake: wait.NewSignal(), handles: map[*Handle]struct{}{}}
}

// complete queues an input without blocking or rejecting it.
func (s *shard) complete(e envelope) {
	s.mu.Lock()
	s.completed = append(s.completed, e)
	s.mu.Unlock()
	s.wake.Notify()
}

func (s *shard) run() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		timer.Reset(s.untilNext())
		select {
		case e := <-s.inbox:
			s.drain()
			s.step(e)
		case <-s.wake:
			s.drain()
		case <-timer.C:
			s.tick()
		case <-s.driver.stop:
			for h := range s.handles {
				h.detach(ErrClosed)
			}
			return
		}
	}
}

// drain steps all completions. It runs before each mailbox input, so a request never
// overtakes a completion delivered before it.
func (s *shard) drain() {
	s.mu.Lock()
	batch := s.completed
	s.completed = s.spare[:0]
	s.mu.Unlock()
	for i, e := range batch {
		s.step(e)
		batch[i] = envelope{}
	}
	s.spare = batch
}

// untilNext returns the time until a core next needs a Tick.
func (s *shard) untilNext() time.Duration {
	next := s.timers.Next()
	if next == 0 {
		return time.Hour
	}
	return max(0, next-s.driver.Now())
}

func (s *shard) tick() {
	for h, ok := s.timers.Due(s.driver.Now()); ok; h, ok = s.timers.Due(s.driver.Now()) {
		s.step(envelope{h, Tick{}})
	}
}

func (s *shard) step(e envelope) {
	h := e.to
	if h.isGone() {
		return
	}
	if _, closing := e.in.(closeInput); closing {
		s.remove(h, ErrClosed)
		return
	}
	s.handles[h] = struct{}{}
	h.runner.Step(s.driver.Now(), e.in)
	h.inFlight.Store(int64(h.runner.Pending()))
	if err := h.runner.Failed(); err != nil {
		s.remove(h, err)
		h.host.Reset(err)
		return
	}
	if at := h.runner.WakeAt(); at != 0 {
		s.timers.Set(h, at)
	} else {
		s.timers.Clear(h)
	}
}

func (s *shard) remove(h *Handle, cause error) {
	s.timers.Clear(h)
	delete(s.handles, h)
	h.detach(cause)
}

func (h *Handle) isGone() bool { return wait.Ready(h.gone) }

// handleExecutor starts the duties of a Handle's core; on the shard's goroutine.
type handleExecutor Handle

func (x *handleExecutor) Append(a Append) {
	x.host.Append(a, func(d Done) { x.answer(d) })
}

func (x *handleExecutor) Propose(p Propose) {
	x.host.Propose(p, func(d Done) { x.answer(d) })
}

func (x *handleExecutor) Send(m Send) { x.host.Send(m, x.answer) }

func (x *handleExecutor) Do(duty any) { x.host.Do(duty) }

func (x *handleExecutor) Reply(r Reply, err error) {
	if ch := (*Handle)(x).take(r.ID); ch != nil {
		ch <- answer{r.Response, err}
	}
}

func (x *handleExecutor) answer(in Input) {
	x.shard.complete(envelope{(*Handle)(x), in})
}
