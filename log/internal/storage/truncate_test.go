package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// TestTruncate cuts a log at every offset and compares it with one that was only
// ever written so far.
func TestTruncate(t *testing.T) {
	config := Config{SegmentBytes: 400, IndexInterval: 100}
	var batches [][]byte
	for i := range 14 {
		switch {
		case i%5 == 4:
			batches = append(batches, record.ControlBatch(record.Control{Marker: record.Marker(i % 2), CoordinatorEpoch: int32(i)}, 1, 0, 1000))
		case i%3 == 0:
			batches = append(batches, plainBatch(fmt.Sprint(i), "two"))
		default:
			batches = append(batches, producerBatch(1, 0, int32(i), true, fmt.Sprint(i)))
		}
	}
	write := func(l *Log, limit int64) {
		for i, b := range batches {
			h, err := record.ParseHeader(b)
			if err != nil {
				t.Fatal(err)
			}
			if l.LogEnd()+int64(h.Count) > limit {
				return
			}
			b = slices.Clone(b)
			record.SetBaseOffset(b, l.LogEnd())
			record.SetLeaderEpoch(b, int32(i/3))
			if _, err := l.Append(b, AppendOptions{Origin: Replication}); err != nil {
				t.Fatal(err)
			}
		}
	}
	n := openDisk(t, vfstest.NewMem())
	whole := openTestLog(t, n, config)
	write(whole, 1000)
	for to := whole.LogEnd(); to >= 0; to-- {
		if err := whole.Truncate(to); err != nil {
			t.Fatal(err)
		}
		fresh, err := n.OpenLog(topic, 1, config)
		if err != nil {
			t.Fatal(err)
		}
		write(fresh, to)
		got := describe(whole) + fmt.Sprint(values(t, whole, 0, to))
		want := describe(fresh) + fmt.Sprint(values(t, fresh, 0, to))
		if got != want {
			t.Fatalf("truncated to %d:\n%s\nwritten up to there:\n%s", to, got, want)
		}
		if whole.Durable() != whole.LogEnd() {
			t.Fatal("not durable")
		}
		if err := n.DeleteLog(topic, 1); err != nil {
			t.Fatal(err)
		}
	}
	write(whole, 1000)
	if err := whole.Verify(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestTruncateWakesWaiters: a caller that waits for what is cut learns it.
func TestTruncateWakesWaiters(t *testing.T) {
	m := vfstest.NewMem()
	entered, hold := make(chan struct{}), make(chan struct{})
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{})
	mustAppend(t, l, plainBatch("x"))
	durable(t, l, 1)
	syncs := 0
	m.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpSyncData && strings.HasSuffix(name, segment.LogSuffix) {
			if syncs++; syncs == 1 {
				close(entered)
				<-hold
			}
		}
		return nil
	})
	mustAppend(t, l, plainBatch("y"))
	<-entered // the commit loop is at it
	mustAppend(t, l, plainBatch("z"))
	waits := make(chan error)
	go func() { waits <- l.WaitDurable(context.Background(), 3) }()
	go func() { waits <- l.Truncate(1) }()
	close(hold)
	for range 2 { // the truncation, and a wait that came too late or was in time
		if err := <-waits; err != nil && !errors.Is(err, ErrOffsetOutOfRange) {
			t.Fatal(err)
		}
	}
	if l.LogEnd() != 1 || l.Durable() != 1 {
		t.Fatal(l.LogEnd(), l.Durable())
	}
}

func TestReset(t *testing.T) {
	for _, at := range []int64{0, 3, 500} {
		m, n, l := segmented(t, Config{}, 1, 2, 3, 4)
		if _, err := l.DeleteRecords(2); err != nil {
			t.Fatal(err)
		}
		if err := l.Reset(at); err != nil {
			t.Fatal(err)
		}
		if l.LogStart() != at || l.LogEnd() != at || l.Durable() != at || len(l.Producers()) != 0 || l.LeaderEpoch() != -1 {
			t.Fatal(l.LogStart(), l.LogEnd())
		}
		if ticket := mustAppend(t, l, plainBatch("x")); ticket.BaseOffset != at {
			t.Fatal(ticket)
		}
		if err := n.Close(1); err != nil {
			t.Fatal(err)
		}
		if l = openTestLog(t, openDisk(t, m), Config{}); l.LogStart() != at || l.LogEnd() != at+1 {
			t.Fatal(l.LogStart(), l.LogEnd())
		}
	}
}

