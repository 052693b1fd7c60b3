package storage

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/internal/vfs/vfstest"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// goldenFile is one file of each kind, with known contents.
type goldenFile struct {
	name, kind string
	bytes      []byte
	check      func(payload []byte) error // that this program still reads it
}

func goldenFiles() []goldenFile {
	id := Identity{NodeID: 7}
	for i := range 16 {
		id.ClusterID[i], id.DirectoryID[i] = byte(i), byte(0xf0+i)
	}
	epochs := epochCache{{0, 0}, {3, 1000}, {4, 1 << 40}}
	x := &segment.Index{
		Offsets: []segment.OffsetEntry{{Rel: 0, Pos: 0}, {Rel: 90, Pos: 16400}, {Rel: 200, Pos: 33000}},
		Times:   []segment.TimeEntry{{MaxMs: 1_700_000_000_000, Rel: 90}, {MaxMs: 1_700_000_000_500, Rel: 200}},
		Aborted: []segment.AbortedEntry{{ProducerID: 77, First: 1010, Marker: 1150, Stable: 1120}},
		MaxMs:   1_700_000_000_700, MaxRel: 205,
	}
	s := &segment.Info{Base: 1000, End: 1210, Size: 35000, MaxMs: x.MaxMs, FirstMs: 1_700_000_001_000, LastMs: 1_700_000_002_000, Aborted: 1}
	producers := newProducerTable()
	producers.apply(&record.Header{ProducerID: 77, ProducerEpoch: 2, BaseSequence: 5, LastOffsetDelta: 3, BaseOffset: 1200,
		MaxTimestamp: 1_700_000_000_700, Attributes: record.AttrTransactional}, record.Control{}, 1_700_000_002_000)
	c := segment.Checkpoint{End: s.End, Segments: []segment.Info{{Base: 0, End: 1000, Size: 900, MaxMs: 5, FirstMs: 6, LastMs: 7}, *s}, Index: x, Producers: producers.encode(s.End)}
	d := func(read func(*segment.Decoder)) func([]byte) error {
		return func(payload []byte) error {
			d := segment.Decoder{Rest: payload}
			read(&d)
			return d.Finish()
		}
	}
	files := []goldenFile{
		{"node", segment.KindNode, encodeNode(id), func(p []byte) error { _, err := decodeNode(p); return err }},
		{"clean", segment.KindClean, []byte{0, 0, 0, 0, 0, 0, 0, 42}, d(func(d *segment.Decoder) { d.Int64() })},
		{"leader-epochs", segment.KindEpochs, epochs.encode(), func(p []byte) error { _, err := decodeEpochs(p); return err }},
		{"log-start", segment.KindStart, []byte{0, 0, 0, 0, 0, 0, 4, 0}, d(func(d *segment.Decoder) { d.Int64() })},
		{"checkpoint", segment.KindCheckpoint, c.Encode(), func(p []byte) error { _, err := decodeCheckpoint(p); return err }},
		{"index", segment.KindIndex, x.EncodeOffsets(s), func(p []byte) error { _, err := segment.NewIndex().DecodeOffsets(p, s); return err }},
		{"timeindex", segment.KindTimes, x.AppendTimes(nil), d(func(d *segment.Decoder) { segment.NewIndex().ReadTimes(d) })},
		{"txnindex", segment.KindAborted, x.AppendAborted(nil), d(func(d *segment.Decoder) { segment.NewIndex().ReadAborted(d) })},
		{"snapshot", segment.KindProducers, producers.encode(s.End), func(p []byte) error { _, _, err := decodeProducers(p); return err }},
	}
	swap := segment.Swap{Base: 1000, End: 1900, Size: 35000, Replaced: []int64{1210, 1400}}
	files = append(files,
		goldenFile{"swap", segment.KindSwap, swap.Encode(), func(p []byte) error { _, err := segment.DecodeSwap(p); return err }},
		goldenFile{"level", segment.KindLevel, nil, d(func(*segment.Decoder) {})},
		goldenFile{"boot", segment.KindBoot, []byte("opaque"), d(func(d *segment.Decoder) { d.Take(6) })},
		goldenFile{"horizon", segment.KindHorizon, Horizon{1400, 77}.encode(), func(p []byte) error { _, err := decodeHorizon(p); return err }},
		goldenFile{"high-watermarks", segment.KindWatermarks, encodeWatermarks(map[TopicPartition]watermark{{topic, 0}: {1210, 3}, {topic, 1}: {5, -1}}),
			func(p []byte) error { _, err := decodeWatermarks(p); return err }},
		goldenFile{"cleaner", segment.KindCleaner, encodeOffset(1900), d(func(d *segment.Decoder) { d.Int64() })})
	for i := range files {
		files[i].bytes = segment.AppendFrame(nil, files[i].kind, files[i].bytes)
	}
	return files
}

