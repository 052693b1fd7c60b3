package storage

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/storage/journal"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// journalDisk is a disk with a small journal and some open logs.
func journalDisk(t *testing.T, m *vfstest.Mem, count int, change ...func(*Options)) (*node, []*Log) {
	t.Helper()
	small := func(o *Options) { o.JournalFileBytes, o.JournalFiles = testJournalBytes, 3 }
	n := openDisk(t, m, append([]func(*Options){small}, change...)...)
	var logs []*Log
	for i := range count {
		l, err := n.OpenLog(topic, int32(i), Config{})
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, l)
	}
	return n, logs
}

// journalCalls counts what a disk does with its journal and its segments.
type journalCalls struct{ records, segments, files atomic.Int64 }

func countJournal(m *vfstest.Mem) *journalCalls {
	c := new(journalCalls)
	m.Inject(func(op vfstest.Op, name string) error {
		switch {
		case op == vfstest.OpWriteAt:
			c.records.Add(1)
		case op == vfstest.OpSyncData && strings.HasSuffix(name, segment.LogSuffix):
			c.segments.Add(1)
		case op == vfstest.OpCreate && strings.Contains(name, "/"+journal.Dir+"/"):
			c.files.Add(1)
		case op == vfstest.OpSyncData:
			time.Sleep(time.Millisecond) // so that appends come together
		}
		return nil
	})
	return c
}

// roundOver appends to some logs at once and waits until all is acknowledged.
func roundOver(t *testing.T, logs []*Log) {
	t.Helper()
	for _, l := range logs {
		mustAppend(t, l, plainBatch("x"))
	}
	for _, l := range logs {
		durable(t, l, l.LogEnd())
	}
}

