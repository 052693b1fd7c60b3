package log

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/quorum"
	"github.com/millrace/millrace/log/internal/peer/peertest"
)

var clusterDebugFlag = flag.Bool("cluster.debug", false, "log the nodes of test clusters at level debug")

// testCluster is a cluster in this process, on simulated disks and loopback.
// Only the test's goroutine may change it. Cut, Isolate and Heal act between nodes; clients
// reach every running node.
type testCluster struct {
	peertest.Links
	t        testing.TB
	rng      *rand.Rand
	change   []func(*Options)
	machines map[int32]*machine
}

// machine is what outlives a node's process.
type machine struct {
	opts     Options
	disk     *vfstest.Mem
	addr     string // of the client listener
	log      *machineLog
	node     *Node // nil while stopped
	listener *Listener
	serving  sync.WaitGroup
}

// newCluster starts nodes 1 to size and waits until the quorum and the internal topics have
// spread over them. change sees each node's id in Options.NodeID.
func newCluster(t testing.TB, size int, change ...func(*Options)) *testCluster {
	t.Helper()
	c := &testCluster{t: t, rng: seeded(t), change: change, machines: map[int32]*machine{}}
	t.Cleanup(func() {
		c.Heal()
		c.killAll()
	})
	for range size {
		c.add()
	}
	c.awaitFormed()
	return c
}

// longTimeouts is the default, and outlasts the stalls of a busy machine. The cluster still notices a
// stopped node at once, since its address refuses connections.
func longTimeouts(o *Options) {
	o.Cluster.timeout = time.Minute
	o.Cluster.timing = meta.Timing{HeartbeatInterval: 100 * time.Millisecond, SessionTimeout: time.Minute, StuckSync: time.Minute}
}

// shortSessions is for a test that waits until the cluster notices a cut link, or a dead node
// whose address another has taken.
func shortSessions(o *Options) {
	o.Cluster.timeout, o.Cluster.timing.SessionTimeout = 2*time.Second, 2*time.Second
}

// shortLag is for a test that waits until a running follower leaves the ISR.
func shortLag(o *Options) { o.Cluster.maxLag = 3 * time.Second }

// add starts a new node, which founds or joins the cluster, and returns its id.
func (c *testCluster) add(change ...func(*Options)) int32 {
	c.t.Helper()
	m := c.newMachine(change...)
	c.machines[m.opts.NodeID] = m
	c.start(m.opts.NodeID)
	return m.opts.NodeID
}

// newMachine prepares the next node and its invitation, without starting or counting it.
func (c *testCluster) newMachine(change ...func(*Options)) *machine {
	c.t.Helper()
	if len(c.machines) == 0 {
		return c.newUninvited(change...)
	}
	invitation := c.invite()
	return c.newUninvited(append([]func(*Options){func(o *Options) { o.Cluster.Join = invitation }}, change...)...)
}

// newUninvited is newMachine without the invitation.
func (c *testCluster) newUninvited(change ...func(*Options)) *machine {
	id, level := int32(len(c.machines)+1), slog.LevelInfo
	if *clusterDebugFlag {
		level = slog.LevelDebug
	}
	m := &machine{disk: vfstest.NewMem(), addr: ownLoopback(), log: &machineLog{t: c.t, node: id}}
	m.opts = Options{
		DataDir: "data", NodeID: id, strict: true, journalFileBytes: 256 << 10,
		Logger:  slog.New(slog.NewTextHandler(m.log, &slog.HandlerOptions{Level: level})),
		Cluster: ClusterOptions{Listen: m.addr, dial: c.Dialer(id)},
	}
	longTimeouts(&m.opts)
	for _, f := range slices.Concat(c.change, change) {
		f(&m.opts)
	}
	return m
}

// ownLoopback returns a loopback address with port 0. Where the system allows it the host is
// unique, so that no parallel test takes the ports of a stopped node.
func ownLoopback() string {
	addr := fmt.Sprintf("127.%d.%d.%d:0", 1+rand.IntN(254), rand.IntN(256), 1+rand.IntN(254))
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "127.0.0.1:0"
	}
	_ = l.Close()
	return addr
}

