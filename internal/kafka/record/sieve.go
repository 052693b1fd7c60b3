package record

import (
	"fmt"
	"math"
	"slices"
)

// Sieve removes records from stored batches for compaction. The remaining records keep
// their offsets, and the batch keeps its offset range, producer and sequences. The
// format allows the resulting gaps, and all consumers handle them.
//
// The zero value is ready to use and reuses its memory. It is not safe for concurrent use.
type Sieve struct {
	// MaxBytes limits a batch's decompressed size, like Reader.MaxBytes.
	MaxBytes int

	reader     Reader
	kept       []byte // retained records, uncompressed
	out        []byte // the batch
	compressor Compressor
}

// Sifted is the result of Sieve.Sift.
type Sifted struct {
	// Batch is nil if no record remains (see Envelope) and the input slice if nothing
	// changed. Otherwise it is valid until the Sieve's next call.
	Batch []byte
	// Kept counts the remaining records, and Tombstones those with a key and a null value.
	Kept, Tombstones int
}

// Sift retains the records of a batch for which keep returns true. A positive horizonMs
// becomes the delete horizon (KIP-534) of a batch that retains tombstones or a marker
// and has none yet. It is stored in BaseTimestamp; the records keep their timestamps.
//
// Sift does not verify the checksum. The result has the same codec and a new checksum.
func (s *Sieve) Sift(batch []byte, horizonMs int64, keep func(*Record) bool) (Sifted, error) {
	s.reader.MaxBytes = s.MaxBytes
	if err := s.reader.Reset(batch); err != nil {
		return Sifted{}, err
	}
	h := s.reader.header
	var r Sifted
	maxMs := int64(math.MinInt64)
	s.kept = s.kept[:0]
	for {
		before := s.reader.rest
		var rec Record
		if !s.reader.Next(&rec) {
			break
		}
		if !keep(&rec) {
			continue
		}
		r.Kept++
		if rec.Key != nil && rec.Value == nil {
			r.Tombstones++
		}
		maxMs = max(maxMs, rec.Timestamp)
		s.kept = append(s.kept, before[:len(before)-len(s.reader.rest)]...)
	}
	if err := s.reader.Err(); err != nil {
		return Sifted{}, err
	}
	stamp := horizonMs > 0 && h.Attributes&AttrDeleteHorizon == 0 && (r.Tombstones > 0 || h.Control())
	switch {
	case r.Kept == 0:
		return r, nil
	case r.Kept == int(h.Count) && !stamp:
		r.Batch = batch
		return r, nil
	case stamp:
		s.rebase(h.BaseTimestamp, horizonMs)
		h.BaseTimestamp = horizonMs
		h.Attributes |= AttrDeleteHorizon
	}
	h.Count = int32(r.Kept)
	if !h.AppendTime() {
		h.MaxTimestamp = maxMs
	}
	var err error
	r.Batch, err = s.finish(h)
	return r, err
}

// rebase re-encodes the retained records' timestamp deltas against a new base.
func (s *Sieve) rebase(from, to int64) {
	rest := s.kept
	s.out = s.out[:0]
	for len(rest) > 0 {
		length, n := varint(rest) // already validated by Reader
		body := rest[n : n+int(length)]
		rest = rest[n+int(length):]
		delta, k := varint(body[1:])
		delta += from - to
		tail := body[1+k:]
		size := 1 + sizeVarint(delta) + len(tail)
		at := len(s.out)
		s.out = slices.Grow(s.out, size+sizeVarint(int64(size)))[:at+size+sizeVarint(int64(size))]
		p := s.out[at:]
		i := putVarint(p, int64(size))
		p[i] = body[0]
		i++
		i += putVarint(p[i:], delta)
		copy(p[i:], tail)
	}
	s.kept, s.out = s.out, s.kept
}

// finish builds a batch from h and the retained records.
func (s *Sieve) finish(h Header) ([]byte, error) {
	out := slices.Grow(s.out[:0], HeaderSize)[:HeaderSize]
	out, err := s.compressor.Compress(out, h.Codec(), s.kept)
	if err != nil {
		return nil, err
	}
	s.out = out
	if len(out) > math.MaxInt32 {
		return nil, fmt.Errorf("%w: %d bytes", ErrTooLarge, len(out))
	}
	finalize(out, h)
	return out, nil
}

// Envelope returns a new, empty batch with h's offsets, producer and sequences, which
// compaction keeps in place of a producer's last batch. Both timestamps are h.MaxTimestamp.
func Envelope(h Header) []byte {
	h.Attributes &^= attrCodec | AttrDeleteHorizon
	h.Count, h.BaseTimestamp = 0, h.MaxTimestamp
	b := make([]byte, HeaderSize)
	finalize(b, h)
	return b
}

// finalize writes h to the start of a batch, with the computed length and checksum.
func finalize(b []byte, h Header) {
	h.Length = int32(len(b) - lengthOverhead)
	h.Put(b)
	h.CRC = Checksum(b)
	h.Put(b)
}

// DeleteHorizon returns the time, in Unix milliseconds, after which the batch's
// tombstones or marker can be removed. ok is false if none is set (KIP-534).
func (h *Header) DeleteHorizon() (horizonMs int64, ok bool) {
	return h.BaseTimestamp, h.Attributes&AttrDeleteHorizon != 0
}
