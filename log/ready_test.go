package log

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta"
)

// throttle sets the bytes per second at which replicas catch up.
func (c *testCluster) throttle(rate string) {
	c.t.Helper()
	if _, err := c.admin().AlterBrokerConfigs(within(c.t), []kadm.AlterConfig{{Name: meta.FollowerThrottle, Value: &rate}}); err != nil {
		c.t.Fatal(err)
	}
}

// awaitObstacle waits until a node's only obstacle to readiness contains text.
func (c *testCluster) awaitObstacle(id int32, text string) {
	c.t.Helper()
	c.await("the obstacle "+text, func() bool {
		err := c.node(id).Ready()
		if err == nil {
			c.t.Fatalf("node %d is ready", id)
		}
		return strings.Contains(err.Error(), text) && !strings.Contains(err.Error(), "\n")
	})
}

func (c *testCluster) awaitReady() {
	c.t.Helper()
	c.awaitOnAll("readiness", func(n *Node) bool { return n.Ready() == nil })
}

// A rolling restart by /readyz stopped acks=all: a node was ready while it still caught up, and
// the next one left at once although only one replica then remained in sync.
func TestRollingRestartByReadiness(t *testing.T) {
	c := newCopyingCluster(t)
	three, two := newCopies(c, "three", []int32{2, 1, 3}), newCopies(c, "two", []int32{2, 3}, "min.insync.replicas=1")
	c.throttle("1")
	c.stop(3)
	for range 10 {
		three.commit("backlog", 2000)
		two.commit("backlog", 2000)
	}
	c.start(3)
	c.awaitObstacle(3, "replicas have yet to catch up")

	stopping, stopped := c.node(2), make(chan error, 1)
	go func() { stopped <- stopping.Close(within(t)) }()
	c.awaitLog(2, "delaying the shutdown")
	three.commit("while it waits", 1)
	c.throttle("50000")
	producer := c.client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	c.await("node 3 to catch up with writes above the copy rate", func() bool {
		if three.state().Complete(3) {
			return true
		}
		produce(t, producer, "three", strings.Repeat("x", 20000))
		return false
	})
	if err := <-stopped; err != nil || c.machines[2].log.contains("stopping although") {
		t.Fatalf("node 2 has not waited for node 3: %v", err)
	}
	c.stop(2)
	c.awaitReady()
	three.commit("after", 1)
	two.commit("after", 1)
}

func TestReadinessDoesNotWaitForWhatCannotCome(t *testing.T) {
	testseed.Slow(t)
	c := newCopyingCluster(t, shortLag)
	orphan, busy := newCopies(c, "orphan", []int32{3, 2}, "min.insync.replicas=1"), newCopies(c, "busy", []int32{1, 2, 3})
	c.stop(2)
	orphan.commit("only node 3 has this", 1)
	c.stop(1, 3)
	c.start(1, 2)
	c.awaitReady()
	if leader := orphan.state().Leader; leader == 2 {
		t.Errorf("node %d leads without the last record", leader)
	}

	c.start(3)
	c.awaitInSync()
	c.awaitReady()
	follower := busy.state().Leader%3 + 1
	busy.fill(follower)
	busy.commit("too much", 1)
	c.await("a ready node that lags", func() bool { return !busy.state().Complete(follower) && c.node(follower).Ready() == nil })
}

func TestWhichCopiesAreAwaited(t *testing.T) {
	im, err := meta.NewImage().Apply(1, []meta.Record{&meta.Broker{NodeID: 1}, &meta.Broker{NodeID: 2}, &meta.Broker{NodeID: 3},
		&meta.Broker{NodeID: 4, Fenced: true}, &meta.Broker{NodeID: 5, Impaired: true}, &meta.Broker{NodeID: 6, Impaired: true}})
	if err != nil {
		t.Fatal(err)
	}
	type ids = []int32
	for name, c := range map[string]struct {
		node                  int32
		replicas, isr, target ids
		want                  bool
	}{
		"behind":                  {3, ids{1, 2, 3}, ids{1, 2}, nil, true},
		"in sync":                 {3, ids{1, 2, 3}, ids{1, 3}, nil, false},
		"not a replica":           {3, ids{1, 2}, ids{1}, nil, false},
		"no leader":               {3, ids{4, 3}, nil, nil, false},
		"moves here":              {3, ids{1, 2, 3}, ids{1, 2}, ids{1, 3}, false},
		"replaces a dead replica": {3, ids{1, 2, 9}, ids{1, 2}, ids{1, 2, 3}, true},
		"queued for a dead node":  {3, ids{1}, ids{1}, ids{1, 3, 4}, false},
		"leaves, but is needed":   {3, ids{1, 3, 2}, ids{1}, ids{1, 2}, true},
		"its own disk is full":    {5, ids{1, 5}, ids{1}, nil, true},
		"all disks are full":      {5, ids{6, 5}, ids{6}, nil, false},
	} {
		p := &meta.Partition{Leader: -1, ISR: c.isr, Target: c.target}
		for _, id := range c.replicas {
			p.Replicas = append(p.Replicas, meta.Replica{NodeID: id})
		}
		if len(c.isr) > 0 {
			p.Leader = c.isr[0]
		}
		if got := awaitsCopy(im, p, c.node); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
