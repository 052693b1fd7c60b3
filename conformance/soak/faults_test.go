package soak

import (
	"flag"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/cluster"
	"github.com/millrace/millrace/conformance/install"
)

var (
	faultsFlag = flag.Bool("soak.faults", false, "run TestFaults")
	paceFlag   = flag.Duration("soak.pace", 600*time.Millisecond, "the longest pause between two bursts of a cluster's client")
)

// TestClusterSoak is the short form of TestFaults: two kills, a pause, moves and a cut.
func TestClusterSoak(t *testing.T) {
	if testing.Short() {
		t.Skip("most of a minute")
	}
	tr := startTrial(t, cluster.Options{Isolated: true}, "")
	tr.killAndRestart("the controller", tr.Controller())
	n, state := tr.Leader("exact", 0), tr.shareState()
	tr.move(state, n)
	tr.killAndRestart("a leader and share coordinator", n)
	tr.move(state, n)
	tr.awaitAcknowledgement()
	tr.pauseAndResume("the share coordinator", n)
	tr.move(sharedPartition, n)
	tr.awaitAcknowledgement()
	n = tr.Leader("exact", 0)
	tr.move(sharedPartition, n)
	if err := tr.CanCut(); err != nil {
		t.Run("cut", func(t *testing.T) { t.Skipf("needs namespaces and nft: %v", err) })
	} else {
		tr.isolate("a leader", n)
	}
	tr.finish()
}

// TestFaults gives each fault a new cluster under load. Most recreate a published failure of another system.
func TestFaults(t *testing.T) {
	if !*faultsFlag {
		t.Skip("twenty minutes: run it with -soak.faults")
	}
	for _, f := range []struct {
		name         string
		inject       func(*trial)
		disks, clock bool
		sync         string
	}{
		{name: "kill-leader", inject: killLeaders},
		{name: "kill-rapidly", inject: killRapidly},
		{name: "pause", inject: pauseController},
		{name: "cut-follower", inject: func(tr *trial) { tr.isolate("a follower of the controller", tr.follower()) }},
		{name: "cut-controller", inject: func(tr *trial) { tr.isolate("the controller", tr.Controller()) }},
		{name: "cut-one-way", inject: cutOneWay},
		{name: "cut-one-link", inject: cutOneLink},
		{name: "cut-incoming", inject: cutIncoming},
		{name: "power-one", inject: powerCutOne, disks: true},
		{name: "power-steered", inject: powerCutSteered, disks: true},
		{name: "power-unsynced", inject: powerCutSteered, disks: true, sync: "os"},
		{name: "power-all", inject: powerCutAll, disks: true, sync: "always"},
		{name: "disk-slow", inject: slowDisk},
		{name: "disk-stuck-follower", inject: func(tr *trial) { stuckDisk(tr, tr.follower()) }},
		{name: "disk-stuck-controller", inject: func(tr *trial) { stuckDisk(tr, tr.Controller()) }},
		{name: "disk-full-follower", inject: func(tr *trial) { fullDisk(tr, tr.follower()) }, disks: true},
		{name: "disk-full-controller", inject: func(tr *trial) { fullDisk(tr, tr.Controller()) }, disks: true},
		{name: "clock", inject: wrongClock, clock: true},
		{name: "wiped", inject: wipedDisk},
		{name: "old-copy", inject: oldCopy},
		{name: "damaged-metadata", inject: damagedMetadata},
		{name: "damaged-partition", inject: damagedPartition},
		{name: "missed-tombstone", inject: missedTombstone},
		{name: "recreated-topic", inject: recreatedTopic},
		{name: "late-endtxn", inject: lateEndTxn},
		{name: "coordinator-dies", inject: coordinatorDies},
		{name: "share", inject: strikeShares},
		{name: "retire-during-cut", inject: retireDuringCut},
		{name: "grow-and-shrink", inject: growAndShrink},
		{name: "pipeline-client", inject: pipelineAsClient},
		{name: "pipeline-node", inject: pipelineOnNodes},
	} {
		t.Run(f.name, func(t *testing.T) {
			o := cluster.Options{Isolated: true, Disks: f.disks}
			if f.clock {
				o.Program = cluster.BuildWithClock(t)
			}
			tr := startTrial(t, o, f.sync)
			f.inject(tr)
			tr.finish()
		})
	}
	t.Run("upgrade", func(t *testing.T) {
		// A running trial would starve the compiler. The flag replaces the tag in .ci/env, without which much is compiled again.
		next, err := install.Build(t.TempDir(), "-tags", "nextlevel,arrow_json_stdlib")
		if err != nil {
			t.Fatal(err)
		}
		tr := startTrial(t, cluster.Options{Isolated: true}, "")
		rollingUpgrade(tr, next)
		tr.finish()
	})
}