// TestFormatsStayAsTheyAre compares every file of ours, byte for byte, with
// testdata/format, and reads what is there. A difference is a new format: it needs
// a new version, and code that reads the old one.
func TestFormatsStayAsTheyAre(t *testing.T) {
	for _, g := range goldenFiles() {
		name := filepath.Join("testdata", "format", g.name+".hex")
		got := dump(g.bytes)
		if *update {
			if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if got != string(want) {
			t.Errorf("%s:\n%s\nwant\n%s", g.name, got, want)
		}
		b, err := hex.DecodeString(strings.Join(strings.Fields(string(want)), ""))
		if err != nil {
			t.Fatal(err)
		}
		payload, err := segment.ParseFrame(b, g.kind)
		if err == nil {
			err = g.check(payload)
		}
		if err != nil {
			t.Errorf("%s is not read any more: %v", g.name, err)
		}
	}
}

// dump has sixteen bytes a line.
func dump(b []byte) string {
	var out strings.Builder
	for len(b) > 0 {
		n := min(16, len(b))
		fmt.Fprintf(&out, "% x\n", b[:n])
		b = b[n:]
	}
	return out.String()
}

// fuzzSeeds are segments as they may be found.
func fuzzSeeds(f *testing.F, add func([]byte)) {
	f.Helper()
	one, two := plainBatch("one"), producerBatch(1, 0, 0, true, "two", "three")
	record.SetBaseOffset(two, 1)
	marker := record.ControlBatch(record.Control{Marker: record.Abort}, 1, 0, 5)
	record.SetBaseOffset(marker, 3)
	whole := append(append(bytes.Clone(one), two...), marker...)
	for _, seed := range [][]byte{nil, one, whole, whole[:len(whole)-7], append(bytes.Clone(whole), make([]byte, 100)...)} {
		add(seed)
	}
}

// FuzzRecover opens a partition whose last segment holds anything. It opens or is
// refused as damaged; if it opens, all in it is whole, it can be written, and
// opening it again changes nothing.
func FuzzRecover(f *testing.F) {
	fuzzSeeds(f, func(seed []byte) { f.Add(seed, uint16(0), false); f.Add(seed, uint16(70), true) })
	f.Fuzz(func(t *testing.T, contents []byte, known uint16, seal bool) {
		if seal { // or the fuzzer would never get past a checksum
			contents = bytes.Clone(contents)
			for rest := contents; ; {
				batch, after, err := record.Split(rest)
				if err != nil {
					break
				}
				binary.BigEndian.PutUint32(batch[17:], record.Checksum(batch))
				rest = after
			}
		}
		m := vfstest.NewMem()
		n, err := tryDisk(m)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close(-1)
		if err := vfs.MkdirAll(m, testDir); err != nil {
			t.Fatal(err)
		}
		if err := vfs.WriteFile(m, testDir+"00000000000000000000.log", contents); err != nil {
			t.Fatal(err)
		}
		if int(known) <= len(contents) && known > 0 { // a checkpoint that knows a part of it
			x := segment.NewIndex()
			x.Offsets = []segment.OffsetEntry{{Rel: 0, Pos: 0}}
			none := newProducerTable()
			c := segment.Checkpoint{End: 1, Index: x, Producers: none.encode(1),
				Segments: []segment.Info{{End: 1, Size: int64(known), MaxMs: 1000}}}
			if err := segment.WriteFrame(m, testDir+checkpointFile, segment.KindCheckpoint, c.Encode()); err != nil {
				t.Fatal(err)
			}
		}
		l, err := n.OpenLog(topic, 0, Config{})
		if errors.Is(err, ErrCorrupt) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		end := l.LogEnd()
		if err := l.Verify(t.Context()); err != nil && known == 0 && len(l.Holes()) == 0 {
			t.Fatal(err)
		} else if err != nil {
			return // damage that the checkpoint vouched for, or outside the checksums
		}
		if _, err := l.Append(plainBatch("more"), AppendOptions{LeaderEpoch: max(0, l.LeaderEpoch())}); err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if l, err = n.OpenLog(topic, 0, Config{}); err != nil || l.LogEnd() != end+1 || l.Recovery().CutBytes != 0 {
			t.Fatalf("%v, ends at %d after %d", err, l.LogEnd(), end)
		}
	})
}

// FuzzCaches decodes anything as each of the cache files: what is accepted encodes
// to the same bytes again.
func FuzzCaches(f *testing.F) {
	for _, g := range goldenFiles() {
		payload, err := segment.ParseFrame(g.bytes, g.kind)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(payload)
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		if p, offset, err := decodeProducers(payload); err == nil && !bytes.Equal(p.encode(offset), payload) && sorted(payload) {
			t.Fatal("producers")
		}
		if h, err := decodeHorizon(payload); err == nil && !bytes.Equal(h.encode(), payload) {
			t.Fatal("horizon")
		}
		if all, err := decodeWatermarks(payload); err == nil {
			if again, err := decodeWatermarks(encodeWatermarks(all)); err != nil || !maps.Equal(again, all) {
				t.Fatal("high watermarks")
			}
		}
		if c, err := decodeEpochs(payload); err == nil && !bytes.Equal(c.encode(), payload) {
			t.Fatal("epochs")
		}
		if c, err := decodeCheckpoint(payload); err == nil && !bytes.Equal(c.Encode(), payload) {
			t.Fatal("checkpoint")
		}
		if id, err := decodeNode(payload); err == nil && !bytes.Equal(encodeNode(id), payload) {
			t.Fatal("node")
		}
		if m, err := segment.DecodeSwap(payload); err == nil && !bytes.Equal(m.Encode(), payload) {
			t.Fatal("swap")
		}
		d := segment.Decoder{Rest: payload}
		x := segment.NewIndex()
		x.ReadOffsets(&d, 1<<30)
		x.ReadTimes(&d)
		x.ReadAborted(&d)
		if d.Finish() == nil && !bytes.Equal(x.AppendAborted(x.AppendTimes(x.AppendOffsets(nil))), payload) {
			t.Fatal("index")
		}
	})
}

// sorted reports whether a snapshot's producers are in order; others are accepted,
// but not written.
func sorted(payload []byte) bool {
	d := segment.Decoder{Rest: payload}
	d.Int64()
	last := int64(-1)
	for range d.Count(producerBytes) {
		id := d.Int64()
		if id <= last {
			return false
		}
		last = id
		d.Take(producerBytes - 9)
		d.Take(int(d.Uint8()) * seenBytes)
	}
	return true
}
