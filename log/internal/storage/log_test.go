package storage

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

func TestAppendReadReopen(t *testing.T) {
	for _, fsys := range []struct {
		name string
		fs   vfs.FS
		dir  string
	}{{"mem", vfstest.NewMem(), "/data"}, {"os", vfs.OS(), t.TempDir() + "/data"}} {
		t.Run(fsys.name, func(t *testing.T) {
			dir := func(o *Options) { o.Dir = fsys.dir }
			n := openDisk(t, fsys.fs, dir)
			l := openTestLog(t, n, Config{SegmentBytes: 2000, IndexInterval: 200})
			var want []string
			for i := range 100 {
				value := fmt.Sprint("value-", i)
				ticket := mustAppend(t, l, plainBatch(value, "second"))
				if ticket.BaseOffset != int64(2*i) || ticket.LastOffset != int64(2*i+1) || ticket.Duplicate {
					t.Fatalf("%+v", ticket)
				}
				want = append(want, fmt.Sprintf("%d=%s", 2*i, value), fmt.Sprintf("%d=second", 2*i+1))
			}
			durable(t, l, 200)
			if got := values(t, l, 0, 200); !slices.Equal(got, want) {
				t.Fatalf("got %v", got)
			}
			if err := n.Close(7); err != nil {
				t.Fatal(err)
			}
			n = openDisk(t, fsys.fs, dir)
			if epoch, clean := n.CleanShutdown(); epoch != 7 || !clean {
				t.Fatal(epoch, clean)
			}
			l = openTestLog(t, n, Config{SegmentBytes: 2000, IndexInterval: 200})
			if r := l.Recovery(); r.Scanned != 0 || r.CutBytes != 0 {
				t.Fatalf("%+v after a clean shutdown", r)
			}
			for from := int64(0); from < 200; from += 7 {
				if got := values(t, l, from, 200); !slices.Equal(got, want[from:]) {
					t.Fatalf("from %d: %v", from, got)
				}
			}
			if ticket := mustAppend(t, l, plainBatch("more")); ticket.BaseOffset != 200 {
				t.Fatal(ticket)
			}
		})
	}
}

func TestReadRespectsItsBounds(t *testing.T) {
	l := openTestLog(t, openDisk(t, vfstest.NewMem()), Config{})
	size := len(plainBatch("0"))
	for i := range 10 {
		mustAppend(t, l, plainBatch(fmt.Sprint(i)))
	}
	for _, c := range []struct {
		offset   int64
		maxBytes int
		upTo     int64
		batches  int
	}{
		{0, 1, 10, 1}, {0, 0, 10, 1}, {0, 3*size - 1, 10, 2}, {0, 3 * size, 10, 3}, {0, 1 << 20, 10, 10},
		{0, 1 << 20, 4, 4}, {4, 1 << 20, 4, 0}, {9, 1, 10, 1}, {10, 1, 10, 0}, {3, 1 << 20, 100, 7}, {2, 1, 1, 0},
	} {
		data, err := l.Read(c.offset, c.maxBytes, c.upTo)
		if err != nil || len(data) != c.batches*size || cap(data) > len(data)+len(data)/4+16 {
			t.Errorf("%+v: %d bytes of capacity %d, %v", c, len(data), cap(data), err)
		}
	}
	for _, offset := range []int64{-1, 11} {
		if _, err := l.Read(offset, 1, 100); !errors.Is(err, ErrOffsetOutOfRange) {
			t.Errorf("offset %d: %v", offset, err)
		}
	}
}

// modelLog is a partition as a list of records, slow and obvious.
type modelLog struct {
	start   int64
	records []string // by offset, from 0 on
	epochs  []int32  // by offset
}

func (m *modelLog) read(from, to int64) []string {
	var list []string
	for offset := from; offset < to; offset++ {
		list = append(list, fmt.Sprintf("%d=%s", offset, m.records[offset]))
	}
	return list
}

func (m *modelLog) epochEnd(epoch int32) (int32, int64) {
	found, end := int32(-1), int64(-1)
	for offset := m.start; offset < int64(len(m.records)); offset++ {
		if m.epochs[offset] <= epoch {
			found, end = m.epochs[offset], offset+1
		}
	}
	return found, end
}

// TestAgainstAModel makes random calls and compares the log with a list after
// each, through reopening and crashes of what is durable.
func TestAgainstAModel(t *testing.T) {
	rng := randomSource(t)
	for range 6 {
		fs := vfstest.NewMem()
		n := openDisk(t, fs)
		config := Config{SegmentBytes: 600 + rng.Int64N(3000), IndexInterval: 1 + rng.Int64N(500)}
		l := openTestLog(t, n, config)
		m := &modelLog{}
		for range 120 {
			switch rng.IntN(16) {
			case 0:
				l.mustCheckpoint(t)
			case 1:
				before := m.start + rng.Int64N(int64(len(m.records))-m.start+1)
				if _, err := l.DeleteRecords(before); err != nil {
					t.Fatal(err)
				}
				m.start = before
			case 2:
				to := m.start + rng.Int64N(int64(len(m.records))-m.start+1)
				if err := l.Truncate(to); err != nil {
					t.Fatal(err)
				}
				end := l.LogEnd()
				if end > to || to-end >= 3 {
					t.Fatalf("truncated to %d instead of %d %+v\n%s", end, to, m, n.logs)
				}
				m.records, m.epochs = m.records[:end], m.epochs[:end]
				m.start = min(m.start, end)
			case 3:
				if err := n.Close(1); err != nil {
					t.Fatal(err)
				}
				n = openDisk(t, fs)
				l = openTestLog(t, n, config)
			case 4:
				durable(t, l, l.LogEnd())
				fs = fs.CrashClone(rng)
				n = openDisk(t, fs)
				l = openTestLog(t, n, config)
			default:
				appendBoth(t, l, m, rng)
			}
			compareWithModel(t, l, m, rng)
		}
	}
}

