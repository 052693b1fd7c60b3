package membership

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

// ErrReplaced means that the group has given the shard to another worker.
var ErrReplaced = errors.New("another worker runs the pipeline")

// Assignment is the group's permission to run one shard. It is safe for concurrent use.
type Assignment struct {
	m     *Member
	shard int
}

// Assignment returns the assignment of a shard, whether or not the worker holds it.
func (m *Member) Assignment(shard int) *Assignment { return &Assignment{m, shard} }

// Acquire returns the worker's lease on the shard, after confirming it with a heartbeat: a process that wakes from a
// pause must not act on what it knew before. If the worker does not hold the shard, Acquire calls standBy and waits, or
// returns ErrReplaced if standBy is nil.
//
// If the group refuses the worker, Acquire returns the reason. The next call joins again, unless
// another process has taken the worker's name.
func (a *Assignment) Acquire(ctx context.Context, standBy func()) (*Lease, error) {
	m := a.m
	run := m.start()
	for standingBy := false; ; {
		m.mu.Lock()
		gen, outside := m.current, m.outside
		t := m.leases[a.shard]
		group := m.group
		published := m.published
		m.mu.Unlock()
		switch {
		case gen == nil && !outside:
		case t != nil:
			if err := group.Confirm(ctx, gen); err == nil {
				return t, nil
			}
		case standBy == nil:
			return nil, ErrReplaced
		case !standingBy:
			standingBy = true
			standBy()
		}
		select {
		case <-published:
		case <-run.done:
			return nil, run.err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// Lease is an unbroken series of generations that assign a shard to this worker. No other
// worker has been told to run the shard since the first of them.
type Lease struct {
	generation atomic.Pointer[client.Generation] // the latest generation of the series
	Lost       chan struct{}                     // closed when the lease ends
	Err        error                             // read after Lost is closed
}

// NewLease returns a lease that begins with gen.
func NewLease(gen *client.Generation) *Lease {
	l := &Lease{Lost: make(chan struct{})}
	l.generation.Store(gen)
	return l
}

// Meta returns what identifies the worker in an offset commit.
func (l *Lease) Meta() client.GroupMeta { return l.generation.Load().GroupMeta }

// Ended reports whether the lease is over.
func (l *Lease) Ended() bool { return wait.Ready(l.Lost) }

// Doubtful reports whether the lease has ended, or has had no heartbeat for a session: the shard may then be
// another worker's.
func (l *Lease) Doubtful() bool { return l.Ended() || l.generation.Load().Overdue() }

// precedes reports whether no generation lies between the lease and gen.
func (l *Lease) precedes(gen *client.Generation) bool {
	last := l.Meta()
	return gen.Member == last.Member && gen.Generation <= last.Generation+1
}

// MustRejoin reports whether the worker must rejoin the group.
func MustRejoin(err error) bool {
	return errors.Is(err, client.ErrGeneration) || errors.Is(err, client.ErrRebalance) || errors.Is(err, client.ErrSessionExpired)
}
