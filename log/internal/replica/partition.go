package replica

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Partition is one partition that this node leads. It is safe for concurrent use.
//
// Other cores run on a core.Driver, which queues inputs for a shard goroutine. On the
// data path that would cost two goroutine switches per batch and a queue of batch data.
// The replica core's duties (replies and new offsets) complete in memory, so callers step
// it directly, under mu:
//
//  1. gate serializes appends, from admission until the core receives Appended. The core
//     thus sees appends in offset order, and no leader epoch ends during one. Waiting for
//     gate honours a context and lasts for a page cache write, not a sync.
//  2. mu is held to step the core, never across I/O or a callback. Readers use the
//     atomics instead.
//  3. A step queues its callbacks in the outbox, which one goroutine at a time drains
//     without mu. Acknowledgements thus stay in offset order although many goroutines
//     step the core.
type Partition struct {
	topic meta.ID
	name  string
	index int32
	node  int32
	log   *storage.Log

	gate     chan struct{} // semaphore, held during an append
	resigned chan struct{} // closed when the leadership ends
	work     sync.WaitGroup

	epoch       atomic.Int32
	high        atomic.Int64
	stable      atomic.Int64
	compactOnly atomic.Bool

	mu       sync.Mutex
	core     *Core
	duties   core.Duties
	pending  map[uint64]*Pending
	nextID   uint64
	watches  [2]watchList
	outbox   []outcome
	spare    []outcome // memory for the next outbox
	draining bool
	closed   error // set by resign; returned to all later requests
	queue    appendQueue
}

// outcome is a queued callback: an acknowledgement or a watch.
type outcome struct {
	ack   *Pending
	err   error
	waker Waker
}

// maxKeptOutbox is the largest outbox capacity that is reused.
const maxKeptOutbox = 64

func newPartition(t *meta.Topic, index, node int32, log *storage.Log) *Partition {
	p := &Partition{topic: t.ID, name: t.Name, index: index, node: node, log: log, core: NewCore(node),
		gate: make(chan struct{}, 1), resigned: make(chan struct{}), pending: map[uint64]*Pending{}}
	log.OnDurable(func(end int64) { p.step(Durable{Node: node, End: end}) })
	return p
}

// TopicID returns the topic's id.
func (p *Partition) TopicID() meta.ID { return p.topic }

// Topic returns the topic's name. Unlike ids, names can be reused.
func (p *Partition) Topic() string { return p.name }

// Index returns the partition's number.
func (p *Partition) Index() int32 { return p.index }

// LeaderEpoch returns the epoch in which this node leads the partition.
func (p *Partition) LeaderEpoch() int32 { return p.epoch.Load() }

// HighWatermark returns the offset after the last committed record.
func (p *Partition) HighWatermark() int64 { return p.high.Load() }

// LastStable returns the last stable offset, below which all transactions have ended.
func (p *Partition) LastStable() int64 { return p.stable.Load() }

// LogStart returns the first offset that was not deleted.
func (p *Partition) LogStart() int64 { return p.log.LogStart() }

// LogEnd returns the offset that the next record gets.
func (p *Partition) LogEnd() int64 { return p.log.LogEnd() }

// visible returns the end offset visible at an isolation level.
func (p *Partition) visible(iso Isolation) int64 {
	if iso == ReadCommitted {
		return p.stable.Load()
	}
	return p.high.Load()
}

// lead starts the leader epoch in state, or applies changes within the current one. Reads
// and writes of an older epoch have ended when it returns.
func (p *Partition) lead(ctx context.Context, t *meta.Topic, state *meta.Partition) error {
	p.compactOnly.Store(t.Cleans("compact") && !t.Cleans("delete"))
	select {
	case p.gate <- struct{}{}:
		defer func() { <-p.gate }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := p.log.SetLeaderEpoch(state.LeaderEpoch); err != nil {
		return err
	}
	p.epoch.Store(state.LeaderEpoch)
	p.step(Lead{LeaderEpoch: state.LeaderEpoch, ISR: state.ISR, MinInSync: t.MinInSync(state),
		Start: p.log.LogStart(), End: p.log.LogEnd(), Durable: p.log.Durable()})
	return nil
}

// resign ends the leadership. Pending and future requests fail with err.
func (p *Partition) resign(err error) {
	p.mu.Lock()
	if p.closed != nil {
		p.mu.Unlock()
		return
	}
	p.closed = err
	p.stepLocked(Resign{Err: err})
	for i := range p.watches {
		p.outbox = p.watches[i].wake(math.MaxInt64, p.outbox)
	}
	close(p.resigned)
	p.drain()
	p.gate <- struct{}{} // never released, so no further append runs
	p.work.Wait()
}

// step feeds the core an input and runs the resulting callbacks.
func (p *Partition) step(in core.Input) {
	p.mu.Lock()
	p.stepLocked(in)
	p.drain()
}

// stepLocked feeds the core. Requires mu.
func (p *Partition) stepLocked(in core.Input) {
	p.duties.Reset()
	p.core.Step(0, in, &p.duties)
	for _, d := range p.duties.List {
		switch do := d.Do.(type) {
		case core.Install:
			p.publish(int64(do.State.(HighWatermark)))
		case core.Reply:
			err, _ := do.Response.(error)
			p.outbox = append(p.outbox, outcome{ack: p.pending[do.ID], err: err})
			delete(p.pending, do.ID)
		}
	}
}

// publish advances the offsets visible to readers. It stores the high watermark first, so
// a reader that loads the last stable offset first never finds it higher. Requires mu.
func (p *Partition) publish(high int64) {
	p.high.Store(high)
	stable := p.log.LastStable(high)
	p.stable.Store(stable)
	p.outbox = p.watches[ReadUncommitted].wake(high, p.outbox)
	p.outbox = p.watches[ReadCommitted].wake(stable, p.outbox)
}

// drain runs the outbox unless another goroutine already does. It requires mu and releases it.
func (p *Partition) drain() {
	if p.draining {
		p.mu.Unlock()
		return
	}
	p.draining = true
	for len(p.outbox) > 0 {
		calls := p.outbox
		p.outbox, p.spare = p.spare, nil
		p.mu.Unlock()
		for _, c := range calls {
			if c.ack != nil {
				c.ack.resolve(c.err)
			} else {
				c.waker.Wake()
			}
		}
		clear(calls)
		p.mu.Lock()
		if cap(calls) <= maxKeptOutbox {
			p.spare = calls[:0]
		}
	}
	p.draining = false
	p.mu.Unlock()
}

// admit checks leadership, leader epoch and ISR size for an append. Requires gate.
func (p *Partition) admit(o AppendOptions) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	epoch, leading := p.core.Leading()
	switch {
	case p.closed != nil:
		return p.closed
	case !leading:
		return meta.Errorf(kerr.NotLeaderForPartition, "%s/%d has no leader on this node yet", p.name, p.index)
	case o.LeaderEpoch >= 0 && o.LeaderEpoch != epoch:
		return meta.Errorf(kerr.FencedLeaderEpoch, "%s/%d is in leader epoch %d, not %d", p.name, p.index, epoch, o.LeaderEpoch)
	case o.Acks == AcksAll && p.core.TooFewInSync():
		return meta.Errorf(kerr.NotEnoughReplicas, "%s/%d has fewer replicas in sync than min.insync.replicas", p.name, p.index)
	}
	return nil
}
