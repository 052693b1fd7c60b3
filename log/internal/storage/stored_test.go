package storage

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// streaming is a Streamer that prefers everything unread.
type streaming struct{}

func (streaming) Buffer(size int) []byte { return make([]byte, size) }
func (streaming) Streams(int) bool       { return true }

func readStored(t *testing.T, s *Stored) []byte {
	t.Helper()
	data, err := io.ReadAll(io.NewSectionReader(s, 0, int64(s.Size)+100))
	noError(t, err)
	return data
}

// A stream has the bytes of a plain read, and knows without reading them where they end and how
// many records they hold, also in a follower's copy of a compacted log.
func TestStreamsEqualReads(t *testing.T) {
	rng := randomSource(t)
	l := openTestLog(t, openDisk(t, vfstest.NewMem()), Config{SegmentBytes: 20_000, IndexInterval: 500})
	streams := 0
	for range 500 {
		batch := plainBatch(strings.Split(strings.Repeat("value,", rng.IntN(20)), ",")...)
		record.SetLeaderEpoch(batch, 0)
		record.SetBaseOffset(batch, l.LogEnd()+rng.Int64N(30)/29)
		_, err := l.Append(batch, AppendOptions{Origin: Replication})
		noError(t, err)

		end := l.LogEnd()
		offset, maxBytes, upTo := max(end-1-rng.Int64N(150), 0), rng.IntN(3000), end-rng.Int64N(2)*rng.Int64N(30)
		want, err := l.Read(offset, maxBytes, upTo)
		noError(t, err)
		got, s, err := l.ReadInto(streaming{}, offset, maxBytes, upTo)
		noError(t, err)
		if s != nil {
			streams++
			got = readStored(t, s)
			s.Close()
			var records, next int64
			for rest := want; len(rest) > 0; {
				h, err := record.ParseHeader(rest)
				noError(t, err)
				records, next, rest = records+int64(h.Count), h.LastOffset()+1, rest[h.Size():]
			}
			if s.Records != records || s.Next != next {
				t.Fatalf("from %d: %d records up to %d, want %d up to %d", offset, s.Records, s.Next, records, next)
			}
		}
		if !bytes.Equal(got, want) {
			t.Fatalf("%d bytes from %d to %d: got %d, want %d", maxBytes, offset, upTo, len(got), len(want))
		}
	}
	if streams < 50 {
		t.Errorf("only %d reads were streams", streams)
	}
}

// What an earlier process wrote may have decayed on the disk, so it is read and checked.
func TestOldBatchesAreNotStreamed(t *testing.T) {
	l := openTestLog(t, openDisk(t, written(t, 30)), Config{})
	if data, s, err := l.ReadInto(streaming{}, 29, 1<<20, 30); len(data) == 0 || s != nil || err != nil {
		t.Fatal(data, s, err)
	}
}

func TestSlowReadersHoldFewFiles(t *testing.T) {
	l := openTestLog(t, openDisk(t, vfstest.NewMem(), func(o *Options) { o.MaxOpenSegments = 3 }), Config{})
	mustAppend(t, l, plainBatch("a"))
	for range 2 { // closing makes room again
		var held []*Stored
		for range 5 {
			data, s, err := l.ReadInto(streaming{}, 0, 1<<20, 1)
			if err != nil || (s == nil) == (data == nil) {
				t.Fatal(data, s, err)
			}
			if s != nil {
				held = append(held, s)
			}
		}
		if len(held) != 3 {
			t.Fatalf("%d streams are open, want 3", len(held))
		}
		for _, s := range held {
			s.Close()
			s.Close()
		}
	}
}

// After an unclean election a follower cuts records that it has served, and appends others in
// their place. A client that is still being sent the old ones must not get a mixture.
func TestStreamOutlivesTruncation(t *testing.T) {
	l := openTestLog(t, openDisk(t, vfs.OS(), func(o *Options) { o.Dir = t.TempDir() }), Config{})
	for range 3 {
		mustAppend(t, l, plainBatch("old"))
	}
	l.LastStable(3)
	want, err := l.Read(0, 1<<20, 3)
	noError(t, err)
	_, s, err := l.ReadInto(streaming{}, 0, 1<<20, 3)
	if s == nil {
		t.Fatal("no stream", err)
	}
	defer s.Close()
	for _, to := range []int64{2, 1} {
		noError(t, l.Truncate(to))
		mustAppend(t, l, plainBatch("new"))
	}
	if got := readStored(t, s); !bytes.Equal(got, want) {
		t.Errorf("the stream has changed to %q", got)
	}
	if got := strings.Join(values(t, l, 0, 2), " "); got != "0=old 1=new" {
		t.Errorf("the log has %s", got)
	}
}
