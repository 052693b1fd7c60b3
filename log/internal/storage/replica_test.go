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

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// enabledDisk opens a disk at feature level 2.
func enabledDisk(t *testing.T, fsys vfs.FS, change ...func(*Options)) *node {
	t.Helper()
	n := openDisk(t, fsys, change...)
	noError(t, n.Replicas().Enable())
	return n
}

// leaderBatch is a batch as a follower receives it.
func leaderBatch(offset int64, epoch int32, values ...string) []byte {
	b := plainBatch(values...)
	record.SetBaseOffset(b, offset)
	record.SetLeaderEpoch(b, epoch)
	return b
}

func mustReplicate(t *testing.T, l *Log, batches ...[]byte) {
	t.Helper()
	_, err := l.Append(slices.Concat(batches...), AppendOptions{Origin: Replication})
	noError(t, err)
	durable(t, l, l.LogEnd())
}

// syncsOf returns the syncs that do causes. Each takes a microsecond of synctest's time.
func syncsOf(m *vfstest.Mem, do func()) int {
	var n atomic.Int32
	synctest.Wait()
	m.Inject(func(op vfstest.Op, _ string) error {
		if op == vfstest.OpSyncData || op == vfstest.OpSyncDir {
			n.Add(1)
			time.Sleep(time.Microsecond)
		}
		return nil
	})
	defer m.Inject(nil)
	do()
	return int(n.Load())
}

func TestFailOverCostsNoSyncPerPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem()
		n := enabledDisk(t, m, func(o *Options) { o.Journal, o.JournalFileBytes = JournalOn, 1<<20 })
		logs := make([]*Log, 1000)
		if testing.Short() {
			logs = logs[:100]
		}
		if syncs := syncsOf(m, func() {
			for i := range logs {
				var err error
				logs[i], err = n.OpenLog(topic, int32(i), Config{})
				noError(t, err)
			}
		}); syncs > 3*len(logs)+1 {
			t.Errorf("%d new logs took %d syncs", len(logs), syncs)
		}
		mustReplicate(t, logs[0], leaderBatch(0, 0, "the journal is in use"))
		if syncs := syncsOf(m, func() {
			for _, l := range logs {
				noError(t, errors.Join(l.SetLeaderEpoch(1), l.Truncate(l.LogEnd()), l.SetLeaderEpoch(3)))
				_, err := l.Append(plainBatch("first"), AppendOptions{LeaderEpoch: 3})
				noError(t, err)
			}
			for _, l := range logs {
				durable(t, l, l.LogEnd())
			}
		}); syncs > 2 {
			t.Errorf("new epochs and first writes in %d logs took %d syncs", len(logs), syncs)
		}
	})
}

func TestTruncateKeepsAnEarlierCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem()
		l := openTestLog(t, enabledDisk(t, m), Config{})
		mustReplicate(t, l, leaderBatch(0, 0, "a"))
		noError(t, l.Checkpoint())
		mustReplicate(t, l, leaderBatch(1, 0, "b"), leaderBatch(2, 1, "c"))
		m = m.KillClone()
		l = openTestLog(t, openDisk(t, m), Config{})
		if syncs := syncsOf(m, func() { noError(t, l.Truncate(2)) }); syncs != 1 {
			t.Errorf("%d syncs", syncs)
		}
		l = openTestLog(t, openDisk(t, m.CrashClone(randomSource(t))), Config{})
		if l.LogEnd() != 2 || l.LeaderEpoch() != 0 || l.Recovery().Scanned != int64(len(plainBatch("b"))) {
			t.Errorf("ends at %d in epoch %d after %+v", l.LogEnd(), l.LeaderEpoch(), l.Recovery())
		}
	})
}