func (tr *trial) killAndRestart(role string, n *cluster.Node) {
	tr.t.Helper()
	tr.fault("kill %s, %v", role, n)
	n.Kill()
	tr.awaitWithout(n)
	n.Start()
	tr.AwaitInSync()
}

// isolate cuts a node off while its clients keep writing to it (NATS 7545).
func (tr *trial) isolate(role string, n *cluster.Node) {
	tr.t.Helper()
	tr.fault("cut off %s, %v", role, n)
	tr.Isolate(n)
	tr.awaitWithout(n)
	tr.Heal()
}

// killLeaders follows Kafka's replication_test.
func killLeaders(tr *trial) {
	for range 5 {
		tr.killAndRestart("a leader", tr.Leader("exact", 0))
	}
}

// killRapidly kills each new leader without waiting for the last one to catch up. Logs diverge over several
// epochs (KAFKA-6361), and idempotent producers retry at one leader after another (Redpanda 3039).
func killRapidly(tr *trial) {
	tr.fault("kill twelve leaders in quick succession")
	for range 12 {
		n := tr.Leader("exact", 0)
		tr.pause(time.Second)
		n.Kill()
		tr.pause(2500 * time.Millisecond)
		n.Start()
	}
}

// pauseController leaves a node that wakes up believing it leads, with old requests in its sockets.
func pauseController(tr *trial) {
	n := tr.Controller()
	tr.fault("pause the controller, %v", n)
	n.Pause()
	tr.awaitWithoutPaused(n)
	n.Resume()
}

// cutOneWay lets the controller send but not receive (etcd 8129).
func cutOneWay(tr *trial) {
	n := tr.Controller()
	tr.fault("drop packets to the controller, %v", n)
	for _, other := range tr.Others(n) {
		tr.Cut(other, n)
	}
	tr.awaitWithout(n)
	tr.Heal()
}

// cutOneLink separates two nodes that both reach the controller, so only leaders can shrink the ISR.
// Transactions go on through the third node.
func cutOneLink(tr *trial) {
	pair := tr.Others(tr.Controller())
	tr.fault("cut between %v and %v", pair[0], pair[1])
	tr.Cut(pair[0], pair[1])
	tr.Cut(pair[1], pair[0])
	tr.awaitProgress()
	tr.Heal()
}

// cutIncoming leaves a leader whose heartbeats arrive, but which no follower can reach. As in Kafka, its
// partitions need not accept writes until the cut ends.
func cutIncoming(tr *trial) {
	n := tr.follower()
	tr.fault("drop connections to %v for 15 s", n)
	for _, other := range tr.Others(n) {
		tr.CutConnections(other, n)
	}
	time.Sleep(15 * time.Second)
	tr.Heal()
}

// wrongClock sets each node's clock ahead in turn, so that leaders, followers and the controller all see
// every record as expired. The checker finds a leader that deletes them, and the comparison a follower.
func wrongClock(tr *trial) {
	for _, n := range tr.Nodes() {
		tr.fault("set the clock of %v a year ahead", n)
		n.ToggleClock()
		time.Sleep(5 * time.Second) // two retention checks
		tr.awaitProgress()
		n.ToggleClock()
		tr.awaitProgress()
	}
}
