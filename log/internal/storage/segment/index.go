package segment

import (
	"encoding/binary"
	"fmt"
	"sort"

	"github.com/millrace/millrace/log/record"
)

// OffsetEntry says at which byte of a segment a batch begins.
type OffsetEntry struct {
	Rel uint32 // base offset of the batch, less the segment's
	Pos uint32
}

// TimeEntry says that all records before a batch have timestamps up to max.
type TimeEntry struct {
	MaxMs int64
	Rel   uint32
}

// AbortedEntry is a transaction whose abort marker is in this segment.
type AbortedEntry struct {
	ProducerID int64
	First      int64 // offset of its first record, perhaps in an earlier segment
	Marker     int64 // offset of its marker
	Stable     int64 // last stable offset right after the marker
}

// Index finds records in a segment. An entry for every batch would be exact
// and, at 200 bytes a batch, five million of them in a segment; so there is one
// for every IndexInterval bytes, and the headers in between are walked. Times are
// asked for less often, and have an entry with every fourth.
//
//  1. The first entry is that of the segment's first batch, and every entry points
//     at the first byte of a batch.
//  2. Between two entries batches begin at most interval bytes apart from the
//     first of them.
//  3. Slices are only appended to, and replaced where entries are removed; so who
//     has a slice may read it while the log is written.
type Index struct {
	Offsets []OffsetEntry
	Times   []TimeEntry
	Aborted []AbortedEntry

	// MaxMs is the highest timestamp, -1 if none, and MaxRel the first batch with it.
	MaxMs  int64
	MaxRel uint32
}

func NewIndex() *Index { return &Index{MaxMs: -1} }

// Add takes the batch at pos, after all before it.
func (x *Index) Add(h *record.Header, base, pos, interval int64) {
	rel := uint32(h.BaseOffset - base)
	if n := len(x.Offsets); n == 0 || pos-int64(x.Offsets[n-1].Pos) >= interval {
		if k := len(x.Times); n%4 == 3 && x.MaxMs >= 0 && (k == 0 || x.Times[k-1].MaxMs < x.MaxMs) {
			x.Times = append(x.Times, TimeEntry{x.MaxMs, rel})
		}
		x.Offsets = append(x.Offsets, OffsetEntry{rel, uint32(pos)})
	}
	if h.Count > 0 && h.MaxTimestamp > x.MaxMs { // an emptied batch has no record of that time
		x.MaxMs, x.MaxRel = h.MaxTimestamp, rel
	}
}

// FloorOffset is the last entry at or before an offset, and where it is. The zero entry
// stands for an empty index.
func FloorOffset(entries []OffsetEntry, rel int64) (e OffsetEntry, i int) {
	i = sort.Search(len(entries), func(i int) bool { return int64(entries[i].Rel) > rel }) - 1
	if i < 0 {
		return OffsetEntry{}, -1
	}
	return entries[i], i
}

// SearchFrom is the relative offset at which a search for a timestamp has to begin:
// everything before it is older.
func (x *Index) SearchFrom(timestampMs int64) uint32 {
	i := sort.Search(len(x.Times), func(i int) bool { return x.Times[i].MaxMs >= timestampMs }) - 1
	if i < 0 {
		return 0
	}
	return x.Times[i].Rel
}

// EncodeOffsets is the payload of an .index file, which also sums up the segment:
//
//	base offset     int64
//	end offset      int64   of the next segment
//	size            uint32  of the .log file, in bytes
//	max timestamp   int64
//	its batch       uint32  offset less base
//	aborted         uint32  entries of the .txnindex file, which is missing if 0
//	count           uint32
//	count times: offset less base uint32, position uint32
func (x *Index) EncodeOffsets(s *Info) []byte {
	b := make([]byte, 0, 40+8*len(x.Offsets))
	b = binary.BigEndian.AppendUint64(b, uint64(s.Base))
	b = binary.BigEndian.AppendUint64(b, uint64(s.End))
	b = binary.BigEndian.AppendUint32(b, uint32(s.Size))
	b = binary.BigEndian.AppendUint64(b, uint64(x.MaxMs))
	b = binary.BigEndian.AppendUint32(b, x.MaxRel)
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.Aborted)))
	return x.AppendOffsets(b)
}

