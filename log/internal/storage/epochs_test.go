package storage

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func TestLeaderEpochs(t *testing.T) {
	n := openDisk(t, vfstest.NewMem())
	l := openTestLog(t, n, Config{})
	if found, end := l.EpochEnd(0); found != -1 || end != -1 || l.LeaderEpoch() != -1 {
		t.Fatal(found, end)
	}
	write := func(epoch int32, records int) {
		t.Helper()
		for range records {
			if _, err := l.Append(plainBatch("x"), AppendOptions{LeaderEpoch: epoch}); err != nil {
				t.Fatal(err)
			}
		}
	}
	write(2, 3)
	for _, epoch := range []int32{3, 4, 5} { // leaders that wrote nothing
		if err := l.SetLeaderEpoch(epoch); err != nil {
			t.Fatal(err)
		}
	}
	write(5, 2)
	write(7, 1)
	check := func() {
		t.Helper()
		for _, c := range []struct {
			epoch, found int32
			end          int64
		}{{0, 0, 0}, {1, 1, 0}, {2, 2, 3}, {3, 2, 3}, {4, 2, 3}, {5, 5, 5}, {6, 5, 5}, {7, 7, 6}, {8, -1, -1}} {
			if found, end := l.EpochEnd(c.epoch); found != c.found || end != c.end {
				t.Errorf("epoch %d: %d ends at %d, want %d at %d", c.epoch, found, end, c.found, c.end)
			}
		}
		got := ""
		for offset := range int64(7) {
			got += fmt.Sprint(l.EpochAt(offset), " ")
		}
		if got != "2 2 2 5 5 7 7 " {
			t.Error(got)
		}
	}
	check()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = openTestLog(t, n, Config{})
	check()
	if _, err := l.DeleteRecords(4); err != nil {
		t.Fatal(err)
	}
	if found, end := l.EpochEnd(2); found != 2 || end != 4 {
		t.Fatal(found, end)
	}
}

// TestEpochSurvivesACrash: an epoch that began is on the disk before anything is
// written in it, so that after a restart nobody can write in it again.
func TestEpochSurvivesACrash(t *testing.T) {
	m := vfstest.NewMem()
	l := openTestLog(t, openDisk(t, m), Config{})
	if err := l.SetLeaderEpoch(6); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		clone := m.CrashClone(randomSource(t))
		if got := openTestLog(t, openDisk(t, clone), Config{}).LeaderEpoch(); got != 6 {
			t.Fatal(got)
		}
	}
}

// TestEpochsOfManyPartitionsAreWrittenTogether: ten thousand partitions that began an epoch
// one by one had a start last for a quarter of a minute. There it takes no call of the disk
// to begin one; the first append, or the housekeeper with two syncs for all, writes it.
func TestEpochsOfManyPartitionsAreWrittenTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 20
		m := vfstest.NewMem()
		open := func(m *vfstest.Mem) (n *node, logs []*Log) {
			n = openDisk(t, m, func(o *Options) { o.syncAllFrom = partitions })
			for p := range int32(partitions) {
				l, err := n.OpenLog(topic, p, Config{})
				if err != nil {
					t.Fatal(err)
				}
				logs = append(logs, l)
			}
			return n, logs
		}
		n, logs := open(m)
		for _, l := range logs {
			if _, err := l.Append(plainBatch("x"), AppendOptions{LeaderEpoch: 1}); err != nil {
				t.Fatal(err)
			}
		}
		if err := n.Close(1); err != nil {
			t.Fatal(err)
		}
		n, logs = open(m)
		syncs, inStart := 0, true
		var mu sync.Mutex
		m.Inject(func(op vfstest.Op, name string) error {
			mu.Lock()
			defer mu.Unlock()
			if inStart && op.Changes() {
				t.Errorf("%s of %s", op, name)
			}
			if op == vfstest.OpSyncDir || op == vfstest.OpSyncData {
				syncs++
			}
			return nil
		})
		for _, l := range logs {
			if err := l.SetLeaderEpoch(2); err != nil || l.LeaderEpoch() != 2 {
				t.Fatal(err)
			}
		}
		mu.Lock()
		inStart = false
		mu.Unlock()
		if _, err := logs[0].Append(plainBatch("y"), AppendOptions{LeaderEpoch: 2}); err != nil {
			t.Fatal(err)
		}
		durable(t, logs[0], 2)
		check := func(saved int) {
			t.Helper()
			n, logs := open(m.CrashClone(randomSource(t)))
			for p, l := range logs {
				if got := l.LeaderEpoch(); p < saved && got != 2 || got < 1 {
					t.Errorf("partition %d has epoch %d after a power cut", p, got)
				}
			}
			if err := n.Close(1); err != nil {
				t.Fatal(err)
			}
		}
		check(1)
		mu.Lock()
		syncs = 0
		mu.Unlock()
		time.Sleep(housekeepingInterval + housekeepingInterval/2)
		synctest.Wait()
		mu.Lock()
		if syncs != 2 {
			t.Errorf("%d syncs", syncs)
		}
		mu.Unlock()
		check(partitions)
		m.Inject(nil)
		if err := n.Close(1); err != nil {
			t.Fatal(err)
		}
	})
}

// TestTruncateToTheEndForgetsAnEmptyEpoch: a follower that had begun an epoch its
// new leader does not have must be able to take records of an older one.
func TestTruncateToTheEndForgetsAnEmptyEpoch(t *testing.T) {
	l := openTestLog(t, openDisk(t, vfstest.NewMem()), Config{})
	mustAppend(t, l, plainBatch("x"))
	if err := l.SetLeaderEpoch(5); err != nil {
		t.Fatal(err)
	}
	if err := l.Truncate(1); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Append(plainBatch("x"), AppendOptions{LeaderEpoch: 3}); err != nil || l.LeaderEpoch() != 3 {
		t.Fatal(err)
	}
}
