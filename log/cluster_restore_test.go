package log

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/raftlog"
	"github.com/millrace/millrace/log/internal/replica"
)

// Node 2 was set back to a snapshot while the cluster was down. The others had forgotten what they
// had seen of it, so it was elected, and they gave up 3000 acknowledged records.
func TestRestoredNodeIsRefusedAfterAllHaveRestarted(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t)
	p := newCopies(c, "a", []int32{2, 3, 1})
	p.commit("old", 10)
	snapshot := c.disk(2).KillClone()
	p.commit("new", 10)
	for _, name := range []string{"b", "c", "d"} { // each change carries stamps, and stores those before
		newCopies(c, name, []int32{2, 3, 1}).commit("x", 10)
	}
	c.awaitOnAll("a stored stamp of node 2", func(n *Node) bool { return n.meta.Image().TopicByName("d") != nil })
	c.stop(1)
	c.stop(3)
	c.kill(2)

	c.machines[2].disk = snapshot
	started := make(chan error, 1)
	go func() { started <- c.machines[1].start(within(t)) }()
	refusesToStart(t, c.machines[2], "kept running after it was taken")
	c.start(3)
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	c.await("both records", func() bool { return p.led().HighWatermark() == 2 })
}

// setBack gives a stopped node the log and the high watermarks of an earlier moment, but leaves
// its metadata, so that nothing exposes it.
func (p copies) setBack(node int32, batches []byte) {
	p.t.Helper()
	p.leaveOnly(node, batches)
	if err := p.disk(node).RemoveAll("data/high-watermarks"); err != nil {
		p.t.Fatal(err)
	}
}

func TestFollowerKeepsWhatItsLeaderLacks(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t)
	// Node 2 will lead each with one record of two. It writes to the last two before node 3 returns.
	idle, written := newCopies(c, "idle", []int32{2, 3}), newCopies(c, "written", []int32{2, 3})
	forked := newCopies(c, "forked", []int32{2, 3}, "min.insync.replicas=1")
	topics := []copies{idle, written, forked}
	var old [][]byte
	for _, p := range topics {
		p.commit("old", 10)
		old = append(old, p.content(2))
		p.commit("new", 10)
		c.await("the follower's high watermark", func() bool { return p.log(3).Replica().HighWatermark() == 2 })
	}
	c.stop(3)
	c.stop(2)
	for i, p := range topics {
		p.setBack(2, old[i])
	}
	c.start(2)
	written.expect(written.begin(replica.AcksLeader, "uncommitted", 20), nil)
	forked.commit("in its place", 20)
	c.start(3)

	for _, p := range []copies{idle, written} {
		c.await("node 3 to lead", func() bool { return p.state().Leader == 3 })
	}

	// Each has committed a record that the other lacks, so the operator has to choose.
	c.awaitPartitions("the partition to stop", func(t *meta.Topic, p *meta.Partition) bool { return t.Name != "forked" || p.Leader == -1 })
	c.awaitLog(3, "a leader lacks committed records")
	if end := forked.log(3).LogEnd(); end != 2 {
		t.Errorf("node 3 has %d records", end)
	}
	req := &kmsg.ElectLeadersRequest{ElectionType: 1, TimeoutMillis: 60_000}
	mustSettle(c, func() int16 { return ask[*kmsg.ElectLeadersResponse](dial(t, c.addr(2)), 2, req).ErrorCode })
	for _, p := range topics {
		p.checkEqual(2)
	}
	if names, _ := c.disk(3).List("data/quarantine"); len(names) > 0 {
		t.Errorf("node 3 has set aside %v", names)
	}
}

// An unclean election among all nodes would take the log that node 2 has written last.
func TestRecoveryKeepsWhatTheLeaderLacked(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t)
	p := newCopies(c, "a", []int32{2, 3}, "min.insync.replicas=1")
	p.commit("old", 10)
	old := p.content(2)
	p.commit("new", 10)
	c.await("the follower's high watermark", func() bool { return p.log(3).Replica().HighWatermark() == 2 })
	kept := p.content(3)
	c.stop(3)
	c.stop(2)
	p.setBack(2, old)
	c.start(2)
	p.commit("in its place", 20)
	c.start(3)
	c.awaitPartitions("the partition to stop", func(t *meta.Topic, p *meta.Partition) bool { return t.Name != "a" || p.Leader == -1 })
	c.awaitLog(3, "millrace cluster recover")

	c.kill(3)
	c.crash(1, 2)
	if _, err := recoverQuorum(c.machines[3].opts.DataDir, raftlog.RecoverOptions{FS: c.disk(3)}); err != nil {
		t.Fatal(err)
	}
	c.start(3)
	req := &kmsg.ElectLeadersRequest{ElectionType: 1, TimeoutMillis: 60_000}
	mustSettle(c, func() int16 { return ask[*kmsg.ElectLeadersResponse](dial(t, c.addr(3)), 2, req).ErrorCode })
	c.await("both records", func() bool { return p.led().HighWatermark() == 2 })
	if !bytes.Equal(p.content(3), kept) {
		t.Error("node 3 has other records than before")
	}
}