// TestJournalIsChosen looks which way rounds of few and of many logs go.
func TestJournalIsChosen(t *testing.T) {
	for _, c := range []struct {
		policy  SyncPolicy
		mode    JournalMode
		logs    int
		journal bool
	}{
		{Always, JournalAuto, 1, false},
		{Always, JournalAuto, 12, true},
		{Always, JournalOff, 12, false},
		{Always, JournalOn, 1, true},
		{Interval, JournalOn, 12, false},
		{OS, JournalOn, 12, false},
	} {
		t.Run(fmt.Sprint(c.policy, journalNames[c.mode], c.logs), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := vfstest.NewMem()
				n, logs := journalDisk(t, m, c.logs, func(o *Options) { o.Policy, o.Journal = c.policy, c.mode })
				calls := countJournal(m)
				for range 10 {
					roundOver(t, logs)
					time.Sleep(10 * time.Millisecond)
				}
				if used := calls.records.Load() > 0; used != c.journal {
					t.Errorf("%d records, %d files", calls.records.Load(), calls.files.Load())
				}
				if c.policy == Always && !c.journal && calls.files.Load() > 0 {
					t.Error("a journal file that nobody needs")
				}
				if err := n.Close(-1); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// TestJournalStays: rounds are shorter with the journal and find fewer logs, which
// must not send them back and forth.
func TestJournalStays(t *testing.T) {
	c := &committer{d: &Disk{}, journal: journal.New(journal.Options{})}
	var got []bool
	for _, staged := range []int{2, 3, 3, 2, 0, 2, 1, 2, 3} {
		got = append(got, c.shouldJournal(staged))
	}
	if want := []bool{false, true, true, true, false, true, false, false, true}; !slices.Equal(got, want) {
		t.Fatalf("%v, want %v", got, want)
	}
}

// TestLargeAppendsGoToSegments: in one round a log with a large append has its
// segment synced, beside the record with the small ones.
func TestLargeAppendsGoToSegments(t *testing.T) {
	m := vfstest.NewMem()
	_, logs := journalDisk(t, m, 5, func(o *Options) { o.Journal, o.JournalAge = JournalOn, time.Hour })
	roundOver(t, logs)
	calls := countJournal(m)
	large := mustAppend(t, logs[0], plainBatch(strings.Repeat("x", maxStagedAppend)))
	roundOver(t, logs) // the same round, or the one behind it
	if syncedEnd(logs[0]) <= large.LastOffset {
		t.Errorf("synced to %d, the large append is at %d", syncedEnd(logs[0]), large.LastOffset)
	}
	if calls.records.Load() == 0 {
		t.Error("no record of the others")
	}
}

// TestJournalFilesAreUsedAgain writes many times what they hold.
func TestJournalFilesAreUsedAgain(t *testing.T) {
	m := vfstest.NewMem()
	n, logs := journalDisk(t, m, 8, func(o *Options) { o.Journal = JournalOn })
	calls := countJournal(m)
	for range 200 {
		roundOver(t, logs)
	}
	names, err := m.List("/data/" + journal.Dir)
	if err != nil || len(names) == 0 || len(names) > 3 || calls.files.Load() > 3 {
		t.Fatalf("%q, %d were made (%v)", names, calls.files.Load(), err)
	}
	if bytes := calls.records.Load() * journal.PageSize; bytes < 3*testJournalBytes {
		t.Fatalf("only %d bytes went there", bytes)
	}
	fs := m.CrashClone(randomSource(t))
	after, again := journalDisk(t, fs, len(logs))
	for i, l := range again {
		if l.LogEnd() < logs[i].Durable() {
			t.Errorf("log %d ends at %d, %d was durable", i, l.LogEnd(), logs[i].Durable())
		}
	}
	if err := after.Close(-1); err != nil {
		t.Fatal(err)
	}
	if err := n.Close(-1); err != nil {
		t.Fatal(err)
	}
}

// TestJournalWithoutRoom: where no file can be made segments are synced, nobody is
// refused, and the disk is not asked for room all the time.
func TestJournalWithoutRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem()
		n, logs := journalDisk(t, m, 8, func(o *Options) { o.Journal = JournalOn })
		tries := 0
		m.Inject(func(op vfstest.Op, name string) error {
			if op == vfstest.OpCreate && strings.Contains(name, "/"+journal.Dir+"/") {
				tries++
				return syscall.ENOSPC
			}
			return nil
		})
		for range 10 {
			roundOver(t, logs)
		}
		synctest.Wait()
		if n.Err() != nil || n.journal.Completed() > 0 || tries != 1 {
			t.Fatal(n.Err(), n.journal.Completed(), tries)
		}
		m.Inject(nil)
		time.Sleep(journal.RetryInterval)
		for range 3 {
			roundOver(t, logs)
		}
		if n.journal.Completed() == 0 {
			t.Error("not used once there is room")
		}
		if err := n.Close(-1); err != nil {
			t.Fatal(err)
		}
	})
}

// TestFullJournalIsFreed: all files are full of what logs have not synced yet, and
// one is deleted. The deletion gets its entry, because the flusher makes room, also
// if the disk had room for one file only.
func TestFullJournalIsFreed(t *testing.T) {
	for files := range 2 {
		t.Run(fmt.Sprint(files+1), func(t *testing.T) { fillJournal(t, files+1) })
	}
}

func fillJournal(t *testing.T, files int) {
	m := vfstest.NewMem()
	n, logs := journalDisk(t, m, 8, func(o *Options) { o.Journal, o.JournalFiles, o.JournalAge = JournalOn, 2, time.Hour })
	m.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpCreate && strings.HasSuffix(name, fmt.Sprintf("%06d", files)+vfs.TempSuffix) {
			return syscall.ENOSPC
		}
		return nil
	})
	for i := range 200 {
		roundOver(t, logs)
		if i%10 == 0 {
			l := logs[7]
			if err := n.DeleteLog(topic, 7); err != nil {
				t.Fatal(err)
			}
			if l, err := n.OpenLog(topic, 7, Config{}); err != nil || l.LogEnd() != 0 {
				t.Fatal(l, err)
			} else {
				logs[7] = l
			}
			if l.Durable() == 0 {
				t.Fatal("nothing was written")
			}
		}
	}
}

