package log

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
)

// A server on a lost volume took writes beside its backups, and reported "problems none".
func TestEmptyServerNamesTheBackups(t *testing.T) {
	for name, remedy := range map[string]func(n *tierNode, lost string, disk *vfstest.Mem){
		"restore": func(n *tierNode, lost string, _ *vfstest.Mem) {
			n.loseDiskAndRestore(RestoreOptions{ClusterID: lost})
			n.reads(0, offsetsBetween(0, 2), nil)
		},
		"claim": func(n *tierNode, _ string, _ *vfstest.Mem) { _ = n.claim(false) },
		"the other cluster runs": func(n *tierNode, _ string, disk *vfstest.Mem) {
			(&tierNode{t: n.t, disk: disk, store: n.store, log: n.log}).restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onTierNode(t, "", func(n *tierNode) {
				n.write(2)
				m, disk := n.takeBackup(), n.disk
				lost := m.Image.ClusterID().String()
				n.loseDisk()
				for range 2 { // neither a restart nor backups of its own hide it
					n.restart()
					n.pass(2)
					n.mentions(n.backupProblems(), "--cluster "+lost)
					n.takeBackup()
					n.pass(20)
				}
				n.equal("logged", n.log.contains("millrace cluster restore"), true)
				remedy(n, lost, disk)
				n.pass(10)
				n.must(n.backupProblems())
				n.restart()
				n.pass(2)
				n.must(n.backupProblems())
				n.hasOffsets(m, 0, 2)
			})
		})
	}
}

// --config refused the settings, and an AlterConfigs for another key removed them.
func TestBackupSettingsAreNotLostByOmission(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		given := func(key, value string) { n.restart(func(o *Options) { n.must(o.Set(key, value)) }) }
		alter := func(req meta.AlterDefaults) {
			_, err := host.Ask[any](n.t.Context(), n.meta, req)
			n.must(err)
		}
		given(meta.BackupInterval, "1000")
		n.configure(meta.BackupRetention, 90_000)
		given(meta.BackupRetention, "50000")
		n.equal("a warning", n.log.contains("overrides --config"), true)
		alter(meta.AlterDefaults{Replace: true, Changes: []meta.ConfigChange{{Key: "log.retention.ms", Value: "1000"}}})
		n.pass(10)
		n.equal("backups run", len(n.manifests()) > 5, true)
		n.equal("the dynamic retention", n.meta.Image().BackupMs(meta.BackupRetention), 90_000)
		alter(meta.AlterDefaults{Changes: []meta.ConfigChange{{Key: meta.BackupRetention, Op: meta.ConfigDelete}}})
		n.equal("the given retention", n.meta.Image().BackupMs(meta.BackupRetention), 50_000)
		given(meta.BackupInterval, "0")
		n.equal("the interval", n.backupStatus().IntervalMs, 0)
	})
}

// After a long outage, the first new backup expired all old ones, and made a wrong --at final.
func TestBackupsOutliveARestore(t *testing.T) {
	onTierNode(t, "", func(n *tierNode) {
		n.configure(meta.BackupRetention, 30_000)
		n.write(1)
		early := n.takeBackup()
		n.write(1)
		late := n.takeBackup()
		n.loseDisk()
		n.pass(100)
		n.must(n.restore(RestoreOptions{At: early.Time()}))
		n.restart()
		n.pass(25)
		n.equal("the oldest backup", n.manifests()[0].Number, early.Number)
		n.hasOffsets(late, 0, 2)
		n.restart() // which must not start the retention over
		n.pass(15)
		n.equal("the old backups have expired", n.manifests()[0].Number > late.Number, true)
	})
}

// A drill deleted the expired records that it was restored for.
func TestDrillDeletesNothing(t *testing.T) {
	for _, configs := range []string{"retention.ms=60000", "retention.bytes=0", eagerCompaction} {
		onTierNode(t, configs, func(n *tierNode) {
			n.restart(func(o *Options) { o.RetentionInterval, o.CompactionInterval = time.Hour, time.Hour })
			n.write(3)
			n.takeBackup()
			n.loseDisk()
			n.must(n.restore(RestoreOptions{TierReadOnly: true}))
			n.restart(func(o *Options) { o.TierReadOnly = true })
			n.pass(50)
			n.write(1)
			n.pass(100)
			n.reads(0, offsetsBetween(0, 4), nil)
			n.equal("offsets expire", n.groups.Config().OffsetsRetention >= 0, false)
		})
	}
}

// Retention in the tier went by the limits from before a slow upload.
func TestTierObeysARetentionThatWasJustRaised(t *testing.T) {
	onTierNode(t, tiering, func(n *tierNode) {
		n.write(2)
		n.evict()
		n.must(n.alter("retention.ms=12000"))
		n.store.before(func(_ context.Context, op, key string) error {
			if op == "put" && !strings.Contains(key, "/marker/") {
				n.must(n.alter("retention.ms=-1"))
				time.Sleep(14 * time.Second)
			}
			return nil
		})
		n.write(2)
		n.pass(40)
		n.reads(0, offsetsBetween(0, 4), nil)
	})
}

// A trickle was uploaded 55 times, and all objects were listed after each backup.
func TestBackupsOfATrickleAreCheap(t *testing.T) {
	const backups, size = 100, 10_000
	onTierNode(t, "", func(n *tierNode) {
		var listings atomic.Int32
		n.store.before(func(_ context.Context, op, key string) error {
			if op == "list" && strings.HasSuffix(key, "/backup/") {
				listings.Add(1)
			}
			return nil
		})
		n.configure(meta.BackupRetention, 60_000)
		n.configure(meta.BackupInterval, 1000)
		for range backups {
			n.put("k", size)
			n.pass(1)
		}
		n.hasOffsets(n.takeBackup(), 0, backups)
		if times := n.replicas.TierStats().UploadedBytes / (backups * size); times > 5 || listings.Load() > 10 {
			n.t.Errorf("uploaded the records %d times, and listed all objects %d times", times, listings.Load())
		}
	})
}
