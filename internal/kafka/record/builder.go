package record

import (
	"math"
	"slices"
)

// Builder builds batches. The zero value is ready to use, and Reset keeps its memory
// for the next batch. It is not safe for concurrent use.
//
// Records are encoded in place after space for the header, so an uncompressed batch is
// never copied.
type Builder struct {
	buf        []byte // HeaderSize reserved bytes, then records
	count      int32
	base, last int64 // first and maximum timestamp
	packed     []byte
	compressor Compressor
}

// Reset discards the records and invalidates slices returned by Finish.
func (b *Builder) Reset() { b.buf, b.count = b.buf[:0], 0 }

// Len returns the number of records.
func (b *Builder) Len() int { return int(b.count) }

// Size returns the length in bytes of the batch so far, uncompressed.
func (b *Builder) Size() int { return max(len(b.buf), HeaderSize) }

// Append adds a record and copies its parts. A nil key or value is null, an empty one
// is not; a header's key is never null. The caller must keep Size below 2 GiB.
func (b *Builder) Append(timestampMs int64, key, value []byte, headers []KV) {
	b.AppendWithin(math.MaxInt, timestampMs, key, value, headers)
}

// AppendWithin is like Append, but returns false and leaves the batch unchanged if its
// uncompressed size would exceed limit.
func (b *Builder) AppendWithin(limit int, timestampMs int64, key, value []byte, headers []KV) bool {
	if b.count == 0 {
		b.start(timestampMs)
	}
	delta := timestampMs - b.base
	size := 1 + sizeVarint(delta) + sizeVarint(int64(b.count)) +
		sizeBytes(key) + sizeBytes(value) + sizeVarint(int64(len(headers)))
	for i := range headers {
		size += sizeKey(headers[i].Key) + sizeBytes(headers[i].Value)
	}
	at, whole := len(b.buf), size+sizeVarint(int64(size))
	if whole > limit-at {
		return false
	}
	b.last = max(b.last, timestampMs)
	if whole > cap(b.buf)-at { // append would add only a quarter, and pass the limit
		b.buf = append(make([]byte, 0, min(2*at+whole, limit)), b.buf...)
	}
	p := b.buf[at:cap(b.buf)]
	prefetch(&p[0], min(whole, maxPrefetch))
	n := putVarint(p, int64(size))
	p[n] = 0 // attributes
	n++
	n += putVarint(p[n:], delta)
	n += putVarint(p[n:], int64(b.count))
	n += putBytes(p[n:], key)
	n += putBytes(p[n:], value)
	n += putVarint(p[n:], int64(len(headers)))
	for i := range headers {
		n += putVarint(p[n:], int64(len(headers[i].Key)))
		n += copy(p[n:], headers[i].Key)
		n += putBytes(p[n:], headers[i].Value)
	}
	b.buf = b.buf[:at+n]
	b.count++
	return true
}

func (b *Builder) start(timestampMs int64) {
	b.buf = slices.Grow(b.buf[:0], HeaderSize)[:HeaderSize]
	b.base, b.last = timestampMs, timestampMs
}

// Finish returns the batch, or nil if it has no records. It takes the offset, epochs,
// attributes, producer and sequence from h (see Plain) and computes the rest of the
// header. It applies h's codec only if that saves space. The slice is valid until the
// next Reset or Append; the caller may stamp base offset and leader epoch into it.
func (b *Builder) Finish(h Header) []byte { return b.FinishWith(&b.compressor, h) }

// FinishWith is like Finish, but compresses with c, so that many builders can share its encoders.
func (b *Builder) FinishWith(c *Compressor, h Header) []byte {
	if b.count == 0 {
		return nil
	}
	batch := b.buf
	if codec := h.Codec(); codec != None {
		batch = b.compress(c, codec)
	}
	if len(batch) == len(b.buf) {
		batch = b.buf
		h.Attributes &^= attrCodec
	}
	h.Length = int32(len(batch) - lengthOverhead)
	h.Magic = Magic
	h.LastOffsetDelta = b.count - 1
	h.BaseTimestamp, h.MaxTimestamp = b.base, b.last
	h.Count = b.count
	h.Put(batch)
	h.CRC = Checksum(batch)
	h.Put(batch)
	return batch
}

// compress returns the compressed batch, or the original if compression saves nothing.
func (b *Builder) compress(c *Compressor, codec Codec) []byte {
	b.packed = slices.Grow(b.packed[:0], HeaderSize)[:HeaderSize]
	packed, err := c.Compress(b.packed, codec, b.buf[HeaderSize:])
	if err != nil || len(packed) >= len(b.buf) {
		return b.buf
	}
	b.packed = packed
	return packed
}

func sizeBytes(p []byte) int {
	if p == nil {
		return 1
	}
	return sizeKey(p)
}

func sizeKey(p []byte) int { return sizeVarint(int64(len(p))) + len(p) }

func putBytes(b, p []byte) int {
	if p == nil {
		b[0] = 1 // -1
		return 1
	}
	n := putVarint(b, int64(len(p)))
	return n + copy(b[n:], p)
}