// TestFailedJournalSyncEndsAcknowledgements: it is a failed sync like any other.
func TestFailedJournalSyncEndsAcknowledgements(t *testing.T) {
	m := vfstest.NewMem()
	n, logs := journalDisk(t, m, 3, func(o *Options) { o.Journal = JournalOn })
	roundOver(t, logs)
	failNth(m, vfstest.OpSyncData, "/000000", 1, syscall.EIO)
	mustAppend(t, logs[0], plainBatch("y"))
	if err := logs[0].WaitDurable(t.Context(), 2); err == nil {
		t.Fatal("acknowledged")
	}
	if <-n.fatal; logs[0].Durable() != 1 {
		t.Fatal(logs[0].Durable())
	}
	if err := n.DeleteLog(topic, 1); err == nil {
		t.Fatal("deleted a log on a disk that has failed")
	}
	m.Inject(nil)
	if err := n.Close(1); err == nil {
		t.Fatal("closed as if nothing had happened")
	}
	if names, _ := m.List("/data/" + journal.Dir); len(names) == 0 {
		t.Fatal("the journal of a disk that has failed was removed")
	}
}

// TestNothingIsAcknowledgedAboveAGap: a crash test lost what was acknowledged, once
// in fifty runs. The flusher was syncing a segment when a round came with an append
// that was too large to be staged: the round passed over the log. A small append had
// come after the round had taken its appends, and was staged for the next round,
// which passed over the log again, but wrote the small append to the journal and
// acknowledged it, and with it the large one, which was nowhere. It takes a slow sync
// and an append in the moment between two steps of a round, which few seeds have; so
// this test makes that moment.
func TestNothingIsAcknowledgedAboveAGap(t *testing.T) {
	m := vfstest.NewMem()
	n, logs := journalDisk(t, m, 2, func(o *Options) { o.Journal, o.JournalAge = JournalOn, time.Hour })
	held, other := logs[0], logs[1]
	roundOver(t, logs)
	before := held.Durable()

	held.syncing.lock() // as the flusher does
	release := sync.OnceFunc(func() {
		held.syncing.unlock()
		n.commit.add(held) // as the flusher does
	})
	defer release()
	var records atomic.Int64
	m.Inject(func(op vfstest.Op, _ string) error { // of a record: between the two steps
		if op != vfstest.OpWriteAt {
			return nil
		}
		switch records.Add(1) {
		case 1:
			mustAppend(t, held, plainBatch(strings.Repeat("large", maxStagedAppend/5+1)))
			mustAppend(t, other, plainBatch("x"))
		case 2:
			mustAppend(t, held, plainBatch("small"))
			mustAppend(t, other, plainBatch("x"))
		}
		return nil
	})
	mustAppend(t, other, plainBatch("x"))
	for i := range int64(3) {
		durable(t, other, before+1+i)
	}
	m.Inject(nil)
	if got := held.Durable(); got != before {
		t.Errorf("acknowledged up to %d, the segment is synced up to %d", got, syncedEnd(held))
	}
	if got := records.Load(); got < 3 {
		t.Fatalf("%d rounds went to the journal", got)
	}
	crashed := m.CrashClone(randomSource(t))
	release()
	durable(t, held, held.LogEnd())

	after := openDisk(t, crashed)
	l, err := after.OpenLog(topic, held.id.Partition, Config{})
	if err != nil {
		t.Fatal(err)
	}
	if end := l.LogEnd(); end < before {
		t.Errorf("ends at %d, %d was acknowledged", end, before)
	}
}

