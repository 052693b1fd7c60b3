package log

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/tier"
)

func TestBackupConfigs(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		set := func(value any) error { return setBackupConfig(n.t.Context(), n.Node, meta.BackupInterval, value) }
		n.mentions(set(999), "at least 1000")
		n.mentions(set(-1), meta.BackupInterval)
		n.mentions(set("5m"), meta.BackupInterval)
		n.pass(5)
		n.equal("objects by default", n.store.keys(), "[]")
		n.must(set(int64(1<<63 - 1)))
		n.pass(5)
		n.equal("backups at the longest interval", len(n.manifests()), 1)
		n.must(n.backupProblems())

		n.disk = vfstest.NewMem()
		n.restart(func(o *Options) { o.Tier = nil })
		n.mentions(set(1000), "--tier")
		n.must(set(0))
	})
}

func TestBackupOfAnIdleClusterIsItsManifest(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.put("k", largeValue)
		n.put("k", largeValue)
		first := n.takeBackup()
		n.write(3)
		n.takeBackup()
		objects := n.store.chainObjects()
		n.equal("objects", len(objects), 2)
		n.takeBackup()
		n.restart()
		n.hasOffsets(n.takeBackup(), 0, 5)
		n.hasOffsets(first, 0, 2)
		n.equal("objects", n.store.chainObjects(), objects)
	})
}

// Through writes, compactions, trims, restarts and new topics of the same name, every kept backup
// has the values of its time, and the store does not grow.
func TestBackupsInOldAge(t *testing.T) {
	const configs = "cleanup.policy=compact,delete segment.ms=1 min.cleanable.dirty.ratio=0 delete.retention.ms=1"
	rng := seeded(t)
	onTierNode(t, configs, func(n *tierNode) {
		n.configure(meta.BackupRetention, 5000)
		values, want := map[string]int{}, map[int64]string{}
		for range testseed.Size(60, 365) {
			switch rng.IntN(40) {
			case 0:
				n.restart()
			case 1:
				n.trim(-1)
				clear(values)
			case 2:
				n.drop("a")
				n.must(n.create("a", configs))
				clear(values)
			}
			for range rng.IntN(4) {
				key, size := fmt.Sprint(rng.IntN(4)), []int{0, 1 + rng.IntN(99), largeValue + rng.IntN(99)}[rng.IntN(3)]
				n.put(key, size)
				values[key] = size
				if size == 0 {
					delete(values, key)
				}
				n.pass(rng.IntN(3))
			}
			want[n.takeBackup().Number] = fmt.Sprint(values)
			store := n.store.snapshot()
			for _, m := range manifestsIn(n.t, store, n.meta.Image()) {
				_, got := backedUp(n.t, store, m, "a")
				n.equal(fmt.Sprint("backup ", m.Number), got, want[m.Number])
			}
			if keys := store.keys(); len(keys) > 25 {
				n.t.Fatalf("the store has grown to %q", keys)
			}
		}
		n.drop("a")
		n.takeBackup()
		n.pass(20)
		n.equal("objects besides the newest manifest", len(n.store.keys())-1, 0)
		n.must(n.backupProblems())
	})
}

func TestBackupChainsStayShort(t *testing.T) {
	for name, c := range map[string]struct {
		configs             string
		size, kept, objects int
	}{
		"a trickle":             {"", 10, 100, 1},
		"a compacted log":       {eagerCompaction, largeValue, 100, 2},
		"a log that is trimmed": {"segment.bytes=1024", largeValue, 4, 2},
	} {
		t.Run(name, func(t *testing.T) {
			onTierNode(t, c.configs, func(n *tierNode) {
				n.configure(meta.BackupRetention, 0)
				for i := 1; i <= 10; i++ {
					n.put("k", c.size)
					n.put("k", c.size)
					if 2*i > c.kept {
						n.trim(int64(2*i - c.kept))
					}
					n.pass(3)
					n.takeBackup()
				}
				n.pass(3)
				if objects := n.store.chainObjects(); len(objects) > c.objects {
					n.t.Errorf("the chain has %q", objects)
				}
				if bytes := n.replicas.TierStats().UploadedBytes; bytes > 21*largeValue {
					n.t.Errorf("uploaded %d bytes, and so some records twice", bytes)
				}
			})
		})
	}
}

