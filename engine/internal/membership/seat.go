package membership

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/millrace/millrace/log/client"
)

// ErrReplaced means that the group has given the seat to another worker.
var ErrReplaced = errors.New("another worker runs the pipeline")

// Seat is the group's permission to run one shard. It is safe for concurrent use.
type Seat struct {
	m     *Member
	shard int
}

// Seat returns the seat of a shard, whether or not the worker holds it.
func (m *Member) Seat(shard int) *Seat { return &Seat{m, shard} }

// Acquire returns the worker's tenure, which a heartbeat has just confirmed: a process that wakes
// from a pause must not act on what it knew before. If the worker does not hold the seat, Acquire
// calls standBy and waits, or returns ErrReplaced if standBy is nil.
//
// If the group refuses the worker, Acquire returns the reason. The next call joins again, unless
// another process has taken the worker's name.
func (s *Seat) Acquire(ctx context.Context, standBy func()) (*Tenure, error) {
	m := s.m
	run := m.start()
	for standingBy := false; ; {
		m.mu.Lock()
		gen, t, group, published := m.current, m.tenures[s.shard], m.group, m.published
		m.mu.Unlock()
		switch {
		case gen == nil:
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

// Tenure is an unbroken series of generations that assign a seat to this worker. No other
// worker has been told to run the shard since the first of them.
type Tenure struct {
	generation atomic.Pointer[client.Generation] // the latest of them
	Lost       chan struct{}                     // closed when the tenure ends
	Err        error                             // read after Lost is closed
}

// NewTenure returns a tenure that begins with gen.
func NewTenure(gen *client.Generation) *Tenure {
	t := &Tenure{Lost: make(chan struct{})}
	t.generation.Store(gen)
	return t
}

// Meta returns what identifies the worker in an offset commit.
func (t *Tenure) Meta() client.GroupMeta { return t.generation.Load().GroupMeta }

// Ended reports whether the tenure is over.
func (t *Tenure) Ended() bool {
	select {
	case <-t.Lost:
		return true
	default:
		return false
	}
}

// Doubtful reports whether the tenure has ended, or has had no heartbeat for a session: the seat may then be
// another worker's.
func (t *Tenure) Doubtful() bool { return t.Ended() || t.generation.Load().Overdue() }

// precedes reports whether no generation lies between the tenure and gen.
func (t *Tenure) precedes(gen *client.Generation) bool {
	last := t.Meta()
	return gen.Member == last.Member && gen.Generation <= last.Generation+1
}

// MustRejoin reports whether the worker must rejoin the group.
func MustRejoin(err error) bool {
	return errors.Is(err, client.ErrGeneration) || errors.Is(err, client.ErrRebalance) || errors.Is(err, client.ErrSessionExpired)
}
