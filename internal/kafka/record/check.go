package record

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// minRecordSize is the size of an empty record: length, attributes, timestamp delta,
// offset delta, key length, value length and header count, one byte each.
const minRecordSize = 7

// Limits configures Check.
type Limits struct {
	// MaxBytes bounds the whole batch; 0 is no bound.
	MaxBytes int
	// Sparse allows compacted batches, which have fewer records than offsets, or none.
	Sparse bool
}

// Check verifies the magic, lengths, checksum, codec and record count of the first batch in b,
// which is b[:h.Size()]. It does not parse the records; Reader validates those itself. It costs
// one CRC, about 8 ns for 200 bytes, and allocates only on error.
func Check(b []byte, l Limits) (Header, error) {
	h, err := ParseHeader(b)
	if err != nil {
		return h, err
	}
	err = h.CheckBatch(b, l)
	return h, err
}

// CheckBatch is Check for a caller that has already parsed h from b.
func (h *Header) CheckBatch(b []byte, l Limits) error {
	if l.MaxBytes > 0 && h.Size() > l.MaxBytes {
		return fmt.Errorf("%w: %d bytes, the limit is %d", ErrTooLarge, h.Size(), l.MaxBytes)
	}
	if h.Size() > len(b) {
		return errTruncated(h.Size(), len(b))
	}
	if sum := Checksum(b[:h.Size()]); sum != h.CRC {
		return fmt.Errorf("%w: checksum %08x at offset %d, the header says %08x", ErrCorrupt, sum, h.BaseOffset, h.CRC)
	}
	return h.check(l)
}

// CheckCounts runs the header-only part of Check on a stored batch: codec, counts and offsets.
func (h *Header) CheckCounts() error { return h.check(Limits{Sparse: true}) }

func (h *Header) check(l Limits) error {
	switch {
	case h.Codec() > Zstd:
		return fmt.Errorf("%w: %d", ErrCodec, h.Codec())
	case h.LastOffsetDelta < 0 || h.Count < 0 || int64(h.Count) > int64(h.LastOffsetDelta)+1:
		return fmt.Errorf("%w: %d records with last offset delta %d", ErrCorrupt, h.Count, h.LastOffsetDelta)
	case !l.Sparse && int64(h.Count) != int64(h.LastOffsetDelta)+1:
		return fmt.Errorf("%w: %d records for %d offsets", ErrCorrupt, h.Count, int64(h.LastOffsetDelta)+1)
	case h.BaseOffset > math.MaxInt64-int64(h.LastOffsetDelta)-1:
		return fmt.Errorf("%w: base offset %d", ErrCorrupt, h.BaseOffset)
	case h.Codec() == None && int64(h.Count)*minRecordSize > int64(h.Size()-HeaderSize):
		return fmt.Errorf("%w: %d records in %d bytes", ErrCorrupt, h.Count, h.Size()-HeaderSize)
	}
	return nil
}

// Checksum returns the CRC-32C of a whole batch, over the attributes to the end.
func Checksum(batch []byte) uint32 { return crc32.Checksum(batch[atAttributes:], castagnoli) }

// ChecksumParts is like Checksum for a header and records in separate slices.
func ChecksumParts(header, records []byte) uint32 {
	return crc32.Update(crc32.Checksum(header[atAttributes:HeaderSize], castagnoli), castagnoli, records)
}

// Split returns the first batch of b and the rest, checking only magic and length. It
// returns io.EOF if b is empty and io.ErrUnexpectedEOF if the batch is truncated, as
// the last one of a fetch may be.
func Split(b []byte) (batch, rest []byte, err error) {
	if len(b) == 0 {
		return nil, nil, io.EOF
	}
	if len(b) < atCRC {
		return nil, b, errTruncated(HeaderSize, len(b))
	}
	if int8(b[atMagic]) != Magic {
		_, err := ParseHeader(b)
		return nil, b, err
	}
	length := int64(int32(binary.BigEndian.Uint32(b[atLength:])))
	if length < HeaderSize-lengthOverhead {
		return nil, b, fmt.Errorf("%w: length %d", ErrCorrupt, length)
	}
	if length+lengthOverhead > int64(len(b)) {
		return nil, b, errTruncated(int(length+lengthOverhead), len(b))
	}
	n := int(length + lengthOverhead)
	return b[:n:n], b[n:], nil
}

func errTruncated(want, have int) error {
	return fmt.Errorf("record batch of %d bytes is truncated after %d: %w", want, have, io.ErrUnexpectedEOF)
}
