package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

var smallSegments = Config{SegmentBytes: 1000, IndexInterval: 200}

// placed is a batch and where it is stored.
type placed struct {
	record.Header
	file string
	pos  int64
}

// layout returns the batches of an intact log.
func layout(t *testing.T, l *Log) (all []placed) {
	t.Helper()
	for _, s := range l.segments {
		name := s.path + segment.LogSuffix
		data, err := vfs.ReadFile(l.disk.o.FS, name, 1<<20)
		noError(t, err)
		for pos := 0; pos < len(data); {
			h, err := record.ParseHeader(data[pos:])
			noError(t, err)
			all, pos = append(all, placed{h, name, int64(pos)}), pos+h.Size()
		}
	}
	return all
}

// rot changes one byte of a batch under the running log.
func rot(t *testing.T, m *vfstest.Mem, b placed, at int, mask byte) {
	t.Helper()
	f, err := m.OpenWrite(b.file)
	noError(t, err)
	one := make([]byte, 1)
	_, err = f.ReadAt(one, b.pos+int64(at))
	noError(t, err)
	_, err = f.WriteAt([]byte{one[0] ^ mask}, b.pos+int64(at))
	noError(t, errors.Join(err, f.SyncData(), f.Close()))
}

// twins returns a cleanly closed disk with these batches, and an open copy of it.
func twins(t *testing.T, c Config, batches ...[]byte) (*vfstest.Mem, *Log) {
	t.Helper()
	m := vfstest.NewMem()
	n := enabledDisk(t, m, func(o *Options) { o.Journal = JournalOff })
	l := openTestLog(t, n, c)
	for _, b := range batches {
		mustAppend(t, l, b)
	}
	noError(t, n.Close(1))
	return m, reopen(t, m.KillClone(), c)
}

func reopen(t *testing.T, m *vfstest.Mem, c Config) *Log {
	t.Helper()
	return openTestLog(t, enabledDisk(t, m, func(o *Options) { o.Journal = JournalOff }), c)
}

func mixedBatches(rng *rand.Rand) (batches [][]byte) {
	for i := range 30 {
		values := slices.Repeat([]string{fmt.Sprint("value ", i)}, 1+rng.IntN(3))
		if i%7 == 0 { // a record that looks like the next batch
			values[0] = string(leaderBatch(int64(i+rng.IntN(i+2)), 0, "decoy"))
		}
		batches = append(batches, plainBatch(values...))
	}
	return batches
}

func repairFrom(l, donor *Log, h Hole) error {
	e, err := donor.Excerpt(h.First, h.Next, 1<<20)
	if err != nil {
		return err
	}
	return l.Repair(h, e)
}

// One bad byte took a whole partition out of service. Wherever in a batch it is, that batch alone
// must be lost, and only until it is repaired.
func TestBadByteCostsOneBatch(t *testing.T) {
	rng := randomSource(t)
	m, donor := twins(t, smallSegments, mixedBatches(rng)...)
	l, batches, end := reopen(t, m, smallSegments), layout(t, donor), donor.LogEnd()
	all := values(t, donor, 0, end)
	for round := range testseed.Size(4, 60) * 70 {
		b, at := batches[rng.IntN(len(batches))], round%70
		rot(t, m, b, at, byte(1)<<rng.IntN(8))
		story := fmt.Sprintf("byte %d of the batch at offset %d", at, b.BaseOffset)
		if inEpoch := at >= 12 && at < 16; inEpoch || rng.IntN(2) == 0 {
			l.disk.Scrub(t.Context(), 0)
		} else if _, err := readValues(l, 0, end, 100+rng.IntN(1000)); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%s: the read ended with %v", story, err)
		}
		holes := l.Holes()
		if len(holes) != 1 || holes[0] != (Hole{b.file, b.pos, int64(b.Size()), b.BaseOffset, b.LastOffset() + 1, holes[0].Cause}) {
			t.Fatalf("%s: %v", story, holes)
		}
		h := holes[0]
		if got := slices.Concat(values(t, l, 0, h.First), values(t, l, h.Next, end)); !slices.Equal(got, slices.Concat(all[:h.First], all[h.Next:])) {
			t.Fatalf("%s: around the hole: %q", story, got)
		}
		if _, err := l.Read(h.Next-1, 1000, end); !errors.Is(err, h) {
			t.Fatalf("%s: in the hole: %v", story, err)
		}
		noError(t, errors.Join(repairFrom(l, donor, h), l.Verify(t.Context())))
		noError(t, errors.Join(m.RemoveAll("/data/quarantine"), m.MkdirAll("/data/quarantine")))
	}
	if got := values(t, l, 0, end); !slices.Equal(got, all) {
		t.Fatal(got)
	}
}

