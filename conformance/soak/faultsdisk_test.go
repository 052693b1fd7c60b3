package soak

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/conformance/cluster"
)

func powerCutOne(tr *trial) {
	n := tr.Controller()
	tr.fault("cut the power of the controller, %v", n)
	tr.PowerCut(n)
	tr.awaitWithout(n)
	n.Start()
}

// powerCutSteered forces the next majority to consist of a node that lost power and one that is behind
// (NATS 7567). Whatever the first has forgotten, only the paused third node still has.
func powerCutSteered(tr *trial) {
	victim := tr.Controller()
	behind, witness := tr.Others(victim)[0], tr.Others(victim)[1]
	tr.fault("pause %v", behind)
	behind.Pause()
	tr.awaitWithoutPaused(behind)
	tr.fault("cut the power of %v, pause %v, resume %v", victim, witness, behind)
	witness.Pause()
	tr.PowerCut(victim)
	victim.Start()
	behind.Resume()
	if tr.h.Sync == "always" {
		tr.awaitWithoutPaused(witness)
	} else { // the partitions must wait for the witness
		tr.Await("the paused node to be fenced", func() error {
			return tr.View().All(func(p cluster.Partition) bool { return p.Leader != witness.ID() })
		})
		time.Sleep(3 * time.Second)
	}
	witness.Resume()
}

// powerCutAll loses whatever was acknowledged before it was synced (NATS 7564).
func powerCutAll(tr *trial) {
	for range 2 {
		tr.fault("cut the power of all nodes, and start them")
		tr.PowerCut(tr.Nodes()...)
		for _, n := range tr.Nodes() {
			n.Start()
		}
		tr.awaitRecovery()
	}
}

func slowDisk(tr *trial) {
	n := tr.Controller()
	tr.fault("delay each sync of the controller, %v, by 200 ms", n)
	restore := n.DelaySyncs(200 * time.Millisecond)
	time.Sleep(8 * time.Second)
	tr.awaitProgress()
	restore()
}

// stuckDisk leaves a node that answers on the network but completes no write (etcd 13527).
func stuckDisk(tr *trial, n *cluster.Node) {
	tr.fault("stall the syncs of %v", n)
	restore := n.DelaySyncs(10 * time.Minute)
	tr.awaitWithout(n)
	restore()
}

// fullDisk expects the node to stay up, leave the ISR and return by itself.
func fullDisk(tr *trial, n *cluster.Node) {
	tr.fault("fill the disk of %v", n)
	free := n.FillDisk()
	tr.awaitWithout(n)
	free()
}

// wipedDisk restarts a node with its old command line and no data (etcd 10254). With an invitation it
// must be refused. With seeds it must replace itself, even if it is the first node.
func wipedDisk(tr *trial) {
	first, joined := tr.Nodes()[0], tr.Nodes()[1]
	tr.fault("kill and wipe %v", joined)
	joined.Kill()
	joined.Wipe()
	tr.expectRefusal(joined, "invitation")
	tr.replace(joined)

	tr.AddSeeds()
	tr.fault("restart %v with seeds", joined)
	joined.Stop()
	joined.Start()
	tr.awaitRecovery()

	tr.fault("kill and wipe %v", first)
	old := first.ID()
	first.Kill()
	first.Wipe()
	first.JoinSeeds()
	tr.awaitRetired(old)
}

// oldCopy restores a backup, with which the node has forgotten votes and records (etcd 13509).
func oldCopy(tr *trial) {
	n, backup := tr.Controller(), tr.t.TempDir()
	tr.fault("stop %v for a backup", n)
	n.Stop()
	tr.must(os.CopyFS(backup, os.DirFS(n.Dir())))
	n.Start()
	tr.awaitRecovery()
	tr.fault("kill %v and restore the backup", n)
	n.Kill()
	n.Wipe()
	tr.must(os.CopyFS(n.Dir(), os.DirFS(backup)))
	for range 2 { // a supervisor tries again
		tr.expectRefusal(n, "old(er)? copy")
	}
	tr.replace(n)
}

// damagedMetadata flips a bit in a topic's name in the metadata log of one node (NATS 7556).
func damagedMetadata(tr *trial) {
	n := tr.Controller()
	tr.fault("kill %v and damage its metadata", n)
	n.Kill()
	for _, file := range tr.glob(n.Dir(), "metadata", "*.log") {
		b, err := os.ReadFile(file)
		tr.must(err)
		tr.must(os.WriteFile(file, bytes.Replace(b, []byte("exact"), []byte("dxact"), 1), 0o600))
	}
	tr.expectRefusal(n, "damaged")
	tr.replace(n)
}

// damagedPartition removes one replica and truncates another. The node must copy both again by itself.
func damagedPartition(tr *trial) {
	n := tr.Leader("in", 0)
	tr.fault("stop %v and damage two of its replicas", n)
	n.Stop()
	removed, _ := tr.View().Newest("in", 0)
	tr.must(os.RemoveAll(n.PartitionDir(removed)))
	truncated, _ := tr.View().Newest("in", 1)
	tr.must(os.Truncate(tr.glob(n.PartitionDir(truncated), "*.log")[0], 30))
	n.Start()
}

// expectRefusal starts a node that must exit with a matching explanation and keep its partitions.
func (tr *trial) expectRefusal(n *cluster.Node, pattern string) {
	tr.t.Helper()
	before := tr.glob(n.Dir(), "topics", "*", "*", "*.log")
	n.Start()
	status, out := n.Wait()
	if status == 0 || !regexp.MustCompile(pattern).MatchString(out) || strings.Contains(out, "goroutine ") {
		tr.t.Fatalf("%v ended with status %d, want a refusal that matches %q:\n%s", n, status, pattern, out)
	}
	out = strings.TrimSpace(out)
	tr.t.Log(out[strings.LastIndexByte(out, '\n')+1:])
	for _, segment := range before {
		if _, err := os.Stat(segment); err != nil {
			tr.t.Errorf("the refused node has deleted data: %v", err)
		}
	}
}

// replace does what a refusal advises: it wipes a stopped node, joins it again and retires its old id.
func (tr *trial) replace(n *cluster.Node) {
	tr.t.Helper()
	tr.awaitWithout(n)
	tr.rejoin(n)
}

// rejoin wipes a stopped node, joins it under a new id and retires the old one.
func (tr *trial) rejoin(n *cluster.Node) {
	tr.t.Helper()
	tr.fault("replace %v", n)
	old := n.ID()
	n.Wipe()
	n.Join()
	n.Run("cluster", "retire", strconv.Itoa(int(old)), "--dead", "--yes")
	tr.awaitRetired(old)
}

func (tr *trial) glob(elements ...string) []string {
	files, err := filepath.Glob(filepath.Join(elements...))
	tr.must(err)
	return files
}
