package log

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta"
)

// seededCluster is a testCluster whose machines have one configuration. Their ids come from the
// cluster, so machines has only those that have started.
type seededCluster struct {
	*testCluster
	seeds  []string // sorted
	secret string
}

func newSeededCluster(t *testing.T, change ...func(*Options)) *seededCluster {
	t.Parallel()
	seeds := []string{unusedAddress(t), unusedAddress(t), unusedAddress(t)}
	slices.Sort(seeds)
	return &seededCluster{newCluster(t, 0, change...), seeds, secretFile(t, strings.Repeat("a", 32)+"\n")}
}

func secretFile(t *testing.T, text string) string {
	name := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

func (c *seededCluster) configure(o *Options) {
	o.Cluster.Seeds, o.Cluster.SecretFile = c.seeds, c.secret
}

// machine returns an empty machine at an address.
func (c *seededCluster) machine(address string) *machine {
	return c.newUninvited(c.configure, func(o *Options) { o.NodeID, o.Cluster.Listen, o.Cluster.dial = 0, address, nil })
}

// starting is a machine whose Open may not have returned.
type starting struct {
	*machine
	cancel context.CancelFunc
	done   chan error
	mu     sync.Mutex
	reason string
}

func (c *seededCluster) begin(m *machine) *starting {
	ctx, cancel := context.WithCancel(within(c.t))
	s := &starting{machine: m, cancel: cancel, done: make(chan error, 1)}
	m.opts.Cluster.Waiting = func(reason string) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.reason = reason
	}
	var running sync.WaitGroup
	running.Go(func() { s.done <- m.start(ctx) })
	c.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	return s
}

// awaitReason waits until a start is held up for a reason.
func (c *seededCluster) awaitReason(s *starting, text string) {
	c.t.Helper()
	c.await("a node to wait because "+text, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if len(s.done) > 0 {
			c.t.Fatalf("the start has ended with %v, after %q", <-s.done, s.reason)
		}
		return strings.Contains(s.reason, text)
	})
}

// finish waits for the starts, and counts their machines.
func (c *seededCluster) finish(all ...*starting) {
	c.t.Helper()
	for _, s := range all {
		if err := <-s.done; err != nil {
			c.t.Fatal(err)
		}
		c.machines[s.node.NodeID()] = s.machine
	}
}

func (c *seededCluster) form() {
	c.t.Helper()
	c.finish(c.begin(c.machine(c.seeds[0])), c.begin(c.machine(c.seeds[1])), c.begin(c.machine(c.seeds[2])))
	c.awaitFormed()
}

func TestSeedsFormAClusterInAnyOrder(t *testing.T) {
	testseed.Slow(t)
	c := newSeededCluster(t)
	var all []*starting
	for _, i := range c.rng.Perm(3) {
		for _, s := range all {
			c.awaitReason(s, "once all 3 seeds have answered")
			if names, err := s.disk.List("data"); err == nil {
				t.Errorf("a waiting node has written %v", names)
			}
		}
		all = append(all, c.begin(c.machine(c.seeds[i])))
	}
	c.finish(all[0])
	if n := meta.ReplicationFactor(all[0].node.meta.Image(), meta.DefaultReplicas); n != 3 {
		t.Errorf("the first client's topics would get %d replicas", n)
	}
	c.finish(all[1:]...)
	c.awaitFormed()
	c.finish(c.begin(c.machine(unusedAddress(t)))) // not a seed
	id := c.node(1).ClusterID()

	c.killAll()
	c.start(1, 2, 3, 4)
	for _, n := range c.running() {
		if c.node(n).ClusterID() != id || c.memberCount() != 4 {
			t.Errorf("node %d is in cluster %s of %d nodes, want %s", n, c.node(n).ClusterID(), c.memberCount(), id)
		}
	}
}

