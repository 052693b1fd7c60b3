package share

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
)

// The epochs of the requests that open and close a session.
const (
	OpenEpoch  = 0
	CloseEpoch = -1
)

// maxIdle ends an unused session that has no connection. It is the default for idle connections.
const maxIdle = 10 * time.Minute

var errNoSession error = meta.Errorf(kerr.ShareSessionNotFound, "the member has no share session on this node: open one with epoch 0")

// Member names a session. With the principal in it, no user can touch the locks of another.
type Member struct{ Principal, Group, ID string }

// Ref names a partition within a session.
type Ref struct {
	Topic     [16]byte
	Partition int32
}

// Session is a share session: the partitions that a member fetches from this node, and its locks
// in them. It is safe for concurrent use, since a client may acknowledge on a second connection.
type Session struct {
	manager    *Manager
	member     Member
	owner      owner
	connection context.Context
	closed     chan struct{}

	mu      sync.Mutex
	epoch   int32 // of the next request
	entries map[Ref]*entry
	order   []*entry
	idle    *time.Timer // nil if there is a connection
	unwatch func() bool // stops the wait for the connection's end, or for idle
}

// entry is a partition of a session. A forgotten one stays while the session has locks in it.
type entry struct {
	Ref
	forgotten bool
	handle    *Handle // nil before the first fetch
}

// Open starts a session without partitions. It ends with connection, which is nil in process. The locks
// of the member's previous session pass to it if the connection is the same, and are otherwise released.
func (m *Manager) Open(connection context.Context, member Member) (*Session, error) {
	for {
		s, err := m.findOrAdd(connection, member)
		if err != nil || s.connection == connection && s.start() {
			return s, err
		}
		s.Close()
	}
}

func (m *Manager) findOrAdd(connection context.Context, member Member) (*Session, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.sessions[member]; s != nil {
		return s, nil
	}
	if len(m.sessions) >= m.limits.sessions {
		return nil, meta.Errorf(kerr.ShareSessionLimitReached, "this node has %d share sessions, which is its limit: stop some share consumers", m.limits.sessions)
	}
	m.lastOwner++
	s := &Session{manager: m, member: member, owner: m.lastOwner, connection: connection, closed: make(chan struct{}), entries: map[Ref]*entry{}}
	m.sessions[member] = s
	return s, nil
}

// start puts the session at its first epoch, unless it is closed.
func (s *Session) start() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case wait.Ready(s.closed):
		return false
	case s.unwatch != nil:
	case s.connection != nil:
		s.unwatch = context.AfterFunc(s.connection, s.Close)
	default:
		s.idle = time.AfterFunc(maxIdle, s.Close)
		s.unwatch = s.idle.Stop
	}
	s.advance(OpenEpoch)
	for _, e := range s.order {
		e.forgotten = true
		if e.handle != nil {
			_ = e.handle.p.step(func(*machine) { e.handle.check = 0 })
		}
	}
	return true
}

// Resume returns the session for a request of a later epoch, or of CloseEpoch.
func (m *Manager) Resume(member Member, epoch int32) (*Session, error) {
	if epoch == OpenEpoch {
		return nil, meta.Errorf(kerr.InvalidShareSessionEpoch, "only a ShareFetch can open a share session")
	}
	m.mu.Lock()
	s := m.sessions[member]
	m.mu.Unlock()
	if s == nil {
		return nil, errNoSession
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if epoch != s.epoch && epoch != CloseEpoch {
		return nil, meta.Errorf(kerr.InvalidShareSessionEpoch, "the share session is at epoch %d, not %d: open a new one with epoch 0", s.epoch, epoch)
	}
	s.advance(epoch)
	return s, nil
}

// advance counts a request. Requires mu.
func (s *Session) advance(epoch int32) {
	s.epoch = epoch%math.MaxInt32 + 1
	if s.idle != nil {
		s.idle.Reset(maxIdle)
	}
}

// Update adds and then forgets partitions. It returns those to fetch, starting with another one
// each time. After an error the caller closes the session.
func (s *Session) Update(add, forget []Ref) ([]Ref, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if wait.Ready(s.closed) {
		return nil, errNoSession
	}
	for _, ref := range add {
		if s.entries[ref] == nil {
			if !s.manager.addEntries(1) {
				return nil, meta.Errorf(kerr.ShareSessionLimitReached, "the share sessions of this node have %d partitions together, which is their limit: stop some share consumers", s.manager.limits.entries)
			}
			s.entries[ref] = &entry{Ref: ref}
			s.order = append(s.order, s.entries[ref])
		}
		s.entries[ref].forgotten = false
	}
	for _, ref := range forget {
		if e := s.entries[ref]; e != nil {
			e.forgotten = true
		}
	}
	s.order = slices.DeleteFunc(s.order, s.dropIfUnused)
	refs := make([]Ref, 0, len(s.order))
	for _, e := range s.order {
		if !e.forgotten {
			refs = append(refs, e.Ref)
		}
	}
	if len(s.order) > 1 {
		s.order = append(s.order[1:], s.order[0])
	}
	return refs, nil
}

// dropIfUnused removes a forgotten entry without locks from all but order. Requires mu.
func (s *Session) dropIfUnused(e *entry) bool {
	if !e.forgotten {
		return false
	}
	if e.handle != nil {
		if _, owns := e.handle.state(); owns {
			return false
		}
		e.handle.close()
	}
	delete(s.entries, e.Ref)
	s.manager.addEntries(-1)
	return true
}

// Handle returns the access to a partition, whose state it starts to load if necessary. It returns
// nil if another request has meanwhile taken the partition out of the session.
func (s *Session) Handle(ref Ref, log Log, settings Settings) (h *Handle, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[ref]
	if e == nil {
		return nil, nil
	}
	if h = e.handle; h != nil {
		if running, _ := h.state(); running && h.p.log == log {
			return h, nil
		}
		h.close()
	}
	e.handle, err = s.manager.attach(Key{s.member.Group, ref.Topic, ref.Partition}, log, settings, s.owner)
	return e.handle, err
}

// Acknowledge applies all of acks or none. There is at least one, and they have passed CheckAcks.
// They succeed with the Commit.
func (s *Session) Acknowledge(ref Ref, settings Settings, acks []Ack) (c Commit, err error) {
	s.mu.Lock()
	if e := s.entries[ref]; e != nil && e.handle != nil {
		c.p = e.handle.p
	}
	s.mu.Unlock()
	if c.p == nil {
		return c, notLocked(acks[0].First, acks[0].Last)
	}
	ended := c.p.step(func(m *machine) {
		m.settings = settings
		c.ticket, err = m.acknowledge(s.owner, acks, s.manager.now())
	})
	return c, cmp.Or(ended, err)
}

// Closed returns a channel that is closed with the session.
func (s *Session) Closed() <-chan struct{} { return s.closed }

// Close ends the session and releases its locks. It may be called twice.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if wait.Ready(s.closed) {
		return
	}
	close(s.closed)
	if s.unwatch != nil {
		s.unwatch()
	}
	for _, e := range s.order {
		if e.handle != nil {
			e.handle.close()
		}
	}
	m := s.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.sessions, s.member)
	m.entries -= len(s.order)
	s.entries, s.order = nil, nil
}