func TestSavedHighWatermark(t *testing.T) {
	for name, c := range map[string]struct {
		then       func(*testing.T, *vfstest.Mem, *Log)
		want       int64
		incomplete bool
	}{
		"saved in time": {want: 2, then: func(*testing.T, *vfstest.Mem, *Log) {}},
		"saved by Close": {want: 3, then: func(t *testing.T, _ *vfstest.Mem, l *Log) {
			l.Replica().SetHighWatermark(99)
			noError(t, l.disk.Close(1))
		}},
		"other records took its offsets": {want: 1, then: func(t *testing.T, m *vfstest.Mem, _ *Log) {
			noError(t, vfs.WriteFile(m, testDir+"00000000000000000000.log", append(leaderBatch(0, 4, "a"), leaderBatch(1, 5, "x", "y")...)))
		}},
		"truncated below it": {want: 1, then: func(t *testing.T, _ *vfstest.Mem, l *Log) { noError(t, l.Truncate(1)) }},
		"loss accepted": {then: func(t *testing.T, m *vfstest.Mem, _ *Log) {
			noError(t, vfs.WriteFile(m, testDir+"00000000000000000000.log", leaderBatch(0, 4, "a")))
			noError(t, vfs.WriteFile(m, testDir+acceptFile, nil))
		}},
		"log deleted": {then: func(t *testing.T, _ *vfstest.Mem, l *Log) { noError(t, l.disk.DeleteLog(topic, 0)) }},
		"file damaged": {then: func(t *testing.T, m *vfstest.Mem, _ *Log) {
			noError(t, flipBit(m, "/data/"+watermarksFile, randomSource(t)))
		}},
		"committed records damaged": {want: 1, incomplete: true, then: func(t *testing.T, m *vfstest.Mem, _ *Log) {
			noError(t, vfs.WriteFile(m, testDir+"00000000000000000000.log", append(leaderBatch(0, 4, "a"), "garbage"...)))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := vfstest.NewMem()
				l := openTestLog(t, enabledDisk(t, m), Config{})
				mustReplicate(t, l, leaderBatch(0, 4, "a"), leaderBatch(1, 4, "b"), leaderBatch(2, 4, "c"))
				l.Replica().SetHighWatermark(2)
				time.Sleep(2 * watermarkInterval)
				c.then(t, m, l)
				r := openTestLog(t, openDisk(t, m.CrashClone(randomSource(t))), Config{}).Replica()
				if r.HighWatermark() != c.want || r.Incomplete() != c.incomplete {
					t.Errorf("high watermark %d, incomplete %v", r.HighWatermark(), r.Incomplete())
				}
			})
		})
	}
}

func TestReplicatedBatches(t *testing.T) {
	m := vfstest.NewMem()
	l := openTestLog(t, enabledDisk(t, m), Config{})
	horizon := Horizon{Offset: 50, Stamp: 7}
	noError(t, l.Replica().Restart(5, horizon))
	empty, err := record.ParseHeader(leaderBatch(10, 2, "superseded"))
	noError(t, err)
	mustReplicate(t, l, leaderBatch(4, 1, "deleted", "a"), record.Envelope(empty), leaderBatch(20, 2, "b"))
	for _, l := range []*Log{l, openTestLog(t, openDisk(t, m.CrashClone(randomSource(t))), Config{})} {
		_, epochEnd := l.EpochEnd(1)
		if got := fmt.Sprint(values(t, l, l.LogStart(), l.LogEnd())); got != "[5=a 20=b]" || epochEnd != 6 || l.Replica().Horizon() != horizon {
			t.Errorf("%s, epoch 1 ends at %d, horizon %v", got, epochEnd, l.Replica().Horizon())
		}
	}
}

// An imported log can have batches that are billions of offsets apart, and a restore appends many at once.
func TestReplicatedBatchesBeyond32Bits(t *testing.T) {
	l := openTestLog(t, enabledDisk(t, vfstest.NewMem()), Config{IndexInterval: 1})
	_, err := l.Append(slices.Concat(leaderBatch(2e9, 1, "a"), leaderBatch(4e9, 1, "b"), leaderBatch(6e9, 1, "c")), AppendOptions{Origin: Replication})
	noError(t, err)
	if got := fmt.Sprint(values(t, l, 3e9, l.LogEnd())); got != "[4000000000=b 6000000000=c]" || len(l.segments) != 3 {
		t.Errorf("%s in %d segments", got, len(l.segments))
	}
}

func TestReplicationDoesNotAllocatePerBatch(t *testing.T) {
	l := openTestLog(t, enabledDisk(t, vfs.OS(), func(o *Options) { o.Dir, o.Policy = t.TempDir(), OS }), Config{})
	one := leaderBatch(0, 0, "a")
	batches := slices.Repeat(one, 200)
	allocs := testing.AllocsPerRun(100, func() {
		for i := range 200 {
			record.SetBaseOffset(batches[i*len(one):], l.LogEnd()+int64(i))
		}
		_, err := l.Append(batches, AppendOptions{Origin: Replication})
		noError(t, err)
	})
	if allocs > 8 { // the commit loop's count too, and the race detector empties pools
		t.Errorf("%v allocations for 200 batches", allocs)
	}
}

func TestTailIsReadInOneCall(t *testing.T) {
	m := vfstest.NewMem()
	l := openTestLog(t, enabledDisk(t, m), Config{})
	reads := 0
	m.Inject(func(op vfstest.Op, _ string) error {
		if op == vfstest.OpReadAt {
			reads++
		}
		return nil
	})
	batch := plainBatch(strings.Repeat("x", 1000))
	for i := range 50 {
		at := mustAppend(t, l, batch).BaseOffset
		mustAppend(t, l, batch)
		if got, err := l.Read(at, 1<<20, l.LogEnd()); err != nil || len(got) != 2*len(batch) || reads != i+1 {
			t.Fatalf("offset %d: %d bytes in %d calls: %v", at, len(got), reads-i, err)
		}
	}
}

