//go:build unix

package workers

import (
	"flag"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/rig"
)

var fromFlag = flag.String("workers.from", "", "the program of an earlier release, from which TestRollingUpgrade begins")

// Nodes and workers of a release are replaced in turns, under input from a tiered topic. The old workers run the
// pipeline until the last of them has gone. One that returns afterwards must stop.
func TestRollingUpgrade(t *testing.T) {
	if *fromFlag == "" {
		t.Skip("needs -workers.from")
	}
	t.Run("one shard", func(t *testing.T) { upgrade(t, 1, sigterm) })
	t.Run("three shards", func(t *testing.T) { upgrade(t, 3, sigterm) })
	t.Run("three shards, whose last old workers are killed", func(t *testing.T) { upgrade(t, 3, kill) })
}

// upgrade ends the last two old workers with a fault.
func upgrade(t *testing.T, shards int, last fault) {
	c := cluster.Start(t, cluster.Options{Program: *fromFlag,
		Flags: []string{"--no-auto-create", "--registry-listen", "none", "--tier", t.TempDir(), "--config", "log.retention.check.interval.ms=1000"}})
	tr, nodes := startTrial(t, c.Network, machinesOf(c), c.Brokers()), c.Nodes()
	nodes[0].Run("config", "set", "topic/readings", "remote.storage.enable=true", "local.retention.ms=1")
	today := tr.program
	tr.program, tr.file.workers = *fromFlag, shards
	tr.step("start one worker", func() { tr.launch(tr.workers[0], tr.file) })
	tr.grow()
	tr.program = today
	upgradeNodes := func(nodes []*cluster.Node) {
		for _, n := range nodes {
			tr.step("upgrade a node", func() {
				n.Stop()
				n.Program = today
				n.Start()
				c.Others(n)[0].Run("cluster", "wait")
			}, n.Machine)
		}
	}

	first, rest := tr.workers[:2], tr.workers[2:]
	for _, m := range first {
		tr.step("upgrade a worker, which then stands by", func() {
			m.Stop()
			tr.launch(m, tr.file)
		}, m)
	}
	upgradeNodes(nodes[:2])
	tr.awaitGroup(rest...)
	tr.step(last.name+" the last old workers", func() {
		for _, m := range rest {
			last.begin(m)
		}
	}, rest...)
	tr.awaitGroup(first...)
	tr.step("an old worker returns", func() {
		rest[0].Relaunch()
		if status, output := rest[0].Wait(); status == 0 || !strings.Contains(output, "needs a newer release") {
			t.Errorf("it ends with status %d:\n%s", status, output)
		}
	}, rest[0])
	for _, m := range rest {
		tr.launch(m, tr.file)
	}
	tr.awaitGroup(tr.workers...)
	upgradeNodes(nodes[2:])
	tr.step("finalize, and back up", func() {
		nodes[0].Run("cluster", "finalize", "--yes")
		rig.BackUp(t, nodes[0].Addr)
	})
	if shards > 1 { // otherwise no layout shows the version
		tr.upgrades++
		tr.update()
	}
	tr.finish()
	c.StopAndCompare()
}
