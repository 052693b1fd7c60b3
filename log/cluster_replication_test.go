package log

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/storage"
)

// copies is a topic with one partition, which a test drives below the Kafka protocol.
type copies struct {
	*testCluster
	name string
	id   storage.TopicPartition
}

// newCopyingCluster starts three nodes whose leaders move only when they fail.
func newCopyingCluster(t *testing.T, change ...func(*Options)) *testCluster {
	t.Parallel()
	return newCluster(t, 3, slices.Insert(change, 0, func(o *Options) { o.Cluster.timing.LeaderReturn = time.Hour })...)
}

// newCopies creates a topic on nodes, with configs of the form key=value.
func newCopies(c *testCluster, name string, nodes []int32, configs ...string) copies {
	c.t.Helper()
	topic := meta.NewTopic{Name: name, Partitions: -1, ReplicationFactor: -1, Assignments: [][]int32{nodes}}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, meta.ConfigValue{Key: key, Value: value})
	}
	rs, err := c.node(1).meta.CreateTopics(within(c.t), meta.CreateTopics{Topics: []meta.NewTopic{topic}})
	if err != nil || rs[0].Err != nil {
		c.t.Fatal(rs, err)
	}
	p := copies{c, name, storage.TopicPartition{TopicID: rs[0].Topic.ID}}
	c.await("the topic's files", func() bool { return p.state().Opened() })
	return p
}

func (p copies) state() *meta.Partition { return p.image().Partition(p.id.TopicID, 0) }

func (p copies) dir() string { return "data/topics/" + p.id.String() }

// led waits until the partition's leader has caught up with the metadata.
func (p copies) led() (leader *replica.Partition) {
	p.t.Helper()
	p.await("the leader", func() bool {
		n := p.node(p.leader(p.name, 0))
		_ = n.replicas.Sync(within(p.t), p.image().Index())
		leader, _ = n.replicas.Partition(p.id.TopicID, 0)
		return leader != nil
	})
	return leader
}

// batchOfSize returns a batch with one record; one of size 0 is a tombstone.
func batchOfSize(key string, size int) []byte {
	var b record.Builder
	b.Append(time.Now().UnixMilli(), []byte(key), append([]byte(nil), make([]byte, size)...), nil)
	return b.Finish(record.Plain())
}

// begin appends a record.
func (p copies) begin(acks replica.Acks, key string, size int) *replica.Pending {
	p.t.Helper()
	a, err := p.led().Start(within(p.t), batchOfSize(key, size), replica.AppendOptions{Acks: acks, LeaderEpoch: -1})
	if err != nil {
		p.t.Fatal(err)
	}
	return a
}

func (p copies) expect(a *replica.Pending, want error) {
	p.t.Helper()
	if _, err := a.Wait(within(p.t)); !errors.Is(err, want) {
		p.t.Fatalf("the append ended with %v, want %v", err, want)
	}
}

func (p copies) commit(key string, size int) {
	p.t.Helper()
	p.expect(p.begin(replica.AcksAll, key, size), nil)
}

// log returns a node's open log, or nil.
func (p copies) log(node int32) *storage.Log {
	for _, l := range p.node(node).disk.Logs() {
		if l.ID() == p.id {
			return l
		}
	}
	return nil
}

// content returns all batches on a node.
func (p copies) content(node int32) (all []byte) {
	p.t.Helper()
	l := p.log(node)
	for offset := l.LogStart(); offset < l.LogEnd(); {
		b, err := l.Read(offset, 1, l.LogEnd())
		h, headerErr := record.ParseHeader(b)
		if err != nil || headerErr != nil {
			p.t.Fatal(err, headerErr)
		}
		all, offset = append(all, b...), h.LastOffset()+1
	}
	return all
}

// checkEqual waits for the ISR, whose members must have the same bytes, up to end.
func (p copies) checkEqual(end int64) {
	p.t.Helper()
	p.awaitInSync()
	state := p.state()
	for _, node := range state.ISR {
		if got := p.log(node).LogEnd(); got != end || !bytes.Equal(p.content(node), p.content(state.Leader)) {
			p.t.Fatalf("%s on node %d differs from its leader, or ends at %d instead of %d", p.name, node, got, end)
		}
	}
}

func (p copies) awaitISR(nodes ...int32) {
	p.t.Helper()
	p.await("the ISR", func() bool { return slices.Equal(p.state().ISR, nodes) })
}

// fill makes a node's disk refuse the partition's writes.
func (p copies) fill(node int32) {
	p.disk(node).Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpWrite && strings.Contains(name, p.dir()) {
			return syscall.ENOSPC
		}
		return nil
	})
}

