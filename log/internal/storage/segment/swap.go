package segment

import (
	"encoding/binary"
	"fmt"
)

// Swap describes a compacted segment and those it replaces. Its encoding:
//
//	base offset  int64   of the new segment and of the first one replaced
//	end offset   int64
//	size         uint32  of the new segment's file
//	count        uint32
//	count times: base offset int64 of another segment replaced
type Swap struct {
	Base, End, Size int64
	Replaced        []int64
}

// Encode returns the payload of the swap file.
func (m *Swap) Encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(m.Base))
	b = binary.BigEndian.AppendUint64(b, uint64(m.End))
	b = binary.BigEndian.AppendUint32(b, uint32(m.Size))
	b = binary.BigEndian.AppendUint32(b, uint32(len(m.Replaced)))
	for _, base := range m.Replaced {
		b = binary.BigEndian.AppendUint64(b, uint64(base))
	}
	return b
}

// DecodeSwap parses and validates what Encode wrote.
func DecodeSwap(payload []byte) (Swap, error) {
	d := Decoder{Rest: payload}
	m := Swap{Base: d.Int64(), End: d.Int64(), Size: int64(d.Uint32())}
	n := d.Count(8)
	before := m.Base
	for range n {
		base := d.Int64()
		if base <= before || base >= m.End {
			d.Err = fmt.Errorf("%w: segment %d", ErrDamaged, base)
		}
		m.Replaced, before = append(m.Replaced, base), base
	}
	if d.Err == nil && (m.Base < 0 || m.End <= m.Base) {
		d.Err = ErrDamaged
	}
	return m, d.Finish()
}