// TestSegmentsFollowTheJournal: what is durable in the journal alone is synced after
// a while, and then nothing more happens.
func TestSegmentsFollowTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := vfstest.NewMem()
		n, logs := journalDisk(t, m, 6, func(o *Options) { o.Journal, o.JournalAge, o.CheckpointInterval = JournalOn, 5*time.Second, time.Hour })
		roundOver(t, logs)
		calls := countJournal(m)
		time.Sleep(4 * time.Second)
		synctest.Wait()
		if got := calls.segments.Load(); got != 0 {
			t.Errorf("%d segments synced after four seconds", got)
		}
		time.Sleep(4 * time.Second)
		synctest.Wait()
		if got := calls.segments.Load(); got != int64(len(logs)) {
			t.Errorf("%d segments synced after eight seconds, of %d", got, len(logs))
		}
		for _, l := range logs {
			if syncedEnd(l) != l.end || l.commit.journalLag() != 0 {
				t.Errorf("synced to %d of %d, lag %d", syncedEnd(l), l.end, l.commit.journalLag())
			}
		}
		if needed := n.journal.Needed(); needed != n.journal.Completed()+1 {
			t.Errorf("round %d is needed after %d", needed, n.journal.Completed())
		}
		time.Sleep(20 * time.Second)
		synctest.Wait()
		if got := calls.segments.Load(); got != int64(len(logs)) || calls.records.Load() != 0 {
			t.Errorf("%d syncs and %d records when there was nothing to do", got, calls.records.Load())
		}
		// The first round after a pause was overlooked until the next checkpoint.
		roundOver(t, logs)
		time.Sleep(8 * time.Second)
		synctest.Wait()
		if got := calls.segments.Load(); got != 2*int64(len(logs)) {
			t.Errorf("%d segments synced eight seconds after a pause, of %d", got-int64(len(logs)), len(logs))
		}
		if err := n.Close(-1); err != nil {
			t.Fatal(err)
		}
	})
}

// TestCheckpointsDoNotWaitForTheJournal: a caller that wants a segment synced gets it, while
// rounds of others go to the journal.
func TestCheckpointsDoNotWaitForTheJournal(t *testing.T) {
	m := vfstest.NewMem()
	n, logs := journalDisk(t, m, 6, func(o *Options) { o.Journal, o.JournalAge = JournalOn, time.Hour })
	for range 5 {
		roundOver(t, logs)
		if err := logs[0].Checkpoint(); err != nil {
			t.Fatal(err)
		}
		if syncedEnd(logs[0]) != logs[0].end {
			t.Fatalf("synced to %d of %d", syncedEnd(logs[0]), logs[0].end)
		}
	}
	if n.journal.Completed() == 0 {
		t.Fatal("no round went to the journal")
	}
}

