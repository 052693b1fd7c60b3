package host

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
	"github.com/millrace/millrace/log/internal/peer"
	"github.com/millrace/millrace/log/internal/peer/peertest"
)

// netCluster is the metadata of several nodes, connected over loopback.
type netCluster struct {
	*peertest.Fabric
	t       *testing.T
	disks   map[int32]*vfstest.Mem
	running map[int32]*netNode
	changes int16
}

// netNode is a running node of a netCluster.
type netNode struct {
	*Meta
	rejected func() error // why another node has told it to stop
}

func netDirectory(node int32) meta.ID { return testID(byte(1 + node)) }

// newNetCluster starts an odd number of nodes and waits until all of them vote.
func newNetCluster(t *testing.T, size int32) *netCluster {
	if size > 3 {
		testseed.Long(t)
	}
	t.Parallel()
	c := &netCluster{Fabric: peertest.New(t), t: t, disks: map[int32]*vfstest.Mem{}, running: map[int32]*netNode{}}
	t.Cleanup(func() {
		for id := range c.running {
			c.kill(id)
		}
	})
	var all []int32
	for id := int32(1); id <= size; id++ {
		c.join(id)
		all = append(all, id)
	}
	c.awaitVoters(all...)
	return c
}

func (c *netCluster) join(id int32) {
	c.t.Helper()
	c.disks[id] = vfstest.NewMem()
	record := func() { c.propose(&meta.Node{NodeID: id, Directory: netDirectory(id), Address: c.Addresses()[id]}) }
	if id > 1 {
		record()
	}
	c.start(id)
	record()
}

// open opens a node's metadata as package log does: a final rejection ends the wait.
func (c *netCluster) open(id int32) (*netNode, error) {
	alive, reject := context.WithCancelCause(context.Background())
	ctx, cancel := context.WithTimeout(alive, testwait.Limit)
	defer cancel()
	o := testOptions(c.disks[id])
	o.Directory, o.Joined, o.Source, o.tick, o.snapshotEvery = netDirectory(id), id > 1, nil, 20*time.Millisecond, 16
	o.Fatal = reject
	o.Timing = meta.Timing{HeartbeatInterval: time.Minute, SessionTimeout: time.Hour} // these nodes send no heartbeats
	o.Peers = c.Unstarted(id, func(p *peer.Options) {
		p.Directory, p.Rejected = o.Directory, func(_ int32, r *peer.Rejection) { reject(r) }
	})
	m, err := Open(ctx, o)
	if err == nil {
		if _, err = m.RegisterBroker(ctx, meta.Broker{NodeID: id, Directory: o.Directory, Features: meta.SupportedFeatures(), SyncPolicy: "always"}); err != nil {
			m.Close()
		}
	}
	if err != nil {
		o.Peers.Close()
		return nil, errors.Join(err, context.Cause(alive))
	}
	return &netNode{m, func() error { return context.Cause(alive) }}, nil
}

// start starts nodes concurrently, since each may need the others for a majority.
func (c *netCluster) start(ids ...int32) {
	c.t.Helper()
	nodes, errs := make([]*netNode, len(ids)), make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() { nodes[i], errs[i] = c.open(id) })
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
	for i, id := range ids {
		c.running[id] = nodes[i]
	}
}

// kill stops a node without a word to the others.
func (c *netCluster) kill(id int32) {
	c.running[id].opts.Peers.Close()
	c.running[id].Close()
	delete(c.running, id)
}

func (c *netCluster) await(what string, done func() bool) {
	c.t.Helper()
	testwait.For(c.t, func() error {
		if done() {
			return nil
		}
		err := errors.New(what)
		for id, n := range c.running {
			err = fmt.Errorf("%w\nnode %d: %v, %+v", err, id, n.rejected(), n.Quorum())
		}
		return err
	})
}

func (c *netCluster) awaitVoters(want ...int32) {
	c.t.Helper()
	for _, id := range want {
		c.await(fmt.Sprint("the voters ", want), func() bool {
			q := c.running[id].Quorum()
			return slices.Equal(q.Nodes(true), want) && len(q.Outgoing) == 0
		})
	}
}

