package parquet

import (
	"github.com/parquet-go/bitpack"

	"github.com/millrace/millrace/operators/columnar"
)

// maxDeltaBlock limits the values of a block. Writers use 128 to 2048.
const maxDeltaBlock = 1 << 16

// deltas fills dst with numbers of so many bits in DELTA_BINARY_PACKED, and returns what follows them.
//
//	values in a block  parts of a block  count  first value, and then blocks:
//	lowest difference  width of each part  the parts: differences above the lowest, packed
//
// The sums wrap around. DuckDB computes them with more bits than the type has, which the library refuses.
func (d *decoder) deltas(dst []int64, src []byte, bits int) (rest []byte, err error) {
	d.padded = append(append(d.padded[:0], src...), make([]byte, 2*bitpack.PaddingInt64)...)
	w := thriftWalker{rest: d.padded[:len(src)]} // it has the same varints
	block := w.uvarint()
	parts := w.uvarint()
	count := w.uvarint()
	last := unzigzag(w.uvarint())
	if count != uint64(len(dst)) || parts == 0 || block == 0 || block > maxDeltaBlock || parts > block || block%(8*parts) != 0 {
		return nil, errShortPage
	}
	unused, perPart := 64-bits, int(block/parts)
	dst[0] = last << unused >> unused
	for dst = dst[1:]; len(dst) > 0 && w.err == nil; {
		lowest := unzigzag(w.uvarint())
		for _, width := range w.take(parts) {
			if len(dst) == 0 {
				break
			}
			part, packed := dst[:min(perPart, len(dst))], w.take(uint64(perPart/8)*uint64(width))
			if w.err != nil || width > 64 {
				return nil, errShortPage
			}
			clear(part)
			if width > 0 {
				bitpack.Unpack(part, packed[:cap(packed)], uint(width))
			}
			for i, above := range part {
				last += lowest + above
				part[i] = last << unused >> unused
			}
			dst = dst[len(part):]
		}
	}
	if w.err != nil {
		return nil, errShortPage
	}
	return src[len(src)-len(w.rest):], nil
}

func unzigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// suffixes reads values that follow all their lengths. With prefixes, each begins with that many bytes
// of the one before.
func (d *decoder) suffixes(dst *columnar.Buffer, t *leafType, src []byte, n int, prefixes []int64) error {
	d.lengths = sized(d.lengths, n)
	src, err := d.deltas(d.lengths, src, 32)
	if err != nil {
		return err
	}
	var last []byte
	for i, length := range d.lengths {
		var shared int64
		if prefixes != nil {
			shared = prefixes[i]
		}
		size := int(shared) + int(length)
		if shared < 0 || int(shared) > len(last) || length < 0 || int(length) > len(src) || t.width > 0 && size != t.width {
			return errShortPage
		}
		if len(dst.Data)+size > maxPageBytes {
			return errLargePage
		}
		dst.Data = append(append(dst.Data, last[:shared]...), src[:length]...)
		dst.Off = append(dst.Off, int32(len(dst.Data)))
		last, src = dst.Data[len(dst.Data)-size:], src[length:]
	}
	return nil
}
