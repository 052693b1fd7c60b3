package record

import (
	"cmp"
	"fmt"
	"math"
	"sync"
)

// Record is one record of a batch. Its slices alias the batch, or the Reader's
// own memory if the batch was compressed, and are valid until the Reader's next
// Reset.
type Record struct {
	Offset int64
	// Timestamp is in milliseconds since 1970; -1 is none.
	Timestamp int64
	// Key and Value are nil for null; an empty slice is not null.
	Key, Value []byte
	// HeaderCount is the number of headers that the record declares.
	HeaderCount int

	headers []byte
}

// Headers returns an iterator over the record's headers.
func (r *Record) Headers() Headers { return Headers{left: r.HeaderCount, rest: r.headers} }

// KV is one header of a record. A nil Value is null.
type KV struct {
	Key   []byte
	Value []byte
}

// Headers is an iterator over a record's headers.
type Headers struct {
	// KV is the current header.
	KV

	left int
	rest []byte
	bad  bool
}

// Next advances to the next header. It returns false at the end or on bad input; see Err.
func (h *Headers) Next() bool {
	if h.left == 0 || h.bad {
		h.bad = h.bad || len(h.rest) != 0
		return false
	}
	h.left--
	var ok bool
	if h.Key, h.rest, ok = bytesField(h.rest); ok && h.Key != nil {
		if h.Value, h.rest, ok = bytesField(h.rest); ok {
			return true
		}
	}
	h.bad = true
	return false
}

// Err returns ErrCorrupt if the headers were malformed.
func (h *Headers) Err() error {
	if h.bad {
		return fmt.Errorf("%w: record headers", ErrCorrupt)
	}
	return nil
}

// Reader walks the records of one batch after another, without allocating once
// its buffers have grown. The zero value is ready; it is not for concurrent use.
type Reader struct {
	// MaxBytes limits a batch's decompressed size; 0 means the package's MaxBytes.
	MaxBytes int

	header    Header
	rest      []byte
	left      int32
	lastDelta int64
	err       error
	buf       *buffer // decompressed records; nil before use and after Release
}

// buffer is memory for a batch's decompressed records.
type buffer struct{ bytes []byte }

// A pipeline keeps one Reader per partition, but few are active at once, so they share
// buffers and decompressors.
var (
	buffers       = sync.Pool{New: func() any { return new(buffer) }}
	decompressors = sync.Pool{New: func() any { return new(Decompressor) }}
)

// keptBytes is the largest buffer that a Reader retains; few batches need more.
const keptBytes = 4 << 20

// Reset starts reading a batch and decompresses it. It checks lengths and counts but
// leaves the checksum to Check. batch must not change until the next Reset.
func (r *Reader) Reset(batch []byte) error {
	r.rest = nil
	r.left = 0
	r.lastDelta = -1
	r.err = nil
	h, err := ParseHeader(batch)
	if err == nil && h.Size() > len(batch) {
		err = errTruncated(h.Size(), len(batch))
	}
	if err == nil {
		err = h.CheckCounts()
	}
	if err != nil {
		r.err = err
		return err
	}
	r.header, r.left = h, h.Count
	r.rest = batch[HeaderSize:h.Size()]
	if h.Codec() == None {
		return nil
	}
	if r.buf == nil {
		r.buf = buffers.Get().(*buffer)
	}
	d := decompressors.Get().(*Decompressor)
	records, err := d.Decompress(r.buf.bytes[:0], h.Codec(), r.rest, cmp.Or(r.MaxBytes, MaxBytes))
	decompressors.Put(d)
	r.buf.bytes = nil
	if cap(records) <= keptBytes {
		r.buf.bytes = records
	}
	if err == nil && int64(h.Count)*minRecordSize > int64(len(records)) {
		err = fmt.Errorf("%w: %d records in %d bytes", ErrCorrupt, h.Count, len(records))
	}
	if err != nil {
		r.rest = nil
		r.left = 0
		r.err = fmt.Errorf("batch at offset %d: %w", h.BaseOffset, err)
		return r.err
	}
	r.rest = records
	return nil
}

// Release returns the decompression buffer to a shared pool until the next Reset. It
// invalidates the records read from the last batch.
func (r *Reader) Release() {
	r.rest, r.left = nil, 0
	if r.buf != nil {
		buffers.Put(r.buf)
		r.buf = nil
	}
}

// Header returns the header of the current batch.
func (r *Reader) Header() *Header { return &r.header }

// Next reads the next record into rec. It returns false at the end or on bad input; see Err.
func (r *Reader) Next(rec *Record) bool {
	return r.nextFast(rec) || r.nextSlow(rec)
}

