package log

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/acl"
	"github.com/millrace/millrace/log/internal/replica"
)

// leaveOnly replaces the log of a stopped node, as if it had lost the rest.
func (p copies) leaveOnly(node int32, batches []byte) {
	p.t.Helper()
	disk := p.disk(node)
	if err := errors.Join(disk.RemoveAll(p.dir()+"/checkpoint"), vfs.WriteFile(disk, p.dir()+"/00000000000000000000.log", batches)); err != nil {
		p.t.Fatal(err)
	}
}

func TestUncleanElectionAfterAPowerCutKeepsTheLongestLog(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t, func(o *Options) { o.Sync = SyncOS })
	nodes := []int32{1, 2, 3}
	longestOn, content := map[int32]copies{}, map[int32][]byte{}
	for _, best := range nodes {
		p := newCopies(c, fmt.Sprint("best-on-", best), nodes)
		p.commit("a", 10)
		p.commit("b", 10)
		longestOn[best], content[best] = p, p.content(p.state().Leader)
	}
	c.crash(nodes...)
	for best, p := range longestOn {
		for _, node := range nodes {
			p.leaveOnly(node, content[best][:len(content[best])/2])
		}
		p.leaveOnly(best, content[best])
	}
	c.start(nodes...)
	c.awaitOnAll("unfenced brokers", func(n *Node) bool { return !n.meta.Image().Broker(n.replicas.Broker().NodeID).Fenced })
	req := &kmsg.ElectLeadersRequest{ElectionType: 1, TimeoutMillis: 60_000}
	mustSettle(c, func() int16 { return ask[*kmsg.ElectLeadersResponse](dial(t, c.addr(2)), 2, req).ErrorCode })
	for _, p := range longestOn {
		p.checkEqual(2)
	}
}

func TestLogFoundShortAtStartDoesNotLead(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t)
	shared, only := newCopies(c, "shared", []int32{2, 3}), newCopies(c, "only", []int32{2})
	shared.commit("copied back", 10)
	only.commit("lost", 10)
	c.stop(2)
	if !shared.state().Complete(2) {
		t.Fatalf("node 2 is not eligible to begin with: %+v", shared.state())
	}
	c.kill(3)
	shared.leaveOnly(2, nil)
	only.leaveOnly(2, nil)
	c.start(2)
	if shared.state().Complete(2) {
		t.Errorf("the short log can be elected: %+v", shared.state())
	}
	c.await("the last copy to be out of service", func() bool {
		_, err := c.node(2).replicas.Partition(only.id.TopicID, 0)
		return errors.Is(err, kerr.KafkaStorageError)
	})
	c.awaitLog(2, "accept-loss")
	c.start(3)
	shared.checkEqual(1)

	c.stop(2)
	if err := vfs.WriteFile(c.disk(2), only.dir()+"/accept-loss", nil); err != nil {
		t.Fatal(err)
	}
	c.start(2)
	only.commit("in its place", 10)
	only.checkEqual(1)
}

// A new leader cannot tell how much of its log its predecessor has shown as committed (KIP-207).
func TestNewLeaderWithholdsItsEndOffset(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t, shortLag)
	p := newCopies(c, "a", []int32{2, 3, 1}, "min.insync.replicas=3")
	p.fill(1)
	p.expect(p.begin(replica.AcksLeader, "uncommitted", 10), nil)
	c.await("the copy", func() bool { return p.log(3) != nil && p.log(3).LogEnd() == 1 })
	p.awaitISR(2, 3)
	c.stop(2)
	p.led()
	check := func(version int16, timestamp, offset int64, want error) {
		t.Helper()
		req := &kmsg.ListOffsetsRequest{ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: "a",
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}}
		got := ask[*kmsg.ListOffsetsResponse](dial(t, c.addr(3)), version, req).Topics[0].Partitions[0]
		if err := kerr.ErrorForCode(got.ErrorCode); got.Offset != offset || err != want {
			t.Errorf("version %d, timestamp %d: offset %d, %v; want %d, %v", version, timestamp, got.Offset, err, offset, want)
		}
	}
	const latest, earliest = -1, -2
	check(5, latest, -1, kerr.OffsetNotAvailable)
	check(4, latest, -1, kerr.LeaderNotAvailable)
	check(5, 1000, -1, kerr.OffsetNotAvailable)
	check(5, earliest, 0, nil)
	c.disk(1).Inject(nil)
	c.start(2)
	c.await("the commit", func() bool { return p.led().HighWatermark() == 1 })
	check(5, latest, 1, nil)
	check(5, 1000, 0, nil)
}

