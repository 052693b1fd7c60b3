package replica

import (
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica/transport"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

// Partition is one partition that this node leads. Once it has resigned it stays so; a
// later leadership gets a new Partition on the same log. It is safe for concurrent use.
//
// Other state machines run on a core.Driver, which queues inputs for a shard goroutine. On
// the data path that would cost two goroutine switches per batch and a queue of batch data.
// What a replication.Leader asks for completes in memory, so callers step it directly,
// under the View's mu:
//
//  1. gate serializes appends, from admission until the machine has heard of them. It thus
//     sees appends in offset order, and no leader epoch begins during one. Waiting for
//     gate honours a context and lasts for a page cache write, not a sync.
//  2. Resigning does not need gate, so a stuck disk cannot delay it.
type Partition struct {
	*View
	m *Manager

	gate        chan struct{} // semaphore, held during an append
	deleting    wait.Lock     // held to raise the log start, and by Pin
	work        sync.WaitGroup
	compactOnly atomic.Bool
	produced    atomic.Int64                  // bytes appended
	uploader    atomic.Pointer[tier.Uploader] // nil unless the topic is tiered

	// Guarded by mu.
	machine   *replication.Leader
	pending   map[uint64]*Pending
	nextID    uint64
	queue     appendQueue
	followers []*transport.Subscription
	deletions watchList // watches of the low watermark
	hold      int64     // the last value given to the log
}

func newPartition(m *Manager, r *local) *Partition {
	high := r.log.Replica().HighWatermark()
	if r.tiered != nil { // only committed records are uploaded
		high = max(high, min(r.tiered.State().End, r.log.Durable()))
	}
	p := &Partition{View: newView(m, r), m: m, gate: make(chan struct{}, 1), deleting: wait.NewLock(), pending: map[uint64]*Pending{}, hold: storage.NoHold,
		machine: replication.NewLeader(m.o.NodeID, replicatedLog{r.log}, high, m.o.MaxLag)}
	p.epoch.Store(-1)
	r.log.OnDurable(func(end int64) { p.step(func(l *replication.Leader) { l.Synced(end) }) })
	return p
}

// OffsetsAvailable reports whether the high watermark is at least that of every earlier
// leader. Until then ListOffsets must not show it (KIP-207).
func (p *Partition) OffsetsAvailable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.machine.OffsetsAvailable()
}

// Readable reports whether node is an in-sync follower that can serve offset (KIP-392).
func (p *Partition) Readable(node int32, offset int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.machine.Readable(node, offset)
}

// lead starts the leader epoch in state, or applies changes within the current one. Writes
// of an older epoch have ended when it returns.
func (p *Partition) lead(t *meta.Topic, state replication.State) error {
	p.compactOnly.Store(t.Cleans("compact") && !t.Cleans("delete") && !t.Importing())
	if state.LeaderEpoch != p.epoch.Load() {
		p.gate <- struct{}{}
		defer func() { <-p.gate }()
		if err := p.log.SetLeaderEpoch(state.LeaderEpoch); err != nil {
			return err
		}
	}
	p.step(func(l *replication.Leader) {
		if p.closed == nil {
			p.epoch.Store(state.LeaderEpoch)
			l.Lead(p.m.now(), state)
		}
	})
	return nil
}

// resign ends the leadership. Pending and future requests fail with err.
func (p *Partition) resign(err error) {
	p.step(func(*replication.Leader) { p.resignLocked(err) })
}

// depose resigns if epoch, in which this node does not lead, is later than its own.
func (p *Partition) depose(epoch int32) {
	p.step(func(*replication.Leader) {
		if epoch > p.epoch.Load() {
			p.resignLocked(errNewEpoch)
		}
	})
}

func (p *Partition) resignLocked(err error) {
	if p.closed == nil {
		p.machine.Resign(err)
		p.close(err)
	}
}

// wait returns when a Partition that has resigned no longer writes to the log.
func (p *Partition) wait() {
	p.gate <- struct{}{}
	<-p.gate
	p.work.Wait()
}

// step gives the machine an input and runs the resulting callbacks.
func (p *Partition) step(input func(*replication.Leader)) {
	p.mu.Lock()
	input(p.machine)
	p.perform()
	p.drain()
}

// perform does what the machine asks for after an input. Requires mu.
func (p *Partition) perform() {
	l := p.machine
	if high := l.HighWatermark(); high > p.high.Load() {
		if p.m.o.Peers != nil {
			p.log.Replica().SetHighWatermark(high)
		}
		p.publish(high)
	}
	for _, a := range l.Acks() {
		p.outbox = append(p.outbox, outcome{ack: p.pending[a.ID], err: ackError(a.Err)})
		delete(p.pending, a.ID)
	}
	if hold := l.Hold(); hold != p.hold {
		p.hold = hold
		p.log.Replica().Hold(hold)
	}
	for _, s := range p.followers {
		s.Notify(l.Due(s.Node()))
	}
	if change, ok := l.Proposal(); ok {
		p.m.reporter.proposals.Put(proposal{change, p})
	}
	if p.deletions.first != nil {
		p.outbox = p.deletions.wake(l.LowWatermark(), p.outbox)
	}
}

// admit checks leadership, leader epoch and ISR size for an append. Requires gate.
func (p *Partition) admit(o AppendOptions) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	epoch, leading := p.machine.Leading()
	switch {
	case p.closed != nil:
		return p.closed
	case !leading:
		return meta.Errorf(kerr.NotLeaderForPartition, "%s/%d has no leader on this node yet", p.name, p.index)
	case o.LeaderEpoch >= 0 && o.LeaderEpoch != epoch:
		return meta.Errorf(kerr.FencedLeaderEpoch, "%s/%d is in leader epoch %d, not %d", p.name, p.index, epoch, o.LeaderEpoch)
	case o.Acks == AcksAll && p.machine.TooFewInSync():
		return meta.Errorf(kerr.NotEnoughReplicas, "%s/%d has fewer replicas in sync than min.insync.replicas", p.name, p.index)
	}
	return nil
}