// maxPrefetch is the length beyond which the processor reads ahead well enough by itself.
const maxPrefetch = 1024

// nextFast reads the common record: no headers, varints of at most three bytes, and far
// enough from the end of the batch to need no bounds check per read. It leaves
// everything else, including errors, to nextSlow.
func (r *Reader) nextFast(rec *Record) bool {
	b := r.rest
	if r.left == 0 || len(b) < shortBytes {
		return false
	}
	length, p := shortVarint(b, 0)
	end := p + int(length>>1)
	if p == 0 || length&1 != 0 || p >= end || end+shortBytes > len(b) {
		return false
	}
	prefetch(&b[0], min(end, maxPrefetch))
	timestamp, p := shortVarint(b, p+1) // after the attributes
	if p == 0 || p > end {
		return false
	}
	offset, p := shortVarint(b, p)
	delta := int64(offset >> 1)
	if p == 0 || p > end || offset&1 != 0 || delta <= r.lastDelta || delta > int64(r.header.LastOffsetDelta) {
		return false
	}
	var key, value []byte
	size, p := shortVarint(b, p)
	if size != 1 { // -1 is null
		from, to := p, p+int(size>>1)
		if p == 0 || size&1 != 0 || to > end {
			return false
		}
		key, p = b[from:to:to], to
	}
	size, p = shortVarint(b, p)
	if size != 1 {
		from, to := p, p+int(size>>1)
		if p == 0 || size&1 != 0 || to > end {
			return false
		}
		value, p = b[from:to:to], to
	}
	if p >= end || b[p] != 0 || p+1 != end {
		return false
	}
	r.rest, r.lastDelta = b[end:], delta
	r.left--
	rec.Key = key
	rec.Value = value
	rec.HeaderCount = 0
	rec.headers = nil
	rec.Offset = r.header.BaseOffset + delta
	rec.Timestamp = r.header.BaseTimestamp + (int64(timestamp>>1) ^ -int64(timestamp&1))
	if r.header.Attributes&AttrAppendTime != 0 {
		rec.Timestamp = r.header.MaxTimestamp
	}
	return true
}

// nextSlow reads any record and reports all errors.
func (r *Reader) nextSlow(rec *Record) bool {
	if r.left == 0 {
		if len(r.rest) != 0 && r.err == nil {
			r.fail("bytes after the last record")
		}
		r.rest = nil // may be the last reference to a large batch
		return false
	}
	length, n := varint(r.rest)
	if n == 0 || length < 0 || length > int64(len(r.rest)-n) {
		return r.fail("record length")
	}
	body := r.rest[n : n+int(length)]
	r.rest = r.rest[n+int(length):]
	r.left--
	if len(body) == 0 {
		return r.fail("record without attributes")
	}
	body = body[1:] // attributes: none is defined
	timestampDelta, n := varint(body)
	if n == 0 {
		return r.fail("timestamp delta")
	}
	body = body[n:]
	delta, n := varint(body)
	if n == 0 || delta <= r.lastDelta || delta > int64(r.header.LastOffsetDelta) {
		return r.fail("offset delta")
	}
	r.lastDelta = delta
	body = body[n:]
	var ok bool
	if rec.Key, body, ok = bytesField(body); !ok {
		return r.fail("key length")
	}
	if rec.Value, body, ok = bytesField(body); !ok {
		return r.fail("value length")
	}
	headers, n := varint(body)
	if n == 0 || headers < 0 || headers > int64(len(body)-n)/2 || headers == 0 && len(body) != n {
		return r.fail("header count")
	}
	rec.HeaderCount, rec.headers = int(headers), body[n:]
	rec.Offset = r.header.BaseOffset + delta
	rec.Timestamp = r.header.BaseTimestamp + timestampDelta
	if r.header.Attributes&AttrAppendTime != 0 {
		rec.Timestamp = r.header.MaxTimestamp
	}
	return true
}

// Err returns the error that stopped Next, if any.
func (r *Reader) Err() error { return r.err }

func (r *Reader) fail(what string) bool {
	r.err = fmt.Errorf("%w: %s of record %d in the batch at offset %d",
		ErrCorrupt, what, r.header.Count-r.left, r.header.BaseOffset)
	r.left, r.rest = 0, nil
	return false
}

// bytesField reads a length and as many bytes; length -1 is nil.
func bytesField(b []byte) (field, rest []byte, ok bool) {
	length, n := varint(b)
	if n == 0 || length < -1 || length > int64(len(b)-n) || length > math.MaxInt32 {
		return nil, nil, false
	}
	b = b[n:]
	if length < 0 {
		return nil, b, true
	}
	return b[:length:length], b[length:], true
}
