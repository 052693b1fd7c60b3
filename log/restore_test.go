package log

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/kafka/topicname"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replica"
)

func (n *tierNode) loseDisk() {
	closeNode(n.t, n.Node)
	n.disk = vfstest.NewMem()
}

func (n *tierNode) restore(o RestoreOptions) error {
	o.fs, o.DataDir = n.disk, "data"
	o.Tier = n.store
	_, err := Restore(n.t.Context(), o)
	return err
}

func (n *tierNode) loseDiskAndRestore(o RestoreOptions) {
	n.t.Helper()
	n.loseDisk()
	n.must(n.restore(o))
	report, err := verify(n.t.Context(), n.disk, "data", nil)
	n.must(err)
	n.equal("findings", report.Findings, "[]")
	n.restart()
}

// lastKey returns the last object whose key has that part.
func (n *tierNode) lastKey(part string) string {
	return slices.Max(slices.DeleteFunc(slices.Collect(maps.Keys(n.store.all())), func(key string) bool { return !strings.Contains(key, part) }))
}

func TestRestoreAgainAndAgain(t *testing.T) {
	for _, configs := range []string{"segment.bytes=1024", tiering} {
		onTierNode(t, configs, func(n *tierNode) {
			now := time.Now().UnixMilli()
			n.append(paddedBatch(record.Plain(), "k", now, now, now))
			n.trim(1)
			for end := int64(8); end < 20; end += 5 {
				n.write(4)
				n.pass(3)
				n.write(1)
				n.takeBackup()
				n.write(1)
				epoch := n.leader().LeaderEpoch()
				n.loseDiskAndRestore(RestoreOptions{})
				n.equal("the log start", n.listOffset(-2).Offset, 1)
				n.equal("a leader epoch far ahead", n.leader().LeaderEpoch() > epoch+1000, true)
				n.reads(1, offsetsBetween(1, end), nil)
			}
			n.pass(5)
			n.must(n.faults())
		})
	}
}

func TestRestoreOfALogThatCompactionHasEmptied(t *testing.T) {
	onTierNode(t, eagerCompaction, func(n *tierNode) {
		n.append(producerBatch(1, 0, true))
		n.append(record.ControlBatch(record.Control{Marker: record.Abort}, 1, 0, time.Now().UnixMilli()))
		n.pass(20)
		n.equal("a log without its record", n.leader().Size() < 400, true)
		n.takeBackup()
		n.loseDiskAndRestore(RestoreOptions{})
		n.put("k", 1)
		n.reads(0, []int64{2}, nil)
	})
}

func TestRestoreOfManyLargeObjects(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		for _, records := range append([]int{20}, slices.Repeat([]int{2}, 17)...) {
			for range records {
				n.put("k", largeValue)
			}
			n.trim(3)
			n.takeBackup()
		}
		n.loseDiskAndRestore(RestoreOptions{})
		n.reads(3, offsetsBetween(3, 54), nil)
	})
}

func TestRestoreOfAnOlderBackupIsContinued(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.write(2)
		first := n.takeBackup().Time()
		for range 4 {
			n.write(5)
			n.takeBackup()
		}
		n.loseDiskAndRestore(RestoreOptions{At: first})
		n.write(1)
		n.pass(5)
		n.loseDiskAndRestore(RestoreOptions{})
		n.reads(0, offsetsBetween(0, 3), nil)
	})
}

func TestRestoreAdoptsNewerTieredRecords(t *testing.T) {
	for adopt, end := range map[bool]int64{false: 3, true: 9} {
		onTierNode(t, tiering, func(n *tierNode) {
			n.write(2)
			n.evict()
			n.write(1)
			n.takeBackup()
			n.write(6)
			n.evict()
			n.loseDiskAndRestore(RestoreOptions{Adopt: adopt, Confirm: func(p RestorePlan) error {
				n.mentions(fmt.Errorf("%v", p.Warnings), "a/0")
				return nil
			}})
			n.write(1)
			n.evict()
			n.reads(0, offsetsBetween(0, end+1), nil)
			n.must(n.faults())
		})
	}
}

// The backup falls between the coordinator's records and its markers. Producer i writes offset i.
func TestRestoreRuleEndsTransactionsAsDecided(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.pass(1) // a coordinator that is still loading would complete these transactions
		coordinator, err := n.replicas.PartitionByName(topicname.TransactionState, 0)
		n.must(err)
		for producer, states := range [][]kmsg.TransactionState{
			{kmsg.TransactionStateOngoing},
			{kmsg.TransactionStateOngoing, kmsg.TransactionStatePrepareCommit},
			{kmsg.TransactionStatePrepareAbort},
			{kmsg.TransactionStatePrepareCommit, kmsg.TransactionStateCompleteCommit, kmsg.TransactionStateOngoing},
		} {
			n.append(producerBatch(int64(producer), 0, true))
			var b record.Builder
			for _, state := range states {
				key := kmsg.TxnMetadataKey{TransactionalID: fmt.Sprint(producer)}
				value := kmsg.TxnMetadataValue{ProducerID: int64(producer), State: state}
				b.Append(time.Now().UnixMilli(), key.AppendTo(nil), value.AppendTo(nil), nil)
			}
			_, err := coordinator.Append(n.t.Context(), b.Finish(record.Plain()), replica.AppendOptions{Acks: replica.AcksAll, LeaderEpoch: -1, Origin: replica.FromCoordinator})
			n.must(err)
		}
		n.takeBackup()
		n.loseDiskAndRestore(RestoreOptions{})
		n.equal("the last stable offset", n.leader().LastStable(), 8)
		n.reads(0, []int64{1}, nil)
	})
}

