package log

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/replica"
)

// beside starts a second server on the same store.
func (n *tierNode) beside(disk *vfstest.Mem, change ...func(*Options)) *tierNode {
	other := &tierNode{t: n.t, disk: disk, store: n.store, log: &machineLog{t: n.t, node: 2}}
	other.restart(change...)
	return other
}

// upload writes records, and waits until they are only in the tier.
func (n *tierNode) upload(records int) {
	n.write(records)
	n.evict()
}

// claim returns the findings.
func (n *tierNode) claim(adopt bool) error {
	n.t.Helper()
	plan, err := n.replicas.ClaimTier(n.t.Context(), adopt, false)
	n.must(err)
	n.pass(3)
	return fmt.Errorf("%v", plan.Findings)
}

func (n *tierNode) refusesWrites() {
	n.t.Helper()
	_, err := n.leader().Append(n.t.Context(), producerBatch(9, 0, false), replica.AppendOptions{LeaderEpoch: -1})
	n.mentions(err, "claim-tier")
}

func (n *tierNode) drop(topic string) {
	n.must(n.outcome(n.meta.DeleteTopics(n.t.Context(), meta.DeleteTopics{Topics: []meta.TopicRef{{Name: topic}}})))
}

// atLevel3 sets a new server and its store back to that level.
func (n *tierNode) atLevel3() {
	im := n.meta.Image()
	for key := range n.store.all() {
		n.store.set(key, nil)
	}
	n.store.set(fmt.Sprintf("%x/marker/%x", [16]byte(im.ClusterID()), im.Tier().ID[:]), []byte{})
	n.must(n.meta.Propose(n.t.Context(), &meta.Tier{ID: im.Tier().ID}, &meta.Feature{Name: meta.FeatureVersion, Level: meta.TierLevel}))
	n.restart()
}

func finalizeLevel4(t *testing.T, n *Node) {
	t.Helper()
	if _, err := host.Ask[any](t.Context(), n.meta, meta.FinalizeFeature{Name: meta.FeatureVersion, Level: meta.RecoveryLevel}); err != nil {
		t.Fatal(err)
	}
}

// A server was started on a snapshot of production's volume, and a topic that was deleted there was gone in production.
func TestTierIsSafeFromACopy(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.upload(6)
		other := n.beside(n.disk.KillClone())
		other.reads(0, offsetsBetween(0, 6), nil)
		other.trim(4)
		n.pass(15)
		other.refusesWrites()
		other.drop("a")
		n.pass(5)
		other.mentions(other.faults(), "is ahead of this cluster")
		n.reads(0, offsetsBetween(0, 6), nil)
		n.must(n.faults())

		other.mentions(other.claim(false), "deleted or no longer tiers")
		other.must(other.faults())
		n.write(6)
		n.pass(5)
		n.mentions(n.faults(), "is ahead of this cluster")
		n.equal("objects", n.store.keys(), "[]")
	})
}

func TestTierDrillOnlyReads(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.upload(6)
		snapshot := n.disk.KillClone()
		n.upload(2)
		closeNode(n.t, n.Node)
		n.store.before(func(_ context.Context, op, key string) error {
			if op == "put" || op == "delete" {
				n.t.Errorf("%s %s", op, key)
			}
			return nil
		})
		drill := n.beside(snapshot, func(o *Options) { o.TierReadOnly = true })
		drill.write(6)
		drill.reads(0, offsetsBetween(0, 12), nil)
		drill.drop("a")
		n.pass(15)
		n.mentions(drill.faults(), "is ahead of this cluster")
		n.mentions(drill.faults(), "expected in a drill")
		n.mentions(drill.faults(), "a claim ends the present owner's uploads")
		_, err := drill.replicas.ClaimTier(n.t.Context(), false, false)
		n.mentions(err, "has --tier-read-only")
	})
}

// That the tier was ahead hid the lost objects, which a drill is meant to find.
func TestTierShowsFailedReadsOfACopy(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		onTierNode(t, tiering, func(n *tierNode) {
			n.upload(6)
			other := n.beside(n.disk.KillClone(), func(o *Options) { o.TierReadOnly = readOnly })
			n.pass(5)
			for _, key := range n.store.keys() {
				n.store.set(key, nil)
			}
			other.reads(0, nil, kerr.KafkaStorageError)
			n.mentions(other.backupProblems(), "is ahead of this cluster")
			n.mentions(other.backupProblems(), "a/0")
		})
	}
}

func TestTierNeedsRoomForAMarkerAfterARestart(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.upload(6)
		n.store.before(failPuts(errors.New("no space")))
		n.restart()
		n.trim(6)
		n.pass(15)
		n.mentions(n.faults(), "free a little space")
		n.store.before(nil)
		n.pass(20)
		n.must(n.faults())
		n.equal("objects", n.store.keys(), "[]")
	})
}