// A read of a single batch has no neighbour that would show a wrong offset. It must still return
// the right batch or an error, wherever it begins.
func TestWrongOffsetIsNeverRead(t *testing.T) {
	for _, compact := range []bool{false, true} {
		config := smallSegments
		config.Compact = compact
		m, donor := twins(t, config, overwrites(rand.New(rand.NewPCG(1, 0)))[:14]...)
		l, end := reopen(t, m, config), donor.LogEnd()
		for _, b := range layout(t, donor) {
			for i := range end * 5 * 2 {
				from, mask, room := i/10, byte(1)<<(i%5), narrow(i%2*1000)
				rot(t, m, b, 7, mask)
				got, unread, err := l.ReadInto(room, from, 1, end)
				if unread != nil {
					got = make([]byte, unread.Size)
					_, err = unread.ReadAt(got, 0)
					unread.Close()
				}
				if want, _ := donor.Read(from, 1, end); !slices.Equal(got, want) && !errors.Is(err, ErrCorrupt) {
					t.Fatalf("compact %v, offset %d became %d: from %d, read %x, %v", compact, b.BaseOffset, b.BaseOffset^int64(mask), from, got, err)
				}
				rot(t, m, b, 7, mask)
				if len(l.Holes()) > 0 {
					noError(t, l.Verify(t.Context())) // which forgets them
				}
			}
		}
	}
}

// timedBatches have two records each, a second apart.
func timedBatches() (batches [][]byte) {
	for i := range 14 {
		var b record.Builder
		b.Append(int64(2*i+1)*1000, []byte{byte(i % 3)}, []byte("a value"), nil)
		b.Append(int64(2*i+2)*1000, []byte{byte(i % 5)}, []byte("a value"), nil)
		batches = append(batches, slices.Clone(b.Finish(record.Plain())))
	}
	return batches
}

// A search by time returned the wrong offset of the batch that it found, or found nothing. A read below
// the log's end waited at such a batch.
func TestWrongOffsetIsNeverFound(t *testing.T) {
	for _, compact := range []bool{false, true} {
		config := smallSegments
		config.Compact = compact
		m, donor := twins(t, config, timedBatches()...)
		l, end := reopen(t, m, config), donor.LogEnd()
		searches := map[string]func(*Log) (any, bool, error){"the highest timestamp": func(l *Log) (any, bool, error) { return l.MaxTimestamp() }}
		for i := range end {
			for _, upTo := range []int64{end, min(i+2, end)} {
				searches[fmt.Sprintf("second %d below %d", i+1, upTo)] = func(l *Log) (any, bool, error) { return l.OffsetForTimestamp((i+1)*1000, upTo) }
			}
			searches[fmt.Sprint("the batch of ", i)] = func(l *Log) (any, bool, error) {
				data, err := l.Read(i, 1, i|1+1)
				return string(data), true, err
			}
		}
		for _, b := range layout(t, donor) {
			for name, search := range searches {
				want, exists, _ := search(donor)
				for _, damage := range [][2]int{{7, 1}, {7, 2}, {7, 4}, {7, 8}, {7, 16}, {record.HeaderSize + 3, 4}} { // the last is a record's offset
					rot(t, m, b, damage[0], byte(damage[1]))
					if got, found, err := search(l); (got != want || found != exists || err != nil) && !errors.Is(err, ErrCorrupt) {
						t.Fatalf("compact %v, damage %v at offset %d: for %s, got %v, %v, %v", compact, damage, b.BaseOffset, name, got, found, err)
					}
					rot(t, m, b, damage[0], byte(damage[1]))
					if len(l.Holes()) > 0 {
						noError(t, l.Verify(t.Context()))
					}
				}
			}
		}
	}
}

// A truncation took a batch whose offset was too high for the first to cut off.
func TestWrongOffsetMovesNoCut(t *testing.T) {
	m, donor := twins(t, smallSegments, timedBatches()...)
	l := reopen(t, m, smallSegments)
	for _, b := range layout(t, donor) {
		for i := range donor.LogEnd() * 5 {
			to, mask := i/5, byte(1)<<(i%5)
			_, wantPos, wantEnd, _ := donor.findCut(to)
			rot(t, m, b, 7, mask)
			if _, pos, end, err := l.findCut(to); (pos != wantPos || end != wantEnd) && !errors.Is(err, ErrCorrupt) {
				t.Fatalf("offset %d became %d: the cut for %d is at byte %d and offset %d, %v", b.BaseOffset, b.BaseOffset^int64(mask), to, pos, end, err)
			}
			rot(t, m, b, 7, mask)
			if len(l.Holes()) > 0 {
				noError(t, l.Verify(t.Context()))
			}
		}
	}
}