// Otherwise it would commit the half of a transaction that the backup has.
func TestRestoreRuleRefusesAProducerThatOutlivesTheDisks(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.pass(1)
		p := n.request(2, &kmsg.InitProducerIDRequest{TransactionalID: new("t"), TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1}).(*kmsg.InitProducerIDResponse)
		n.must(kerr.ErrorForCode(p.ErrorCode))
		n.request(2, &kmsg.AddPartitionsToTxnRequest{TransactionalID: "t", ProducerID: p.ProducerID, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "a", Partitions: []int32{0}}}})
		n.append(producerBatch(p.ProducerID, 0, true))
		n.takeBackup()
		n.loseDiskAndRestore(RestoreOptions{})
		n.pass(1)
		ended := n.request(2, &kmsg.EndTxnRequest{TransactionalID: "t", ProducerID: p.ProducerID, Commit: true}).(*kmsg.EndTxnResponse)
		n.equal("the commit", kerr.ErrorForCode(ended.ErrorCode), kerr.InvalidProducerIDMapping)
		n.reads(0, nil, nil)
	})
}

// The source has the markers, and the import continues at the log end.
func TestRestoreLeavesTheTransactionsOfAnImportOpen(t *testing.T) {
	onTierNode(t, "import.source=kafka/"+meta.ID{1, 2, 3}.String(), func(n *tierNode) {
		_, err := n.leader().Append(n.t.Context(), producerBatch(1<<62|1, 0, true), replica.AppendOptions{Acks: replica.AcksAll, LeaderEpoch: -1, Origin: replica.FromImport})
		n.must(err)
		n.takeBackup()
		n.loseDiskAndRestore(RestoreOptions{})
		n.equal("the last stable offset and the end", []int64{n.leader().LastStable(), n.leader().LogEnd()}, "[0 1]")
	})
}

func TestRestoreBesideTheOriginal(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.write(4)
		n.evict()
		n.takeBackup()
		drill := &tierNode{t: n.t, disk: vfstest.NewMem(), store: n.store, log: n.log}
		n.mentions(drill.restore(RestoreOptions{}), "--tier-read-only")
		n.equal("bytes written", drill.disk.Used(), 0)
		n.must(drill.restore(RestoreOptions{TierReadOnly: true}))

		// Even without the original, and without the flag, a drill does not become the owner.
		n.takeBackup()
		n.loseDisk()
		n.store.before(func(_ context.Context, op, key string) error {
			if op == "put" || op == "delete" {
				t.Errorf("a drill sent %s %s", op, key)
			}
			return nil
		})
		n.loseDiskAndRestore(RestoreOptions{TierReadOnly: true})
		n.pass(20)
		n.reads(0, offsetsBetween(0, 4), nil)
	})
}

func TestRestoreRefusesABadBackup(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		other := &tierNode{t: n.t, disk: vfstest.NewMem(), store: newMemStore(), log: n.log}
		n.mentions(other.restore(RestoreOptions{}), "no finished backup")
		other.restart()
		other.takeBackup()
		foreign := other.store.all()[other.lastKey("/manifest/")]

		n.write(2)
		older := n.takeBackup().Time()
		n.write(2)
		n.takeBackup()
		topic := n.meta.Image().TopicByName("a").ID
		n.loseDisk()
		manifest, object := n.lastKey("/manifest/"), n.lastKey(fmt.Sprintf("/backup/%x/", topic[:]))
		marker := n.lastKey("/marker/")
		for _, key := range []string{manifest, object} {
			sound := n.store.all()[key]
			flipped := slices.Clone(sound)
			flipped[len(sound)/2] ^= 1
			for _, content := range [][]byte{flipped, sound[:len(sound)/2], {}, foreign} {
				n.store.set(key, content)
				err := n.restore(RestoreOptions{})
				n.mentions(err, key)
				n.mentions(err, "--at "+older.UTC().Format("2006-01-02T15:04:05.000Z"))
			}
			n.store.set(key, sound)
		}
		n.store.set(object, nil)
		n.mentions(n.restore(RestoreOptions{}), "missing")
		n.mentions(n.restore(RestoreOptions{At: older.Add(-time.Millisecond)}), "the oldest is")
		n.mentions(n.restore(RestoreOptions{ClusterID: other.ClusterID()}), "--cluster "+n.ClusterID())
		n.equal("the marker after refusals", n.lastKey("/marker/"), marker)

		for key, content := range other.store.all() {
			n.store.set(key, content)
		}
		n.mentions(n.restore(RestoreOptions{}), "backups of 2 clusters")
		n.must(n.restore(RestoreOptions{ClusterID: n.ClusterID(), At: older}))
		n.restart()
		n.reads(0, offsetsBetween(0, 2), nil)
	})
}