func TestBackupsHoldTheTiersDeletions(t *testing.T) {
	for name, remove := range map[string]func(*tierNode){
		"trim":     func(n *tierNode) { n.trim(6) },
		"deletion": func(n *tierNode) { n.drop("a") },
		"no more tiering": func(n *tierNode) {
			n.must(n.alter("remote.storage.enable=false remote.log.delete.on.disable=true"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			onTierNode(t, tiering, func(n *tierNode) {
				n.takeBackup() // the oldest does not know the objects
				n.write(6)
				n.evict()
				objects := n.store.tieredObjects()
				n.hasOffsets(n.takeBackup(), 6, 6)
				remove(n)
				n.takeBackup()
				n.restart()
				n.pass(30)
				n.equal("the tier", n.store.tieredObjects(), objects)
				n.configure(meta.BackupRetention, 1000)
				n.pass(30)
				n.equal("the tier", n.store.tieredObjects(), "[]")
			})
		})
	}
}

func TestLastBackupStaysUntilItIsGivenUp(t *testing.T) {
	onTierNode(t, "remote.storage.enable=true", func(n *tierNode) {
		n.write(2)
		m := n.takeBackup()
		n.configure(meta.BackupInterval, 0)
		n.configure(meta.BackupRetention, 1)
		n.pass(20)
		n.hasOffsets(m, 0, 2)
		n.mentions(n.backupProblems(), "backup.retention.ms=0")
		n.configure(meta.BackupRetention, 0)
		n.pass(5)
		n.equal("what is left", []any{n.store.keys(), n.backupStatus(), n.backupProblems()}, "[[] <nil> <nil>]")
		n.hasOffsets(n.takeBackup(), 0, 2)
	})
}

// Backups from before a claim may be of another history.
func TestBackupsAfterAClaim(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.write(6)
		n.evict()
		objects := n.store.tieredObjects()
		n.must(n.create("local", ""))
		local, err := n.replicas.PartitionByName("local", 0)
		n.must(err)
		appendTo(n.t, local, valueBatch("k", 1))
		n.trim(6)
		n.takeBackup()
		_ = n.claim(false)
		n.takeBackup()
		n.equal("chains", len(n.store.chainObjects()), 2)
		n.pass(30)
		n.equal("the tier", n.store.tieredObjects(), objects)
		n.configure(meta.BackupRetention, 1000)
		n.pass(30)
		n.equal("the tier, and chains", []any{n.store.tieredObjects(), len(n.store.chainObjects())}, "[[] 1]")

		n.configure(meta.BackupInterval, 1000)
		n.restart(func(o *Options) { o.TierReadOnly = true })
		n.pass(5)
		n.must(n.backupProblems())
	})
}

// Replacing the small objects of all partitions takes longer than they may be pinned.
func TestBackupOfManyTricklesOnASlowLink(t *testing.T) {
	const partitions = 200
	onTierNode(t, "", func(n *tierNode) {
		n.must(n.outcome(n.meta.CreateTopics(n.t.Context(), meta.CreateTopics{Topics: []meta.NewTopic{{Name: "many", Partitions: partitions, ReplicationFactor: 1}}})))
		trickle := func() {
			for i := range int32(partitions) {
				p, err := n.replicas.PartitionByName("many", i)
				n.must(err)
				appendTo(n.t, p, valueBatch("k", 1))
			}
		}
		trickle()
		first := n.takeBackup()
		n.store.before(func(ctx context.Context, op, key string) error {
			if op == "put" && strings.Contains(key, "-00000000000000000000-") {
				return wait.For(ctx, 14*time.Second)
			}
			return nil
		})
		trickle()
		n.configure(meta.BackupInterval, 60_000)
		n.pass(200)
		trickle()
		n.pass(180)
		n.equal("there is another backup", n.meta.Image().Backup().Number > first.Number, true)
	})
}

func TestBackupOutage(t *testing.T) {
	for text, hook := range map[string]func(context.Context, string, string) error{
		"connection refused": storeDown,
		"the store":          storeFrozen,
		"a/0: full":          failPuts(errors.New("full")),
		"does not exist":     failPuts(errForgotten),
	} {
		t.Run(text, func(t *testing.T) {
			onTierNode(t, "", func(n *tierNode) {
				n.write(2)
				first := n.takeBackup()
				n.store.before(func(ctx context.Context, op, key string) error {
					if !strings.Contains(key, "/backup/") {
						return nil
					}
					return hook(ctx, op, key)
				})
				n.write(2)
				n.configure(meta.BackupRetention, 1)
				n.configure(meta.BackupInterval, 1000)
				n.pass(200)
				n.trim(1)
				n.mentions(n.backupProblems(), "the newest backup is from")
				n.mentions(n.replicas.BackupHealth().Failure, text)
				n.hasOffsets(first, 0, 2)
				n.store.before(nil)
				n.hasOffsets(n.takeBackup(), 1, 4)
				n.pass(60)
				n.must(n.backupProblems())
			})
		})
	}
}

func TestRepeatedBackupKeepsItsUploads(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.write(2)
		var manifests atomic.Int32
		n.store.before(func(_ context.Context, op, key string) error {
			if op == "put" && strings.Contains(key, "/manifest/") && manifests.Add(1) < 4 {
				return errForgotten
			}
			return nil
		})
		n.hasOffsets(n.takeBackup(), 0, 2)
		n.equal("objects", len(n.store.keys()), 2)
	})
}