// Compaction believed the offset of a segment's last batch, which no other batch of the segment contradicts.
func TestWrongOffsetIsNeverCompacted(t *testing.T) {
	config := smallSegments
	config.Compact = true
	m, donor := twins(t, config, timedBatches()...)
	for _, b := range layout(t, donor) {
		clone := m.KillClone()
		l := reopen(t, clone, config)
		rollNow(t, l)
		rot(t, clone, b, 7, 64)
		_, _ = l.Clean(t.Context(), time.Now(), l.LogEnd())
		if holes := l.Holes(); len(holes) != 1 || holes[0].First != b.BaseOffset {
			t.Errorf("with a wrong offset at %d, compaction has found the holes %v", b.BaseOffset, holes)
		}
	}
}

// Replicas with many holes repair each other as long as each batch is intact in one.
func TestReplicasRepairEachOther(t *testing.T) {
	rng := randomSource(t)
	for range testseed.Size(5, 100) {
		m, intact := twins(t, smallSegments, mixedBatches(rng)...)
		disks := []*vfstest.Mem{m, m.KillClone()}
		logs := []*Log{reopen(t, disks[0], smallSegments), reopen(t, disks[1], smallSegments)}
		batches := layout(t, intact)
		for i := rng.IntN(4); i < len(batches); i += 3 + rng.IntN(3) {
			rot(t, disks[rng.IntN(2)], batches[i], rng.IntN(batches[i].Size()), 0xff)
		}
		for i, l := range logs {
			l.disk.Scrub(t.Context(), 0)
			for _, h := range l.Holes() {
				noError(t, repairFrom(l, logs[1-i], h))
			}
			if got, want := contents(t, l), contents(t, intact); got != want {
				t.Fatalf("got %s\nwant %s", got, want)
			}
		}
	}
}