func TestHoldKeepsTombstones(t *testing.T) {
	m, now := vfstest.NewMem(), time.Now()
	l := openTestLog(t, enabledDisk(t, m), followerConfig)
	r := l.Replica()
	compact := func(hold int64, want ...string) {
		t.Helper()
		r.Hold(hold)
		mustAppend(t, l, keyed(record.Plain(), "filler", "x"))
		rollNow(t, l)
		now = now.Add(time.Hour)
		mustClean(t, l, now)
		if got := values(t, l, 0, 2); !slices.Equal(got, want) {
			t.Fatalf("hold at %d: tombstones %q, want %q", hold, got, want)
		}
	}
	mustAppend(t, l, keyed(record.Plain(), "a", "-"))
	mustAppend(t, l, keyed(record.Plain(), "b", "-"))
	compact(NoHold, "0=", "1=") // starts their retention
	m.Inject(func(_ vfstest.Op, name string) error {
		if strings.HasSuffix(name, cleanedSuffix) {
			r.Hold(0) // a follower appears during the pass
		}
		return nil
	})
	compact(NoHold, "0=", "1=")
	m.Inject(nil)
	compact(1, "1=")
	first := r.Horizon()
	compact(NoHold)
	second := r.Horizon()
	if first.Offset != 1 || second.Offset != 2 || first.Stamp == second.Stamp {
		t.Errorf("horizon %v, then %v", first, second)
	}
	l = openTestLog(t, openDisk(t, m.CrashClone(randomSource(t))), followerConfig)
	if got := l.Replica().Horizon(); got != second {
		t.Errorf("horizon %v after a power cut, want %v", got, second)
	}
	noError(t, l.Truncate(l.LogEnd()-1))
	if l.LogEnd() != 0 || l.Replica().Horizon() != (Horizon{}) {
		t.Errorf("a cut into compacted records left %d offsets and horizon %v", l.LogEnd(), l.Replica().Horizon())
	}
}

func TestCleanerWaitsForATrustedClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := enabledDisk(t, vfstest.NewMem())
		l := openTestLog(t, n, followerConfig)
		mustAppend(t, l, keyed(record.Plain(), "a", "1", "a", "2"))
		rollNow(t, l)
		l.Replica().SetHighWatermark(2)
		for removed, trusted := range []bool{false, true} {
			n.Replicas().SetCompactionCheck(func(context.Context, time.Time) bool { return trusted })
			time.Sleep(time.Minute)
			if got := values(t, l, 0, 2); len(got) != 2-removed {
				t.Errorf("trusted %v: %q", trusted, got)
			}
		}
	})
}

func TestCleanerObeysAConfigThatChangesDuringItsRound(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Second} { // before the compaction, and during it
		synctest.Test(t, func(t *testing.T) {
			n := enabledDisk(t, vfstest.NewMem(), func(o *Options) { o.CleanerBytesPerSecond = 10 })
			l := openTestLog(t, n, followerConfig)
			mustAppend(t, l, keyed(record.Plain(), "a", "1", "a", "2"))
			rollNow(t, l)
			l.Replica().SetHighWatermark(2)
			n.Replicas().SetCompactionCheck(func(context.Context, time.Time) bool {
				time.AfterFunc(delay, func() { l.SetConfig(Config{}) })
				time.Sleep(time.Millisecond)
				return true
			})
			time.Sleep(10 * time.Minute)
			if got := values(t, l, 0, 2); len(got) != 2 {
				t.Errorf("a change after %v leaves %q", delay, got)
			}
		})
	}
}

// A leader must notice damage in its active segment, or a new follower would reject the
// same batch forever. The journal must not replay into the copy that replaces the log.
func TestDamagedReplicaIsReplaced(t *testing.T) {
	m := vfstest.NewMem()
	n := enabledDisk(t, m, func(o *Options) { o.Journal, o.JournalFileBytes = JournalOn, 64<<10 })
	l := openTestLog(t, n, Config{})
	for l.LogEnd() < 3 || n.Stats().JournalBytes == 0 {
		mustReplicate(t, l, leaderBatch(l.LogEnd(), 0, "old"))
		durable(t, l, l.LogEnd()) // appends that outrun the rounds are too large for the journal
	}
	l.Replica().SetHighWatermark(1)
	noError(t, l.Checkpoint())
	f, err := m.OpenWrite(testDir + "00000000000000000000.log")
	noError(t, err)
	_, err = f.WriteAt([]byte("rot"), record.HeaderSize)
	noError(t, errors.Join(err, f.Close(), l.Replica().Damage()))
	if _, err := l.Read(0, 1, 1); !errors.Is(err, ErrCorrupt) || len(l.Holes()) != 1 {
		t.Fatalf("read: %v, holes: %v", err, l.Holes())
	}
	for range 2 { // the second finds nothing
		noError(t, n.QuarantineLog(topic, 0, "damaged"))
	}
	mustReplicate(t, openTestLog(t, n, Config{}), leaderBatch(0, 1, "new"))
	l = openTestLog(t, openDisk(t, m.CrashClone(randomSource(t))), Config{})
	if got := fmt.Sprint(values(t, l, 0, l.LogEnd())); got != "[0=new]" {
		t.Error(got)
	}
}

