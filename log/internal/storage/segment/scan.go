package segment

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/millrace/millrace/internal/kafka/record"
)

// ErrBadBatch reports bytes that are not a valid batch, as opposed to an I/O error.
var ErrBadBatch = errors.New("no record batch")

// Scanner reads and verifies a segment's batches in order. It checksums in chunks, so a
// corrupt length cannot make it allocate.
type Scanner struct {
	f          io.ReaderAt
	Pos        int64 // of the next batch
	size       int64 // of the file
	NextOffset int64 // the lowest offset the next batch may have

	buf   []byte // read-ahead buffer
	bufAt int64  // position of buf[0]
	spare []byte // holds a batch that buf has only in part; see Bytes
}

const scanBuffer = 256 << 10

// NewScanner scans f from pos to size, expecting offsets of at least next.
func NewScanner(f io.ReaderAt, pos, size, next int64) *Scanner {
	return &Scanner{f: f, Pos: pos, size: size, NextOffset: next, buf: make([]byte, 0, max(min(scanBuffer, size-pos), 0)), bufAt: pos}
}

// at returns n bytes at a position, n up to scanBuffer.
func (s *Scanner) at(pos int64, n int) ([]byte, error) {
	if pos < s.bufAt || pos+int64(n) > s.bufAt+int64(len(s.buf)) {
		want := min(int64(cap(s.buf)), s.size-pos)
		got, err := s.f.ReadAt(s.buf[:want], pos)
		s.buf, s.bufAt = s.buf[:got], pos
		if got < n {
			if err == nil || err == io.EOF {
				err = io.ErrUnexpectedEOF // the file is shorter than its size
			}
			return nil, err
		}
	}
	return s.buf[pos-s.bufAt:][:n], nil
}

// Next returns the next batch's header and, for a control batch, its marker. The error is
// io.EOF at the end, ErrBadBatch for invalid bytes at s.Pos, or an I/O error.
func (s *Scanner) Next() (h record.Header, marker record.Control, err error) {
	if s.Pos == s.size {
		return h, marker, io.EOF
	}
	if s.size-s.Pos < record.HeaderSize {
		return h, marker, fmt.Errorf("%w: %d bytes are left", ErrBadBatch, s.size-s.Pos)
	}
	b, err := s.at(s.Pos, record.HeaderSize)
	if err != nil {
		return h, marker, err
	}
	if h, err = record.ParseHeader(b); err != nil {
		return h, marker, fmt.Errorf("%w: %v", ErrBadBatch, err)
	}
	if int64(h.Size()) > s.size-s.Pos {
		return h, marker, fmt.Errorf("%w: %d bytes at offset %d, %d are left", ErrBadBatch, h.Size(), h.BaseOffset, s.size-s.Pos)
	}
	if h.BaseOffset < s.NextOffset {
		return h, marker, fmt.Errorf("%w: offset %d, expected at least %d", ErrBadBatch, h.BaseOffset, s.NextOffset)
	}
	if err := s.checksum(&h); err != nil {
		return h, marker, err
	}
	if err := h.CheckCounts(); err != nil {
		return h, marker, fmt.Errorf("%w: %v", ErrBadBatch, err)
	}
	if h.Control() && h.Count > 0 {
		if marker, err = s.marker(&h); err != nil {
			return h, marker, err
		}
	}
	s.Pos += int64(h.Size())
	s.NextOffset = h.LastOffset() + 1
	return h, marker, nil
}

// Bytes returns the batch that Next just read at pos. The slice is valid until the next call.
func (s *Scanner) Bytes(pos int64, size int) ([]byte, error) {
	if pos >= s.bufAt && pos+int64(size) <= s.bufAt+int64(len(s.buf)) {
		return s.buf[pos-s.bufAt:][:size:size], nil
	}
	s.spare = slices.Grow(s.spare[:0], size)[:size]
	if n, err := s.f.ReadAt(s.spare, pos); n < size {
		if err == nil || err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		return nil, err
	}
	return s.spare, nil
}

func (s *Scanner) checksum(h *record.Header) error {
	pos, end := s.Pos+record.ChecksumFrom, s.Pos+int64(h.Size())
	crc := uint32(0)
	for pos < end {
		b, err := s.at(pos, int(min(scanBuffer/2, end-pos)))
		if err != nil {
			return err
		}
		crc = crc32.Update(crc, Castagnoli, b)
		pos += int64(len(b))
	}
	if crc != h.CRC {
		return fmt.Errorf("%w: checksum %08x at offset %d, the header says %08x", ErrBadBatch, crc, h.BaseOffset, h.CRC)
	}
	return nil
}

// maxMarker generously bounds a control batch, which has one small record.
const maxMarker = 4096

func (s *Scanner) marker(h *record.Header) (record.Control, error) {
	if h.Size() > maxMarker {
		return record.Control{}, fmt.Errorf("%w: control batch of %d bytes", ErrBadBatch, h.Size())
	}
	b, err := s.at(s.Pos, h.Size())
	if err != nil {
		return record.Control{}, err
	}
	c, err := record.ParseControl(b)
	if err != nil {
		return c, fmt.Errorf("%w: %v", ErrBadBatch, err)
	}
	return c, nil
}