func TestRepairVerifiesTheExcerpt(t *testing.T) {
	m, donor := twins(t, smallSegments, plainBatch("a"), plainBatch("b"), plainBatch("c"))
	l := reopen(t, m, smallSegments)
	rot(t, m, layout(t, donor)[1], 65, 1)
	h, _ := errors.AsType[Hole](l.Verify(t.Context()))
	bad := leaderBatch(1, 0, "b")
	bad[65] ^= 1
	for name, batches := range map[string][]byte{
		"damaged": bad, "earlier": leaderBatch(0, 0, "a"), "later": leaderBatch(2, 0, "c"), "another epoch": leaderBatch(1, 1, "b"), "short": bad[:30],
	} {
		if err := l.Repair(h, Excerpt{Batches: batches}); !errors.Is(err, ErrUnfit) || len(l.Holes()) != 1 {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := donor.Excerpt(2, 4, 1<<20); !errors.Is(err, ErrUnfit) {
		t.Error("beyond the log end:", err)
	}
}

// overwrites returns batches of which later ones supersede all or part of earlier ones.
func overwrites(rng *rand.Rand) (batches [][]byte) {
	for i := range 40 {
		key := func() string { return fmt.Sprint("key", rng.IntN(40)) }
		batches = append(batches, keyed(record.Plain(), key(), fmt.Sprint(i), key(), fmt.Sprint(i)))
	}
	return batches
}

// lastValues returns what a reader of the whole log ends with.
func lastValues(t *testing.T, l *Log) string {
	t.Helper()
	last := map[string]string{}
	for offset := l.LogStart(); offset < l.LogEnd(); {
		b, err := l.Read(offset, 1, l.LogEnd())
		noError(t, err)
		h, _ := record.ParseHeader(b)
		noError(t, record.Each(b, func(r *record.Record) bool { last[string(r.Key)] = string(r.Value); return true }))
		offset = h.LastOffset() + 1
	}
	return fmt.Sprint(last)
}

// A power cut at any call of a repair leaves the hole or the records, whether the donor has the
// same bytes, fewer records or more.
func TestRepairSurvivesPowerCuts(t *testing.T) {
	rng := randomSource(t)
	config := Config{SegmentBytes: 1000, IndexInterval: 200, Compact: true}
	for round := range testseed.Size(9, 150) {
		m, donor := twins(t, config, overwrites(rng)...)
		l, want := reopen(t, m, config), lastValues(t, donor)
		if cleaned := []*Log{nil, donor, l}[round%3]; cleaned != nil {
			_, err := cleaned.Clean(t.Context(), time.Now(), cleaned.LogEnd())
			noError(t, err)
		}
		batches := layout(t, l)
		b := batches[rng.IntN(len(batches))]
		rot(t, m, b, 16+rng.IntN(b.Size()-16), 0xff)
		mend := func(l *Log) {
			t.Helper()
			l.disk.Scrub(t.Context(), 0)
			for _, h := range l.Holes() {
				noError(t, repairFrom(l, donor, h))
			}
			noError(t, l.Verify(t.Context()))
			if got := lastValues(t, l); got != want || l.LogEnd() != donor.LogEnd() {
				t.Fatalf("round %d: up to offset %d: %s\nwant %s", round, l.LogEnd(), got, want)
			}
		}
		var mu sync.Mutex
		var cuts []*vfstest.Mem
		m.Inject(func(op vfstest.Op, _ string) error {
			if mu.Lock(); op.Changes() {
				cuts = append(cuts, m.CrashClone(rng))
			}
			mu.Unlock()
			return nil
		})
		mend(l)
		m.Inject(nil)
		noError(t, l.disk.Close(1))
		for _, cut := range cuts {
			mend(reopen(t, cut, config))
		}
		if l := reopen(t, m, config); l.Verify(t.Context()) != nil {
			t.Fatal("the repair did not last:", l.Holes())
		}
	}
}

// The donor has removed a tombstone whose value this log still has. Its excerpt would bring the
// deleted key back.
func TestRepairKeepsDeletedKeysDeleted(t *testing.T) {
	config := Config{SegmentBytes: 100, Compact: true, DeleteRetention: time.Millisecond}
	m, donor := twins(t, config, keyed(record.Plain(), "a", "1"), keyed(record.Plain(), "a", "-"), keyed(record.Plain(), "b", "1"), keyed(record.Plain(), "c", "1"))
	l := reopen(t, m, config)
	for i := range 2 {
		mustAppend(t, donor, keyed(record.Plain(), "d", "1"))
		noError(t, donor.Checkpoint())
		_, err := donor.Clean(t.Context(), time.Now().Add(time.Duration(i)*time.Hour), donor.LogEnd())
		noError(t, err)
	}
	batches := layout(t, l)
	rot(t, m, batches[1], 65, 1)
	rot(t, m, batches[2], 65, 1)
	l.disk.Scrub(t.Context(), 0)
	holes := l.Holes()
	if err := repairFrom(l, donor, holes[0]); !errors.Is(err, ErrUnfit) {
		t.Errorf("%v, from %s", err, contents(t, donor))
	}
	noError(t, repairFrom(l, donor, holes[1]))
	if _, err := l.Clean(t.Context(), time.Now(), l.LogEnd()); err != nil || !slices.Equal(l.Holes(), holes[:1]) {
		t.Errorf("compaction ended with %v, and left %v", err, l.Holes())
	}
}

func TestHoleGoesWithItsSegment(t *testing.T) {
	m, donor := twins(t, smallSegments, mixedBatches(randomSource(t))...)
	l := reopen(t, m, smallSegments)
	rot(t, m, layout(t, l)[1], 65, 1)
	h, _ := errors.AsType[Hole](l.Verify(t.Context()))
	noError(t, l.Truncate(l.LogEnd()-1))
	if !slices.Equal(l.Holes(), []Hole{h}) {
		t.Fatal("after a truncation:", l.Holes())
	}
	_, err := l.DeleteRecords(l.segments[1].Base)
	noError(t, errors.Join(err, repairFrom(l, donor, h), l.Verify(t.Context())))
	if _, err := m.Stat(h.File); err == nil || l.disk.Stats().Holes != 0 {
		t.Error("the segment or its hole is back")
	}
}

func TestScrubKeepsItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := openDisk(t, vfstest.NewMem())
		l := openTestLog(t, n, Config{})
		for range 8 {
			mustAppend(t, l, plainBatch(strings.Repeat("x", 1<<19)))
		}
		began := time.Now()
		n.Scrub(t.Context(), 1<<20)
		if s := n.Stats(); s.Scrubs != 1 || s.ScrubbedBytes != l.Size() || time.Since(began).Round(time.Second) != 4*time.Second {
			t.Errorf("%d scrubs read %d of %d bytes in %v", s.Scrubs, s.ScrubbedBytes, l.Size(), time.Since(began))
		}
	})
}

// Without a checkpoint, a start took a bad byte in the second-to-last segment for a torn tail, and
// cut off all later records.
func TestStartKeepsWhatFollowsAHole(t *testing.T) {
	m, donor := twins(t, smallSegments, mixedBatches(randomSource(t))...)
	batches := layout(t, donor)
	b := batches[slices.IndexFunc(batches, func(b placed) bool { return b.BaseOffset == donor.lastSegment().Base })-2]
	rot(t, m, b, 9, 1)
	noError(t, m.Remove(testDir+checkpointFile))
	l := reopen(t, m, smallSegments)
	holes := l.Holes()
	if len(holes) != 1 || holes[0].First != b.BaseOffset || l.LogEnd() != donor.LogEnd() {
		t.Fatalf("the log ends at %d with %v", l.LogEnd(), holes)
	}
	noError(t, repairFrom(l, donor, holes[0]))
	if got, want := contents(t, l), contents(t, donor); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}
