package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestDiskFull fills the disk with appends: each either succeeds as a whole or
// leaves nothing, and appends continue once there is room.
func TestDiskFull(t *testing.T) {
	for _, small := range []bool{true, false} {
		t.Run(fmt.Sprint("small=", small), func(t *testing.T) {
			m := vfstest.NewMem()
			n := openDisk(t, m, func(o *Options) { o.MinFreeBytes = 1 })
			l := openTestLog(t, n, Config{SegmentBytes: 200_000})
			size := 700
			if !small {
				size = smallWrite + 5000
			}
			m.Limit(m.Used() + 300_000)
			full := 0
			for i := range 1000 {
				ticket, err := l.Append(plainBatch(fmt.Sprint(i), strings.Repeat("x", size)), AppendOptions{Origin: Coordinator})
				if errors.Is(err, ErrFull) {
					if full++; full == 3 {
						break
					}
					continue
				}
				if err != nil {
					t.Fatal(err)
				}
				durable(t, l, ticket.LastOffset+1)
			}
			if full != 3 || n.Err() != nil {
				t.Fatal("never full, or failed", n.Err())
			}
			end := l.LogEnd()
			if got := values(t, l, 0, end); len(got) != int(end) {
				t.Fatalf("%d records up to offset %d", len(got), end)
			}
			if err := l.Verify(t.Context()); err != nil {
				t.Fatal(err)
			}
			// Deleting works on a full disk, and makes room.
			if _, err := l.DeleteRecords(end); err != nil {
				t.Fatal(err)
			}
			m.Limit(0)
			if ticket := mustAppend(t, l, plainBatch("again")); ticket.BaseOffset != end {
				t.Fatal(ticket, end)
			}
			durable(t, l, end+1)
			if err := n.Close(1); err != nil {
				t.Fatal(err)
			}
			n = openDisk(t, m)
			if got := values(t, openTestLog(t, n, Config{}), end, end+1); !slices.Equal(got, []string{fmt.Sprintf("%d=again", end)}) {
				t.Fatal(got)
			}
		})
	}
}

// TestClientsLeaveRoomForTheNode: below the reserve only coordinators and
// replication append.
func TestClientsLeaveRoomForTheNode(t *testing.T) {
	m := vfstest.NewMem()
	n := openDisk(t, m, func(o *Options) { o.MinFreeBytes = 10_000 })
	l := openTestLog(t, n, Config{})
	mustAppend(t, l, plainBatch("x"))
	m.Limit(m.Used() + 9_000)
	if err := n.space.refresh(); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Append(plainBatch("x"), AppendOptions{}); !errors.Is(err, ErrFull) {
		t.Fatal(err)
	}
	if _, err := l.Append(plainBatch("x"), AppendOptions{Origin: Coordinator}); err != nil {
		t.Fatal(err)
	}
	m.Limit(0) // the next client looks again
	mustAppend(t, l, plainBatch("x"))
}

// failNth fails one call of a kind, and after it all of them.
func failNth(m *vfstest.Mem, op vfstest.Op, suffix string, nth int64, cause error) {
	var calls atomic.Int64
	m.Inject(func(o vfstest.Op, name string) error {
		if o == op && strings.HasSuffix(name, suffix) && calls.Add(1) >= nth {
			return cause
		}
		return nil
	})
}