// After a restore the uploaded records were gone without a word, and new ones got their offsets.
func TestTierAdoptsWhatARestoredServerLacks(t *testing.T) {
	for name, sizes := range map[string][3]int{"at the tier's end": {4, 0, 5}, "within an object": {4, 1, 5}, "after all objects": {4, 5, 0}, "empty": {0, 0, 3}} {
		t.Run("the log is "+name, func(t *testing.T) {
			onTierNode(t, tiering, func(n *tierNode) {
				producerID := func() int64 {
					return n.request(2, kmsg.NewPtrInitProducerIDRequest()).(*kmsg.InitProducerIDResponse).ProducerID
				}
				n.upload(sizes[0])
				n.write(sizes[1])
				snapshot := n.disk.KillClone()
				for i := range sizes[2] {
					n.append(producerBatch(1, int32(i), false))
				}
				n.evict()
				for range 2 { // the second time, the tier has a claim that the snapshot does not know
					end, epoch := n.leader().LogEnd(), n.leader().LeaderEpoch()
					used := producerID()
					n.disk = snapshot.KillClone()
					n.restart()
					n.refusesWrites()
					producerID()
					n.mentions(n.claim(true), fmt.Sprintf("offsets %d to %d are adopted", sizes[0], end-1))
					n.equal("unused numbers", []bool{producerID() > used+1000, n.leader().LeaderEpoch() > epoch+1000}, "[true true]")
					n.equal("the next offset", n.append(producerBatch(1, 0, false)).BaseOffset, end)
					n.evict()
					n.reads(0, offsetsBetween(0, end+1), nil)
					n.must(n.faults())
					n.equal("findings", n.findings(), "[]")
				}
			})
		})
	}
}

func TestTierAdoptsNothingOverOtherRecords(t *testing.T) {
	for _, adopt := range []bool{false, true} {
		onTierNode(t, tiering, func(n *tierNode) {
			n.upload(4)
			snapshot := n.disk.KillClone()
			n.upload(12)
			n.disk = snapshot
			n.restart(func(o *Options) { o.TierReadOnly = true })
			n.write(1)
			n.restart()
			_, err := n.replicas.ClaimTier(n.t.Context(), true, false)
			n.mentions(err, "topic trim a:0 --before 5")
			if adopt {
				n.trim(5)
				n.mentions(n.claim(true), "offsets 5 to 15 are adopted")
				n.reads(5, offsetsBetween(5, 16), nil)
			} else {
				n.mentions(n.claim(false), "become orphans")
				n.upload(11)
				n.restart()
				n.reads(0, offsetsBetween(0, 16), nil)
			}
			n.trim(16)
			n.pass(25)
			n.must(n.faults())
			n.equal("objects", n.store.keys(), "[]")
		})
	}
}

// The marker of a transaction that times out on the restored server would take an uploaded record's offset.
func TestTierAdoptsPastAnOpenTransaction(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		begin := kmsg.NewPtrInitProducerIDRequest()
		begin.TransactionalID, begin.TransactionTimeoutMillis = new("t"), 20_000
		n.pass(1)
		id := n.request(2, begin).(*kmsg.InitProducerIDResponse).ProducerID
		n.request(3, &kmsg.AddPartitionsToTxnRequest{TransactionalID: "t", ProducerID: id,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "a", Partitions: []int32{0}}}})
		n.append(producerBatch(id, 0, true))
		snapshot := n.disk.KillClone()
		n.request(3, &kmsg.EndTxnRequest{TransactionalID: "t", ProducerID: id, Commit: true})
		n.pass(1)
		n.upload(2)

		n.disk = snapshot
		n.restart()
		n.pass(60)
		n.mentions(n.claim(true), "offsets 0 to 3 are adopted")
		n.pass(30)
		n.equal("the next transaction's error", n.request(2, begin).(*kmsg.InitProducerIDResponse).ErrorCode, 0)
		n.upload(1)
		n.reads(0, []int64{0, 2, 3, 5}, nil)
	})
}

func TestTierAdoptsBeyondExpiredObjects(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.upload(4)
		snapshot := n.disk.KillClone()
		n.upload(4)
		n.upload(4)
		n.trim(8)
		n.pass(25)
		n.disk = snapshot
		n.restart()
		n.mentions(n.claim(true), "offsets 0 to 7 are missing")
		n.reads(0, nil, kerr.KafkaStorageError)
		n.reads(8, offsetsBetween(8, 12), nil)
	})
}

