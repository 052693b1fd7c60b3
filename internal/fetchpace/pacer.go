// Package fetchpace times the fetches of a pipeline's sources by its commits. It sends no request itself.
//
// A consumer that asks again at once gets a response for every request of a producer, and each wakes all that
// comes behind it. Yet results appear only with a commit. So under steady input the fetches are held, and then
// go out together, as a round. The epoch ends as soon as the round's records are processed.
//
//  1. A fetch is held only if the last response had records and left none behind. So a backlog never waits.
//  2. It is held only if records keep coming. A single event or a short burst finds the long poll open.
//  3. It is held for at most one interval, unless the pacer's owner knows that no result can be due; see Pacer.PutOff.
package fetchpace

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

// LongInterval is the time between rounds while no result can be due.
const LongInterval = time.Second

// Pacer starts the rounds of one shard. It is safe for concurrent use.
type Pacer struct {
	interval time.Duration
	ended    wait.Signal
	resting  atomic.Bool

	mu   sync.Mutex
	next *Round // nil while no fetch is held
	last *Round // the latest that has begun

	quietUntil time.Time // see PutOff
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
	r.moveTo(t)
	r.requested = true
	return true
}

// PutOff tells the pacer that no result can be due before t, or with the zero time that one can. Until then rounds are a
// second apart. The last of them comes at least half an interval before t, so that the round which brings the result has
// as few rows as ever. PutOff reports whether the next round skips a tick.
//
// While a round has not ended, the caller has not seen all its rows, so the earlier time stands.
func (p *Pacer) PutOff(t time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last.pending.Load() == 0 || t.IsZero() {
		p.quietUntil = t
	}
	r := p.next
	if r == nil {
		return false
	}
	if at := p.schedule(r); !r.requested && !at.Equal(r.at) && r.timer.Stop() {
		r.moveTo(at)
	}
	return r.at.Sub(r.tick) > p.interval/2
}

// schedule returns the tick on which a round begins unless it is requested sooner.
func (p *Pacer) schedule(r *Round) time.Time {
	if !p.quietUntil.After(r.tick) {
		return r.tick
	}
	delay := p.quietUntil.Sub(r.tick) - p.interval/2
	if delay >= LongInterval {
		return r.longTick
	}
	return r.tick.Add(delay.Truncate(p.interval))
}

// SetResting tells the readers whether anything but records needs them to poll. It returns the previous setting.
func (p *Pacer) SetResting(on bool) (was bool) { return p.resting.Swap(on) }

// Resting reports the last argument of SetResting. It accepts a nil receiver.
func (p *Pacer) Resting() bool { return p != nil && p.resting.Load() }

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
		r := &Round{begun: make(chan struct{}), ended: p.ended, tick: time.Now().Add(wait.ToTick(p.interval)), longTick: time.Now().Add(wait.ToTick(LongInterval))}
		r.at = p.schedule(r)
		r.timer = time.AfterFunc(time.Until(r.at), p.begin)
		p.next = r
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

	tick, longTick time.Time // the first ticks of the interval and of LongInterval after its first fetch was held

	// The pacer's mutex guards these.
	at        time.Time // when it begins
	timer     *time.Timer
	requested bool // FetchBy has moved it
}

// moveTo restarts the round's stopped timer.
func (r *Round) moveTo(t time.Time) {
	r.at = t
	r.timer.Reset(time.Until(t))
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
