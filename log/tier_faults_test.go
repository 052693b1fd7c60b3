package log

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/replica"
	"github.com/millrace/millrace/log/internal/storage"
	"github.com/millrace/millrace/log/internal/tier"
)

func TestTierOutage(t *testing.T) {
	for text, begin := range map[string]func(*tierNode){
		"connection refused":         func(n *tierNode) { n.store.before(storeDown) },
		"does not answer":            func(n *tierNode) { n.store.before(storeFrozen) },
		"without --tier":             func(n *tierNode) { n.restart(func(o *Options) { o.Tier = nil }) },
		"is not this cluster's tier": func(n *tierNode) { n.restart(func(o *Options) { o.Tier = newMemStore() }) },
	} {
		t.Run(text, func(t *testing.T) {
			onTierNode(t, tiering, func(n *tierNode) {
				n.write(6)
				n.evict()
				begin(n)
				n.write(6)
				n.must(n.create("local", "retention.ms=2000"))
				local, _ := n.replicas.PartitionByName("local", 0)
				appendTo(n.t, local, producerBatch(1, 0, false))
				both := n.fetchRequest("a", 0)
				both.Topics = append(both.Topics, n.fetchRequest("local", 0).Topics...)
				resp := n.request(12, both).(*kmsg.FetchResponse)
				n.equal("the local partition answers while the cold one loads", []any{fetched(resp).ErrorCode, len(resp.Topics[1].Partitions[0].RecordBatches) > 0}, "[0 true]")
				n.pass(5)
				n.equal("retention elsewhere", local.LogStart(), 1)

				n.reads(0, nil, kerr.KafkaStorageError)
				n.equal("a search", n.listOffset(0).ErrorCode, kerr.KafkaStorageError.Code)
				n.equal("a search for a recent time", n.listOffset(n.meta.Image().TopicByName("a").Tier(0).MaxMs+1).Offset, 6)
				n.pass(20)
				n.reads(6, offsetsBetween(6, 12), nil)
				n.mentions(n.faults(), text)
				n.trim(1)

				if n.store.before(nil); n.opts.Tier != n.store {
					n.restart()
				}
				n.evict()
				n.reads(1, offsetsBetween(1, 12), nil)
				n.must(n.faults())
			})
		})
	}
}

func failPuts(err error) func(context.Context, string, string) error {
	return func(_ context.Context, op, _ string) error {
		if op == "put" {
			return err
		}
		return nil
	}
}

func TestTierEvictsNothingThatTheStoreHasForgotten(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.store.before(func(ctx context.Context, op, key string) error {
			if strings.Contains(key, "/marker/") {
				return nil
			}
			return failPuts(errForgotten)(ctx, op, key)
		})
		n.write(6)
		n.pass(10)
		n.equal("the local start", n.leader().LocalStart(), 0)
		n.mentions(n.faults(), "a/0 is not uploaded")
	})
}

// The index is made from headers that no checksum has vouched for yet.
func TestTierUploadsNoDamagedBatch(t *testing.T) {
	testseed.Slow(t)
	for field, at := range map[string]int64{"offset": 7, "length": 11, "checksum": 18, "timestamp": 40, "value": 200} {
		for segment, records := range map[string]int{"active": 2, "sealed": 4} {
			t.Run(field+" in the "+segment+" segment", func(t *testing.T) {
				onTierNode(t, tiering, func(n *tierNode) {
					n.write(records)
					f, err := n.disk.OpenWrite("data/topics/" + storage.TopicPartition{TopicID: n.leader().TopicID()}.String() + "/00000000000000000000.log")
					n.must(err)
					_, err = f.WriteAt([]byte{1}, at)
					n.must(errors.Join(err, f.Close()))
					n.pass(10)
					n.equal("objects", n.store.keys(), "[]")
					n.mentions(n.faults(), "a/0 is not uploaded")
					n.trim(2)
					n.write(1)
					n.evict()
					n.reads(2, offsetsBetween(2, int64(records)+1), nil)
				})
			})
		}
	}
}

func TestTierDeletesFromAFullStore(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.write(6)
		n.evict()
		n.store.before(failPuts(errors.New("no space")))
		n.pass(3)
		n.mentions(n.faults(), "no space")
		n.trim(6)
		n.pass(15)
		n.equal("objects", n.store.keys(), "[]")
	})
}