func TestTierThatIsBehindStopsEvictions(t *testing.T) {
	onTierNode(t, "remote.storage.enable=true segment.bytes=1024", func(n *tierNode) {
		n.write(4)
		n.pass(5)
		old := n.store.all()
		n.write(4)
		n.pass(5)
		n.store.mu.Lock()
		n.store.objects = maps.Clone(old)
		n.store.mu.Unlock()
		n.pass(2)
		n.must(n.alter("local.retention.ms=1"))
		n.write(2)
		n.pass(10)
		n.mentions(n.faults(), "is behind this cluster")
		n.equal("the store", n.store.all(), old)
		n.reads(0, offsetsBetween(0, 10), nil)

		_, err := n.replicas.ClaimTier(n.t.Context(), false, true)
		n.must(err)
		n.equal("the store after a dry run", n.store.all(), old)
		n.mentions(n.claim(false), "are uploaded again")
		n.evict()
		n.reads(0, offsetsBetween(0, 10), nil)
		n.must(n.faults())
	})
}

func TestTierThatIsLostGetsTheLocalRecordsAgain(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.upload(4)
		n.must(n.alter("local.retention.ms=-1"))
		n.write(8)
		n.pass(5)
		n.store = newMemStore()
		n.restart()
		n.must(n.alter("local.retention.ms=1"))
		n.mentions(n.claim(false), "offsets 0 to 3 are missing")
		n.evict()
		n.reads(0, nil, kerr.KafkaStorageError)
		n.mentions(n.faults(), "topic trim a:0 --before 4")
		n.trim(4)
		n.pass(2)
		n.reads(4, offsetsBetween(4, 12), nil)
		n.must(n.faults())
	})
}

// A lifecycle rule expired the marker, which was older than all records, and uploads stopped.
func TestTierKeepsOnlyAYoungMarker(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		old := n.store.all()
		n.pass(3)
		for key := range old {
			n.store.set(key, nil)
		}
		n.equal("markers", len(n.store.all()), 1)
		n.upload(4)
		n.must(n.faults())
	})
}

func TestTierClaimCanBeRepeated(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.upload(4)
		ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Second)
		defer cancel()
		_, err := n.replicas.ClaimTier(ctx, true, false)
		n.mentions(err, "run it again")
		n.refusesWrites()
		n.restart()
		n.equal("findings", n.claim(true), "[]")
		n.upload(4)
		n.reads(0, offsetsBetween(0, 8), nil)
	})
}

// The copy warned that it deletes none of the objects, and then deleted them all.
func TestTierWithASecondHistoryLosesNoObject(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.atLevel3()
		n.must(n.create("b", tiering))
		b, _ := n.replicas.PartitionByName("b", 0)
		appendTo(n.t, b, producerBatch(1, 0, false))
		n.upload(4)
		snapshot := n.disk.KillClone()
		n.upload(12)
		before := n.store.all()

		other := n.beside(snapshot)
		n.pass(2)
		other.drop("a")
		other.restart()
		other.drop("b")
		n.pass(5)
		n.mentions(other.faults(), "second history of a topic that was deleted")
		finalizeLevel4(n.t, other.Node)
		n.pass(10)
		n.mentions(other.faults(), "claim-tier")
		n.equal("the store", n.store.all(), before)

		n.mentions(other.claim(false), "deleted or no longer tiers")
		n.must(other.faults())
		n.equal("objects", n.store.keys(), "[]")
		n.mentions(n.faults(), "cluster finalize 4")
	})
}

func TestTierIsAdoptedByThreeNodes(t *testing.T) {
	testseed.Slow(t)
	store := newMemStore()
	c := newCopyingCluster(t, func(o *Options) { o.Tier, o.RetentionInterval = store, 50*time.Millisecond })
	c.awaitOnAll("the tier", func(n *Node) bool { return n.meta.Image().Tier() != nil })
	p := newCopies(c, "a", []int32{2, 3}, strings.Fields(tiering)...)
	store.before(storeDown)
	p.commit("k", 400)
	c.killAll()
	store.before(nil)
	snapshots := map[int32]*vfstest.Mem{}
	for id := range c.machines {
		snapshots[id] = c.disk(id).KillClone()
	}
	c.start(1, 2, 3)
	c.awaitInSync()
	for range 5 {
		p.commit("k", 400)
	}
	c.await("the eviction", func() bool { return p.led().LocalStart() == 6 })
	c.killAll()

	for id, disk := range snapshots {
		c.machines[id].disk = disk
	}
	c.start(1, 2, 3)
	c.awaitInSync()
	c.awaitOnAll("the report", func(n *Node) bool { return n.replicas.TierStats().NeedsClaim })
	p.led()
	if _, err := c.node(1).replicas.ClaimTier(within(t), true, false); err != nil {
		t.Fatal(err)
	}
	c.await("the adopted offsets", func() bool { return p.led().HighWatermark() == 6 })
	p.expect(p.begin(replica.AcksLeader, "k", 400), nil) // the follower leaves the ISR until it has restarted its log
	c.await("the next upload", func() bool { return p.led().LocalStart() == 7 })
	c.awaitInSync()
	c.awaitOnAll("no fault", func(n *Node) bool {
		partitions, store := n.replicas.TierFaults()
		return errors.Join(append(partitions, store)...) == nil
	})
}