func (c *netCluster) leader() (leader int32) {
	c.t.Helper()
	c.await("a leader", func() bool {
		for leader = range c.running {
			if c.running[leader].Quorum().LeaderNode == leader {
				return true
			}
		}
		return false
	})
	return leader
}

// propose commits a record that can be applied twice.
func (c *netCluster) propose(r meta.Record) {
	c.t.Helper()
	c.await("a commit", func() bool { return c.running[c.leader()].Propose(c.t.Context(), r) == nil })
}

// change commits a change through one node and checks that it and the readers see it.
func (c *netCluster) change(through int32, readers ...int32) {
	c.t.Helper()
	c.changes++
	c.await("a change", func() bool {
		return c.running[through].Propose(c.t.Context(), &meta.Feature{Name: "changes", Level: c.changes}) == nil
	})
	for _, id := range append([]int32{through}, readers...) {
		c.await("a barrier", func() bool { return id == through || c.running[id].Meta.Barrier(c.t.Context()) == nil })
		if got := c.running[id].Image().Feature("changes"); got != c.changes {
			c.t.Fatalf("node %d sees change %d after change %d", id, got, c.changes)
		}
	}
}

func (c *netCluster) backup(id int32) *vfstest.Mem {
	return c.disks[id].CrashClone(rand.New(rand.NewPCG(1, 1)))
}