func TestFollowersCopyAndTakeOver(t *testing.T) {
	testseed.Slow(t)
	c := newCopyingCluster(t, shortSessions, shortLag, func(o *Options) { o.Cluster.timing.SessionTimeout = 6 * time.Second }) // one has to run out
	p := newCopies(c, "a", []int32{2, 3, 1}, "max.message.bytes=6000000")
	p.commit("deleted", 10)
	p.commit("larger than a fetch", 5<<20)
	p.checkEqual(2)

	follower, err := c.node(3).replicas.Follower(p.id.TopicID, 0)
	if err != nil {
		t.Fatal(err)
	}
	var woken atomic.Bool
	follower.Watch(2, replica.ReadCommitted, func() { woken.Store(true) })
	p.commit("watched", 10)
	c.await("the follower's watch", woken.Load)
	if r, err := follower.Fetch(2, 1<<10, replica.ReadCommitted, true); err != nil || !bytes.Contains(r.Batches, []byte("watched")) {
		t.Fatalf("the follower serves %+v, %v", r, err)
	}

	if rs, err := c.admin().DeleteRecords(within(t), kadm.Offsets{"a": {0: {Topic: "a", At: 1}}}); err != nil || rs.Error() != nil {
		t.Fatal(rs, err)
	}
	if a, b := p.log(1).LogStart(), p.log(3).LogStart(); a != 1 || b != 1 {
		t.Fatalf("DeleteRecords has answered, and the followers start at %d and %d", a, b)
	}

	c.Isolate(2)
	p.expect(p.begin(replica.AcksLeader, "only on the old leader", 10), nil)
	c.crash(2)
	p.commit("in its place", 10)
	c.Heal() // any earlier, it would deliver the record that the cut has held up
	c.start(2)
	p.checkEqual(4)
}

func TestFollowerTruncatesCommittedRecordsAfterUncleanElection(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t, shortLag)
	p := newCopies(c, "a", []int32{2, 3}, "min.insync.replicas=1")
	p.commit("on both", 10)
	p.fill(3)
	p.commit("lost", 10)
	c.stop(2)
	c.await("the election", func() bool {
		_, _ = host.Ask[[]error](within(t), c.node(1).meta, meta.ElectLeaders{Unclean: true, Partitions: []meta.PartitionRef{{Topic: p.id.TopicID}}})
		return p.state().Leader == 3
	})
	p.led()
	c.disk(3).Inject(nil) // as a follower, it could still have written an answer that was on its way
	if end := p.log(3).LogEnd(); end != 1 {
		t.Fatalf("the new leader's log ends at %d, want 1", end)
	}
	p.commit("in its place", 10)
	c.start(2)
	p.checkEqual(2)
	if kept, _ := c.disk(2).List("data/quarantine"); len(kept) > 0 {
		t.Errorf("in quarantine: %q", kept)
	}
}

func TestFollowersWithFullDisksLeaveAndReturn(t *testing.T) {
	testseed.Slow(t)
	c := newCopyingCluster(t, shortLag)
	p := newCopies(c, "a", []int32{1, 2, 3})
	p.fill(3)
	p.commit("two copies", 10)
	p.awaitISR(1, 2)
	p.fill(2)
	p.expect(p.begin(replica.AcksAll, "one copy", 10), kerr.NotEnoughReplicasAfterAppend)
	p.expect(p.begin(replica.AcksLeader, "acks=1", 10), nil)
	if high := p.led().HighWatermark(); high != 1 {
		t.Errorf("a lone replica has committed up to %d", high)
	}
	c.disk(2).Inject(nil)
	c.disk(3).Inject(nil)
	p.awaitISR(1, 2, 3)
	p.checkEqual(3)
}

func TestLeaderWithStuckDiskFailsWhatWaits(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t, shortLag, func(o *Options) { o.Cluster.timing.StuckSync = time.Second })
	p := newCopies(c, "a", []int32{2, 3, 1})
	p.commit("before", 10)
	leader, stuck := p.led(), make(chan struct{})
	release := sync.OnceFunc(func() { close(stuck) })
	defer release()
	c.disk(2).Inject(func(op vfstest.Op, _ string) error {
		if op == vfstest.OpSyncData { // of the metadata too
			<-stuck
		}
		return nil
	})
	a, err := leader.Start(within(t), p.content(2), replica.AppendOptions{Acks: replica.AcksAll, LeaderEpoch: -1})
	if err != nil {
		t.Fatal(err)
	}
	c.await("a copy of what the leader has not synced", func() bool { return p.log(3).Durable() == 2 })
	p.expect(a, kerr.NotLeaderForPartition)
	p.commit("after", 10)
	release()
	p.checkEqual(3)
}

