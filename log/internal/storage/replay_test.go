package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/storage/journal"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// TestReplay puts journals against segments that went on, stayed behind, or are not
// what they were.
func TestReplay(t *testing.T) {
	forget := journalEntry{kind: entryVoid, log: TopicPartition{topic, 0}, epoch: -1, base: -1}
	rounds := func(entries ...journalEntry) (list []testRound) {
		for i, e := range entries {
			list = append(list, testRound{uint64(i + 1), 1, []journalEntry{e}})
		}
		return list
	}
	for name, c := range map[string]struct {
		segment []string // what the log has
		rounds  []testRound
		want    []string
		says    string // logged
	}{
		"the journal is ahead":       {[]string{"a"}, rounds(appended(0, "a"), appended(1, "b")), []string{"0=a", "1=b"}, "replayed"},
		"the segment is ahead":       {[]string{"a", "b", "c"}, rounds(appended(0, "a"), appended(1, "b")), []string{"0=a", "1=b", "2=c"}, ""},
		"the segment has all of it":  {[]string{"a", "b"}, rounds(appended(0, "a"), appended(1, "b")), []string{"0=a", "1=b"}, ""},
		"cut since":                  {[]string{"a"}, rounds(appended(1, "b"), forget), []string{"0=a"}, ""},
		"cut and appended to since":  {[]string{"a"}, rounds(appended(1, "b"), forget, appended(1, "c")), []string{"0=a", "1=c"}, ""},
		"a sync in between":          {[]string{"a", "b"}, rounds(appended(0, "a"), appended(2, "c")), []string{"0=a", "1=b", "2=c"}, ""},
		"the last round did not end": {[]string{"a"}, rounds(appended(0, "a"), appended(2, "c")), []string{"0=a"}, "moved to quarantine"},
	} {
		t.Run(name, func(t *testing.T) {
			m := emptyLog(t, c.segment...)
			writeJournal(t, m, c.rounds)
			n := openDisk(t, m)
			l := openTestLog(t, n, Config{})
			if got := values(t, l, 0, l.LogEnd()); !slices.Equal(got, c.want) || !strings.Contains(n.logs.String(), c.says) {
				t.Fatalf("%q, want %q\n%s", got, c.want, n.logs)
			}
			if ticket := mustAppend(t, l, plainBatch("on")); ticket.BaseOffset != int64(len(c.want)) {
				t.Fatal(ticket)
			}
		})
	}
}

// TestReplayOfADeletedLog passes over it, and does not make it again.
func TestReplayOfADeletedLog(t *testing.T) {
	m := emptyLog(t)
	writeJournal(t, m, []testRound{{1, 1, []journalEntry{appended(0, "a")}}})
	if err := m.RemoveAll("/data/topics"); err != nil {
		t.Fatal(err)
	}
	n := openDisk(t, m)
	if list, err := n.Partitions(); err != nil || len(list) > 0 {
		t.Fatal(list, err)
	}
}

// TestReplayFindsLoss: the journal shows that more was durable than the segments
// have. The partition stays out of service, also at the next start, when the
// journal is empty; what the journal had is kept, and the other partitions are well.
func TestReplayFindsLoss(t *testing.T) {
	m := emptyLog(t, "a")
	other := appended(0, "x")
	other.log.Partition = 1
	n := openDisk(t, m)
	l, err := n.OpenLog(topic, 1, Config{})
	if err == nil {
		err = errors.Join(l.SetLeaderEpoch(0), n.Close(-1))
	}
	if err != nil {
		t.Fatal(err)
	}
	writeJournal(t, m, []testRound{{1, 1, []journalEntry{appended(2, "c"), other}}, {2, 1, []journalEntry{appended(3, "d")}}})
	for life := range 2 {
		n := openDisk(t, m)
		var damage *CorruptError
		if _, err := n.OpenLog(topic, 0, Config{}); !errors.As(err, &damage) || damage.Durable != 3 {
			t.Fatalf("life %d: %v", life, err)
		}
		l, err := n.OpenLog(topic, 1, Config{})
		if err != nil || l.LogEnd() != 1 {
			t.Fatalf("life %d: %v", life, err)
		}
		if err := n.Close(-1); err != nil {
			t.Fatal(err)
		}
	}
	kept, err := vfs.ReadFile(m, "/data/quarantine/"+TopicPartition{topic, 0}.fileName(journal.Dir), 1<<20)
	if want := append(batchAt(2, "c"), batchAt(3, "d")...); err != nil || string(kept) != string(want) {
		t.Fatalf("%d bytes are kept, %d were in the journal (%v)", len(kept), len(want), err)
	}
}

