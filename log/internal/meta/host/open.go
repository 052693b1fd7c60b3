package host

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/core"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
)

// Open loads the metadata in o.Dir or bootstraps a new cluster. It returns once the quorum has a
// leader and this member has caught up with it, and waits for that until ctx ends. It rejects
// metadata from another cluster, directory or newer program. Damaged metadata is left untouched
// and reported as a *DamageError.
func Open(ctx context.Context, o Options) (*Meta, error) {
	if err := o.setDefaults(); err != nil {
		return nil, err
	}
	log, err := raftlog.Open(o.FS, o.Dir, o.Used, o.Logger)
	if damage, ok := errors.AsType[*raftlog.DamageError](err); ok && o.Peers != nil {
		damage.Fault = damage.Fault.InCluster()
	}
	if err != nil {
		return nil, err
	}
	m := &Meta{opts: o, watchers: map[chan struct{}]struct{}{}, fresh: log.Fresh() && !o.Joined}
	if err := m.start(log); err != nil {
		_ = log.Close() // it would repeat a failed write
		return nil, err
	}
	if err := m.awaitCluster(ctx); err != nil {
		return nil, errors.Join(err, m.shutdown())
	}
	m.loop.opened.Store(true)
	return m, nil
}

func (o *Options) setDefaults() error {
	if o.FS == nil || o.Dir == "" || o.ClusterID.IsZero() || o.Directory.RaftID() == 0 {
		return fmt.Errorf("metadata needs a file system, a directory, a cluster id and a directory id, not %q, %s, %s", o.Dir, o.ClusterID, o.Directory)
	}
	o.Logger, o.tick = cmp.Or(o.Logger, slog.Default()), cmp.Or(o.tick, quorum.TickInterval)
	if o.Waiting == nil {
		o.Waiting = func(string) {}
	}
	if o.Source == nil {
		var seed [32]byte
		crand.Read(seed[:]) // never fails
		o.Source = rand.New(rand.NewChaCha8(seed))
	}
	return nil
}

// start initializes a fresh log and starts the goroutines.
func (m *Meta) start(log *raftlog.Log) error {
	if m.fresh {
		if err := log.Save(quorum.FirstWrite(m.opts.Directory.RaftID())); err != nil {
			return fmt.Errorf("begin metadata log: %w", err)
		}
	}
	var incarnation meta.ID
	crand.Read(incarnation[:]) // never fails
	member, err := restoreMember(&m.opts, incarnation, log)
	if err != nil {
		return err
	}
	history, err := recordStart(&m.opts, member, incarnation, log)
	if err != nil {
		return fmt.Errorf("write metadata log: %w", err)
	}
	m.image.Store(member.Image())
	m.driver = core.NewDriver(core.DriverOptions{Shards: 1, MaxInFlight: maxQueued / 2, Mailbox: maxQueued / 2})
	m.loop = newLoop(&m.opts, m.install, member, log, history)
	if err := m.loop.checkImage(member.Image()); err != nil {
		m.driver.Close()
		return err
	}
	m.duties = controllerHost{proposals: m.loop.proposals, peers: m.opts.Peers, logger: m.opts.Logger}
	m.loop.controller = m.driver.Add(0, meta.NewController(meta.ControllerOptions{ClusterID: m.opts.ClusterID, Source: m.opts.Source,
		DefaultPartitions: m.opts.DefaultPartitions, DefaultReplicas: m.opts.DefaultReplicas, MaxPartitions: m.opts.MaxPartitions,
		Clustered: m.opts.Peers != nil, Timing: m.opts.Timing}), &m.duties)
	m.loop.goroutines.Go(m.loop.run)
	if peers := m.opts.Peers; peers != nil {
		m.loop.goroutines.Go(m.loop.watchdog)
		peers.HandleStream(streamRaft, m.loop.transport.receive)
		peers.Handle(methodRequest, m.serve)
		peers.Handle(methodUrgent, m.serve)
		peers.Handle(methodQuorum, func(context.Context, int32, []byte) ([]byte, error) { return plainCodec.Encode(m.Quorum()), nil })
		peers.Start(m.loop.transport)
	}
	return nil
}

