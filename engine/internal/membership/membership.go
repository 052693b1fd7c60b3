// Package membership keeps a worker in its pipeline's consumer group, which decides which worker should run which
// shard. The group fences nobody: the shards' transactional IDs do that.
//
// Each worker joins with a claim (layout.Claim): its version, its shards and its warm state partitions. The group's
// leader computes a roster (layout.Roster), which assigns all shards, and every worker receives the whole roster.
//
// The name of the group's protocol has the format in which the workers store the pipeline. So the brokers never let
// workers of two formats into one group, and no pipeline is migrated under a worker that could not read the result.
package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/engine/internal/layout"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/wait"
)

const (
	// sessionTimeoutMax is the longest session that brokers allow by default (group.max.session.timeout.ms).
	sessionTimeoutMax = 30 * time.Minute
	// heartbeatEvery bounds how late a worker learns that another has gone.
	heartbeatEvery = 500 * time.Millisecond
	// rebalanceSessions is the rebalance timeout in sessions. It must exceed one: a rebalance that times
	// out keeps a dead static member, assigns it shards and renews its session.
	rebalanceSessions = 2
)

// Options configures a membership.
type Options struct {
	Client   *client.Client
	Name     string        // the name of the group, which is the pipeline's name
	Instance string        // the worker's group instance ID: the group's name, a slash and the worker's
	Topic    string        // has one partition, which stands for shard 0
	Session  time.Duration // doubled while the brokers refuse it
	Logger   *slog.Logger

	Format     int            // the format in which the worker stores the pipeline
	Version    string         // the version of the pipeline
	Workers    int            // options.workers, or 1 if the pipeline cannot be distributed; default 1
	Partitions int            // options.state_partitions; default 1
	Stateless  bool           // the pipeline has no keyed state, so the worker is always warm
	Console    string         // the URL of the worker's console, or ""
	Layout     *layout.Layout // the latest known layout, or nil
}

// Member keeps a worker in its pipeline's group. It is safe for concurrent use.
//
// A worker that stopped its shards to rejoin would pause results whenever a standby comes or
// goes. So a goroutine follows the group's rebalances, and the shards only see leases.
type Member struct {
	o             Options // only the goroutine of follow may use o.Session
	name          string
	setup         layout.Setup
	maybeOutdated wait.Signal  // notified when rosterOutdated may have become true
	claim         layout.Claim // Assigned and Generation of the last assignment; belongs to the goroutine

	mu        sync.Mutex // guards all below
	group     *client.Group
	run       *run // the latest run of the goroutine
	left      bool
	outside   bool               // workers of another format have the group
	current   *client.Generation // nil while joining
	leases    map[int]*Lease     // by shard
	published chan struct{}      // closed when current or leases change

	layout      *layout.Layout // a summary of the newest known layout
	warm        layout.Set
	roster      *layout.Roster // the latest roster; nil before the first assignment
	scaler      layout.Scaler
	timer       *time.Timer // updates the view when the scaler is due
	view        View
	viewChanged chan struct{}
}

// run is one lifetime of the goroutine that follows the group.
type run struct {
	stop context.CancelFunc
	done chan struct{}
	err  error // why it has ended; guarded by Member.mu until done is closed
}

// New returns a member that joins at Start or at the first Acquire.
func New(o Options) *Member {
	m := &Member{
		o: o, name: nameOf(o.Name, o.Instance), layout: o.Layout.Summary(),
		setup:         layout.Setup{Format: o.Format, Version: o.Version, Console: o.Console, Workers: max(o.Workers, 1), Partitions: max(o.Partitions, 1), Stateless: o.Stateless},
		maybeOutdated: wait.NewSignal(), leases: map[int]*Lease{}, published: make(chan struct{}), viewChanged: make(chan struct{}),
	}
	m.group = m.newGroup()
	return m
}

// newGroup returns a static membership, which a restarted worker resumes without a rebalance.
func (m *Member) newGroup() *client.Group {
	return m.o.Client.NewGroup(client.GroupOptions{
		Group: m.o.Name, Instance: m.o.Instance, Topics: []string{m.o.Topic}, Logger: m.o.Logger,
		SessionTimeout: m.o.Session, RebalanceTimeout: rebalanceSessions * m.o.Session, Heartbeat: min(heartbeatEvery, m.o.Session/3),
	})
}

// Start joins the group in the background. If the group refuses the worker, Acquire says why.
func (m *Member) Start() { m.start() }

// start starts the goroutine, unless it is running, the worker has been fenced, or the worker has left.
func (m *Member) start() *run {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.run; r != nil && (r.err == nil || errors.Is(r.err, client.ErrFenced)) {
		return r
	}
	r := &run{done: make(chan struct{})}
	if m.left {
		r.err = client.ErrClosed
		close(r.done)
		return r
	}
	ctx, stop := context.WithCancel(context.Background())
	m.run, r.stop = r, stop
	go func() {
		defer close(r.done)
		defer stop()
		err := m.follow(ctx)
		m.update(func() {
			r.err = err
			m.publish(nil, err)
		})
	}()
	return r
}

// Leave leaves the group for good, so that the others need not wait for the session to expire.
// It returns client.ErrFenced if another process has taken the worker's name.
func (m *Member) Leave(ctx context.Context) error {
	var r *run
	m.update(func() { m.left, r = true, m.run })
	if r != nil {
		r.stop()
		<-r.done
		if errors.Is(r.err, client.ErrFenced) {
			return r.err
		}
	}
	return m.group.Leave(ctx)
}

