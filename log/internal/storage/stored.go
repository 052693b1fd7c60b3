package storage

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/millrace/millrace/log/internal/storage/segment"
	"github.com/millrace/millrace/log/record"
)

// Allocator supplies the buffers that a read fills.
type Allocator interface {
	// Buffer returns a buffer of size bytes. It may return nil only if size exceeds the
	// read's maxBytes.
	Buffer(size int) []byte
}

// Stored is a batch too large for the reader's Allocator, to be streamed from its file.
// It stays readable even if retention or compaction deletes the segment. It must be
// closed, and is not safe for concurrent use.
type Stored struct {
	Header record.Header

	view  *view
	start int64 // where it begins in the segment
}

// errNeedsHandle means that a Stored cannot borrow the active file, which may close.
var errNeedsHandle = errors.New("the batch needs its own file handle")

// stored returns the batch at start unread. Closing it releases the view.
func (v *view) stored(w *walker, start int64) (*Stored, error) {
	if v.handle == &v.own {
		return nil, errNeedsHandle
	}
	h, err := w.header(start)
	if err != nil {
		return nil, err
	}
	return &Stored{Header: h, view: v, start: start}, nil
}

// ReadAt implements io.ReaderAt.
func (s *Stored) ReadAt(b []byte, at int64) (n int, err error) {
	size := int64(s.Header.Size())
	if at >= size {
		return 0, io.EOF
	}
	whole := b
	if int64(len(b)) > size-at {
		b = b[:size-at]
	}
	n, err = s.view.handle.file.ReadAt(b, s.start+at)
	switch {
	case n == len(whole):
		return n, nil
	case n == len(b):
		return n, io.EOF
	}
	return n, s.view.log.wrapError("read", s.view.classify(err))
}

// Check reads the batch once and looks for damage, as Log.Read does.
func (s *Stored) Check() error {
	if s.start >= s.view.verifyBelow {
		return nil
	}
	sum := crc32.New(segment.Castagnoli)
	if _, err := io.Copy(sum, io.NewSectionReader(s, record.ChecksumFrom, int64(s.Header.Size())-record.ChecksumFrom)); err != nil {
		return err
	}
	if sum.Sum32() == s.Header.CRC {
		return nil
	}
	return s.view.log.wrapError("read", s.view.classify(&CorruptError{
		File: s.view.handle.file.Name(), Position: s.start, Durable: s.view.end,
		Cause: fmt.Errorf("%w: checksum %08x at offset %d, the header says %08x", segment.ErrBadBatch, sum.Sum32(), s.Header.BaseOffset, s.Header.CRC),
	}))
}

// Close releases the file. It may be called more than once.
func (s *Stored) Close() {
	if s.view != nil {
		s.view.release()
		s.view = nil
	}
}