// A first node with an empty disk served as a second cluster if the others started later.
func TestWipedSeedReplacesItself(t *testing.T) {
	testseed.Long(t)
	c := newSeededCluster(t, shortSessions)
	c.form()
	p := newCopies(c.testCluster, "a", []int32{1, 2, 3})
	p.commit("kept", 10)
	newCopies(c.testCluster, "alone", []int32{2}).commit("only on node 2", 10)
	c.killAll()

	wiped := c.begin(c.machine(c.seeds[0]))
	c.awaitReason(wiped, "once all 3 seeds have answered")
	second := c.begin(c.machines[2])
	c.awaitReason(wiped, "waits for a majority")
	c.finish(c.begin(c.machines[3]), second, wiped)
	c.await("node 4 to be ready", func() bool { return c.node(4).Ready() == nil })
	if !c.image().Retired(1) || !p.state().Complete(4) {
		t.Errorf("node 4 is ready before it has taken the place of node 1: %+v", p.state())
	}
	c.awaitFormed()
	p.checkEqual(1)

	// The disk of node 2 may only have failed to mount, and no other node has its records.
	address := c.node(2).NodeAddress()
	c.kill(2)
	c.finish(c.begin(c.machine(address)))
	c.awaitLog(5, "only complete replica of alone/0")
	if c.image().Retired(2) {
		t.Error("node 2 was retired")
	}
	c.awaitReady()
}

func TestSeedsThatDisagreeFormNothing(t *testing.T) {
	c := newSeededCluster(t)
	first, second := c.begin(c.machine(c.seeds[0])), c.begin(c.machine(c.seeds[1]))
	for reason, change := range map[string]func(*ClusterOptions){
		"another secret":       func(o *ClusterOptions) { o.SecretFile = secretFile(t, strings.Repeat("b", 32)) },
		"has other seeds":      func(o *ClusterOptions) { o.Seeds = o.Seeds[1:] },
		"no node with --seeds": func(o *ClusterOptions) { o.Seeds, o.SecretFile = nil, "" },
	} {
		m := c.machine(c.seeds[2])
		change(&m.opts.Cluster)
		third := c.begin(m)
		c.awaitReason(first, reason)
		c.awaitReason(second, reason)
		if third.cancel(); <-third.done == nil {
			_ = m.close(canceled())
		}
	}
}

func TestSeedsRefuseBadInput(t *testing.T) {
	c := newSeededCluster(t)
	for want, change := range map[string]func(*ClusterOptions){
		"a single seed":       func(o *ClusterOptions) { o.Seeds = []string{c.seeds[0], c.seeds[0]} },
		`the seed "a"`:        func(o *ClusterOptions) { o.Seeds = []string{"a", "b:1"} },
		`"0.0.0.0:1"`:         func(o *ClusterOptions) { o.Seeds = []string{"0.0.0.0:1", "b:1"} },
		"needs --seeds":       func(o *ClusterOptions) { o.Seeds = nil },
		"needs --node-listen": func(o *ClusterOptions) { o.SecretFile = "" },
		"must hold 32":        func(o *ClusterOptions) { o.SecretFile = secretFile(t, "password") },
		"--node-secret-file:": func(o *ClusterOptions) { o.SecretFile += ".missing" },
	} {
		m := c.machine(c.seeds[0])
		change(&m.opts.Cluster)
		refusesToStart(t, m, want)
	}
}

// A node with data becomes the first member wherever it stands in the list, but never a rival.
func TestLoneNodeGetsSeeds(t *testing.T) {
	c := newSeededCluster(t)
	withData := func(address string) (*machine, string) {
		m := c.machine(address)
		lone := openNode(t, m.disk)
		defer closeNode(t, lone)
		return m, lone.ClusterID()
	}
	last, id := withData(c.seeds[2])
	c.finish(c.begin(c.machine(c.seeds[0])), c.begin(c.machine(c.seeds[1])), c.begin(last))
	if got := c.node(3).ClusterID(); got != id {
		t.Errorf("the cluster is %s, the lone node was %s", got, id)
	}
	c.kill(1)
	rival, _ := withData(c.seeds[2])
	if err := refusesToStart(t, rival, "has data of its own"); !errors.Is(err, ErrNotMember) {
		t.Error(err)
	}
}

func TestInvitedClusterGetsSeeds(t *testing.T) {
	testseed.Long(t)
	c := newSeededCluster(t, shortSessions)
	for _, address := range c.seeds {
		c.add(func(o *Options) { o.Cluster.Listen = address })
	}
	c.awaitFormed()
	c.stop(2)
	c.configure(&c.machines[2].opts)
	c.start(2)
	c.kill(3)
	m := c.machine(c.seeds[2])
	m.opts.Cluster.Join = c.machines[3].opts.Cluster.Join // used long ago
	c.finish(c.begin(m))
	c.await("node 3 to be replaced", func() bool { return c.image().Retired(3) })
}
