package client

import (
	"context"
	"time"
)

// discard drops everything that is not acknowledged and waits until no request
// refers to it. Until reset, appending fails with cause.
func (a *accumulator) discard(cause error) {
	a.mu.Lock()
	a.fail(cause)
	a.sending.cancel()
	for a.sending.inFlight > 0 {
		_ = a.await(context.Background()) // brief, since the requests are canceled
	}
	a.mu.Unlock()
	for _, t := range *a.topics.Load() {
		for _, q := range t.queues {
			q.mu.Lock()
			open := q.open
			q.open = nil
			a.mu.Lock()
			for len(q.ready) > 0 {
				a.ack(q)
			}
			q.inFlight = nil
			q.retryAt = time.Time{}
			if open != nil {
				a.recycle(open)
			}
			a.mu.Unlock()
			q.mu.Unlock()
		}
	}
}

// reset adopts a new identity, restarts sequences at 0 and clears the error. No batch
// may be open or unacknowledged.
func (a *accumulator) reset(id identity) {
	a.forgetIdleTopics()
	for _, t := range *a.topics.Load() {
		for _, q := range t.queues {
			q.mu.Lock()
			q.seq = 0
			q.mu.Unlock()
		}
	}
	a.next(id)
}

// next prepares the next transaction. Sequences continue; a new epoch needs reset.
func (a *accumulator) next(id identity) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range *a.topics.Load() {
		for _, q := range t.queues {
			q.added = false
			q.ackedAt = time.Time{}
		}
	}
	a.producer, a.begun = id, false
	if !a.closed {
		a.err = a.optionsErr
		a.failed.Store(a.err != nil)
	}
	a.sending.init(a.lifetime)
}

// shutdown discards unacknowledged batches and waits for requests and goroutines.
func (a *accumulator) shutdown() {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()
	a.end() // first, since an Append that waits for a producer id holds its queue
	a.discard(ErrClosed)
	a.wg.Wait()
}