// The error suggested the backup before, which needed the same object.
func TestRestoreSuggestsABackupWithoutTheLostObject(t *testing.T) {
	for _, content := range [][]byte{nil, []byte("damaged")} {
		onTierNode(t, "", func(n *tierNode) {
			sound := n.takeBackup().Time()
			manifest := n.lastKey("/manifest/")
			n.write(2)
			n.takeBackup()
			n.takeBackup()
			topic := n.meta.Image().TopicByName("a").ID
			n.loseDisk()
			n.store.set(n.lastKey(fmt.Sprintf("/backup/%x/", topic[:])), content)
			n.mentions(n.restore(RestoreOptions{}), "--at "+sound.Format("2006-01-02T15:04:05.000Z"))
			kept := n.store.all()[manifest]
			n.store.set(manifest, content)
			n.mentions(n.restore(RestoreOptions{}), "no earlier backup")
			n.store.set(manifest, kept)
			n.must(n.restore(RestoreOptions{At: sound}))
		})
	}
}

func TestRestoreOverwritesNothing(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.takeBackup()
		n.write(1)
		closeNode(t, n.Node)
		n.mentions(n.restore(RestoreOptions{}), "is not empty")
		n.restart()
		n.reads(0, []int64{0}, nil)

		n.loseDisk()
		n.store.before(func(_ context.Context, op, _ string) error {
			if op != "put" {
				return nil
			}
			if err := n.restore(RestoreOptions{TierReadOnly: true}); !strings.Contains(fmt.Sprint(err), "another process") {
				t.Errorf("a second restore at the same time: %v", err)
			}
			return errors.New("access denied")
		})
		n.mentions(n.restore(RestoreOptions{}), "access denied")
		n.must(vfs.WriteFile(n.disk, "data/notes", []byte("mine")))
		n.mentions(n.restore(RestoreOptions{}), `"notes"`)
	})
}

func TestRestoreOutlastsFailedRequests(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.write(3)
		n.takeBackup()
		topic := n.meta.Image().TopicByName("a").ID
		n.loseDisk()
		requests := 0
		n.store.before(func(_ context.Context, op, key string) error {
			if op != "get" || !strings.Contains(key, fmt.Sprintf("%x", topic[:])) {
				return nil
			}
			requests++
			if requests%3 != 0 {
				return errors.New("connection reset")
			}
			return nil
		})
		n.must(n.restore(RestoreOptions{}))
		n.store.before(nil)
		n.restart()
		n.reads(0, offsetsBetween(0, 3), nil)
	})
}

// The process is killed, or the power cut, before a change of the disk or the store.
func TestRestoreIsKilledAtEachStep(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.write(3)
		n.trim(1)
		n.append(producerBatch(1, 0, true))
		n.takeBackup()
		n.loseDisk()
		var mu sync.Mutex
		var remains []*tierNode
		rng := seeded(t)
		interrupt := func(oneIn int) {
			mu.Lock()
			defer mu.Unlock()
			if rng.IntN(oneIn) == 0 {
				for _, disk := range []*vfstest.Mem{n.disk.KillClone(), n.disk.CrashClone(rng)} {
					remains = append(remains, &tierNode{t: n.t, disk: disk, store: n.store.snapshot(), log: n.log})
				}
			}
		}
		n.disk.Inject(func(op vfstest.Op, name string) error {
			if op.Changes() && strings.Contains(name, "/topics/") { // most of these are alike
				interrupt(testseed.Size(200, 20))
			} else if op.Changes() {
				interrupt(testseed.Size(10, 1))
			}
			return nil
		})
		n.store.before(func(_ context.Context, op, _ string) error {
			if op == "put" || op == "delete" {
				interrupt(1)
			}
			return nil
		})
		n.must(n.restore(RestoreOptions{}))
		interrupt(1)
		t.Logf("%d interruptions", len(remains))
		for _, r := range remains {
			names, _ := r.disk.List("data")
			unfinished := slices.Contains(names, "unfinished-restore")
			if unfinished {
				_, err := Open(n.t.Context(), Options{FS: r.disk, DataDir: "data", Logger: discard()})
				r.mentions(err, "unfinished restore")
			}
			if unfinished || !slices.Contains(names, "node") {
				r.must(r.restore(RestoreOptions{}))
			}
			r.restart()
			r.reads(1, []int64{1, 2}, nil)
			r.takeBackup()
			r.loseDisk()
		}
	})
}