// invite returns an invitation from the first running node that can issue one.
func (c *testCluster) invite() (invitation string) {
	c.t.Helper()
	c.await("an invitation", func() bool {
		return slices.ContainsFunc(c.running(), func(id int32) bool {
			var err error
			if invitation, err = c.node(id).Invite(within(c.t)); err != nil {
				c.t.Logf("node %d cannot invite: %v", id, err)
			}
			return err == nil
		})
	})
	return invitation
}

// start starts stopped nodes at their old addresses, all at once, since each waits for a majority.
func (c *testCluster) start(ids ...int32) {
	c.t.Helper()
	ctx := within(c.t)
	c.each(ids, func(m *machine) error { return m.start(ctx) })
}

// stop shuts nodes down cleanly.
func (c *testCluster) stop(ids ...int32) {
	c.t.Helper()
	ctx := within(c.t)
	c.each(ids, func(m *machine) error { return m.close(ctx) })
}

// kill ends nodes as kill -9 does: their disks keep what was not synced.
func (c *testCluster) kill(ids ...int32) { c.halt(ids, (*vfstest.Mem).KillClone) }

// killAll kills the running nodes. The controller goes once it has missed the other voters, or
// its shutdown would wait a second for a successor.
func (c *testCluster) killAll() {
	c.kill(slices.DeleteFunc(c.running(), func(id int32) bool { return c.node(id).meta.Quorum().LeaderNode == id })...)
	for _, id := range c.running() {
		successor := func(m quorum.MemberStatus) bool { return m.Voter && m.Reachable && m.NodeID != id }
		for i := 0; i < 100 && slices.ContainsFunc(c.node(id).meta.Quorum().Members, successor); i++ {
			time.Sleep(10 * time.Millisecond)
		}
		c.kill(id)
	}
}

// crash cuts the power of nodes. Their addresses refuse connections, unless they are isolated.
func (c *testCluster) crash(ids ...int32) {
	c.halt(ids, func(disk *vfstest.Mem) *vfstest.Mem { return disk.CrashClone(c.rng) })
}

// halt silences nodes before it copies their disks, so that they acknowledge nothing that the
// copies lack. They then shut down on the abandoned disks.
func (c *testCluster) halt(ids []int32, clone func(*vfstest.Mem) *vfstest.Mem) {
	c.each(ids, func(m *machine) error {
		var clients sync.WaitGroup
		clients.Go(func() { m.node.broker.Drain(canceled()) })
		m.node.peers.Close()
		clients.Wait()
		return nil
	})
	for _, id := range ids {
		c.machines[id].disk = clone(c.disk(id))
	}
	c.each(ids, func(m *machine) error {
		_ = m.close(canceled())
		return nil
	})
}

// each runs f for the machines concurrently, and ends the test if it fails for any.
func (c *testCluster) each(ids []int32, f func(*machine) error) {
	c.t.Helper()
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			if err := f(c.machines[id]); err != nil {
				errs[i] = fmt.Errorf("node %d: %w", id, err)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		c.t.Fatal(err)
	}
}

func (m *machine) start(ctx context.Context) error {
	m.opts.FS = m.disk
	n, err := Open(ctx, m.opts)
	if err != nil {
		return err
	}
	l, err := n.Listen(m.addr)
	if err != nil {
		return errors.Join(err, n.Close(canceled()))
	}
	m.node, m.listener, m.addr = n, l, l.Addr()
	m.serving.Go(func() { _ = l.Serve(context.Background()) })
	return nil
}

func (m *machine) close(ctx context.Context) error {
	err := errors.Join(m.node.Close(ctx), m.listener.Close())
	m.serving.Wait()
	m.node = nil
	return err
}

// node returns a running node, or nil.
func (c *testCluster) node(id int32) *Node { return c.machines[id].node }

// disk returns a node's disk. kill and crash replace it.
func (c *testCluster) disk(id int32) *vfstest.Mem { return c.machines[id].disk }

// addr returns the address of a node's client listener.
func (c *testCluster) addr(id int32) string { return c.machines[id].addr }

// addrs returns the client addresses of the running nodes.
func (c *testCluster) addrs() (addrs []string) {
	for _, id := range c.running() {
		addrs = append(addrs, c.addr(id))
	}
	return addrs
}

// running returns the ids of the running nodes in order.
func (c *testCluster) running() []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.machines)), func(id int32) bool { return c.node(id) == nil })
}