// TestResetIsAllOrNothing cuts the power at every call of a reset.
func TestResetIsAllOrNothing(t *testing.T) {
	rng := randomSource(t)
	for _, at := range []int64{3, 500} {
		m, _, l := segmented(t, Config{}, 1, 2, 3, 4)
		var clones []*vfstest.Mem
		m.Inject(func(op vfstest.Op, _ string) error {
			if op.Changes() {
				clones = append(clones, m.CrashClone(rng))
			}
			return nil
		})
		if err := l.Reset(at); err != nil {
			t.Fatal(err)
		}
		m.Inject(nil)
		for i, clone := range clones {
			l := openTestLog(t, openDisk(t, clone), Config{})
			if l.LogEnd() != at && l.LogEnd() > 8 || l.LogStart() > l.LogEnd() {
				t.Fatalf("cut %d: %d to %d", i, l.LogStart(), l.LogEnd())
			}
			if err := l.Verify(t.Context()); err != nil {
				t.Fatal(err)
			}
			mustAppend(t, l, plainBatch("x"))
		}
	}
}

// A cut below the high watermark replaces the segment by a copy. Without room for that, the log
// stays as it was, and no power cut loses a record below the cut.
func TestTruncateBelowTheHighWatermark(t *testing.T) {
	rng, m := randomSource(t), vfstest.NewMem()
	l := openTestLog(t, openDisk(t, m), Config{SegmentBytes: 300})
	for i := range 10 {
		mustAppend(t, l, plainBatch(fmt.Sprint(i)))
	}
	durable(t, l, 10)
	l.LastStable(10)
	all := values(t, l, 0, 10)
	m.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpWrite && strings.HasSuffix(name, segment.LogSuffix+vfs.TempSuffix) {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := l.Truncate(6); !errors.Is(err, ErrFull) || !slices.Equal(values(t, l, 0, 10), all) {
		t.Fatalf("on a full disk: %v, the log ends at %d", err, l.LogEnd())
	}
	var mu sync.Mutex // the housekeeper writes, too
	var clones []*vfstest.Mem
	m.Inject(func(op vfstest.Op, _ string) error {
		if op.Changes() {
			mu.Lock()
			defer mu.Unlock()
			clones = append(clones, m.CrashClone(rng))
		}
		return nil
	})
	noError(t, l.Truncate(6))
	m.Inject(nil)
	mu.Lock()
	defer mu.Unlock()
	for i, clone := range append(clones, m.CrashClone(rng)) {
		l := openTestLog(t, openDisk(t, clone), Config{})
		if end := l.LogEnd(); end < 6 || end > 6 && i == len(clones) || !slices.Equal(values(t, l, 0, end), all[:end]) {
			t.Fatalf("cut %d of %d: the log ends at %d", i, len(clones), end)
		}
	}
}

// No power cut leaves a restarted log without the producers that it inherits.
func TestRestartInheritsProducers(t *testing.T) {
	rng, leader := randomSource(t), openTestLog(t, openDisk(t, vfstest.NewMem()), Config{})
	evicted := producerBatch(1, 0, 0, false, "a")
	mustAppend(t, leader, evicted)
	for seq := range int32(10) { // the leader forgets those below offset 6
		mustAppend(t, leader, producerBatch(2, 0, seq, false, "b"))
	}
	for _, start := range []int64{0, 6} {
		m := vfstest.NewMem()
		l := openTestLog(t, openDisk(t, m), Config{})
		noError(t, l.Reset(start))
		durable(t, l, mustAppend(t, l, plainBatch("x")).LastOffset+1)
		var mu sync.Mutex // the housekeeper writes, too
		var clones []*vfstest.Mem
		m.Inject(func(op vfstest.Op, _ string) error {
			if op.Changes() {
				mu.Lock()
				defer mu.Unlock()
				clones = append(clones, m.CrashClone(rng))
			}
			return nil
		})
		noError(t, l.Replica().RestartWith(6, Horizon{}, leader.ProducersBelow(6)))
		m.Inject(nil)
		mu.Lock()
		all := append(slices.Clip(clones), m.CrashClone(rng))
		mu.Unlock()
		for i, clone := range all {
			l := openTestLog(t, openDisk(t, clone), Config{})
			if l.LogEnd() == start+1 && i < len(all)-1 {
				continue
			}
			if _, err := l.Append(producerBatch(2, 0, 6, false, "b"), AppendOptions{}); !errors.Is(err, ErrOutOfOrderSequence) {
				t.Fatalf("cut %d: a batch overtakes another: %v", i, err)
			}
			if !mustAppend(t, l, evicted).Duplicate || mustAppend(t, l, producerBatch(2, 0, 5, false, "b")).BaseOffset != 6 {
				t.Fatalf("cut %d: producers %v", i, l.Producers())
			}
		}
	}
}