// TestDeletionKeepsWhatReplayNeeds stops a deletion before its rename, lets other logs
// fill the journal several times, and cuts the power. The log was closed for deletion
// without a sync and was not asked any more what it needs of the journal, so that its
// entries there were overwritten; but its directory still had its name. It was found
// with less than had been acknowledged: a partition reported as damaged, and copied to
// quarantine, that somebody had deleted. Whatever the moment, it is whole or gone.
func TestDeletionKeepsWhatReplayNeeds(t *testing.T) {
	rng := randomSource(t)
	m := vfstest.NewMem()
	n, logs := journalDisk(t, m, 3, func(o *Options) { o.Journal, o.JournalAge = JournalOn, time.Hour })
	roundOver(t, logs) // the file is made
	gone := logs[0]
	if err := gone.Checkpoint(); err != nil { // the segment's file is durable, not what follows
		t.Fatal(err)
	}
	for i := 0; i < 5 || gone.commit.journalLag() == 0; i++ { // the flusher may serve the checkpoint late
		roundOver(t, logs)
	}
	end := gone.Durable()

	reached, proceed := make(chan struct{}), make(chan struct{})
	var once sync.Once
	m.Inject(func(op vfstest.Op, name string) error {
		if op == vfstest.OpRename && path.Base(path.Dir(name)) != journal.Dir && strings.Contains(name, "/"+topicsDir+"/") {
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
	var before, after []*vfstest.Mem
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
	// The journal continues: what was held back for the deletion is free again.
	for range 3 {
		roundOver(t, logs[1:])
	}
}

// TestTopicDeletionSurvivesCrashes cuts the power at every call of the deletion of two
// topics, whose records the journal has and their segments may not: each topic is there as
// a whole, or not at all, and none once the deletion has returned. Another one keeps all.
func TestTopicDeletionSurvivesCrashes(t *testing.T) {
	rng := randomSource(t)
	m := vfstest.NewMem()
	journaled := func(o *Options) { o.Journal, o.JournalAge, o.JournalFileBytes = JournalOn, time.Hour, testJournalBytes }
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
	var mu sync.Mutex // the flusher makes calls, too
	var clones []*vfstest.Mem
	cut := func() {
		mu.Lock()
		defer mu.Unlock()
		clones = append(clones, m.CrashClone(rng))
	}
	m.Inject(func(op vfstest.Op, _ string) error {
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

// BenchmarkRound is how long one commit round takes, from what was appended to who
// waited being told, with one small append to each of some partitions, by the number
// of these. The floor is what no journal can be faster than: the same bytes written
// over older ones in one file, and synced. Both take turns, and x-floor is the median
// of the ratios of neighbours: times alone say little on a machine with other work.
//
//	go test -run xxx -bench Round -benchtime 100x ./log/internal/storage
//
// ns/op includes the appends.
func BenchmarkRound(b *testing.B) {
	for _, logs := range []int{1, 2, 4, 10, 100, 1000} {
		for _, mode := range []JournalMode{JournalOff, JournalOn, JournalAuto} {
			b.Run(fmt.Sprintf("partitions=%d/journal=%s", logs, journalNames[mode]), func(b *testing.B) {
				benchmarkRound(b, logs, mode)
			})
		}
	}
}

var benchValue = strings.Repeat("v", 130) // a batch of 200 bytes

func benchmarkRound(b *testing.B, logs int, mode JournalMode) {
	d, err := Open(Options{FS: vfs.OS(), Dir: b.TempDir(), Journal: mode})
	if err != nil {
		b.Fatal(err)
	}
	defer d.Close(-1)
	list := make([]*Log, logs)
	for i := range list {
		if list[i], err = d.OpenLog(topic, int32(i), Config{}); err != nil {
			b.Fatal(err)
		}
	}
	// The loop is run by hand.
	d.commit.stop()
	d.commit.done = make(chan struct{})
	d.commit.quit = make(chan struct{})
	go func() { <-d.commit.quit; close(d.commit.done) }()
	batch := plainBatch(benchValue)
	round := func() time.Duration {
		for _, l := range list {
			if _, err := l.Append(batch, AppendOptions{}); err != nil {
				b.Fatal(err)
			}
		}
		began := time.Now()
		d.commit.round()
		return time.Since(began)
	}
	for range 3 { // the first file is on its way
		round()
		time.Sleep(100 * time.Millisecond)
	}
	floor := newFloor(b, logs)
	var took, floors []time.Duration
	for b.Loop() {
		took = append(took, round())
		floors = append(floors, floor())
	}
	for _, l := range list {
		if l.Durable() != l.LogEnd() {
			b.Fatal("a round has left something out")
		}
	}
	ratios := make([]float64, len(took))
	for i := range took {
		ratios[i] = float64(took[i]) / float64(floors[i])
	}
	slices.Sort(took)
	slices.Sort(floors)
	slices.Sort(ratios)
	middle := len(took) / 2
	b.ReportMetric(float64(took[middle])/1e6, "p50-ms")
	b.ReportMetric(float64(took[len(took)*99/100])/1e6, "p99-ms")
	b.ReportMetric(float64(floors[middle])/1e6, "floor-p50-ms")
	b.ReportMetric(ratios[middle], "x-floor")
}

// newFloor is a function that writes as many bytes as a round of the journal has
// over older ones, and syncs them.
func newFloor(b *testing.B, logs int) func() time.Duration {
	const size = 32 << 20
	name := b.TempDir() + "/journal"
	if err := vfs.WriteFile(vfs.OS(), name, make([]byte, size)); err != nil {
		b.Fatal(err)
	}
	f, err := vfs.OS().OpenWrite(name)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = f.Close() })
	record := make([]byte, inPages(recordHeader+logs*(entryHeader+len(plainBatch(benchValue)))))
	pos := int64(0)
	return func() time.Duration {
		if pos+int64(len(record)) > size {
			pos = 0
		}
		began := time.Now()
		if _, err := f.WriteAt(record, pos); err != nil {
			b.Fatal(err)
		}
		if err := f.SyncData(); err != nil {
			b.Fatal(err)
		}
		pos += int64(len(record))
		return time.Since(began)
	}
}
