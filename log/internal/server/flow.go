package server

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/quota"
)

// flowControl decides when a connection may be read. It enforces throttle times.
//
// The worker could simply sleep before the next request. But the reader runs ahead, so
// frames would hold shared memory for half a minute each, and a disconnect would go
// unnoticed. Instead:
//
//  1. Only the reader waits, between a frame's prefix and its body. A throttled connection
//     holds its slot and at most readAhead bytes, but no reservation. If the peer
//     disconnects without sending more, the reader notices immediately. Otherwise its
//     requests (such as a Produce with acks=0) are handled when the throttle ends.
//  2. The reader runs ahead of the worker only for clients without a quota, so a request is
//     charged before the next reserves memory. Kafka also reads one request at a time.
//  3. A request that was read is handled without delay.
//  4. Read-ahead is bounded (mayRead), so one connection cannot take all the memory.
//
// A connection that waits for a budget holds nothing either. Limits bounds that wait, and a
// disconnect in the meantime is noticed when it ends.
type flowControl struct {
	throttled    throttle
	hasQuota     atomic.Bool // the client has a quota, as far as is known
	handled      counter     // frames that the worker is done with
	handledBytes atomic.Int64

	// Owned by the reader.
	read, readBytes int64
	lastBlocking    int64 // value of read at the last request whose handler may block
}

// maxAhead bounds the bytes of a connection's queued requests, unless there is only one.
const maxAhead = 1 << 20

// countRead counts a frame that was read.
func (p *flowControl) countRead(f *frame) {
	p.read++
	p.readBytes += int64(f.Size)
	if !f.api.Bulk {
		p.lastBlocking = p.read
	}
}

// countHandled counts a frame that the worker has finished.
func (p *flowControl) countHandled(f *frame) {
	p.handledBytes.Add(int64(f.Size))
	p.handled.add()
}

// wait blocks until a frame of size bytes may be read or one of the channels is closed.
func (p *flowControl) wait(size int, either, or <-chan struct{}) {
	p.handled.wait(func(handled int64) bool { return p.mayRead(size, handled) }, either, or)
	p.throttled.wait(either, or)
}

// mayRead reports whether the next frame may be read, given the number handled. Only small
// frames are read past a request that may block for minutes, such as Fetch or JoinGroup.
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

// counter is incremented by one goroutine and awaited by another.
type counter struct {
	n    atomic.Int64
	wake chan struct{} // capacity 1; signals an increment
}

func newCounter() counter { return counter{wake: make(chan struct{}, 1)} }

func (t *counter) add() {
	t.n.Add(1)
	mailbox.Notify(t.wake)
}

// wait blocks until enough returns true or one of the channels is closed.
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

// idleTimeout extends idle by the longest throttle time if the client has a quota.
func (p *flowControl) idleTimeout(idle time.Duration) time.Duration {
	if p.hasQuota.Load() {
		return idle + quota.MaxThrottle
	}
	return idle
}

// sleep blocks for d or until one of the channels is closed.
func sleep(d time.Duration, either, or <-chan struct{}) {
	select {
	case <-time.After(d):
	case <-either:
	case <-or:
	}
}

// throttle is the time before which a connection is not read. It is safe for concurrent
// use.
type throttle struct{ until atomic.Int64 } // Unix nanoseconds

// add extends the throttle to at least d from now.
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

// wait blocks until the throttle ends or one of the channels is closed.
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

// quotaCache remembers whether a client has a byte-rate or request quota.
type quotaCache struct {
	table  *quota.Table
	client quota.Client
	found  bool
}

// hasQuota repeats the lookup only if the table or the client has changed.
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