// TestReplayOnAFullDisk: without room for what the journal has the disk does not
// open, says so, and opens once there is room.
func TestReplayOnAFullDisk(t *testing.T) {
	m := emptyLog(t)
	writeJournal(t, m, []testRound{{1, 1, []journalEntry{appended(0, strings.Repeat("a", 1000))}}})
	m.Limit(m.Used() + 500)
	if _, err := tryDisk(m); !errors.Is(err, ErrFull) || !strings.Contains(err.Error(), "make room") {
		t.Fatal(err)
	}
	m.Limit(0)
	if got := replayed(t, m); len(got) != 1 {
		t.Fatal(got)
	}
}

// TestJournalTakesNoAcknowledgedBatchWithAFullDisk fills the disk under rounds that
// go to the journal: what was acknowledged survives the power cut that follows.
func TestJournalTakesNoAcknowledgedBatchWithAFullDisk(t *testing.T) {
	rng := randomSource(t)
	m := vfstest.NewMem()
	n := openDisk(t, m, func(o *Options) {
		o.Journal, o.JournalFileBytes, o.JournalFiles, o.JournalAge, o.MinFreeBytes = JournalOn, testJournalBytes, 2, time.Hour, 1
	})
	var logs []*Log
	for i := range int32(5) {
		l, err := n.OpenLog(topic, i, Config{SegmentBytes: 4000})
		if err != nil {
			t.Fatal(err)
		}
		logs = append(logs, l)
		mustAppend(t, l, plainBatch("x"))
		durable(t, l, 1)
	}
	m.Limit(m.Used() + 20_000)
	full := 0
	for i := range 2000 {
		l := logs[i%len(logs)]
		ticket, err := l.Append(plainBatch(fmt.Sprint(i), strings.Repeat("y", 80)), AppendOptions{Origin: Coordinator})
		if errors.Is(err, ErrFull) && errors.Is(err, syscall.ENOSPC) {
			if full++; full > 20 {
				break
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		durable(t, l, ticket.LastOffset+1)
	}
	if full <= 20 || n.Err() != nil {
		t.Fatal("never full, or failed", n.Err())
	}
	var ends []int64
	for _, l := range logs {
		ends = append(ends, l.Durable())
	}
	clone := m.CrashClone(rng)
	clone.Limit(0)
	after := openDisk(t, clone)
	for i, end := range ends {
		l, err := after.OpenLog(topic, int32(i), Config{SegmentBytes: 4000})
		if err != nil || l.LogEnd() < end {
			t.Fatalf("log %d: %v, %d was acknowledged", i, err, end)
		}
	}
	// On the full disk a log can be deleted, which makes room for the others.
	if err := n.DeleteLog(topic, 0); err != nil {
		t.Fatal(err)
	}
	m.Limit(0)
	ticket := mustAppend(t, logs[1], plainBatch("again"))
	durable(t, logs[1], ticket.LastOffset+1)
}

// TestQuarantineKeepsWhatTheJournalHas: a partition is set aside while its last
// appends are durable in the journal alone. They are in the files that are kept, after
// a power cut too, and a log that is made again under that name gets none of them.
func TestQuarantineKeepsWhatTheJournalHas(t *testing.T) {
	m := vfstest.NewMem()
	n, logs := journalDisk(t, m, 4, func(o *Options) { o.Journal, o.JournalAge = JournalOn, time.Hour })
	roundOver(t, logs)
	roundOver(t, logs)
	if logs[0].commit.journalLag() == 0 {
		t.Fatal("the round did not go to the journal")
	}
	if err := n.QuarantineLog(topic, 0, "a test"); err != nil {
		t.Fatal(err)
	}
	clone := m.CrashClone(randomSource(t))
	kept, err := vfs.ReadFile(clone, "/data/quarantine/"+TopicPartition{topic, 0}.fileName("")+"/00000000000000000000.log", 1<<20)
	if want := 2 * len(plainBatch("x")); err != nil || len(kept) != want {
		t.Fatalf("%d bytes of %d are kept (%v)", len(kept), want, err)
	}
	_, again := journalDisk(t, clone, 1)
	if again[0].LogEnd() != 0 {
		t.Fatalf("the new log ends at %d", again[0].LogEnd())
	}
}

// TestReplayUnderEveryPolicy: the node is started with another policy after a crash.
// What was acknowledged under the old one is there, and no journal is left.
func TestReplayUnderEveryPolicy(t *testing.T) {
	for _, policy := range []SyncPolicy{Interval, OS} {
		m := emptyLog(t)
		writeJournal(t, m, []testRound{{1, 1, []journalEntry{appended(0, "a")}}})
		n := openDisk(t, m, func(o *Options) { o.Policy = policy })
		l := openTestLog(t, n, Config{})
		if got := values(t, l, 0, l.LogEnd()); !slices.Equal(got, []string{"0=a"}) {
			t.Errorf("%v: %q", policy, got)
		}
		if names, err := m.List("/data/" + journal.Dir); err != nil || len(names) > 0 {
			t.Errorf("%v: the journal holds %q (%v)", policy, names, err)
		}
	}
}

const testJournalBytes = 64 << 10

// testRound is a record of a journal that a test writes by hand.
type testRound struct {
	round, oldest uint64
	entries       []journalEntry
}

// These tests encode journals themselves, from the documented format, so that they can
// write what package journal never would.
const (
	recordHeader, entryHeader = 40, 37
	entryBatches, entryVoid   = 1, 2
)

var goldenSalt = [8]byte{1, 2, 3, 4, 5, 6, 7, 8}

type journalEntry struct {
	kind    byte
	log     TopicPartition
	epoch   int32
	base    int64
	batches []byte
}

func inPages(size int) int64 {
	return int64(size+journal.PageSize-1) / journal.PageSize * journal.PageSize
}

func padded(b []byte) []byte { return append(b, make([]byte, int(inPages(len(b)))-len(b))...) }

func appendFields(b []byte, fields ...any) []byte {
	for _, f := range fields {
		b, _ = binary.Append(b, binary.BigEndian, f) // all have a fixed size
	}
	return b
}

func journalFileHeader() []byte {
	return padded(segment.AppendFrame(nil, "JRNL", appendFields(nil, goldenSalt, int64(testJournalBytes))))
}

func (r testRound) encode() []byte {
	var payload []byte
	for _, e := range r.entries {
		payload = appendFields(payload, e.kind, e.log, e.epoch, e.base, uint32(len(e.batches)), e.batches)
	}
	b := appendFields([]byte("MJRN"), uint32(0), uint32(len(payload)), uint32(len(r.entries)), goldenSalt, r.round, r.oldest, payload)
	setChecksum(b)
	return padded(b)
}

// setChecksum corrects the checksum of the record at the start of b, if there is one.
func setChecksum(b []byte) {
	if end := recordHeader + int64(binary.BigEndian.Uint32(b[8:])); string(b[:4]) == "MJRN" && end <= int64(len(b)) {
		binary.BigEndian.PutUint32(b[4:], crc32.Checksum(b[8:end], segment.Castagnoli))
	}
}

// goldenRecord returns a record with an entry of each kind.
func goldenRecord() []byte {
	id := TopicPartition{topic, 3}
	return testRound{7, 5, []journalEntry{{entryBatches, id, 4, 1000, plainBatch("x")}, {entryVoid, id, -1, -1, nil}}}.encode()
}

// batchAt is a batch of one value as the log has it at an offset.
func batchAt(offset int64, value string) []byte {
	b := plainBatch(value)
	record.SetBaseOffset(b, offset)
	record.SetLeaderEpoch(b, 0)
	return b
}

// appended is the entry of one value at an offset of log 0.
func appended(offset int64, value string) journalEntry {
	return journalEntry{kind: entryBatches, log: TopicPartition{topic, 0}, base: offset, batches: batchAt(offset, value)}
}

// writeJournal writes files of rounds, one file per list, and returns where each
// record begins.
func writeJournal(t *testing.T, m *vfstest.Mem, files ...[]testRound) (at [][]int64) {
	t.Helper()
	dir := "/data/" + journal.Dir
	if err := vfs.MkdirAll(m, dir); err != nil {
		t.Fatal(err)
	}
	for i, rounds := range files {
		b := journalFileHeader()
		var begins []int64
		for _, r := range rounds {
			begins = append(begins, int64(len(b)))
			b = append(b, r.encode()...)
		}
		b = append(b, make([]byte, testJournalBytes-len(b))...)
		if err := vfs.WriteFile(m, fmt.Sprintf("%s/%06d", dir, i), b); err != nil {
			t.Fatal(err)
		}
		at = append(at, begins)
	}
	return at
}

// emptyLog makes a disk with log 0, which knows leader epoch 0, and closes it.
func emptyLog(t *testing.T, values ...string) *vfstest.Mem {
	t.Helper()
	m := vfstest.NewMem()
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{})
	if err := l.SetLeaderEpoch(0); err != nil {
		t.Fatal(err)
	}
	for _, v := range values {
		mustAppend(t, l, plainBatch(v))
	}
	if err := n.Close(-1); err != nil {
		t.Fatal(err)
	}
	return m
}

// replayed opens the disk and returns log 0's values.
func replayed(t *testing.T, m *vfstest.Mem) []string {
	t.Helper()
	n := openDisk(t, m)
	l := openTestLog(t, n, Config{})
	got := values(t, l, l.LogStart(), l.LogEnd())
	if err := n.Close(-1); err != nil {
		t.Fatal(err)
	}
	return got
}

// TestReadJournal goes through what a crash may leave of a journal, and what not.
func TestReadJournal(t *testing.T) {
	abc := []testRound{{1, 1, []journalEntry{appended(0, "a")}}, {2, 1, []journalEntry{appended(1, "b")}}, {3, 1, []journalEntry{appended(2, "c")}}}
	flip := func(pos int64) func(t *testing.T, m *vfstest.Mem) {
		return func(t *testing.T, m *vfstest.Mem) { overwrite(t, m, "/data/journal/000000", pos, []byte{0xff}) }
	}
	for name, c := range map[string]struct {
		files  [][]testRound
		change func(t *testing.T, m *vfstest.Mem)
		want   []string // nil: refused
		why    string
	}{
		"whole":      {files: [][]testRound{abc}, want: []string{"0=a", "1=b", "2=c"}},
		"two files":  {files: [][]testRound{abc[:1], abc[1:]}, want: []string{"0=a", "1=b", "2=c"}},
		"used again": {files: [][]testRound{abc[2:], abc[:2]}, want: []string{"0=a", "1=b", "2=c"}},
		"empty file": {files: [][]testRound{{}}, want: []string{}},
		"torn tail":  {files: [][]testRound{abc}, change: flip(3*journal.PageSize + 50), want: []string{"0=a", "1=b"}},
		"what is void is not read": {
			files: [][]testRound{{abc[0], {2, 2, []journalEntry{appended(0, "other")}}}}, want: []string{"0=other"},
		},
		"a record from an earlier use of the file": {
			files: [][]testRound{{{7, 7, []journalEntry{appended(0, "now")}}, {3, 3, []journalEntry{appended(0, "then")}}}}, want: []string{"0=now"},
		},
		"damage before the last record": {files: [][]testRound{abc}, change: flip(2*journal.PageSize + 50), why: "round 2 of 1 to 3 is missing"},
		"a file is missing":             {files: [][]testRound{abc[1:]}, why: "round 1 of 1 to 3 is missing"},
		"a damaged header":              {files: [][]testRound{abc}, change: flip(30), why: "checksum"},
		"a file that was cut": {files: [][]testRound{abc}, why: "12288 bytes of 65536", change: func(t *testing.T, m *vfstest.Mem) {
			f, err := m.OpenAppend("/data/journal/000000")
			if err == nil {
				err = errors.Join(f.Truncate(3*journal.PageSize), f.SyncData(), f.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
		}},
		"a newer format": {files: [][]testRound{abc}, why: "newer version", change: func(t *testing.T, m *vfstest.Mem) {
			overwrite(t, m, "/data/journal/000000", 12, []byte{0, 2})
		}},
		"an unknown file": {files: [][]testRound{abc}, why: "newer version", change: func(t *testing.T, m *vfstest.Mem) {
			if err := vfs.WriteFile(m, "/data/journal/index", nil); err != nil {
				t.Fatal(err)
			}
		}},
		"an unfinished file": {files: [][]testRound{abc}, want: []string{"0=a", "1=b", "2=c"}, change: func(t *testing.T, m *vfstest.Mem) {
			if err := vfs.WriteFile(m, "/data/journal/000001"+vfs.TempSuffix, []byte("x")); err != nil {
				t.Fatal(err)
			}
		}},
		"a batch that is none": {
			files: [][]testRound{{{1, 1, []journalEntry{{kind: entryBatches, log: TopicPartition{topic, 0}, batches: []byte("rubbish")}}}}}, why: "damaged",
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := emptyLog(t)
			writeJournal(t, m, c.files...)
			if c.change != nil {
				c.change(t, m)
			}
			if c.want == nil {
				if _, err := tryDisk(m); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), c.why) {
					t.Fatalf("not refused because of %q: %v", c.why, err)
				}
				return
			}
			if got := replayed(t, m); !slices.Equal(got, c.want) {
				t.Fatalf("%q, want %q", got, c.want)
			}
			if names, err := m.List("/data/" + journal.Dir); err != nil || len(names) > 0 {
				t.Fatalf("the journal holds %q after replay (%v)", names, err)
			}
		})
	}
}