// restoreMember returns the directory's member, with all that it knows to be committed applied.
func restoreMember(o *Options, incarnation meta.ID, log *raftlog.Log) (*quorum.Member, error) {
	raftID := o.Directory.RaftID()
	member, err := quorum.NewMember(quorum.MemberOptions{RaftID: raftID, Incarnation: incarnation, Store: log, SnapshotEvery: o.snapshotEvery, Logger: o.Logger})
	if err != nil {
		return nil, err
	}
	if _, err := member.Advance(); err != nil {
		return nil, err
	}
	switch members := len(member.Quorum().Members); {
	case members > 0 && !member.SoleVoter() && member.Image().Roster().ByRaftID(raftID) == nil:
		return nil, fmt.Errorf("the metadata in %s has the voters %x and does not know this directory, %x: it was copied from another node", o.Dir, member.Voters(), raftID)
	case members != 1 && o.Peers == nil:
		return nil, fmt.Errorf("the metadata in %s belongs to a cluster of several nodes: start this node with --node-listen", o.Dir)
	case member.SoleVoter(): // it need not wait for the election timeout
		return member, member.Campaign()
	}
	return member, nil
}

// recordStart adds the member's incarnation to the log's History. At level 1 there are no other
// nodes, and the log keeps its released format.
func recordStart(o *Options, member *quorum.Member, incarnation meta.ID, log *raftlog.Log) (quorum.History, error) {
	im := member.Image()
	node, _ := im.Identify(o.Directory.RaftID())
	h := log.History().Begin(quorum.Stamp{Incarnation: incarnation, Saves: log.Saves() + 1}, im.Broker(node), member.Quorum().Last)
	if im.Feature(meta.FeatureVersion) == 1 && len(h.Starts) == 1 {
		return h, nil
	}
	return h, log.Save(quorum.Write{History: &h, Sync: true})
}

// awaitCluster waits for a current, bootstrapped image, then checks the cluster id.
func (m *Meta) awaitCluster(ctx context.Context) error {
	if err := m.loop.await(ctx, func() bool {
		v := m.loop.view.Load()
		return !v.soleVoter || v.leading && !v.image.ClusterID().IsZero()
	}); err != nil {
		return fmt.Errorf("wait for leadership of the metadata quorum: %w", err)
	}
	if err := m.persist(ctx, func() error {
		err := m.Barrier(ctx)
		if node, _ := m.Image().Identify(m.opts.Directory.RaftID()); err == nil && m.Image().Retired(node) {
			return meta.Errorf(kerr.RequestTimedOut, "node %d is retired and stops once the quorum no longer needs it", node)
		}
		return err
	}); err != nil {
		return err
	}
	return m.checkCluster(m.Image().ClusterID())
}

func (m *Meta) checkCluster(id meta.ID) error {
	if id != m.opts.ClusterID {
		return fmt.Errorf("the metadata in %s belongs to cluster %s, the data directory to %s: one of them was copied here", m.opts.Dir, id, m.opts.ClusterID)
	}
	return nil
}

// Close hands over the quorum's leadership, rejects further changes and closes the log. It
// also returns an earlier failure. It may be called twice.
func (m *Meta) Close() error {
	if m.closed.Swap(true) {
		return nil
	}
	err := m.shutdown()
	if err = errors.Join(m.loop.failure, err); err != nil {
		return fmt.Errorf("close metadata log: %w", err)
	}
	return nil
}

// shutdown stops everything. After a failure it drops the close error, which adds nothing.
func (m *Meta) shutdown() error {
	m.loop.handOver()
	m.driver.Close() // requests that wait get ErrClosed
	m.loop.close()
	m.duties.probes.Wait()
	err := m.loop.log.Close()
	if m.loop.failure != nil {
		return nil
	}
	return err
}

// handOver spares the others an election timeout. A leader waits until its successor leads,
// which may need its vote, or until that is hopeless.
func (l *loop) handOver() {
	l.closing.Store(true)
	l.wake()
	self := l.opts.Directory
	if l.quorum().Leader != self.RaftID() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), quorum.ElectionTicks*l.opts.tick)
	defer cancel()
	_ = l.await(ctx, func() bool {
		q := l.quorum()
		return q.Leader != 0 && q.Leader != self.RaftID() || l.view.Load().soleVoter ||
			!slices.ContainsFunc(q.Members, func(m quorum.MemberStatus) bool { return m.Voter && m.Reachable && m.Directory != self })
	})
}