func (l *Log) mustCheckpoint(t *testing.T) {
	t.Helper()
	if err := l.Checkpoint(); err != nil {
		t.Fatal(err)
	}
}

func appendBoth(t *testing.T, l *Log, m *modelLog, rng *rand.Rand) {
	t.Helper()
	epoch := max(l.LeaderEpoch(), 0) + int32(rng.IntN(8)/7)
	var list []string
	for range 1 + rng.IntN(3) {
		list = append(list, strings.Repeat("v", rng.IntN(120)))
	}
	ticket, err := l.Append(plainBatch(list...), AppendOptions{LeaderEpoch: epoch})
	if err != nil || ticket.BaseOffset != int64(len(m.records)) {
		t.Fatalf("%+v %v", ticket, err)
	}
	for _, v := range list {
		m.records, m.epochs = append(m.records, v), append(m.epochs, epoch)
	}
}

func compareWithModel(t *testing.T, l *Log, m *modelLog, rng *rand.Rand) {
	t.Helper()
	end := int64(len(m.records))
	if l.LogStart() != m.start || l.LogEnd() != end {
		t.Fatalf("%d to %d, want %d to %d", l.LogStart(), l.LogEnd(), m.start, end)
	}
	from := m.start + rng.Int64N(end-m.start+1)
	to := from + rng.Int64N(end-from+1)
	got, err := readValues(l, from, to, 1+rng.IntN(2000))
	if err != nil {
		t.Fatal(err)
	}
	want := m.read(from, to)
	// A batch that reaches to or above the bound is not shown at all.
	if len(got) > len(want) || len(want)-len(got) >= 3 || fmt.Sprint(got) != fmt.Sprint(want[:len(got)]) {
		t.Fatalf("%d to %d: %v\nwant %v", from, to, got, want)
	}
	if end > m.start {
		epoch := m.epochs[end-1] - int32(rng.IntN(2))
		wantEpoch, wantEnd := m.epochEnd(epoch)
		found, foundEnd := l.EpochEnd(epoch)
		if wantEpoch >= 0 && (found != wantEpoch || foundEnd != wantEnd) {
			t.Fatalf("epoch %d: %d ends at %d, want %d at %d", epoch, found, foundEnd, wantEpoch, wantEnd)
		}
	}
}

// TestConcurrentUse has writers, readers and the upkeep at one log at once. Readers
// see every record once, in order, and never one that is not durable.
func TestConcurrentUse(t *testing.T) {
	const total = 1500
	n := openDisk(t, vfstest.NewMem(), func(o *Options) { o.MaxOpenSegments = 3 })
	l := openTestLog(t, n, Config{SegmentBytes: 3000, IndexInterval: 300})
	var wg sync.WaitGroup
	for w := range 3 {
		wg.Go(func() {
			for i := range total / 3 {
				ticket, err := l.Append(producerBatch(int64(w), 0, int32(i), false, fmt.Sprintf("%d-%d", w, i)), AppendOptions{})
				if err == nil && i%10 == 0 {
					err = l.WaitDurable(t.Context(), ticket.LastOffset+1)
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	stop := make(chan struct{})
	var upkeep sync.WaitGroup
	upkeep.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			if err := l.Checkpoint(); err != nil {
				t.Error(err)
			}
			if err := l.Retain(time.Now(), l.Durable()); err != nil {
				t.Error(err)
			}
			_, _, _ = l.MaxTimestamp()
			_ = l.LastStable(l.Durable())
		}
	})
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() { followLog(t, l, total) })
	}
	wg.Wait()
	readers.Wait()
	close(stop)
	upkeep.Wait()
	if _, err := l.DeleteRecords(total / 2); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Read(0, 1, total); !errors.Is(err, ErrOffsetOutOfRange) {
		t.Fatal(err)
	}
}