func TestTierReadOnly(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.write(6)
		n.evict()
		n.trim(4)
		before := n.store.keys()
		n.restart(func(o *Options) { o.TierReadOnly = true })
		n.write(6)
		n.pass(15)
		n.reads(4, offsetsBetween(4, 12), nil)
		n.equal("objects", n.store.keys(), before)
	})
}

func (n *tierNode) findings() (found []Finding) {
	var r VerifyReport
	n.must(tier.Verify(n.t.Context(), n.store, n.meta.Image(), &r))
	return r.Findings
}

func TestTierNeverSkipsALostObject(t *testing.T) {
	testseed.Slow(t)
	for name, damage := range map[string]func(object, other []byte) []byte{
		"missing":      func(_, _ []byte) []byte { return nil },
		"short":        func(b, _ []byte) []byte { return b[:len(b)/2] },
		"exchanged":    func(_, other []byte) []byte { return other },
		"wrong epoch":  func(b, _ []byte) []byte { b[15]++; return b },
		"wrong offset": func(b, _ []byte) []byte { b[7]++; return b },
	} {
		t.Run(name, func(t *testing.T) {
			onTierNode(t, tiering, func(n *tierNode) {
				n.write(16)
				n.evict()
				keys, all := n.store.keys(), n.store.all()
				key := keys[2]
				fields := strings.Split(key[strings.LastIndex(key, "/")+1:], "-")
				from, _ := strconv.ParseInt(fields[0], 10, 64)
				to, _ := strconv.ParseInt(fields[1], 10, 64)
				for _, remedy := range []func(){func() { n.store.set(key, all[key]) }, func() { n.trim(to) }} {
					n.store.set(key, damage(bytes.Clone(all[key]), all[keys[1]]))
					n.restart()
					n.reads(0, offsetsBetween(0, from), kerr.KafkaStorageError)
					n.reads(to, offsetsBetween(to, 16), nil)
					n.mentions(n.faults(), fields[4])
					n.mentions(n.faults(), fmt.Sprintf("topic trim a:0 --before %d", to))
					n.equal("the finding", n.findings()[0].Kind, storage.Damaged)
					remedy()
					n.pass(6)
					start := n.leader().LogStart()
					n.reads(start, offsetsBetween(start, 16), nil)
					n.must(n.faults())
					n.equal("findings", n.findings(), "[]")
				}
			})
		})
	}
}

func TestTierKeepsBothHistoriesAfterARestore(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.atLevel3()
		n.write(4)
		n.evict()
		backup := n.disk.KillClone()
		n.write(12)
		n.evict()
		first := n.store.keys()
		n.disk = backup
		n.restart()
		for i := range int32(20) {
			n.append(producerBatch(1, i, false))
		}
		n.evict()
		n.trim(5)
		n.pass(25)
		n.reads(5, offsetsBetween(5, 24), nil)
		n.equal("the producer at offset 5", fetched(n.request(12, n.fetchRequest("a", 5)).(*kmsg.FetchResponse)).RecordBatches[50], 1)
		n.mentions(n.faults(), "second history of a/0")
		for _, key := range first {
			n.equal(key+" is kept", slices.Contains(n.store.keys(), key), true)
		}
		for _, f := range n.findings() {
			n.store.set(strings.TrimPrefix(f.File, "mem/"), nil)
		}
		n.pass(5)
		n.must(n.faults())
		n.equal("the second history on record", n.meta.Image().Tier().Fork(), "<nil>")
		n.restart()
		n.reads(5, offsetsBetween(5, 24), nil)
	})
}

func TestTierKeepsItsStartWhenTheMetadataLosesCommits(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.write(4)
		n.evict()
		old := n.meta.Image().TopicByName("a").Tier(0)
		n.write(2)
		n.evict()
		n.must(n.meta.Propose(n.t.Context(), old))
		n.restart()
		n.write(2)
		n.reads(4, nil, kerr.NotLeaderForPartition)
		n.evict()
		n.reads(0, []int64{0, 1, 2, 3, 6, 7}, nil)
		n.equal("a warning", n.log.contains("from=4 to=6"), true)
	})
}

