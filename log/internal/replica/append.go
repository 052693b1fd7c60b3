package replica

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/storage"
)

// Pending is an append that has its offsets and awaits acknowledgement.
type Pending struct {
	p        *Partition
	id       uint64
	result   Result
	err      error
	resolved chan struct{}       // closed when result and err are final
	done     func(Result, error) // set by Enqueue, in place of resolved
}

// Result returns the append's offsets, which are not acknowledged until Wait succeeds.
func (a *Pending) Result() Result { return a.result }

// RequestCommit starts the sync of this append, and of all that were deferred before it.
func (a *Pending) RequestCommit() { a.p.log.RequestCommit() }

// Wait blocks until the append is acknowledged. If ctx or the leadership ends first, the
// append may still commit. Errors carry a Kafka code where one applies.
func (a *Pending) Wait(ctx context.Context) (Result, error) {
	select { // fast path: a request's appends are usually acknowledged together
	case <-a.resolved:
		return a.result, a.err
	default:
	}
	select {
	case <-a.resolved:
		return a.result, a.err
	case <-ctx.Done():
		a.p.step(func(l *replication.Leader) {
			l.Cancel(a.id)
			delete(a.p.pending, a.id)
		})
		return Result{}, ctx.Err()
	}
}

func (a *Pending) resolve(err error) {
	a.err = err
	if a.done != nil {
		if err != nil {
			a.result = Result{BaseOffset: -1, LastOffset: -1, AppendTimeMs: -1}
		}
		a.done(a.result, err)
		return
	}
	close(a.resolved)
}

// Start appends whole record batches without waiting for a sync. It waits for concurrent
// appends until ctx is done. It neither modifies nor retains batches. On error nothing
// was appended.
func (p *Partition) Start(ctx context.Context, batches []byte, o AppendOptions) (*Pending, error) {
	if err := p.enter(ctx); err != nil {
		return nil, err
	}
	defer func() { <-p.gate }()
	a := &Pending{p: p, resolved: make(chan struct{})}
	return a, p.append(a, batches, o)
}

// Append is Start and Wait.
func (p *Partition) Append(ctx context.Context, batches []byte, o AppendOptions) (Result, error) {
	a, err := p.Start(ctx, batches, o)
	if err != nil {
		return Result{}, err
	}
	return a.Wait(ctx)
}

// enter acquires gate for an append, outside the pause of a backup.
func (p *Partition) enter(ctx context.Context) error {
	for {
		select {
		case p.gate <- struct{}{}:
		case <-p.resigned:
			return p.closedError()
		case <-ctx.Done():
			return ctx.Err()
		}
		resumed := p.m.resumed.Load()
		if resumed == nil || wait.Ready(*resumed) {
			return nil
		}
		<-p.gate
		p.log.RequestCommit() // the backup may wait for what the caller has deferred
		<-*resumed            // within a fraction of a second
	}
}

// append writes a batch and hands it to the machine. Requires gate.
func (p *Partition) append(a *Pending, batches []byte, o AppendOptions) (err error) {
	if chain := o.Chain; chain != nil {
		if chain.broken != nil {
			return chain.broken
		}
		defer func() {
			if err != nil { // otherwise the append may have ended, and its owner reset the chain
				chain.broken = err
			}
		}()
	}
	if err := p.admit(o); err != nil {
		return err
	}
	if err := p.admitTiered(o); err != nil {
		return err
	}
	origin := storage.Client
	switch o.Origin {
	case FromCoordinator:
		origin = storage.Coordinator
	case FromImport:
		origin = storage.Import
	}
	ticket, err := p.log.Append(batches, storage.AppendOptions{Origin: origin, LeaderEpoch: p.epoch.Load(), FromZero: o.FromZero, Header: o.Header, End: o.End, Deferred: o.Deferred})
	if err != nil {
		return fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
	}
	a.result = Result{BaseOffset: ticket.BaseOffset, LastOffset: ticket.LastOffset,
		AppendTimeMs: ticket.AppendTimeMs, LogStart: p.clientStart(ticket.LogStart), Duplicate: ticket.Duplicate}
	p.produced.Add(int64(len(batches)))
	p.step(func(l *replication.Leader) {
		if o.Acks != AcksNone {
			p.nextID++
			a.id = p.nextID
			p.pending[a.id] = a
		}
		l.Appended(p.m.now(), a.id, ticket.LastOffset+1, o.Acks == AcksAll)
	})
	if o.Acks == AcksNone {
		a.resolve(nil)
	}
	return nil
}

// Limits of Enqueue's queue. A coordinator's driver applies much lower limits first.
const (
	maxQueuedAppends = 4096
	maxQueuedBytes   = 64 << 20
)

// appendQueue holds the appends that Enqueue has not written yet. Guarded by mu.
type appendQueue struct {
	items   []queued
	bytes   int
	running bool
}

type queued struct {
	batches []byte
	o       AppendOptions
	done    func(Result, error)
}

// Enqueue appends asynchronously, in call order. It never blocks, so cores may call it.
// It calls done exactly once, from any goroutine, with the acknowledgement or an error,
// and retains batches until then. Only a *meta.Error other than NOT_LEADER_OR_FOLLOWER and
// NOT_ENOUGH_REPLICAS_AFTER_APPEND guarantees that nothing was appended. done must not block.
func (p *Partition) Enqueue(batches []byte, o AppendOptions, done func(Result, error)) {
	p.mu.Lock()
	err := p.closed
	if q := &p.queue; err == nil && (len(q.items) >= maxQueuedAppends || q.bytes+len(batches) > maxQueuedBytes) {
		err = meta.Errorf(kerr.ThrottlingQuotaExceeded, "%s/%d: %d appends are already queued", p.name, p.index, len(q.items))
	}
	if err != nil {
		p.mu.Unlock()
		done(Result{BaseOffset: -1, LastOffset: -1, AppendTimeMs: -1}, err)
		return
	}
	p.queue.items = append(p.queue.items, queued{batches, o, done})
	p.queue.bytes += len(batches)
	if !p.queue.running {
		p.queue.running = true
		p.work.Go(p.runQueue)
	}
	p.mu.Unlock()
}

// runQueue appends until the queue is empty.
func (p *Partition) runQueue() {
	for {
		p.mu.Lock()
		items := p.queue.items
		p.queue.items, p.queue.bytes = nil, 0
		if len(items) == 0 {
			p.queue.running = false
			p.mu.Unlock()
			return
		}
		p.mu.Unlock()
		for _, q := range items {
			p.appendQueued(q)
		}
	}
}

func (p *Partition) appendQueued(q queued) {
	a := &Pending{p: p, done: q.done}
	err := p.enter(context.Background())
	if err == nil {
		err = p.append(a, q.batches, q.o)
		<-p.gate
	}
	if err != nil {
		a.resolve(err)
	}
}

// WaitCommitted blocks until the high watermark reaches offset. It fails if ctx or the
// leadership ends first.
func (p *Partition) WaitCommitted(ctx context.Context, offset int64) error {
	woken := make(chan struct{})
	w := p.Watch(offset-1, ReadUncommitted, func() { close(woken) })
	defer w.Stop()
	select {
	case <-woken:
	case <-ctx.Done():
		return ctx.Err()
	}
	if p.HighWatermark() < offset {
		return p.closedError()
	}
	return nil
}
