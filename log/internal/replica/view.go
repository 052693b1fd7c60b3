package replica

import (
	"math"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

// View serves the committed records of a leader or a follower. It ends with that role, and
// rejects reads from then on. It is safe for concurrent use.
//
//  1. mu guards the role's state machine, and is never held across I/O or a callback.
//     Readers use the atomics instead.
//  2. Callbacks are queued in the outbox, which one goroutine at a time drains without mu.
//     Acknowledgements thus stay in order although many goroutines step the machine.
type View struct {
	topic meta.ID
	name  string
	index int32
	log   *storage.Log
	alone bool // the node has no peers

	tiered atomic.Pointer[tier.Partition] // nil unless the topic is tiered

	resigned chan struct{} // closed when the role ends
	epoch    atomic.Int32
	high     atomic.Int64
	stable   atomic.Int64
	cuts     atomic.Uint32 // rises before and after each truncation, so it is odd during one

	mu       sync.Mutex
	watches  [2]watchList // by isolation level
	outbox   []outcome
	spare    []outcome // memory for the next outbox
	draining bool
	closed   error // why the role has ended; returned to all later requests
}

// outcome is a queued callback: an acknowledgement or a watch.
type outcome struct {
	ack   *Pending
	err   error
	waker Waker
}

// maxKeptOutbox is the largest outbox capacity that is reused.
const maxKeptOutbox = 64

func newView(m *Manager, r *local) *View {
	v := &View{topic: r.ref.Topic, name: r.topic.Name, index: r.ref.Index, log: r.log, alone: m.o.Peers == nil, resigned: make(chan struct{})}
	v.tiered.Store(r.tiered)
	return v
}

// TopicID returns the topic's id.
func (v *View) TopicID() meta.ID { return v.topic }

// Topic returns the topic's name. Unlike ids, names can be reused.
func (v *View) Topic() string { return v.name }

// Index returns the partition's number.
func (v *View) Index() int32 { return v.index }

// LeaderEpoch returns the partition's leader epoch.
func (v *View) LeaderEpoch() int32 { return v.epoch.Load() }

// HighWatermark returns the offset after the last committed record.
func (v *View) HighWatermark() int64 { return v.high.Load() }

// LastStable returns the last stable offset, below which all transactions have ended.
func (v *View) LastStable() int64 { return v.stable.Load() }

// LogStart returns the first offset that was not deleted.
func (v *View) LogStart() int64 { return v.clientStart(v.log.LogStart()) }

// LogEnd returns the offset that the next record gets.
func (v *View) LogEnd() int64 { return v.log.LogEnd() }

// visible returns the end offset visible at an isolation level.
func (v *View) visible(iso Isolation) int64 {
	if iso == ReadCommitted {
		return v.stable.Load()
	}
	return v.high.Load()
}

// publish advances the offsets visible to readers. It stores the high watermark first, so
// a reader that loads the last stable offset first never finds it higher. Requires mu.
func (v *View) publish(high int64) {
	v.high.Store(high)
	stable := v.log.LastStable(high)
	v.stable.Store(stable)
	v.outbox = v.watches[ReadUncommitted].wake(high, v.outbox)
	v.outbox = v.watches[ReadCommitted].wake(stable, v.outbox)
}

// drain runs the outbox unless another goroutine already does. It requires mu and releases it.
func (v *View) drain() {
	if v.draining {
		v.mu.Unlock()
		return
	}
	v.draining = true
	for len(v.outbox) > 0 {
		calls := v.outbox
		v.outbox, v.spare = v.spare, nil
		v.mu.Unlock()
		for _, c := range calls {
			if c.ack != nil {
				c.ack.resolve(c.err)
			} else {
				c.waker.Wake()
			}
		}
		clear(calls)
		v.mu.Lock()
		if cap(calls) <= maxKeptOutbox {
			v.spare = calls[:0]
		}
	}
	v.draining = false
	v.mu.Unlock()
}

// close ends the View and wakes its watches. Requires mu.
func (v *View) close(err error) {
	v.closed = err
	for i := range v.watches {
		v.outbox = v.watches[i].wake(math.MaxInt64, v.outbox)
	}
	close(v.resigned)
}

// Resigned returns a channel that is closed when the role ends.
func (v *View) Resigned() <-chan struct{} { return v.resigned }

// ended reports whether the View is closed.
func (v *View) ended() bool { return wait.Ready(v.resigned) }

func (v *View) closedError() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.closed
}