func TestDamagedReplicasAreCopiedAgain(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t, shortLag)
	gone, only := newCopies(c, "gone", []int32{2, 3, 1}), newCopies(c, "only", []int32{2})
	cut := newCopies(c, "cut", []int32{2, 3, 1})
	for _, p := range []copies{gone, only, cut} {
		p.commit("kept", 100)
	}
	f, err := c.disk(2).OpenAppend(cut.dir() + "/00000000000000000000.log")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Truncate(10), f.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := cut.led().Fetch(0, 1<<10, replica.ReadUncommitted, true); !errors.Is(err, kerr.KafkaStorageError) {
		t.Fatal(err)
	}
	c.await("another leader", func() bool { return cut.state().Leader != 2 })
	cut.awaitISR(1, 2, 3)
	cut.checkEqual(1)
	if kept, err := c.disk(2).List("data/quarantine"); len(kept) != 1 {
		t.Errorf("in quarantine: %q, %v", kept, err)
	}

	// Only a follower reads this batch, and the leader trusts what it has just written.
	flipped := newCopies(c, "flipped", []int32{2, 1, 3})
	flipped.fill(3)
	flipped.commit("kept", 100)
	if f, err = c.disk(2).OpenWrite(flipped.dir() + "/00000000000000000000.log"); err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{1}, 100); errors.Join(err, f.Close()) != nil {
		t.Fatal(err)
	}
	flipped.awaitRepaired(2, 1)
	c.disk(3).Inject(nil)
	flipped.checkEqual(1)

	c.kill(1, 2, 3) // all at once, so that node 2 stays in the ISRs
	if err := errors.Join(c.disk(2).RemoveAll(gone.dir()), c.disk(2).RemoveAll(only.dir())); err != nil {
		t.Fatal(err)
	}
	c.start(1, 2, 3)
	gone.checkEqual(1)
	c.await("the last copy to be out of service", func() bool {
		_, err := c.node(2).replicas.Partition(only.id.TopicID, 0)
		return errors.Is(err, kerr.KafkaStorageError)
	})
}

func TestFollowerRestartsAfterWhatItMissedIsGone(t *testing.T) {
	testseed.Long(t)
	c := newCopyingCluster(t, func(o *Options) { o.CompactionInterval = 20 * time.Millisecond })
	trimmed := newCopies(c, "trimmed", []int32{1, 2, 3})
	compacted := newCopies(c, "compacted", []int32{1, 2, 3},
		"cleanup.policy=compact", "segment.bytes=1024", "delete.retention.ms=1", "min.cleanable.dirty.ratio=0")
	compacted.commit("deleted key", 10)
	c.stop(3)
	for range 3 {
		trimmed.commit("x", 10)
	}
	if _, err := trimmed.led().DeleteRecords(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	compacted.commit("deleted key", 0)
	c.await("the tombstone's removal", func() bool {
		compacted.commit("other", 600)
		return compacted.log(1).Replica().Horizon().Offset > 1
	})
	c.start(3)
	trimmed.checkEqual(3)
	if bytes.Contains(compacted.content(3), []byte("deleted key")) {
		t.Error("the follower has kept a deleted key")
	}
}

// TestThrottledMoveOfABusyPartition writes faster than the throttle's rate.
func TestThrottledMoveOfABusyPartition(t *testing.T) {
	testseed.Slow(t)
	c := newCopyingCluster(t)
	p, admin := newCopies(c, "a", []int32{1, 2}), c.admin()
	throttle := func(rate string) {
		if _, err := admin.AlterBrokerConfigs(within(t), []kadm.AlterConfig{{Name: meta.FollowerThrottle, Value: &rate}}, 3); err != nil {
			t.Fatal(err)
		}
	}
	throttle("1")
	for range 10 {
		p.commit("backlog", 2000)
	}
	if _, err := admin.AlterPartitionAssignments(within(t), kadm.AlterPartitionAssignmentsReq{"a": {0: {1, 3}}}); err != nil {
		t.Fatal(err)
	}
	c.await("the first batches", func() bool { return p.log(3) != nil && p.log(3).LogEnd() > 0 })
	throttle("50000")
	c.await("the move", func() bool {
		_, err := p.led().Append(within(t), batchOfSize("live", 20000), replica.AppendOptions{Acks: replica.AcksAll, LeaderEpoch: -1})
		if err != nil && !errors.Is(err, kerr.NotLeaderForPartition) { // the move ends with a new leader epoch
			t.Fatal(err)
		}
		return slices.Equal(p.state().Nodes(), []int32{1, 3})
	})
	p.commit("after the move", 10)
	p.checkEqual(p.led().LogEnd())
	c.await("the old directory's removal", func() bool {
		_, err := c.disk(2).Stat(p.dir())
		return err != nil
	})
}