func TestSameBoot(t *testing.T) {
	start := func(when string, fsys vfs.FS, want bool) *node {
		n := enabledDisk(t, fsys, func(o *Options) { o.Policy = OS })
		if got := n.Replicas().SameBoot(); got != want {
			t.Errorf("%s: SameBoot is %v", when, got)
		}
		return n
	}
	m := vfstest.NewMem()
	n := start("new", m, false)
	noError(t, n.Replicas().Registered())
	l := openTestLog(t, n, Config{})
	mustAppend(t, l, plainBatch("unsynced"))
	if openTestLog(t, start("killed", m.KillClone(), true), Config{}).LogEnd() != 1 {
		t.Error("a kill lost a record")
	}
	start("unknown", struct{ vfs.FS }{m.KillClone()}, false)
	cut := m.CrashClone(randomSource(t))
	start("power cut", cut, false)
	start("power cut, then killed before registering", cut.KillClone(), false)
	m.Inject(func(op vfstest.Op, _ string) error {
		if op == vfstest.OpSyncData {
			return syscall.EIO
		}
		return nil
	})
	if err := n.Close(1); !errors.Is(err, ErrFailed) {
		t.Fatal(err)
	}
	start("failed sync", m.KillClone(), false)
}

func TestHealthOfAStuckDisk(t *testing.T) {
	for _, stuck := range []vfstest.Op{vfstest.OpOpenAppend, vfstest.OpWrite, vfstest.OpSyncData} {
		synctest.Test(t, func(t *testing.T) {
			m, release := vfstest.NewMem(), make(chan struct{})
			n := enabledDisk(t, m)
			l := openTestLog(t, n, Config{})
			m.Inject(func(op vfstest.Op, _ string) error {
				if op == stuck {
					<-release
				}
				return nil
			})
			go func() { _, _ = l.Append(plainBatch("a"), AppendOptions{}) }()
			time.Sleep(7 * time.Second)
			during := n.Health().LongestSync
			close(release)
			synctest.Wait()
			if after := n.Health().LongestSync; during != 7*time.Second || after != 0 {
				t.Errorf("%v: %v while stuck, then %v", stuck, during, after)
			}
		})
	}
}

type smallVolume struct{ vfs.FS }

func (smallVolume) Total(string) (uint64, error) { return 100_000, nil }

func TestFollowerLeavesRoomForMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem()
		m.Limit(100_000)
		n := enabledDisk(t, smallVolume{m}, func(o *Options) { o.MinFreeBytes = 40_000 })
		l := openTestLog(t, n, Config{})
		var err error
		for err == nil {
			_, err = l.Append(leaderBatch(l.LogEnd(), 0, strings.Repeat("x", 1000)), AppendOptions{Origin: Replication})
		}
		time.Sleep(3 * housekeepingInterval)
		if h := n.Health(); !errors.Is(err, ErrFull) || !h.Full || h.TotalBytes != 100_000 || h.UsedBytes < 78_000 || h.UsedBytes > 81_000 {
			t.Errorf("%v: %+v", err, h)
		}
		noError(t, n.DeleteLog(topic, 0))
		time.Sleep(3 * housekeepingInterval)
		if h := n.Health(); h.Full {
			t.Errorf("with room again: %+v", h)
		}
	})
}

func TestAcceptedLossSurvivesACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem()
		l := openTestLog(t, enabledDisk(t, m), Config{})
		mustReplicate(t, l, leaderBatch(0, 4, "a"), leaderBatch(1, 4, "b"))
		l.Replica().SetHighWatermark(2)
		time.Sleep(2 * watermarkInterval)
		noError(t, vfs.WriteFile(m, testDir+"00000000000000000000.log", leaderBatch(0, 4, "a")))
		noError(t, vfs.WriteFile(m, testDir+acceptFile, nil))
		for start := range 2 {
			m = m.CrashClone(randomSource(t))
			if openTestLog(t, openDisk(t, m), Config{}).Replica().Incomplete() {
				t.Errorf("the log is incomplete at start %d", start)
			}
		}
	})
}
