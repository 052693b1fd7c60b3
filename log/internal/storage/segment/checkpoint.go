package segment

import (
	"encoding/binary"
	"fmt"
)

// Checkpoint is a log's in-memory state at a durable offset, so that recovery scans only
// later appends. It is a cache: without it recovery scans more.
type Checkpoint struct {
	End       int64  // everything below is on the disk
	Segments  []Info // the last is the active segment as of End
	Index     *Index
	Producers []byte // payload of a snapshot
}

const manifestBytes = 8 + 8 + 4 + 8 + 8 + 8 + 4

// Encode returns the payload of the file checkpoint:
//
//	end offset  int64
//	segments    uint32
//	each: base offset int64, end offset int64, size uint32, max timestamp int64,
//	  first append int64, last append int64 (the clock, ms), aborted uint32
//	the last segment's index: max timestamp int64, its batch uint32,
//	  payload of an .index without its head, of a .timeindex, of a .txnindex
//	payload of a .snapshot at the end offset
func (c *Checkpoint) Encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(c.End))
	b = binary.BigEndian.AppendUint32(b, uint32(len(c.Segments)))
	for i := range c.Segments {
		s := &c.Segments[i]
		b = binary.BigEndian.AppendUint64(b, uint64(s.Base))
		b = binary.BigEndian.AppendUint64(b, uint64(s.End))
		b = binary.BigEndian.AppendUint32(b, uint32(s.Size))
		b = binary.BigEndian.AppendUint64(b, uint64(s.MaxMs))
		b = binary.BigEndian.AppendUint64(b, uint64(s.FirstMs))
		b = binary.BigEndian.AppendUint64(b, uint64(s.LastMs))
		b = binary.BigEndian.AppendUint32(b, uint32(s.Aborted))
	}
	b = binary.BigEndian.AppendUint64(b, uint64(c.Index.MaxMs))
	b = binary.BigEndian.AppendUint32(b, c.Index.MaxRel)
	b = c.Index.AppendOffsets(b)
	b = c.Index.AppendTimes(b)
	b = c.Index.AppendAborted(b)
	return append(b, c.Producers...)
}

// DecodeCheckpoint parses what Encode wrote. It leaves Producers for the caller to validate.
func DecodeCheckpoint(payload []byte) (*Checkpoint, error) {
	d := Decoder{Rest: payload}
	c := &Checkpoint{End: d.Int64(), Index: NewIndex()}
	c.Segments = make([]Info, d.Count(manifestBytes))
	for i := range c.Segments {
		c.Segments[i] = Info{
			Base: d.Int64(), End: d.Int64(), Size: int64(d.Uint32()), MaxMs: d.Int64(),
			FirstMs: d.Int64(), LastMs: d.Int64(), Aborted: int(d.Uint32()),
		}
		s := &c.Segments[i]
		if s.Base < 0 || s.End < s.Base || i > 0 && s.Base != c.Segments[i-1].End {
			return nil, fmt.Errorf("%w: segment %d", ErrDamaged, i)
		}
	}
	if d.Err == nil && (len(c.Segments) == 0 || c.Segments[len(c.Segments)-1].End != c.End) {
		return nil, fmt.Errorf("%w: segments do not reach %d", ErrDamaged, c.End)
	}
	c.Index.MaxMs, c.Index.MaxRel = d.Int64(), d.Uint32()
	if d.Err == nil {
		c.Index.ReadOffsets(&d, c.Last().Size)
		c.Index.ReadTimes(&d)
		c.Index.ReadAborted(&d)
	}
	if d.Err != nil {
		return nil, d.Err
	}
	c.Producers = d.Rest
	return c, nil
}

// Last returns the active segment.
func (c *Checkpoint) Last() *Info { return &c.Segments[len(c.Segments)-1] }