// follow joins one generation after the other, until ctx ends or the group refuses the worker.
func (m *Member) follow(ctx context.Context) error {
	for {
		gen, err := m.join(ctx)
		if err != nil {
			return err
		}
		if !m.accept(gen) {
			continue
		}
		switch err := m.awaitEnd(ctx, gen); {
		case errors.Is(err, client.ErrRebalance):
			m.update(func() { m.publish(nil, nil) })
		case MustRejoin(err):
			m.update(func() { m.publish(nil, err) })
		default:
			return err
		}
	}
}

// awaitEnd waits until a generation ends, and returns the reason. It also returns ErrRebalance if the roster is
// outdated, so that the worker rejoins with a new claim.
func (m *Member) awaitEnd(ctx context.Context, gen *client.Generation) error {
	for {
		select {
		case <-gen.Lost():
			return gen.Err()
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-m.maybeOutdated:
		}
		m.mu.Lock()
		rejoin := m.rosterOutdated()
		m.mu.Unlock()
		if rejoin {
			return cmp.Or(gen.Err(), client.ErrRebalance)
		}
	}
}

// join joins the next generation. It doubles the session timeout while the brokers refuse it, and waits while workers of
// another format have the group.
func (m *Member) join(ctx context.Context) (*client.Generation, error) {
	// A worker sends no heartbeats while it joins. If that outlasts a rebalance, it has been cut off.
	overdue := time.AfterFunc((rebalanceSessions+1)*m.o.Session, func() {
		m.update(func() {
			if m.current == nil {
				m.publish(nil, fmt.Errorf("join group %s: %w", m.o.Name, client.ErrSessionExpired))
			}
		})
	})
	defer overdue.Stop()
	for asked, unexplained := m.o.Session, 0; ; {
		m.group.Offer(m.assignor())
		gen, err := m.group.Join(ctx)
		switch {
		case errors.Is(err, kerr.InconsistentGroupProtocol):
			if waited, failure := m.awaitOtherFormat(ctx); failure != nil {
				return nil, failure
			} else if waited {
				unexplained = 0
			} else if unexplained++; unexplained > 1 { // the first time, the last of such workers may have just left
				return nil, fmt.Errorf("the pipeline needs the group %s, but a share group or other consumers have that name: rename the pipeline: %w", m.o.Name, err)
			}
		case !errors.Is(err, kerr.InvalidSessionTimeout):
			if err == nil && m.o.Session != asked {
				m.o.Logger.Warn("the brokers refuse a shorter session, so a standby takes over later", "session", m.o.Session, "wanted", asked)
			}
			return gen, err
		case m.o.Session >= sessionTimeoutMax:
			return nil, fmt.Errorf("the brokers refuse a session timeout of %v or more: set --session-timeout between their group.min.session.timeout.ms and group.max.session.timeout.ms: %w", asked, err)
		default:
			m.o.Session = min(2*m.o.Session, sessionTimeoutMax)
			m.update(func() { m.group = m.newGroup() })
		}
	}
}

// awaitOtherFormat is called when the group has refused the worker's protocol. If the members are workers of the
// pipeline, it waits for a moment and returns true.
func (m *Member) awaitOtherFormat(ctx context.Context) (waited bool, err error) {
	members, err := m.o.Client.DescribeGroup(ctx, m.o.Name)
	isWorker := func(other client.DescribedMember) bool { return nameOf(m.o.Name, other.Instance) != other.Instance }
	if err != nil || !slices.ContainsFunc(members, isWorker) {
		return false, err
	}
	m.update(func() {
		if !m.outside {
			m.o.Logger.Warn("workers of another release of Millrace run the pipeline; this worker stands by until all of them have stopped")
			m.outside = true
			m.publish(nil, client.ErrRebalance)
		}
	})
	return true, wait.For(ctx, heartbeatEvery)
}

// assignor returns the group protocol to offer, with the worker's claim.
func (m *Member) assignor() client.Assignor {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.claim.Setup = m.setup
	m.claim.Warm = m.warm
	m.claim.Layout = m.layout
	return assignor{format: m.o.Format, group: m.o.Name, topic: m.o.Topic, claim: encode(m.claim)}
}

// accept publishes a generation, and reports whether it has. It declines a roster that cannot be read, or was computed
// for an earlier process with the worker's name: a static member that restarts causes no rebalance, whatever it claims.
// The worker then joins again, and the claim's new Generation makes the group coordinator see a change.
func (m *Member) accept(gen *client.Generation) bool {
	roster := readRoster(gen.Assignment)
	if roster == nil {
		m.claim.Assigned, m.claim.Generation = nil, gen.Generation
		return false
	}
	own, first := roster.Find(m.name), m.claim.Generation == 0
	m.claim.Assigned, m.claim.Generation = own.Assigned, gen.Generation
	if first && own.Setup != m.setup {
		return false
	}
	m.update(func() {
		m.roster, m.outside = roster, false
		m.publish(gen, nil)
	})
	return true
}

// publish records the current generation, which is nil while the worker has none, and updates the leases. If lost is
// not nil, all leases end with that error. The caller holds mu.
func (m *Member) publish(gen *client.Generation, lost error) {
	defer broadcast(&m.published)
	m.current = gen
	var assigned []int
	if gen != nil {
		assigned = m.roster.Find(m.name).Assigned
	}
	for shard, t := range m.leases {
		if lost != nil || gen != nil && !(t.precedes(gen) && slices.Contains(assigned, shard)) {
			t.Err = cmp.Or(lost, client.ErrRebalance)
			close(t.Lost)
			delete(m.leases, shard)
		}
	}
	for _, shard := range assigned {
		if m.leases[shard] == nil {
			m.leases[shard] = NewLease(gen)
		}
		m.leases[shard].generation.Store(gen)
	}
}