// Node 3 copies a compacted log, so its first epoch ends before the gap.
func TestFetchInACompactionGapHasNotDiverged(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t, shortLag, func(o *Options) { o.CompactionInterval = 20 * time.Millisecond })
	p := newCopies(c, "a", []int32{2, 3}, "min.insync.replicas=1", "cleanup.policy=compact", "segment.bytes=1024", "min.cleanable.dirty.ratio=0")
	p.commit("kept", 10)
	p.fill(3)
	p.commit("replaced", 10)
	req := fetchRequest("a", p.id.TopicID, 2)
	req.Rack, req.Topics[0].Partitions[0].LastFetchedEpoch = "any", p.state().LeaderEpoch
	c.stop(2)
	c.start(2)
	p.commit("replaced", 10)
	c.await("the compaction", func() bool {
		p.commit("other", 600)
		return bytes.Count(p.content(2), []byte("replaced")) == 1
	})
	c.disk(3).Inject(nil)
	c.awaitInSync()
	w := dial(t, c.addr(3))
	served := func() bool {
		got := fetched(ask[*kmsg.FetchResponse](w, 13, req))
		if got.DivergingEpoch.EndOffset >= 0 {
			t.Fatalf("the consumer is told of a truncation: %+v", got.DivergingEpoch)
		}
		return len(got.RecordBatches) > 0
	}
	c.await("records from the follower", served)
	c.stop(2)
	p.led()
	c.await("records from the new leader", served)
}

// The controller checks no ACL, so a node must not pass on a topic that it does not know yet.
func TestStaleNodeDeletesNoTopicUnchecked(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t, shortLag, func(o *Options) {
		o.Cluster.timeout, o.Cluster.timing.SessionTimeout = 2*time.Second, 20*time.Second
		o.Authorize, o.SuperUsers = true, []string{"User:root", "User:ANONYMOUS"}
	})
	controller := c.controller()
	stale := controller%3 + 1
	r := &rights{t: t, node: c.node(stale)}
	user := r.user(onTopic(acl.Describe))
	c.Isolate(stale)
	id := createLedBy(c, "orders", controller)
	check := func(byName, byID *kerr.Error) {
		t.Helper()
		req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 1000, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("orders")}, {TopicID: id}}}
		if got := r.ask(user, req).(*kmsg.DeleteTopicsResponse).Topics; len(got) != 2 || got[0].ErrorCode != byName.Code || got[1].ErrorCode != byID.Code {
			t.Errorf("%+v, want %s and %s", got, byName.Message, byID.Message)
		}
	}
	check(kerr.UnknownTopicOrPartition, kerr.UnknownTopicID)
	c.Heal()
	c.awaitOnAll("the topic", func(n *Node) bool { return n.meta.Image().Topic(id) != nil })
	check(kerr.TopicAuthorizationFailed, kerr.TopicAuthorizationFailed)
}

// Opening a log removes accept-loss. If the node crashed between that and its report, nothing
// would show that the replica is short, and it could be elected over a complete one.
func TestAcceptedLossIsReportedBeforeItIsForgotten(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t)
	p := newCopies(c, "a", []int32{2, 3})
	p.commit("copied back", 10)
	c.stop(2)
	p.leaveOnly(2, nil)
	file := p.dir() + "/accept-loss"
	if err := vfs.WriteFile(c.disk(2), file, nil); err != nil {
		t.Fatal(err)
	}
	release := make(chan struct{})
	c.disk(2).Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpRemove && name == file {
			<-release
		}
		return nil
	})
	started := make(chan error, 1)
	witness := c.node(3)
	go func() { started <- c.machines[2].start(t.Context()) }()
	func() {
		defer close(release)
		c.await("the report", func() bool { return !witness.meta.Image().Partition(p.id.TopicID, 0).Complete(2) })
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}
	p.checkEqual(1)
}