func wantText(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func TestEveryNodeServesRequestsThroughFailures(t *testing.T) {
	c := newNetCluster(t, 3)
	var results []meta.TopicResult
	c.await("a dry run", func() (ok bool) {
		results, _ = c.running[c.leader()%3+1].CreateTopics(t.Context(), meta.CreateTopics{ValidateOnly: true, Topics: []meta.NewTopic{
			{Name: "a", Partitions: 2, ReplicationFactor: 3, Configs: []meta.ConfigValue{{Key: "cleanup.policy", Value: "compact"}}}, {Name: "\xff"}}})
		return results != nil
	})
	if results[0].Err != nil || !results[0].Topic.Cleans("compact") || !errors.Is(results[1].Err, kerr.InvalidTopicException) {
		t.Fatalf("%+v", results)
	}
	victim := c.leader()
	c.kill(victim)
	for range 40 { // more than the log keeps
		c.change(victim%3 + 1)
	}
	c.start(victim)
	c.change(victim, 1, 2, 3)
	c.await("every member's progress", func() bool {
		q := c.running[c.leader()%3+1].Meta.DescribeQuorum(t.Context())
		return !slices.ContainsFunc(q.Members, func(m quorum.MemberStatus) bool { return m.Match != q.Last || !m.Reachable })
	})

	c.kill(1)
	c.kill(2)
	c.await("the loss of the leader", func() bool { return c.running[3].Quorum().Err() != nil })
	err := c.running[3].Propose(t.Context(), &meta.Feature{Name: "refused", Level: 1})
	wantText(t, err, "1 of 3 voters")
	if _, ok := err.(*meta.Error); !ok {
		t.Errorf("a request that was never sent is in doubt: %v", err)
	}
	c.start(1, 2)
	c.change(3, 1, 2)
}

func TestIsolatedLeaderConfirmsNothing(t *testing.T) {
	testseed.Slow(t)
	c := newNetCluster(t, 3)
	victim := c.leader()
	c.Isolate(victim)
	var wg sync.WaitGroup
	var read, write error
	wg.Go(func() { read = c.running[victim].Meta.Barrier(t.Context()) })
	wg.Go(func() { write = c.running[victim].Propose(t.Context(), &meta.Feature{Name: "isolated", Level: 1}) })
	c.change(victim%3 + 1)
	wg.Wait()
	if !errors.Is(read, kerr.RequestTimedOut) || !errors.Is(write, kerr.RequestTimedOut) {
		t.Fatalf("read: %v, write: %v", read, write)
	}
	c.Heal()
	c.change(victim, 1, 2, 3)
}

func TestRetiringTheLeaderDownToOneNode(t *testing.T) {
	c := newNetCluster(t, 5)
	for len(c.running) > 1 {
		victim := c.leader()
		c.propose(&meta.NodeRemoval{NodeID: victim})
		c.await("the retirement", func() bool { return c.running[victim].rejected() != nil })
		if r, ok := errors.AsType[*peer.Rejection](c.running[victim].rejected()); !ok || !r.Retired {
			t.Fatal(c.running[victim].rejected())
		}
		c.kill(victim)
		c.change(c.leader())
	}
	if next := c.running[c.leader()].Image().NextNodeID(); next != 6 {
		t.Errorf("the next node would be %d", next)
	}
}

// A voter came back from a backup, and raft panicked at every start.
func TestOldCopiesAreRefused(t *testing.T) {
	testseed.Slow(t)
	c := newNetCluster(t, 3)
	beforeLastStart := c.backup(3)
	c.kill(3)
	c.start(3)
	duringLastLife := c.backup(3)
	log, err := raftlog.Open(duringLastLife.KillClone(), metaDir, true, quiet)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	restarted := quorum.Greeting{History: log.History().Begin(quorum.Stamp{Incarnation: testID(99), Saves: log.Saves() + 1}, nil, 0)}
	for _, id := range []int32{1, 2} {
		c.await("a sign of life from after the backup", func() bool {
			n := c.running[id]
			return n.loop.log.Witness().Admit(n.Image(), n.Quorum(), meta.Node{NodeID: 3, Directory: netDirectory(3)}, restarted) != nil
		})
	}
	c.kill(3)
	current := c.disks[3]
	for _, c.disks[3] = range []*vfstest.Mem{beforeLastStart, duringLastLife, vfstest.NewMem()} {
		for range 4 { // restarts must not make it look current
			_, err := c.open(3)
			wantText(t, err, "old copy")
		}
	}
	c.disks[3] = current
	c.start(3)
	c.change(3, 1, 2)
}

func TestLeaderWithABadDiskStepsDownAndReturns(t *testing.T) {
	for text, fault := range map[string]func(op vfstest.Op, repaired context.Context) error{
		"does not return": func(op vfstest.Op, repaired context.Context) error {
			if op == vfstest.OpSyncData {
				<-repaired.Done()
			}
			return nil
		},
		"disk is full": func(op vfstest.Op, repaired context.Context) error {
			if op == vfstest.OpWrite && repaired.Err() == nil {
				return syscall.ENOSPC
			}
			return nil
		},
	} {
		t.Run(text, func(t *testing.T) {
			c := newNetCluster(t, 3)
			victim := c.leader()
			repaired, repair := context.WithCancel(t.Context())
			defer repair()
			c.disks[victim].Inject(func(op vfstest.Op, _ string) error { return fault(op, repaired) })
			c.change(victim%3 + 1)
			c.await("the watchdog", func() bool { return c.running[victim].Quorum().Stalled })
			wantText(t, c.running[victim].Quorum().Err(), text)
			repair()
			c.change(victim, 1, 2, 3)
			if err := c.running[victim].rejected(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestCloseDoesNotWaitForSpace(t *testing.T) {
	c := newNetCluster(t, 3)
	c.disks[3].Inject(func(op vfstest.Op, _ string) error {
		if op == vfstest.OpWrite {
			return syscall.ENOSPC
		}
		return nil
	})
	c.await("a blocked write", func() bool { return c.running[3].loop.log.Waiting() })
	if err := c.running[3].Close(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("close: %v", err)
	}
	c.kill(3)
	c.disks[3] = c.backup(3)
	c.start(3)
	c.change(3, 1, 2)
}

// Nodes of different versions rely on these names.
func TestStreamNames(t *testing.T) {
	if got := []string{streamRaft, methodRequest, methodUrgent, methodQuorum}; fmt.Sprint(got) != "[raft controller controller-urgent quorum]" {
		t.Error(got)
	}
}