func (c *testCluster) client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	backoff := kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond })
	return client(c.t, "", append([]kgo.Opt{kgo.SeedBrokers(c.addrs()...), backoff, kgo.RequestRetries(400)}, opts...)...)
}

func (c *testCluster) admin() *kadm.Client { return kadm.NewClient(c.client()) }

// image returns the newest metadata that a running node has.
func (c *testCluster) image() *meta.Image {
	newest := meta.NewImage()
	for _, id := range c.running() {
		if im := c.node(id).meta.Image(); im.Index() > newest.Index() {
			newest = im
		}
	}
	return newest
}

// leader waits until a running node leads the partition, and returns it.
func (c *testCluster) leader(topic string, partition int32) (id int32) {
	c.t.Helper()
	c.await(fmt.Sprintf("a leader of %s/%d", topic, partition), func() bool {
		if t := c.image().TopicByName(topic); t != nil {
			id = t.Partitions[partition].Leader
		}
		return slices.Contains(c.running(), id)
	})
	return id
}

// controller waits until a running node leads the quorum, and returns that of the latest term.
func (c *testCluster) controller() (controller int32) {
	c.t.Helper()
	c.await("a controller", func() bool {
		var term uint64
		for _, id := range c.running() {
			if q := c.node(id).meta.Quorum(); q.LeaderNode == id && q.Term > term {
				controller, term = id, q.Term
			}
		}
		return controller != 0
	})
	return controller
}

// awaitFormed waits until the cluster survives as many failures as its size allows.
func (c *testCluster) awaitFormed() {
	c.t.Helper()
	size := len(c.running())
	voters := min(5, size-1+size%2)
	c.awaitOnAll(fmt.Sprint(voters, " voters"), func(n *Node) bool { return len(n.meta.Quorum().Voters) == voters })
	c.awaitPartitions("replicas of the internal topics", func(t *meta.Topic, p *meta.Partition) bool {
		return !t.Internal || len(p.Replicas) >= min(3, size) && p.Target == nil
	})
	c.awaitInSync()
}

// awaitInSync waits until every running node sees that the running nodes are unfenced, and that
// their replicas, and no others, are in sync.
func (c *testCluster) awaitInSync() {
	c.t.Helper()
	running := c.running()
	c.awaitOnAll("unfenced brokers", func(n *Node) bool {
		return !slices.ContainsFunc(running, func(id int32) bool {
			b := n.meta.Image().Broker(id)
			return b == nil || b.Fenced || b.Epoch != c.node(id).replicas.Broker().Epoch || len(b.Listeners) == 0
		})
	})
	c.awaitPartitions("in-sync replicas", func(_ *meta.Topic, p *meta.Partition) bool {
		return !slices.ContainsFunc(p.Replicas, func(r meta.Replica) bool {
			return slices.Contains(running, r.NodeID) != slices.Contains(p.ISR, r.NodeID)
		})
	})
}

func (c *testCluster) awaitPartitions(what string, ok func(*meta.Topic, *meta.Partition) bool) {
	c.t.Helper()
	c.awaitOnAll(what, func(n *Node) bool {
		for t := range n.meta.Image().Topics() {
			if slices.ContainsFunc(t.Partitions, func(p *meta.Partition) bool { return !ok(t, p) }) {
				return false
			}
		}
		return true
	})
}

func (c *testCluster) awaitOnAll(what string, ok func(*Node) bool) {
	c.t.Helper()
	c.await(what, func() bool {
		return !slices.ContainsFunc(c.running(), func(id int32) bool { return !ok(c.node(id)) })
	})
}

// awaitLog waits until a node has logged text.
func (c *testCluster) awaitLog(id int32, text string) {
	c.t.Helper()
	c.await(fmt.Sprintf("node %d to log %q", id, text), func() bool { return c.machines[id].log.contains(text) })
}

// await polls a condition, and ends the test if it does not come true.
func (c *testCluster) await(what string, ok func() bool) {
	c.t.Helper()
	testwait.Until(c.t, what, ok)
}

// machineLog keeps a node's log and copies it to the test's.
type machineLog struct {
	t    testing.TB
	node int32
	mu   sync.Mutex
	text strings.Builder
}

func (l *machineLog) Write(p []byte) (int, error) {
	fmt.Fprintf(l.t.Output(), "[%d] %s", l.node, p)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *machineLog) contains(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}