func TestSlowBackupLetsDeleteRecordsTimeOut(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.write(2)
		var code atomic.Int32
		n.store.duringUpload(func() {
			n.write(1)
			resp := n.request(2, &kmsg.DeleteRecordsRequest{TimeoutMillis: 1000, Topics: []kmsg.DeleteRecordsRequestTopic{
				{Topic: "a", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}}}})
			code.Store(int32(resp.(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode))
		})
		n.takeBackup()
		n.equal("the error code", code.Load(), kerr.RequestTimedOut.Code)
	})
}

func TestScrubFindsAndReplacesALostBackup(t *testing.T) {
	for text, damage := range map[string]func(s *memStore, manifest string){
		"a/0: the object": func(s *memStore, _ string) { s.set(s.chainObjects()[0], nil) },
		"does not exist":  func(s *memStore, manifest string) { s.set(manifest, nil) },
		"cut short":       func(s *memStore, manifest string) { s.set(manifest, s.all()[manifest][:50]) },
	} {
		t.Run(text, func(t *testing.T) {
			onTierNode(t, "", func(n *tierNode) {
				n.restart(func(o *Options) { o.scrubInterval = 20 * time.Second })
				n.configure(meta.BackupRetention, 1)
				n.write(2)
				n.takeBackup()
				n.pass(5)
				damage(n.store, slices.Max(n.store.keys()))
				n.pass(25)
				n.mentions(n.backupProblems(), text)
				n.hasOffsets(n.manifests()[0], 0, 2)
				n.pass(20)
				n.must(n.backupProblems())
			})
		})
	}
}

func TestBackupsOfThreeNodes(t *testing.T) {
	t.Parallel()
	store := newMemStore()
	c := newCluster(t, 3, func(o *Options) { o.Tier, o.RetentionInterval = store, 500*time.Millisecond })
	for topic, replicas := range map[string]int16{"a": 3, "single": 1} {
		if _, err := c.admin().CreateTopic(within(t), 3, replicas, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	c.await("the setting", func() bool { return setBackupConfig(within(t), c.node(1), meta.BackupInterval, 1000) == nil })
	producer := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	backUpOneMore := func(records int64) {
		if err := producer.ProduceSync(within(t), &kgo.Record{Topic: "a"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		written := time.Now().UnixMilli()
		c.await("a backup", func() bool { return c.image().Backup().TimeMs > written })
		all := manifestsIn(t, store, c.image())
		m := all[len(all)-1]
		if offsets, _ := backedUp(t, store, m, "a"); !slices.Equal(offsets, offsetsBetween(0, records)) {
			t.Fatalf("the backup has the offsets %v of %d records", offsets, records)
		}
		if c.image().Authority() == nil || m.Image.Authority() != nil {
			t.Fatal("the authority must be in the metadata, and not in the backup")
		}
	}
	backUpOneMore(1)
	controller := c.controller()
	c.kill(controller)
	c.awaitOnAll("the partition without a leader to be named", func(n *Node) bool {
		s := n.observer.Status(within(t))
		return slices.ContainsFunc(s.Problems(), regexp.MustCompile(`newest backup is from .*: single/\d: it has no leader`).MatchString)
	})
	if _, err := c.admin().DeleteTopic(within(t), "single"); err != nil {
		t.Fatal(err)
	}
	backUpOneMore(2)
	if clusters, err := tier.BackupClusters(t.Context(), store); err != nil || !slices.Equal(clusters, []meta.ID{c.image().ClusterID()}) {
		t.Errorf("the store has the clusters %v: %v", clusters, err)
	}
}

// After a crash the tier was "ready" and backups "failed", for a minute longer than the wait for another owner.
func TestBackupsWaitAfterACrash(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		everyMinute := func(o *Options) { o.RetentionInterval = time.Minute }
		n.restart(everyMinute)
		before := n.takeBackup().Number
		n.configure(meta.BackupInterval, 60_000)
		n.disk = n.disk.KillClone()
		n.restart(everyMinute)
		readyTier := func() string { return n.observer.Status(n.t.Context()).Nodes[0].TierStore }
		for _, left := range []string{"3m", "2m", "1m"} {
			time.Sleep(70 * time.Second)
			n.mentions(n.backupProblems(), "resume by themselves in about "+left)
			n.equal("the ready tier", readyTier(), "")
		}
		time.Sleep(95 * time.Second)
		n.must(n.backupProblems())
		n.equal("the ready tier", readyTier(), "mem")
		n.equal("the backup", n.meta.Image().Backup().Number, before+1)
		for text, want := range map[string]bool{"backups wait": true, "backups have resumed": true, "backups fail": false} {
			n.equal(text, n.log.contains(text), want)
		}
	})
}