func TestTierOutlivesTheLastLog(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		batch := producerBatch(1, 0, false)
		n.append(batch)
		n.write(5)
		n.evict()
		dir := "data/topics/" + storage.TopicPartition{TopicID: n.leader().TopicID()}.String()
		closeNode(n.t, n.Node)
		names, _ := n.disk.List(dir)
		for _, name := range names {
			n.must(n.disk.Remove(dir + "/" + name))
		}
		n.must(vfs.WriteFile(n.disk, dir+"/accept-loss", nil))
		for range 2 {
			n.restart()
			n.equal("a duplicate", n.append(batch).Duplicate, true)
		}
		n.write(1)
		n.reads(0, offsetsBetween(0, 7), nil)
	})
}

// A replica that never had the evicted records must still know their producers and epochs.
func TestTierFailOverToAReplicaWithOnlyTheLocalPart(t *testing.T) {
	store := newMemStore()
	c := newCopyingCluster(t, func(o *Options) { o.Tier, o.RetentionInterval = store, 50*time.Millisecond })
	c.await("the tier", func() bool { return c.image().Tier() != nil })
	p := newCopies(c, "a", []int32{2, 3}, append(strings.Fields(tiering), "min.insync.replicas=1")...)
	c.kill(3)
	p.awaitISR(2)
	batch, epoch := producerBatch(1, 0, false), p.led().LeaderEpoch()
	appendTo(t, p.led(), batch)
	for range 5 {
		p.commit("k", 400)
	}
	c.await("the eviction", func() bool { return p.led().LocalStart() == 6 })
	deposed := c.image().TopicByName("a").Tier(0).Leader(epoch)
	store.before(storeDown)
	p.commit("k", 400)
	c.start(3)
	p.checkEqual(7)
	if start := p.log(3).LogStart(); start != 6 {
		t.Fatalf("the follower has copied from offset %d", start)
	}

	store.before(nil)
	c.await("a read of the tier on the follower", func() bool {
		v, err := c.node(3).replicas.Follower(p.id.TopicID, 0)
		if err != nil {
			return false
		}
		r, err := v.Fetch(0, 1, replica.ReadCommitted, true)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			t.Fatal(err)
		}
		return bytes.HasSuffix(r.Batches, batch[16:])
	})
	c.kill(2)
	p.awaitISR(3)
	if r := appendTo(t, p.led(), batch); !r.Duplicate || r.BaseOffset != 0 || r.LogStart != 0 {
		t.Errorf("the batch sent again: %+v", r)
	}
	if p.led().Diverged(epoch, 3) {
		t.Error("a consumer in the tier is told of a truncation")
	}
	c.await("the refusal of the old leader", func() bool {
		_, err := host.Ask[any](within(t), c.node(3).meta, meta.TrimTier{Leader: deposed, Start: 3})
		return errors.Is(err, kerr.NotLeaderForPartition)
	})
}

// Node 2 came back with an old log that ended below the tier. It was elected and restarted its log at the
// end of the tier, and its follower gave up the committed records above that.
func TestTierExposesARestoredDisk(t *testing.T) {
	testseed.Long(t)
	store := newMemStore()
	c := newCopyingCluster(t, func(o *Options) { o.Tier, o.RetentionInterval = store, 50*time.Millisecond })
	c.awaitOnAll("the tier", func(n *Node) bool { return n.meta.Image().Tier() != nil })
	p := newCopies(c, "a", []int32{2, 3}, "remote.storage.enable=true", "segment.bytes=1024")
	p.commit("fills an object", 1024)
	c.awaitOnAll("the upload", func(n *Node) bool {
		topic := n.meta.Image().TopicByName("a")
		return topic != nil && topic.Tier(0).End == 1
	})
	store.before(storeDown)
	p.commit("local", 10)
	c.stop(3)
	c.stop(2)
	if !p.state().Complete(2) {
		t.Fatalf("node 2 is not eligible to begin with: %+v", p.state())
	}
	names, _ := c.disk(2).List(p.dir())
	for _, name := range names {
		if err := c.disk(2).Remove(p.dir() + "/" + name); err != nil {
			t.Fatal(err)
		}
	}
	p.setBack(2, nil)
	c.start(2)
	if p.state().Complete(2) {
		t.Fatalf("the short log can be elected: %+v", p.state())
	}
	c.start(3)
	p.checkEqual(2)
}