// TestFailedSyncEndsAcknowledgements: after the first failed fsync the process is
// told once and nothing is acknowledged any more, not even what a later sync
// seems to cover.
func TestFailedSyncEndsAcknowledgements(t *testing.T) {
	for nth := range int64(4) {
		t.Run(fmt.Sprint(nth), func(t *testing.T) {
			m := vfstest.NewMem()
			n := openDisk(t, m)
			l := openTestLog(t, n, Config{})
			other, err := n.OpenLog(topic, 1, Config{})
			if err != nil {
				t.Fatal(err)
			}
			told := make(chan int64, 100)
			l.OnDurable(func(durable int64) { told <- durable })
			failNth(m, vfstest.OpSyncData, ".log", nth+1, syscall.EIO)
			acked := int64(0)
			for {
				ticket := mustAppend(t, l, plainBatch("x"))
				if err = l.WaitDurable(t.Context(), ticket.LastOffset+1); err != nil {
					break
				}
				acked = ticket.LastOffset + 1
			}
			if !errors.Is(err, ErrFailed) || !errors.Is(err, syscall.EIO) || acked != nth {
				t.Fatalf("acknowledged up to %d, then %v", acked, err)
			}
			m.Inject(nil) // the disk seems well again
			if err := <-n.fatal; !errors.Is(err, ErrFailed) {
				t.Fatal(err)
			}
			for _, l := range []*Log{l, other} {
				if _, err := l.Append(plainBatch("x"), AppendOptions{}); !errors.Is(err, ErrFailed) {
					t.Fatalf("append: %v", err)
				}
				if err := l.WaitDurable(t.Context(), l.Durable()+1); !errors.Is(err, ErrFailed) {
					t.Fatalf("wait: %v", err)
				}
			}
			if err := n.Close(1); !errors.Is(err, ErrFailed) {
				t.Fatalf("close: %v", err)
			}
			if l.Durable() != nth || len(n.fatal) != 0 {
				t.Fatalf("durable %d, told %d times more", l.Durable(), len(n.fatal))
			}
			close(told)
			for durable := range told {
				if durable > nth {
					t.Fatalf("told that %d is durable", durable)
				}
			}
			after := openDisk(t, m)
			if _, clean := after.CleanShutdown(); clean {
				t.Fatal("marked as cleanly shut down")
			}
		})
	}
}

// TestFailedWriteFailsTheDisk: an error other than a full disk leaves nothing
// visible and ends the node.
func TestFailedWriteFailsTheDisk(t *testing.T) {
	m := vfstest.NewMem()
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{})
	mustAppend(t, l, plainBatch("x"))
	m.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpWrite && strings.HasSuffix(name, ".log") {
			return &vfstest.PartialWrite{N: 30, Err: syscall.EIO}
		}
		return nil
	})
	if _, err := l.Append(plainBatch("y"), AppendOptions{}); !errors.Is(err, ErrFailed) {
		t.Fatal(err)
	}
	if <-n.fatal; l.LogEnd() != 1 {
		t.Fatal(l.LogEnd())
	}
}

// TestFailedReadIsOnlyAnError: what cannot be read now may be readable later, and
// other partitions are well.
func TestFailedReadIsOnlyAnError(t *testing.T) {
	m := vfstest.NewMem()
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{})
	mustAppend(t, l, plainBatch("x"))
	failNth(m, vfstest.OpReadAt, ".log", 1, syscall.EIO)
	if _, err := l.Read(0, 100, 1); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	m.Inject(nil)
	if got := values(t, l, 0, 1); len(got) != 1 || n.Err() != nil {
		t.Fatal(got, n.Err())
	}
}

// TestCachesThatCannotBeWritten: without room for indexes and checkpoints a log
// works, and opens again.
func TestCachesThatCannotBeWritten(t *testing.T) {
	m := vfstest.NewMem()
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{SegmentBytes: 200})
	m.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpCreate && strings.HasSuffix(name, vfs.TempSuffix) && !strings.Contains(name, cleanFile) && !strings.Contains(name, epochsFile) {
			return syscall.ENOSPC
		}
		return nil
	})
	for i := range 40 {
		mustAppend(t, l, plainBatch(fmt.Sprint(i), "padding padding padding padding"))
	}
	if err := l.Checkpoint(); !errors.Is(err, ErrFull) {
		t.Fatal(err)
	}
	if got := values(t, l, 0, 80); len(got) != 80 {
		t.Fatal(len(got))
	}
	if err := n.Close(1); err != nil {
		t.Fatal(err)
	}
	n = openDisk(t, m)
	l = openTestLog(t, n, Config{SegmentBytes: 200})
	if got := values(t, l, 0, 80); len(got) != 80 {
		t.Fatal(len(got))
	}
}

