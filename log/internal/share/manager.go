package share

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
)

// limits bound what clients can make a node hold.
type limits struct {
	sessions int
	entries  int // partitions in all sessions together
	states   int // each has a goroutine, and 48 bytes per run
}

// Stats describes a node's share groups. The Counts are since its start.
type Stats struct {
	Counts
	Sessions, States int
}

// Manager holds the share sessions of a node, and the states that they use. It is safe for concurrent use.
type Manager struct {
	store   Store
	logger  *slog.Logger
	limits  limits
	started time.Time
	open    context.Context // ends with Close
	stop    context.CancelFunc
	running sync.WaitGroup

	mu         sync.Mutex
	partitions map[Key]*partition
	sessions   map[Member]*Session
	entries    int
	lastOwner  owner
	counts     Counts
}

// NewManager returns a Manager that keeps its states in store.
func NewManager(store Store, logger *slog.Logger) *Manager {
	m := &Manager{
		store: store, logger: logger, limits: limits{sessions: 10_000, entries: 200_000, states: 20_000}, started: time.Now(),
		partitions: map[Key]*partition{}, sessions: map[Member]*Session{},
	}
	m.open, m.stop = context.WithCancel(context.Background())
	return m
}

// Stats returns the current figures.
func (m *Manager) Stats() Stats {
	m.mu.Lock()
	defer m.mu.Unlock()
	return Stats{m.counts, len(m.sessions), len(m.partitions)}
}

// Close drops all states without saving them. No request may be running. It may be called twice.
func (m *Manager) Close() {
	m.stop()
	m.running.Wait()
	m.mu.Lock()
	sessions := slices.Collect(maps.Values(m.sessions))
	m.mu.Unlock()
	for _, s := range sessions {
		s.Close() // or its timer would keep the node in memory
	}
}

func (m *Manager) now() time.Duration { return time.Since(m.started) }

// attach returns a new Handle, and starts to load its partition if necessary.
func (m *Manager) attach(k Key, log Log, s Settings, o owner) (*Handle, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.partitions[k]
	switch {
	case p == nil && len(m.partitions) >= m.limits.states:
		// The Java client throws on a partition's code that it does not expect. With this one it warns and retries.
		return nil, meta.Errorf(kerr.UnknownServerError, "this node serves %d pairs of share group and partition, which is its limit: stop a group or add nodes", m.limits.states)
	case p != nil && p.log != log && p.log.LeaderEpoch() > log.LeaderEpoch():
		return nil, ErrFenced
	case p == nil || p.log != log:
		p = newPartition(m, k, log, s)
		m.partitions[k] = p
		m.running.Go(func() {
			err := p.run(m.open)
			m.mu.Lock()
			m.forget(p)
			m.mu.Unlock()
			p.end(err)
		})
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.handles++
	p.machine.settings = s // for a load that is being retried
	return &Handle{p: p, owner: o}, nil
}

// unloadIf removes p if it has no Handle and safe, which runs under p.mu, agrees.
func (m *Manager) unloadIf(p *partition, safe func() bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.handles > 0 || !safe() {
		return false
	}
	m.forget(p)
	return true
}

// forget removes p, unless it has a successor. Requires mu.
func (m *Manager) forget(p *partition) {
	if m.partitions[p.key] == p {
		delete(m.partitions, p.key)
	}
}

// addEntries counts n more partitions in sessions, or fewer if n is negative. It reports whether they fit.
func (m *Manager) addEntries(n int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries+n > m.limits.entries {
		return false
	}
	m.entries += n
	return true
}

func (m *Manager) count(c Counts) {
	if c == (Counts{}) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.counts.Delivered += c.Delivered
	m.counts.Accepted += c.Accepted
	m.counts.Released += c.Released
	m.counts.Rejected += c.Rejected
	m.counts.Expired += c.Expired
	m.counts.Discarded += c.Discarded
	m.counts.Lost += c.Lost
}
