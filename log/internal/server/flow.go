package server

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/quota"
)

// flowControl keeps a connection within its quotas: who owes something is not read.
//
// The simple way is to have the worker wait before it handles the next request. But the
// reader is ahead of it, and then frames wait for half a minute each in memory that
// everybody's requests share, while nobody notices that their client has gone. So:
//
//  1. Only the reader waits, between the first bytes of a frame and the rest. A mute
//     connection holds those (readAhead at most) and its place, and no budget of any memory.
//     It waits for the first bytes as it always does, so it notices at once that the
//     peer has gone, if that has sent nothing more. If it has, its requests count (a
//     Produce without acknowledgement is done although nobody waits for it), and are
//     handled when their time has come.
//  2. The rest of a frame is read ahead of the worker only if the client has no quota,
//     so that what one request has used up is known before the next one is paid for.
//     As in Kafka, which reads one request of a connection at a time.
//  3. What was read is handled without a wait.
//  4. What a connection has read ahead of its worker is bounded (mayRead), so that no
//     client takes the memory of all.
//
// A connection that waits for room in a shared memory holds nothing either, but for its
// place in the line. Who holds that room gives it back in a bounded time (Limits), and
// a peer that has gone meanwhile is noticed when the turn has come.
type flowControl struct {
	throttled    throttle
	hasQuota     atomic.Bool // the client has a quota, as far as is known
	handled      counter     // frames that the worker is done with
	handledBytes atomic.Int64

	// What the reader has read, for itself alone.
	read, readBytes int64
	lastBlocking    int64 // read up to the last request whose handler may wait for others
}

// maxAhead bounds the bytes of a connection's requests that wait for their handler, if
// they are more than one.
const maxAhead = 1 << 20

// countRead counts a frame that was read.
func (p *flowControl) countRead(f *frame) {
	p.read++
	p.readBytes += int64(f.Size)
	if !f.api.Bulk {
		p.lastBlocking = p.read
	}
}

// countHandled notes that the worker is through with a frame.
func (p *flowControl) countHandled(f *frame) {
	p.handledBytes.Add(int64(f.Size))
	p.handled.add()
}

// wait returns when the rest of a frame of so many bytes may be read, or when one of the
// channels is closed.
func (p *flowControl) wait(size int, either, or <-chan struct{}) {
	p.handled.wait(func(handled int64) bool { return p.mayRead(size, handled) }, either, or)
	p.throttled.wait(either, or)
}

// mayRead tells whether the next frame may be read when so many are handled. Behind a
// request that may wait for minutes, such as a Fetch or a JoinGroup, only small ones are.
func (p *flowControl) mayRead(size int, handled int64) bool {
	switch {
	case handled == p.read:
		return true
	case p.hasQuota.Load():
		return false
	case size <= privateBytes:
		return true
	case handled < p.lastBlocking:
		return false
	}
	return handled == p.read-1 || p.readBytes-p.handledBytes.Load()+int64(size) <= maxAhead
}

// counter counts what a connection is through with. One goroutine counts and another one
// waits.
type counter struct {
	n    atomic.Int64
	wake chan struct{} // of capacity 1: n has risen
}

func newCounter() counter { return counter{wake: make(chan struct{}, 1)} }

func (t *counter) add() {
	t.n.Add(1)
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// wait returns when enough agrees, or when one of the channels is closed.
func (t *counter) wait(enough func(n int64) bool, either, or <-chan struct{}) {
	for !enough(t.n.Load()) {
		select {
		case <-t.wake:
		case <-either:
			return
		case <-or:
			return
		}
	}
}

// idleTimeout is how long a silent connection is kept: a client may have been told to be
// silent.
func (p *flowControl) idleTimeout(idle time.Duration) time.Duration {
	if p.hasQuota.Load() {
		return idle + quota.MaxThrottle
	}
	return idle
}

// sleep waits for so long, or until one of the channels is closed.
func sleep(d time.Duration, either, or <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-either:
	case <-or:
	}
}

// throttle keeps a connection from being read until a moment. The zero value is not mute;
// it may be used concurrently.
type throttle struct{ until atomic.Int64 } // Unix nanoseconds

// add makes it mute for d from now, unless it is for longer already.
func (m *throttle) add(d time.Duration) {
	if d <= 0 {
		return
	}
	until := time.Now().Add(d).UnixNano()
	for {
		old := m.until.Load()
		if old >= until || m.until.CompareAndSwap(old, until) {
			return
		}
	}
}

// wait returns when it is mute no more, or one of the channels is closed.
func (m *throttle) wait(either, or <-chan struct{}) {
	for until := m.until.Load(); until != 0; until = m.until.Load() {
		if d := time.Until(time.Unix(0, until)); d > 0 {
			sleep(d, either, or)
			select {
			case <-either:
				return
			case <-or:
				return
			default:
				continue
			}
		}
		m.until.CompareAndSwap(until, 0)
	}
}

// quotaCache remembers whether a client has a quota on what it uses with each request.
type quotaCache struct {
	table  *quota.Table
	client quota.Client
	found  bool
}

// hasQuota looks it up when the quotas or the client are others than the last time.
func (l *quotaCache) hasQuota(t *quota.Table, caller *Caller) bool {
	if t == nil {
		return false
	}
	if client := caller.QuotaClient(); t != l.table || client != l.client {
		*l = quotaCache{table: t, client: client}
		for _, key := range []quota.Key{quota.ProducerByteRate, quota.ConsumerByteRate, quota.RequestPercentage} {
			_, _, ok := t.Find(key, client)
			l.found = l.found || ok
		}
	}
	return l.found
}