func TestWaitDurableEnds(t *testing.T) {
	m := vfstest.NewMem()
	hold := make(chan struct{})
	m.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpSyncData && strings.HasSuffix(name, ".log") {
			<-hold
		}
		return nil
	})
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{})
	mustAppend(t, l, plainBatch("x"))
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if err := l.WaitDurable(ctx, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
	if err := l.WaitDurable(t.Context(), 2); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Fatalf("beyond the end: %v", err)
	}
	if l.Durable() != 0 {
		t.Fatal("durable before its sync")
	}
	close(hold)
	durable(t, l, 1)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := l.WaitDurable(t.Context(), 1); !errors.Is(err, ErrClosed) {
		t.Fatal(err)
	}
	if _, err := l.Append(plainBatch("x"), AppendOptions{}); !errors.Is(err, ErrClosed) {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatalf("the second time: %v", err)
	}
}

// TestAFailedSyncIsKnownAtOnce: a test with crashes at random found, in two of two hundred
// runs, less in a log than had been acknowledged. The process had been killed within a sync
// of the flusher's, which failed. Before the flusher had said so, a round of the commit loop
// locked the log, found nothing dirty, since the flusher had taken that, and so nothing to
// sync, and acknowledged what the failed sync was to have made durable. On a real disk the
// same would have turned a failed fsync into an acknowledgement.
func TestAFailedSyncIsKnownAtOnce(t *testing.T) {
	m := vfstest.NewMem()
	n, logs := journalDisk(t, m, 1, func(o *Options) { o.Journal, o.JournalAge = JournalOff, time.Hour })
	l := logs[0]
	l.syncing.lock() // so that no round syncs
	durableBefore := l.Durable()
	mustAppend(t, l, plainBatch("x"))
	m.Inject(func(op vfstest.Op, _ string) error {
		if op == vfstest.OpSyncData {
			return errKilled
		}
		return nil
	})
	err := l.commit.syncNow()
	failed := n.Err()
	m.Inject(nil)
	l.syncing.unlock()
	if err == nil || failed == nil {
		t.Fatalf("a failed sync gives %v, and the disk %v while the log is locked", err, failed)
	}
	if got := l.Durable(); got != durableBefore {
		t.Errorf("durable up to %d after the sync of it failed, was %d", got, durableBefore)
	}
}

// TestAFullDiskIsToldOnce refuses a thousand appends: the log has one line that says
// what to do, and one when there is room again; and not another pair a moment later.
func TestAFullDiskIsToldOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem()
		n := openDisk(t, m, func(o *Options) { o.MinFreeBytes = 10_000 })
		l := openTestLog(t, n, Config{})
		mustAppend(t, l, plainBatch("x"))
		told := func(full, room int) {
			t.Helper()
			synctest.Wait()
			out := n.logs.String()
			if f, r := strings.Count(out, "the disk is full"), strings.Count(out, "room on the disk again"); f != full || r != room {
				t.Fatalf("told %d times that it is full, %d times that it is not, want %d and %d\n%s", f, r, full, room, out)
			}
			if full > 0 && !strings.Contains(out, "lower the retention") {
				t.Fatal("no word about what to do")
			}
		}
		refuse := func() {
			t.Helper()
			m.Limit(m.Used() + 5_000)
			if err := n.space.refresh(); err != nil {
				t.Fatal(err)
			}
			for range 1000 {
				if _, err := l.Append(plainBatch("x"), AppendOptions{}); !errors.Is(err, ErrFull) {
					t.Fatal(err)
				}
			}
			time.Sleep(10 * housekeepingInterval)
		}
		refuse()
		told(1, 0)
		m.Limit(0)
		mustAppend(t, l, plainBatch("x"))
		time.Sleep(3 * housekeepingInterval)
		told(1, 1)
		refuse()
		told(1, 1)
		m.Limit(0)
		time.Sleep(alertInterval)
		told(1, 1)
		refuse()
		told(2, 1)
	})
}
