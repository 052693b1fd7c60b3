//go:build unix

package workers

import (
	"flag"
	"fmt"
	"testing"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/rig"
)

var fromFlag = flag.String("workers.from", "", "the program of an earlier release, from which TestRollingUpgrade begins")

// Nodes and workers of a release are replaced in turns, under input from a tiered topic. Halfway, the new workers are
// killed, so that the old ones continue from their commits.
func TestRollingUpgrade(t *testing.T) {
	if *fromFlag == "" {
		t.Skip("needs -workers.from")
	}
	for _, shards := range []int{1, 3} {
		t.Run(fmt.Sprint("shards=", shards), func(t *testing.T) { upgrade(t, shards) })
	}
}

func upgrade(t *testing.T, shards int) {
	c := cluster.Start(t, cluster.Options{Program: *fromFlag,
		Flags: []string{"--no-auto-create", "--registry-listen", "none", "--tier", t.TempDir(), "--config", "log.retention.check.interval.ms=1000"}})
	tr, nodes := startTrial(t, c.Network, machinesOf(c), c.Brokers()), c.Nodes()
	nodes[0].Run("config", "set", "topic/readings", "remote.storage.enable=true", "local.retention.ms=1")
	today := tr.program
	tr.program, tr.file.workers = *fromFlag, shards
	tr.step("start one worker", func() { tr.launch(tr.workers[0], tr.file) })
	tr.grow()
	tr.program = today
	replace := func(nodes []*cluster.Node, workers []*cluster.Machine) {
		for _, m := range workers {
			tr.replace(m, "with today's program")
		}
		for _, n := range nodes {
			tr.step("upgrade a node", func() {
				n.Stop()
				n.Program = today
				n.Start()
				c.Others(n)[0].Run("cluster", "wait")
			}, n.Machine)
		}
	}

	replace(nodes[:2], tr.workers[:2])
	tr.runWithout(sigterm, tr.workers[2:])
	tr.runWithout(kill, tr.workers[:2])
	replace(nodes[2:], tr.workers[2:])
	tr.step("finalize, and back up", func() {
		nodes[0].Run("cluster", "finalize", "--yes")
		rig.BackUp(t, nodes[0].Addr)
	})
	if shards > 1 { // otherwise no layout shows the version
		tr.update()
	}
	tr.finish()
	c.StopAndCompare()
}

// runWithout has the other workers commit, and then lets these return.
func (tr *trial) runWithout(f fault, workers []*cluster.Machine) {
	tr.t.Helper()
	tr.step(f.name+" workers", func() {
		for _, m := range workers {
			f.begin(m)
		}
	}, workers...)
	tr.results.awaitTicks(tr.feed.ticks.Load() + 5)
	for _, m := range workers {
		f.end(m)
	}
	tr.awaitGroup(tr.workers...)
}