func (x *Index) AppendOffsets(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.Offsets)))
	for _, e := range x.Offsets {
		b = binary.BigEndian.AppendUint32(b, e.Rel)
		b = binary.BigEndian.AppendUint32(b, e.Pos)
	}
	return b
}

// AppendTimes is the payload of a .timeindex file:
//
//	count  uint32
//	count times: timestamp int64, offset less base uint32
func (x *Index) AppendTimes(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.Times)))
	for _, e := range x.Times {
		b = binary.BigEndian.AppendUint64(b, uint64(e.MaxMs))
		b = binary.BigEndian.AppendUint32(b, e.Rel)
	}
	return b
}

// AppendAborted is the payload of a .txnindex file:
//
//	count  uint32
//	count times: producer id, first offset, marker offset, stable offset, int64 each
func (x *Index) AppendAborted(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.Aborted)))
	for _, e := range x.Aborted {
		for _, v := range [...]int64{e.ProducerID, e.First, e.Marker, e.Stable} {
			b = binary.BigEndian.AppendUint64(b, uint64(v))
		}
	}
	return b
}

// DecodeOffsets reads an .index payload for a segment of known base, end and size;
// an index of anything else is not this one's.
func (x *Index) DecodeOffsets(payload []byte, s *Info) (aborted int, err error) {
	d := Decoder{Rest: payload}
	base, end, size := d.Int64(), d.Int64(), int64(d.Uint32())
	x.MaxMs, x.MaxRel = d.Int64(), d.Uint32()
	aborted = int(d.Uint32())
	x.ReadOffsets(&d, size)
	if err := d.Finish(); err != nil {
		return 0, err
	}
	if base != s.Base || end != s.End || size != s.Size {
		return 0, fmt.Errorf("%w: it is for offsets %d to %d in %d bytes, the segment has %d to %d in %d",
			ErrDamaged, base, end, size, s.Base, s.End, s.Size)
	}
	return aborted, nil
}

// ReadOffsets refuses entries that do not rise or lie outside the segment: a wrong
// position would be found out, but as damage of the segment.
func (x *Index) ReadOffsets(d *Decoder, size int64) {
	x.Offsets = make([]OffsetEntry, d.Count(8))
	for i := range x.Offsets {
		x.Offsets[i] = OffsetEntry{d.Uint32(), d.Uint32()}
		e := x.Offsets[i]
		if int64(e.Pos) >= size || i == 0 && e.Pos != 0 ||
			i > 0 && (e.Rel <= x.Offsets[i-1].Rel || e.Pos <= x.Offsets[i-1].Pos) {
			d.Err = fmt.Errorf("%w: entry %d is out of order", ErrDamaged, i)
		}
	}
	if d.Err == nil && (size > 0) != (len(x.Offsets) > 0) {
		d.Err = fmt.Errorf("%w: %d entries for %d bytes", ErrDamaged, len(x.Offsets), size)
	}
}

func (x *Index) ReadTimes(d *Decoder) {
	x.Times = make([]TimeEntry, d.Count(12))
	for i := range x.Times {
		x.Times[i] = TimeEntry{d.Int64(), d.Uint32()}
		if i > 0 && (x.Times[i].MaxMs <= x.Times[i-1].MaxMs || x.Times[i].Rel <= x.Times[i-1].Rel) {
			d.Err = fmt.Errorf("%w: entry %d is out of order", ErrDamaged, i)
		}
	}
}

func (x *Index) ReadAborted(d *Decoder) {
	x.Aborted = make([]AbortedEntry, d.Count(32))
	for i := range x.Aborted {
		x.Aborted[i] = AbortedEntry{d.Int64(), d.Int64(), d.Int64(), d.Int64()}
		if i > 0 && x.Aborted[i].Marker <= x.Aborted[i-1].Marker {
			d.Err = fmt.Errorf("%w: entry %d is out of order", ErrDamaged, i)
		}
	}
}
