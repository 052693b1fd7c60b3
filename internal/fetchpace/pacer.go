// Package fetchpace times the fetches of a pipeline's sources by its commits. It sends no request itself.
//
// A consumer that asks again at once gets a response for every request of a producer, and each wakes all that
// comes behind it. Yet results appear only with a commit. So under steady input the fetches are held, and then
// go out together, as a round. The epoch ends as soon as the round's records are processed.
//
//  1. A fetch is held only if the last response had records and left none behind. So a backlog never waits.
//  2. It is held only if records keep coming. A single event or a short burst finds the long poll open.
//  3. It is held for at most one interval.
package fetchpace

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

// Pacer starts the rounds of one shard. It is safe for concurrent use.
type Pacer struct {
	interval time.Duration
	ended    wait.Signal

	mu   sync.Mutex
	next *Round // nil while no fetch is held
	last *Round // the latest that has begun
}

// New returns a pacer whose rounds begin on the ticks of an interval. It notifies ended after each.
func New(interval time.Duration, ended wait.Signal) *Pacer {
	return &Pacer{interval: interval, ended: ended, last: &Round{}}
}

// Holding reports whether a fetch is held, and returns when the last round began.
func (p *Pacer) Holding() (lastRound time.Time, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last.at, p.next != nil
}

// FetchBy makes the next round begin no later than t, and reports whether that has moved it.
func (p *Pacer) FetchBy(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.next
	if r == nil || !t.Before(r.at) || !r.timer.Stop() {
		return false
	}
	r.at = t
	r.timer.Reset(time.Until(t))
	return true
}

// UnderWay returns how much longer the epoch should wait for a round to end, or 0. The wait is limited, so that one
// slow broker or blocked reader does not keep the other partitions' results.
func (p *Pacer) UnderWay() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	limit := p.interval / 2
	switch {
	case p.next != nil && time.Until(p.next.at) <= 0:
		return limit
	case p.last.pending.Load() > 0:
		return max(limit-time.Since(p.last.at), 0)
	}
	return 0
}

// join adds a fetch to the next round.
func (p *Pacer) join() *Round {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		left := wait.ToTick(p.interval)
		p.next = &Round{begun: make(chan struct{}), ended: p.ended, at: time.Now().Add(left)}
		p.next.timer = time.AfterFunc(left, p.begin)
	}
	p.next.Add()
	return p.next
}

func (p *Pacer) begin() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last, p.next = p.next, nil
	p.last.at = time.Now()
	close(p.last.begun)
}

// Round is the held fetches that go out together. It ends once they are answered and their records are processed.
type Round struct {
	begun   chan struct{}
	ended   wait.Signal
	pending atomic.Int32 // fetches and readers

	// The pacer's mutex guards these.
	at    time.Time // when it begins
	timer *time.Timer
}

// Begun is closed when the fetches may go.
func (r *Round) Begun() <-chan struct{} { return r.begun }

// Add makes the round wait for one more call of Done.
func (r *Round) Add() { r.pending.Add(1) }

// Done ends the part of a fetch or a reader. It accepts a nil receiver.
func (r *Round) Done() {
	if r != nil && r.pending.Add(-1) == 0 {
		r.ended.Notify()
	}
}
