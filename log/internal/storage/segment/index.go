package segment

import (
	"encoding/binary"
	"fmt"
	"sort"

	"github.com/millrace/millrace/internal/kafka/record"
)

// OffsetEntry maps a batch's offset to its position in the segment.
type OffsetEntry struct {
	Rel uint32 // base offset of the batch, relative to the segment's
	Pos uint32
}

// TimeEntry records the highest timestamp before the batch at relative offset Rel.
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

// Index is a segment's sparse index. An entry per batch would mean five million entries
// at 200 bytes a batch, so there is one per index interval, and readers walk the headers
// in between. Time lookups are rarer and get an entry for every fourth.
//
//  1. The first entry is that of the segment's first batch, and every entry points
//     at the first byte of a batch.
//  2. Every batch starts within one interval of the preceding entry.
//  3. The slices are appended to or replaced, never edited, so a reader can use a copy of
//     the Index during appends.
type Index struct {
	Offsets []OffsetEntry
	Times   []TimeEntry
	Aborted []AbortedEntry

	// MaxMs is the highest timestamp, -1 if none, and MaxRel the first batch with it.
	MaxMs  int64
	MaxRel uint32
}

// NewIndex returns an empty index.
func NewIndex() *Index { return &Index{MaxMs: -1} }

// Add indexes the batch at pos. Batches must be added in order.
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

// FloorOffset returns the last entry at or before a relative offset and its index, or the
// zero entry and -1.
func FloorOffset(entries []OffsetEntry, rel int64) (e OffsetEntry, i int) {
	i = sort.Search(len(entries), func(i int) bool { return int64(entries[i].Rel) > rel }) - 1
	if i < 0 {
		return OffsetEntry{}, -1
	}
	return entries[i], i
}

// SearchFrom returns the relative offset at which to start searching for a timestamp; all
// earlier records are older.
func (x *Index) SearchFrom(timestampMs int64) uint32 {
	i := sort.Search(len(x.Times), func(i int) bool { return x.Times[i].MaxMs >= timestampMs }) - 1
	if i < 0 {
		return 0
	}
	return x.Times[i].Rel
}

// EncodeOffsets returns the payload of an .index file, which also summarizes the segment:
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

// AppendOffsets appends the count and the offset entries.
func (x *Index) AppendOffsets(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(x.Offsets)))
	for _, e := range x.Offsets {
		b = binary.BigEndian.AppendUint32(b, e.Rel)
		b = binary.BigEndian.AppendUint32(b, e.Pos)
	}
	return b
}

// AppendTimes appends the payload of a .timeindex file:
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

// AppendAborted appends the payload of a .txnindex file:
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

// DecodeOffsets parses an .index payload and checks that it matches the base, end and
// size of s.
func (x *Index) DecodeOffsets(payload []byte, s *Info) (aborted int, err error) {
	d := Decoder{Rest: payload}
	base := d.Int64()
	end := d.Int64()
	size := int64(d.Uint32())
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

// ReadOffsets decodes the offset entries. It rejects unordered or out-of-range ones,
// which a read would later mistake for damage to the segment.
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

// ReadTimes decodes what AppendTimes wrote.
func (x *Index) ReadTimes(d *Decoder) {
	x.Times = make([]TimeEntry, d.Count(12))
	for i := range x.Times {
		x.Times[i] = TimeEntry{d.Int64(), d.Uint32()}
		if i > 0 && (x.Times[i].MaxMs <= x.Times[i-1].MaxMs || x.Times[i].Rel <= x.Times[i-1].Rel) {
			d.Err = fmt.Errorf("%w: entry %d is out of order", ErrDamaged, i)
		}
	}
}

// ReadAborted decodes what AppendAborted wrote.
func (x *Index) ReadAborted(d *Decoder) {
	x.Aborted = make([]AbortedEntry, d.Count(32))
	for i := range x.Aborted {
		x.Aborted[i] = AbortedEntry{d.Int64(), d.Int64(), d.Int64(), d.Int64()}
		if i > 0 && x.Aborted[i].Marker <= x.Aborted[i-1].Marker {
			d.Err = fmt.Errorf("%w: entry %d is out of order", ErrDamaged, i)
		}
	}
}
