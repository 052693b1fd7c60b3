package storage

import (
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/journal"
)

// TestDeletionKeepsWhatReplayNeeds stops a deletion before its rename, lets other logs
// fill the journal several times, and cuts the power. The log was closed for deletion
// without a sync and was not asked any more what it needs of the journal, so that its
// entries there were overwritten; but its directory still had its name. It was found
// with less than had been acknowledged: a partition reported as damaged, and copied to
// quarantine, that somebody had deleted. Whatever the moment, it is whole or gone.
func TestDeletionKeepsWhatReplayNeeds(t *testing.T) {
	rng := randomSource(t)
	m := vfs.NewMem()
	n, logs := journalDisk(t, m, 3, func(o *Options) { o.Journal, o.JournalAge = JournalOn, time.Hour })
	roundOver(t, logs) // the file is made
	gone := logs[0]
	if err := gone.Checkpoint(); err != nil { // the segment's file is durable, not what follows
		t.Fatal(err)
	}
	for range 5 {
		roundOver(t, logs)
	}
	end := gone.Durable()
	if gone.commit.journalLag() == 0 {
		t.Fatal("its segment is synced")
	}

	reached, proceed := make(chan struct{}), make(chan struct{})
	var once sync.Once
	m.Inject(func(op vfs.Op, name string) error {
		if op == vfs.OpRename && path.Base(path.Dir(name)) != journal.Dir && strings.Contains(name, "/"+topicsDir+"/") {
			once.Do(func() { close(reached); <-proceed })
		}
		return nil
	})
	deleted := make(chan error, 1)
	go func() { deleted <- n.DeleteLog(topic, 0) }()
	<-reached
	filler := plainBatch(strings.Repeat("x", 4000))
	for written := int64(0); written < 8*testJournalBytes; written += 2 * int64(len(filler)) {
		for _, l := range logs[1:] {
			mustAppend(t, l, filler)
		}
		for _, l := range logs[1:] {
			durable(t, l, l.LogEnd())
		}
	}
	var before, after []*vfs.Mem
	for range 20 {
		before = append(before, m.CrashClone(rng))
	}
	close(proceed)
	if err := <-deleted; err != nil {
		t.Fatal(err)
	}
	m.Inject(nil)
	after = append(after, m.CrashClone(rng))

	for _, crashed := range before {
		d := openDisk(t, crashed)
		l, err := d.OpenLog(topic, 0, Config{})
		if err != nil {
			t.Fatalf("cut before the rename: %v", err)
		}
		if l.LogEnd() < end {
			t.Fatalf("it ends at %d, %d was acknowledged", l.LogEnd(), end)
		}
		if err := d.Close(-1); err != nil {
			t.Fatal(err)
		}
	}
	for _, crashed := range after {
		held, err := openDisk(t, crashed).Partitions()
		if err != nil || len(held) != 2 {
			t.Errorf("after the deletion there are %v (%v)", held, err)
		}
	}
	// The journal goes on: what was held back for the deletion is free again.
	for range 3 {
		roundOver(t, logs[1:])
	}
}

// TestTopicDeletionSurvivesCrashes cuts the power at every call of the deletion of two
// topics, whose records the journal has and their segments may not: each topic is there as
// a whole, or not at all, and none once the deletion has returned. Another one keeps all.
func TestTopicDeletionSurvivesCrashes(t *testing.T) {
	rng := randomSource(t)
	m := vfs.NewMem()
	journaled := func(o *Options) { o.Journal, o.JournalAge = JournalOn, time.Hour }
	n := openDisk(t, m, journaled)
	const partitions, records = 3, 5
	stays, gone := [16]byte{1}, []DeletedTopic{{[16]byte{2}, partitions}, {[16]byte{3}, partitions}}
	var logs []*Log
	for _, id := range [][16]byte{stays, gone[0].ID, gone[1].ID} {
		for p := range int32(partitions) {
			l, err := n.OpenLog(id, p, Config{})
			if err != nil {
				t.Fatal(err)
			}
			logs = append(logs, l)
		}
	}
	for range records {
		roundOver(t, logs)
	}
	var mu sync.Mutex // the settler makes calls, too
	var clones []*vfs.Mem
	cut := func() {
		mu.Lock()
		defer mu.Unlock()
		clones = append(clones, m.CrashClone(rng))
	}
	m.Inject(func(op vfs.Op, _ string) error {
		if op.Changes() {
			cut()
		}
		return nil
	})
	if err := n.DeleteTopics(gone); err != nil {
		t.Fatal(err)
	}
	m.Inject(nil)
	cut()
	for i, clone := range clones {
		n := openDisk(t, clone, journaled)
		held, err := n.Partitions()
		if err != nil {
			t.Fatal(err)
		}
		found := map[[16]byte]int{}
		for _, id := range held {
			found[id.TopicID]++
			l, err := n.OpenLog(id.TopicID, id.Partition, Config{})
			if err != nil || l.LogEnd() != records {
				t.Fatalf("cut %d of %d: %v has not its %d records: %v", i+1, len(clones), id, records, err)
			}
		}
		for _, d := range gone {
			if have := found[d.ID]; have != 0 && (have != partitions || i == len(clones)-1) {
				t.Errorf("cut %d of %d: %d partitions of a deleted topic are left", i+1, len(clones), have)
			}
		}
		if found[stays] != partitions {
			t.Errorf("cut %d of %d: a topic that was not deleted has %d partitions", i+1, len(clones), found[stays])
		}
	}
}