func followLog(t *testing.T, l *Log, total int64) {
	next := map[byte]int{}
	for from := int64(0); from < total; {
		if err := l.WaitDurable(t.Context(), min(from+1, l.LogEnd())); err != nil {
			t.Error(err)
			return
		}
		bound := l.Durable()
		data, err := l.Read(from, 5000, bound)
		if err != nil {
			t.Error(err)
			return
		}
		var r record.Reader
		for len(data) > 0 {
			if err := r.Reset(data); err != nil {
				t.Error(err)
				return
			}
			for rec := (record.Record{}); r.Next(&rec); from++ {
				var i int
				if _, err := fmt.Sscanf(string(rec.Value[2:]), "%d", &i); err != nil || rec.Offset != from || i != next[rec.Value[0]] {
					t.Errorf("offset %d has %s, expected offset %d and number %d", rec.Offset, rec.Value, from, next[rec.Value[0]])
					return
				}
				next[rec.Value[0]]++
			}
			data = data[r.Header().Size():]
		}
	}
}

// TestReadersWhileEverythingMoves reads a log of tiny segments from several goroutines
// while others append, compact, checkpoint and delete records. Nobody is told of damage
// where there is none, and nobody that an offset is out of range that is in the log: a caller that
// asked for the highest timestamp while records were deleted was told so.
func TestReadersWhileEverythingMoves(t *testing.T) {
	rng := randomSource(t)
	n := openDisk(t, vfstest.NewMem(), func(o *Options) { o.MaxOpenSegments = 4 })
	b := &busy{t: t, l: openTestLog(t, n, Config{SegmentBytes: 600, Compact: true, DeleteRetention: time.Millisecond})}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var others sync.WaitGroup
	for name, turn := range map[string]func(*rand.Rand) error{
		"reader": b.read, "second reader": b.read, "aborted": b.aborted, "times": b.times, "verify": b.verify, "cleaner": b.clean, "deleter": b.delete,
	} {
		mine := rand.New(rand.NewPCG(rng.Uint64(), 0))
		others.Go(func() {
			for ctx.Err() == nil {
				if err := turn(mine); err != nil {
					t.Errorf("%s: %v", name, err)
					stop()
				}
			}
		})
	}
	batches := int32(testseed.Size(500, 2000))
	if testing.Short() {
		batches = 500
	}
	for i := int32(0); i < batches && ctx.Err() == nil; i++ {
		b.append(rng, i)
	}
	stop()
	others.Wait()
	t.Logf("%d turns, the log is %d to %d", b.turns.Load(), b.l.LogStart(), b.l.LogEnd())
}

type busy struct {
	t     *testing.T
	l     *Log
	turns atomic.Int64
}

// append writes a batch of one producer's transactions, some of which it aborts.
func (b *busy) append(rng *rand.Rand, i int32) {
	h := record.Header{ProducerID: 7, BaseSequence: i, Attributes: record.AttrTransactional}
	mustAppend(b.t, b.l, keyed(h, fmt.Sprint(rng.IntN(20)), fmt.Sprint(i)))
	if rng.IntN(3) == 0 {
		mustMark(b.t, b.l, record.Marker(rng.IntN(2)), 7, 0, 1)
	}
	if rng.IntN(40) == 0 {
		durable(b.t, b.l, b.l.LogEnd())
	}
}

// somewhere is an offset that is in the log, or was a moment ago.
func (b *busy) somewhere(rng *rand.Rand) int64 {
	start, end := b.l.LogStart(), b.l.LogEnd()
	return start + rng.Int64N(end-start+1)
}

// judge passes over what a deletion explains.
func (b *busy) judge(offset int64, err error) error {
	b.turns.Add(1)
	if err == nil || errors.Is(err, ErrOffsetOutOfRange) && offset < b.l.LogStart() {
		return nil
	}
	return fmt.Errorf("at %d: %w", offset, err)
}

func (b *busy) read(rng *rand.Rand) error {
	offset := b.somewhere(rng)
	data, err := b.l.Read(offset, 1+rng.IntN(2000), b.l.LogEnd())
	for err == nil && len(data) > 0 {
		var h record.Header
		if h, err = record.Check(data, record.Limits{Sparse: true}); err == nil && h.LastOffset() < offset {
			err = fmt.Errorf("batch %d to %d", h.BaseOffset, h.LastOffset())
		}
		data = data[min(h.Size(), len(data)):]
	}
	return b.judge(offset, err)
}

func (b *busy) aborted(rng *rand.Rand) error {
	offset := b.somewhere(rng)
	_, err := b.l.AbortedTransactions(offset, b.l.LogEnd())
	return b.judge(offset, err)
}

func (b *busy) times(rng *rand.Rand) error {
	offset := b.somewhere(rng)
	_, _, err := b.l.OffsetForTimestamp(int64(rng.IntN(2000)), b.l.LogEnd())
	if err == nil {
		_, _, err = b.l.MaxTimestamp()
	}
	return b.judge(offset, err)
}

func (b *busy) verify(*rand.Rand) error { return b.judge(0, b.l.Verify(b.t.Context())) }

func (b *busy) delete(rng *rand.Rand) error {
	time.Sleep(time.Duration(rng.IntN(20)) * time.Millisecond)
	offset := b.somewhere(rng)
	_, err := b.l.DeleteRecords(offset - (offset-b.l.LogStart())/2)
	return b.judge(offset, err)
}

func (b *busy) clean(*rand.Rand) error {
	_, err := b.l.Clean(b.t.Context(), time.Now().Add(time.Hour), b.l.LogEnd())
	return b.judge(0, err)
}