// overwrite damages a file in place; a single byte is flipped.
func overwrite(t *testing.T, m *vfstest.Mem, name string, pos int64, with []byte) {
	t.Helper()
	b, err := vfs.ReadFile(m, name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	if len(with) == 1 {
		with = []byte{b[pos] ^ with[0]}
	}
	copy(b[pos:], with)
	if err := vfs.WriteFile(m, name, b); err != nil {
		t.Fatal(err)
	}
}

// TestClientsCannotForgeRecords: a value that is a record of the journal, on a page
// of its own, is not taken for one. Only the salt tells them apart.
func TestClientsCannotForgeRecords(t *testing.T) {
	m := emptyLog(t)
	forged := goldenRecord()
	copy(forged[16:], "guessed!")
	setChecksum(forged)
	writeJournal(t, m, []testRound{{1, 1, []journalEntry{appended(0, "a")}}})
	overwrite(t, m, "/data/journal/000000", 2*journal.PageSize, forged)
	if got := replayed(t, m); !slices.Equal(got, []string{"0=a"}) {
		t.Fatal(got)
	}
}

// FuzzJournal opens a disk whose journal holds anything. It opens or is refused; if
// it opens, the journal is empty, the log in it is whole, and opening it again
// changes nothing.
func FuzzJournal(f *testing.F) {
	f.Add([]byte(nil), false)
	f.Add(goldenRecord(), true)
	f.Add(append(goldenRecord(), goldenRecord()[:100]...), false)
	f.Add(testRound{1, 1, []journalEntry{appended(0, "a")}}.encode(), true)
	f.Fuzz(func(t *testing.T, contents []byte, seal bool) {
		b := append(journalFileHeader(), contents[:min(len(contents), testJournalBytes-journal.PageSize)]...)
		b = append(b, make([]byte, testJournalBytes-len(b))...)
		for pos := journal.PageSize; seal && pos < len(b); pos += journal.PageSize { // or the fuzzer would never get past a checksum
			copy(b[pos+16:], goldenSalt[:])
			setChecksum(b[pos:])
		}
		m := emptyLog(t, "first")
		if err := vfs.MkdirAll(m, "/data/"+journal.Dir); err != nil {
			t.Fatal(err)
		}
		if err := vfs.WriteFile(m, "/data/"+journal.Dir+"/000000", b); err != nil {
			t.Fatal(err)
		}
		n, err := tryDisk(m)
		if errors.Is(err, ErrRefused) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		l, err := n.OpenLog(topic, 0, Config{})
		if errors.Is(err, ErrCorrupt) {
			_ = n.Close(-1)
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		before := describe(l)
		if _, err := readValues(l, 0, l.LogEnd(), 1000); err != nil {
			t.Fatal(err)
		}
		if err := n.Close(-1); err != nil {
			t.Fatal(err)
		}
		if names, _ := m.List("/data/" + journal.Dir); len(names) > 0 {
			t.Fatalf("the journal holds %q", names)
		}
		n = openDisk(t, m)
		if after := describe(openTestLog(t, n, Config{})); after != before {
			t.Fatalf("%s\nand opened again\n%s", before, after)
		}
	})
}
