package engine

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

// errReplaced means that the group has given the pipeline to another worker.
var errReplaced = errors.New("another worker runs the pipeline")

// groupOptions configures a membership.
type groupOptions struct {
	client   *client.Client
	name     string        // of the group
	instance string        // the worker's group instance ID
	topic    string        // has one partition, which stands for the pipeline
	session  time.Duration // doubled while the brokers refuse it
	logger   *slog.Logger
}

// membership keeps a worker in its pipeline's group. The member that is assigned the splits
// topic's only partition should run the pipeline; the others stand by.
//
// A worker that stopped its pipeline to rejoin would pause results whenever a standby comes or
// goes. So a goroutine follows the group's rebalances, and the pipeline only sees tenures.
//
// The methods belong to the coordinator's goroutine.
type membership struct {
	groupOptions
	group   *client.Group
	stop    context.CancelFunc
	done    chan struct{} // closed when follow has returned; nil before it starts
	err     error         // why follow returned; read after done is closed
	changed wait.Signal

	mu      sync.Mutex
	current *client.Generation // guarded by mu; nil while joining
	tenure  *tenure            // guarded by mu; nil on a standby
}

// tenure is an unbroken series of generations that assign the pipeline to this worker. No other
// worker has been told to run it since the first of them.
type tenure struct {
	generation atomic.Pointer[client.Generation] // the latest of them
	lost       chan struct{}                     // closed when the tenure ends
	err        error                             // read after lost is closed
}

// newTenure returns a tenure that begins with gen.
func newTenure(gen *client.Generation) *tenure {
	t := &tenure{lost: make(chan struct{})}
	t.generation.Store(gen)
	return t
}

// meta returns what identifies the worker in an offset commit.
func (t *tenure) meta() client.GroupMeta { return t.generation.Load().GroupMeta }

// ended reports whether the tenure is over.
func (t *tenure) ended() bool {
	select {
	case <-t.lost:
		return true
	default:
		return false
	}
}

// continuedBy reports whether gen extends the tenure.
func (t *tenure) continuedBy(gen *client.Generation) bool {
	last := t.meta()
	return len(gen.Partitions) > 0 && gen.Member == last.Member && gen.Generation <= last.Generation+1
}

// newMembership returns a member that joins at the first acquire.
func newMembership(o groupOptions) *membership {
	m := &membership{groupOptions: o, changed: wait.NewSignal()}
	m.group = m.newGroup()
	return m
}

// newGroup returns a static membership, which a restarted worker resumes without a rebalance.
func (m *membership) newGroup() *client.Group {
	return m.client.NewGroup(client.GroupOptions{
		Group: m.name, Instance: m.instance, Topics: []string{m.topic},
		SessionTimeout: m.session, Heartbeat: min(heartbeatEvery, m.session/3), Logger: m.logger,
		// Workers of earlier releases offer only roundrobin, and follow whatever the leader assigns.
		Assignors: []client.Assignor{stickyAssignor("millrace"), stickyAssignor("roundrobin")},
	})
}

// acquire returns the worker's tenure, which a heartbeat has just confirmed: a process that wakes
// from a pause must not act on what it knew before. If another worker has the pipeline, acquire
// calls standBy and waits, or returns errReplaced if standBy is nil.
func (m *membership) acquire(ctx context.Context, standBy func()) (*tenure, error) {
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
			return nil, errReplaced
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

func (m *membership) start() {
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
func (m *membership) follow(ctx context.Context) error {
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
		case lostGroup(err):
			m.publish(nil, err)
		default:
			return err
		}
	}
}

// join joins the next generation. It doubles the session timeout while the brokers refuse it.
func (m *membership) join(ctx context.Context) (*client.Generation, error) {
	for asked := m.session; ; {
		gen, err := m.group.Join(ctx)
		switch {
		case !errors.Is(err, kerr.InvalidSessionTimeout):
			if err == nil && m.session != asked {
				m.logger.Warn("the brokers refuse a shorter session, so a standby takes over later", "session", m.session, "wanted", asked)
			}
			return gen, err
		case m.session >= sessionTimeoutMax:
			return nil, fmt.Errorf("the brokers refuse a session timeout of %v or more: set --session-timeout between their group.min.session.timeout.ms and group.max.session.timeout.ms: %w", asked, err)
		}
		m.session = min(2*m.session, sessionTimeoutMax)
		m.mu.Lock()
		m.group = m.newGroup()
		m.mu.Unlock()
	}
}

// publish records the current generation, or with nil that there is none. lost ends the tenure.
func (m *membership) publish(gen *client.Generation, lost error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.changed.Notify()
	m.current = gen
	if t := m.tenure; t != nil && (lost != nil || gen != nil && !t.continuedBy(gen)) {
		t.err, m.tenure = cmp.Or(lost, client.ErrRebalance), nil
		close(t.lost)
	}
	switch {
	case gen == nil || len(gen.Partitions) == 0:
	case m.tenure == nil:
		m.tenure = newTenure(gen)
	default:
		m.tenure.generation.Store(gen)
	}
}

// leave leaves the group, so that a standby need not wait for the session to expire.
func (m *membership) leave(ctx context.Context) error {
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

// lostGroup reports whether the worker must rejoin the group.
func lostGroup(err error) bool {
	return errors.Is(err, client.ErrGeneration) || errors.Is(err, client.ErrRebalance) || errors.Is(err, client.ErrSessionExpired)
}
