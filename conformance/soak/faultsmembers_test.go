package soak

import (
	"fmt"
	"os"
	"slices"

	"github.com/millrace/millrace/conformance/cluster"
)

// awaitRetired waits until three other nodes have every partition and the votes.
func (tr *trial) awaitRetired(id int32) {
	tr.t.Helper()
	tr.Await(fmt.Sprintf("the replicas of node %d to move", id), func() error {
		return tr.View().All(func(p cluster.Partition) bool {
			return len(p.Replicas) == 3 && len(p.ISR) == 3 && !slices.Contains(p.Replicas, id)
		})
	})
	tr.AwaitVoters(3)
}

// retireDuringCut removes a controller that keeps running and does not know it (NATS 7545).
func retireDuringCut(tr *trial) {
	spare := tr.Join()
	n := tr.Controller()
	tr.fault("cut off the controller, %v", n)
	tr.Isolate(n)
	tr.awaitWithout(n)
	tr.fault("retire it")
	spare.Run("cluster", "retire", fmt.Sprint(n.ID()), "--dead", "--yes")
	tr.Heal()
	n.Wait()
	tr.expectRefusal(n, "retired")
	tr.awaitRetired(n.ID())
}

// growAndShrink adds a node, rebalances and retires the controller.
func growAndShrink(tr *trial) {
	tr.fault("join a node and rebalance")
	added := tr.Join()
	added.Run("cluster", "rebalance", "--yes")
	if tr.View().All(func(p cluster.Partition) bool { return p.Topic != "wide" || !slices.Contains(p.ISR, added.ID()) }) == nil {
		tr.t.Fatalf("the rebalance gave %v nothing of the largest topic", added)
	}
	tr.Await("exactly the replicas to have directories", func() error {
		return tr.View().All(func(p cluster.Partition) bool {
			return p.Topic != "wide" || !slices.ContainsFunc(tr.Nodes(), func(n *cluster.Node) bool {
				_, err := os.Stat(n.PartitionDir(p))
				return (err == nil) != slices.Contains(p.Replicas, n.ID())
			})
		})
	})
	tr.awaitRecovery()

	n := tr.Controller()
	tr.fault("retire the controller, %v", n)
	tr.Others(n)[0].Run("cluster", "retire", fmt.Sprint(n.ID()), "--yes")
	if status, _ := n.Wait(); status != 0 {
		tr.t.Errorf("the retired node ended with status %d", status)
	}
	tr.expectRefusal(n, "retired")
	tr.awaitRetired(n.ID())
}

// rollingUpgrade replaces the program node by node with one that supports a further feature level. The way
// back is open until that level is finalized.
func rollingUpgrade(tr *trial, next string) {
	const nextLevel = "5"
	first, last := tr.Nodes()[0], tr.Nodes()[2]
	current := first.Program
	restart := func(what string, n *cluster.Node, program string) {
		tr.fault("%s %v", what, n)
		n.Stop()
		n.Program = program
		n.Start()
		tr.Others(n)[0].Run("cluster", "wait")
	}
	for _, n := range tr.Nodes() {
		restart("upgrade", n, next)
	}
	tr.awaitProgress()
	restart("downgrade", last, current)
	if out, err := first.Try("cluster", "finalize", nextLevel); err == nil {
		tr.t.Fatalf("finalized a level that %v does not support: %s", last, out)
	}
	tr.awaitProgress()
	restart("upgrade", last, next)
	tr.fault("finalize")
	last.Run("cluster", "finalize", nextLevel)
	tr.awaitProgress()
	last.Stop()
	last.Program = current
	tr.expectRefusal(last, "finalized at millrace.version "+nextLevel)
	last.Program = next
	last.Start()
}
