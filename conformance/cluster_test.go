package conformance

import (
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// startCluster starts three nodes on loopback, if the long tests of a cluster were asked for.
func startCluster(t *testing.T, o cluster.Options) *cluster.Cluster {
	t.Helper()
	if os.Getenv("CONFORMANCE_CLUSTER") != "1" && !full() {
		t.Skip("minutes: run it with CONFORMANCE_CLUSTER=1")
	}
	return cluster.Start(t, o)
}

// inBackground runs a subtest while the test injects faults. The test must wait for the channel to close.
func inBackground(t *testing.T, name string, f func(*testing.T)) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		t.Run(name, f)
	}()
	return done
}

// overCluster runs a scenario against three nodes, and kills the controller as soon as the scenario has
// written a record. That node returns only afterwards, for the comparison of replicas.
func overCluster(t *testing.T, scenario func(*testing.T, endpoint)) {
	t.Run("cluster", func(t *testing.T) {
		c := startCluster(t, cluster.Options{})
		victim := c.Controller()
		at := endpoint{broker: c.Others(victim)[0].Addr, nodes: 3}
		done := inBackground(t, "scenario", func(t *testing.T) { scenario(t, at) })
		defer func() { <-done }()
		for !hasRecords(c) {
			select {
			case <-done:
				t.Fatal("the scenario ended before a node was killed")
			case <-time.After(10 * time.Millisecond):
			}
		}
		victim.Kill()
		<-done
		victim.Start()
		c.StopAndCompare()
	})
}

func hasRecords(c *cluster.Cluster) bool {
	for _, p := range c.View(c.Nodes()[1:]...).Partitions {
		if strings.HasPrefix(p.Topic, "__") {
			continue
		}
		if end, err := c.ListOffset(p, cluster.Latest); err == nil && end > 0 {
			return true
		}
	}
	return false
}

// kgo's suite with three replicas, while one node after another is killed and stays away until the others
// have taken over. Each node has a door, as in TestKgoSuiteUnderKill.
func TestKgoSuiteOnCluster(t *testing.T) {
	var doors []string
	c := startCluster(t, cluster.Options{Prepare: func(n *cluster.Node) {
		d := openDoor(t)
		d.leadTo(n.Addr)
		n.Flags = append(n.Flags, "--advertise", d.addr())
		doors = append(doors, d.addr())
	}})
	seed, count := testseed.Get(t), records(10_000)
	t.Logf("%d records per test", count)
	rng := rand.New(rand.NewPCG(seed, 0))
	done := inBackground(t, "suite", func(t *testing.T) {
		runKgoUnderKills(t, strings.Join(doors, ","), count, "KGO_TEST_RF=3")
	})
	defer func() { <-done }()
	for kills := 0; ; kills++ {
		select {
		case <-done:
			t.Logf("killed %d times", kills)
			c.StopAndCompare()
			return
		case <-time.After((minLife + time.Duration(rng.Int64N(int64(maxLife-minLife)))) / 3):
		}
		n := c.Nodes()[kills%3]
		n.Kill()
		c.AwaitFailover(n)
		n.Start()
		c.AwaitInSync()
	}
}
