package log

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/meta/host"
	"github.com/millrace/millrace/log/internal/tier"
)

const (
	// eagerCompaction removes old values, and then tombstones, within a few checks.
	eagerCompaction = "cleanup.policy=compact segment.ms=1 min.cleanable.dirty.ratio=0 delete.retention.ms=1"
	// largeValue makes an object that a chain continues rather than replaces, if it has two.
	largeValue = 600 << 10
)

func setBackupConfig(ctx context.Context, n *Node, key string, value any) error {
	_, err := host.Ask[any](ctx, n.meta, meta.AlterDefaults{Changes: []meta.ConfigChange{{Key: key, Value: fmt.Sprint(value)}}})
	return err
}

func (n *tierNode) configure(key string, value any) {
	n.t.Helper()
	n.must(setBackupConfig(n.t.Context(), n.Node, key, value))
}

// takeBackup takes one backup, and leaves the next a year away.
func (n *tierNode) takeBackup() *tier.Manifest {
	n.t.Helper()
	before := n.meta.Image().Backup().Number
	n.configure(meta.BackupInterval, 1000)
	for i := 0; n.meta.Image().Backup().Number == before; i++ {
		if i == 1000 {
			n.t.Fatal("no backup: ", n.backupProblems())
		}
		time.Sleep(170 * time.Millisecond)
	}
	n.configure(meta.BackupInterval, 365*86_400_000)
	all := n.manifests()
	return all[len(all)-1]
}

func (n *tierNode) manifests() []*tier.Manifest { return manifestsIn(n.t, n.store, n.meta.Image()) }

func (n *tierNode) backupProblems() error {
	s := n.observer.Status(n.t.Context())
	if problems := s.Problems(); problems != nil {
		return fmt.Errorf("%s", strings.Join(problems, "\n"))
	}
	return nil
}

// put appends a value of that size, or with 0 a tombstone.
func (n *tierNode) put(key string, size int) { n.append(valueBatch(key, size)) }

func valueBatch(key string, size int) []byte {
	var b record.Builder
	var value []byte
	if size > 0 {
		value = make([]byte, size)
	}
	b.Append(time.Now().UnixMilli(), []byte(key), value, nil)
	return b.Finish(record.Plain())
}

// snapshot returns a copy without the hook, which no retention changes under a reader.
func (s *memStore) snapshot() *memStore { return &memStore{objects: s.all()} }

func isChainObject(key string) bool {
	return strings.Contains(key, "/backup/") && !strings.Contains(key, "/manifest/")
}

func (s *memStore) chainObjects() []string {
	return slices.DeleteFunc(s.keys(), func(key string) bool { return !isChainObject(key) })
}

func (s *memStore) tieredObjects() []string {
	return slices.DeleteFunc(s.keys(), func(key string) bool { return strings.Contains(key, "/backup/") })
}

// duringUpload runs f before the next upload of a chain's object.
func (s *memStore) duringUpload(f func()) {
	var once sync.Once
	s.before(func(_ context.Context, op, key string) error {
		if op == "put" && isChainObject(key) {
			once.Do(f)
		}
		return nil
	})
}

func manifestsIn(t testing.TB, s *memStore, im *meta.Image) (all []*tier.Manifest) {
	t.Helper()
	b := tier.OpenBackups(s.snapshot(), im.ClusterID())
	names, err := b.List(t.Context())
	for i := 0; err == nil && i < len(names); i++ {
		all = append(all, nil)
		all[i], err = b.Manifest(t.Context(), names[i])
	}
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func firstPartition(im *meta.Image, topic string) meta.PartitionRef {
	return meta.PartitionRef{Topic: im.TopicByName(topic).ID}
}

// backedUp returns the offsets in a backup of a topic's first partition, and the size of each key's last value.
func backedUp(t testing.TB, s *memStore, m *tier.Manifest, topic string) (offsets []int64, sizes map[string]int) {
	t.Helper()
	sizes = map[string]int{}
	note := func(r *record.Record) bool {
		offsets, sizes[string(r.Key)] = append(offsets, r.Offset), len(r.Value)
		if r.Value == nil {
			delete(sizes, string(r.Key))
		}
		return true
	}
	err := tier.OpenBackups(s.snapshot(), m.Image.ClusterID()).Read(t.Context(), m, firstPartition(m.Image, topic), func(rest []byte) (err error) {
		for len(rest) > 0 && err == nil {
			h, _ := record.ParseHeader(rest)
			err, rest = record.Each(rest[:h.Size()], note), rest[h.Size():]
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return offsets, sizes
}

func (n *tierNode) hasOffsets(m *tier.Manifest, from, to int64) {
	n.t.Helper()
	offsets, _ := backedUp(n.t, n.store, m, "a")
	n.equal("the backup's offsets", offsets, offsetsBetween(from, to))
}

func (n *tierNode) hasValues(m *tier.Manifest, want map[string]int) {
	n.t.Helper()
	_, sizes := backedUp(n.t, n.store, m, "a")
	n.equal("the backup's values", sizes, want)
}
