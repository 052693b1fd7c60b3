package storage

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// TestReadAtTheEndOpensNothing: a caller that reads what was appended lately does so through the
// file that it is appended to. A node with a thousand partitions that were written to
// and read in turn once opened and closed a file for each of them in every Fetch.
func TestReadAtTheEndOpensNothing(t *testing.T) {
	l := openTestLog(t, openDisk(t, vfstest.NewMem()), Config{})
	for i := range 3 {
		mustAppend(t, l, plainBatch(fmt.Sprint(i), "more"))
	}
	if got := values(t, l, 0, 6); len(got) != 6 {
		t.Fatalf("read %q", got)
	}
	if n := len(l.disk.handles.bySeg); n != 0 {
		t.Fatalf("%d segments are open for reading", n)
	}
}

// TestReadWhileTheFileIsClosed: nobody waits for readers to close the file that is
// appended to. They notice it, and read on through a file of their own.
func TestReadWhileTheFileIsClosed(t *testing.T) {
	l := openTestLog(t, openDisk(t, vfstest.NewMem()), Config{})
	mustAppend(t, l, plainBatch("a"))
	durable(t, l, 1)
	v, err := l.reader.view(0, 1, true)
	if err != nil {
		t.Fatal(err)
	}
	closeNow(l)
	if _, _, _, err := v.read(nil, 0, 1000, 1); !errors.Is(err, fs.ErrClosed) {
		t.Fatalf("the view is of a file that is closed, and says %v", err)
	}
	v.release()

	// Log.Read between any two steps of that.
	var wg sync.WaitGroup
	var over atomic.Bool
	for range 2 {
		wg.Go(func() {
			for !over.Load() {
				if got, err := readValues(l, 0, 1, math.MaxInt32); err != nil || len(got) != 1 || got[0] != "0=a" {
					t.Errorf("read %q, %v", got, err)
					return
				}
			}
		})
	}
	for i := range 300 {
		mustAppend(t, l, plainBatch(fmt.Sprint(i)))
		durable(t, l, int64(i+2))
		closeNow(l)
	}
	over.Store(true)
	wg.Wait()
}

// closeNow is closeIdle, whatever the commit loop does.
func closeNow(l *Log) {
	l.writing.lock()
	l.syncing.lock()
	l.commit.closeActive()
	l.disk.commit.add(l)
	l.syncing.unlock()
	l.writing.unlock()
}

// BenchmarkReadChecked reads a megabyte of batches of 16 KiB from the page cache: of the
// segment that this process is writing, where checksums are not computed, and of a
// finished one, where they are.
func BenchmarkReadChecked(b *testing.B) {
	for _, finished := range []bool{false, true} {
		b.Run(map[bool]string{false: "own", true: "finished"}[finished], func(b *testing.B) {
			d, err := Open(Options{FS: vfs.OS(), Dir: b.TempDir(), Policy: OS})
			if err != nil {
				b.Fatal(err)
			}
			defer d.Close(-1)
			l, err := d.OpenLog(topic, 0, Config{})
			if err != nil {
				b.Fatal(err)
			}
			value := make([]byte, 200)
			rand.Read(value) //nolint:errcheck // it never fails (Go 1.24)
			var w record.Builder
			for range 75 {
				w.Append(1000, nil, value, nil)
			}
			batch := bytes.Clone(w.Finish(record.Plain()))
			for range 64 {
				if _, err := l.Append(batch, AppendOptions{}); err != nil {
					b.Fatal(err)
				}
			}
			end := l.LogEnd()
			if finished {
				l.writing.lock()
				err := l.appender.roll()
				l.writing.unlock()
				if err != nil {
					b.Fatal(err)
				}
			}
			b.ReportAllocs()
			for b.Loop() {
				data, err := l.Read(0, 1<<20, end)
				if err != nil {
					b.Fatal(err)
				}
				b.SetBytes(int64(len(data)))
			}
		})
	}
}

// TestOpenSegmentsAreBounded reads a log of many segments from many goroutines and
// counts the files that stay open.
func TestOpenSegmentsAreBounded(t *testing.T) {
	const limit = 5
	m := vfstest.NewMem()
	n := openDisk(t, m, func(o *Options) { o.MaxOpenSegments = limit })
	l := openTestLog(t, n, Config{SegmentBytes: 200})
	for i := range 60 {
		mustAppend(t, l, plainBatch(fmt.Sprint(i), "padding padding padding padding"))
	}
	if err := l.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			got, err := readValues(l, 0, 120, 1000)
			if err != nil || len(got) != 120 {
				t.Errorf("%d records, %v", len(got), err)
			}
		})
	}
	wg.Wait()
	if _, err := l.Read(0, 1, 120); err != nil { // the next one puts the rest out
		t.Fatal(err)
	}
	n.handles.mu.Lock()
	defer n.handles.mu.Unlock()
	if got := n.handles.recent.Len(); got > limit || got != len(n.handles.bySeg) {
		t.Fatalf("%d open segments in a list of %d", len(n.handles.bySeg), got)
	}
	for _, h := range n.handles.bySeg {
		if h.refs != 0 {
			t.Fatal("a handle is still held")
		}
	}
}

// narrow is a Room for so many bytes.
type narrow int

func (n narrow) Buffer(size int) []byte {
	if size > int(n) {
		return nil
	}
	return make([]byte, size)
}

// TestLargeBatchStaysInItsFile: a reader without room for a batch reads it piece by
// piece, also from the file that is appended to, and although the log closes that or
// deletes the segment meanwhile.
func TestLargeBatchStaysInItsFile(t *testing.T) {
	l := openTestLog(t, openDisk(t, vfstest.NewMem()), Config{SegmentBytes: 4000})
	mustAppend(t, l, plainBatch("small"))
	mustAppend(t, l, plainBatch(strings.Repeat("x", 3000)))
	want, err := l.Read(1, 1, 2)
	if err != nil {
		t.Fatal(err)
	}
	if data, large, err := l.ReadInto(narrow(200), 0, 200, 2); err != nil || large != nil || len(data) == 0 {
		t.Fatalf("%d bytes of the small batch, %v, %v", len(data), large, err)
	}
	data, large, err := l.ReadInto(narrow(200), 1, 200, 2)
	if err != nil || data != nil || large == nil {
		t.Fatal(data, large, err)
	}
	defer large.Close()
	for range 3 {
		mustAppend(t, l, plainBatch(strings.Repeat("y", 3000)))
	}
	durable(t, l, 5)
	if _, err := l.DeleteRecords(4); err != nil {
		t.Fatal(err)
	}
	if large.Header.BaseOffset != 1 || large.Header.Size() != len(want) {
		t.Errorf("%+v", large.Header)
	}
	got, err := io.ReadAll(io.NewSectionReader(large, 0, 10_000))
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d of %d bytes, %v", len(got), len(want), err)
	}
	if err := large.Check(); err != nil {
		t.Error(err)
	}
}

// TestDamagedLargeBatchIsFound: what is sent piece by piece is checked before.
func TestDamagedLargeBatchIsFound(t *testing.T) {
	m := written(t, 30)
	flipAt(t, m, testDir+"00000000000000000000.log", record.HeaderSize+3)
	l := openTestLog(t, openDisk(t, m), Config{})
	_, large, err := l.ReadInto(narrow(0), 0, 0, 30)
	if err != nil {
		t.Fatal(err)
	}
	defer large.Close()
	if err := large.Check(); !errors.Is(err, ErrCorrupt) {
		t.Error(err)
	}
	if holes := l.Holes(); len(holes) != 1 || holes[0].First != 0 || holes[0].Next != 1 {
		t.Error(holes)
	}
}
