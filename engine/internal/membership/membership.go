// Package membership keeps a worker in its pipeline's consumer group, which chooses the active worker.
package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/client"
)

const (
	// sessionTimeoutMax is the longest session that brokers allow by default (group.max.session.timeout.ms).
	sessionTimeoutMax = 30 * time.Minute
	// heartbeatEvery bounds how late a standby learns that the active worker has gone.
	heartbeatEvery = 500 * time.Millisecond
)

// ErrReplaced means that the group has given the pipeline to another worker.
var ErrReplaced = errors.New("another worker runs the pipeline")

// Options configures a membership.
type Options struct {
	Client   *client.Client
	Name     string        // of the group
	Instance string        // the worker's group instance ID
	Topic    string        // has one partition, which stands for the pipeline
	Session  time.Duration // doubled while the brokers refuse it
	Logger   *slog.Logger
}

// Member keeps a worker in its pipeline's group. The member that is assigned the splits
// topic's only partition should run the pipeline; the others stand by.
//
// A worker that stopped its pipeline to rejoin would pause results whenever a standby comes or
// goes. So a goroutine follows the group's rebalances, and the pipeline only sees tenures.
//
// The methods belong to the coordinator's goroutine.
type Member struct {
	Options
	group   *client.Group
	stop    context.CancelFunc
	done    chan struct{} // closed when follow has returned; nil before it starts
	err     error         // why follow returned; read after done is closed
	changed wait.Signal

	mu      sync.Mutex
	current *client.Generation // guarded by mu; nil while joining
	tenure  *Tenure            // guarded by mu; nil on a standby
}

// Tenure is an unbroken series of generations that assign the pipeline to this worker. No other
// worker has been told to run it since the first of them.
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

// continuedBy reports whether gen extends the tenure.
func (t *Tenure) continuedBy(gen *client.Generation) bool {
	last := t.Meta()
	return len(gen.Partitions) > 0 && gen.Member == last.Member && gen.Generation <= last.Generation+1
}

// New returns a member that joins at the first acquire.
func New(o Options) *Member {
	m := &Member{Options: o, changed: wait.NewSignal()}
	m.group = m.newGroup()
	return m
}

// newGroup returns a static membership, which a restarted worker resumes without a rebalance.
func (m *Member) newGroup() *client.Group {
	return m.Client.NewGroup(client.GroupOptions{
		Group: m.Name, Instance: m.Instance, Topics: []string{m.Topic},
		SessionTimeout: m.Session, Heartbeat: min(heartbeatEvery, m.Session/3), Logger: m.Logger,
		// Workers of earlier releases offer only roundrobin, and follow whatever the leader assigns.
		Assignors: []client.Assignor{stickyAssignor("millrace"), stickyAssignor("roundrobin")},
	})
}

// Acquire returns the worker's tenure, which a heartbeat has just confirmed: a process that wakes
// from a pause must not act on what it knew before. If another worker has the pipeline, acquire
// calls standBy and waits, or returns ErrReplaced if standBy is nil.
func (m *Member) Acquire(ctx context.Context, standBy func()) (*Tenure, error) {
	if m.done == nil {
		m.start()
	}
	for standingBy := false; ; {
		m.mu.Lock()
		gen, t, group := m.current, m.tenure, m.group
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
		case <-m.changed:
		case <-m.done:
			if !errors.Is(m.err, client.ErrFenced) {
				m.done = nil // the next call joins again
			}
			return nil, m.err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

func (m *Member) start() {
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	m.stop, m.done = stop, done
	go func() {
		defer close(done)
		defer stop()
		m.err = m.follow(ctx)
		m.publish(nil, m.err)
	}()
}

// follow joins one generation after the other, until ctx ends or the group refuses the worker.
func (m *Member) follow(ctx context.Context) error {
	for {
		gen, err := m.join(ctx)
		if err != nil {
			return err
		}
		m.publish(gen, nil)
		select {
		case <-gen.Lost():
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		switch err := gen.Err(); {
		case errors.Is(err, client.ErrRebalance):
			m.publish(nil, nil)
		case MustRejoin(err):
			m.publish(nil, err)
		default:
			return err
		}
	}
}

// join joins the next generation. It doubles the session timeout while the brokers refuse it.
func (m *Member) join(ctx context.Context) (*client.Generation, error) {
	for asked := m.Session; ; {
		gen, err := m.group.Join(ctx)
		switch {
		case !errors.Is(err, kerr.InvalidSessionTimeout):
			if err == nil && m.Session != asked {
				m.Logger.Warn("the brokers refuse a shorter session, so a standby takes over later", "session", m.Session, "wanted", asked)
			}
			return gen, err
		case m.Session >= sessionTimeoutMax:
			return nil, fmt.Errorf("the brokers refuse a session timeout of %v or more: set --session-timeout between their group.min.session.timeout.ms and group.max.session.timeout.ms: %w", asked, err)
		}
		m.Session = min(2*m.Session, sessionTimeoutMax)
		m.mu.Lock()
		m.group = m.newGroup()
		m.mu.Unlock()
	}
}

// publish records the current generation, or with nil that there is none. lost ends the tenure.
func (m *Member) publish(gen *client.Generation, lost error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.changed.Notify()
	m.current = gen
	if t := m.tenure; t != nil && (lost != nil || gen != nil && !t.continuedBy(gen)) {
		t.Err, m.tenure = cmp.Or(lost, client.ErrRebalance), nil
		close(t.Lost)
	}
	switch {
	case gen == nil || len(gen.Partitions) == 0:
	case m.tenure == nil:
		m.tenure = NewTenure(gen)
	default:
		m.tenure.generation.Store(gen)
	}
}

// Leave leaves the group, so that a standby need not wait for the session to expire.
func (m *Member) Leave(ctx context.Context) error {
	if m.done != nil {
		m.stop()
		<-m.done
	}
	return m.group.Leave(ctx)
}

// stickyAssignor leaves the pipeline with the member that runs it, or else gives it to the first by
// name. Its value is the protocol's name.
type stickyAssignor string

func (a stickyAssignor) Name() string   { return string(a) }
func (stickyAssignor) UserData() []byte { return nil }

func (stickyAssignor) Assign(members []client.GroupMember, partitions map[string]int32) (map[string]client.Assignment, error) {
	owners := slices.DeleteFunc(slices.Clone(members), func(m client.GroupMember) bool { return len(m.Owned) == 0 })
	if len(owners) > 0 {
		members = owners
	}
	return client.RoundRobin().Assign(members, partitions)
}

// MustRejoin reports whether the worker must rejoin the group.
func MustRejoin(err error) bool {
	return errors.Is(err, client.ErrGeneration) || errors.Is(err, client.ErrRebalance) || errors.Is(err, client.ErrSessionExpired)
}
