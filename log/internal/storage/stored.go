package storage

import (
	"fmt"
	"hash/crc32"
	"io"
	"syscall"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Allocator supplies the buffers that a read fills.
type Allocator interface {
	// Buffer returns a buffer of size bytes. It may return nil only if size exceeds the
	// read's maxBytes.
	Buffer(size int) []byte
}

// Streamer is an Allocator whose reader can also send batches straight from their file.
type Streamer interface {
	Allocator
	// Streams reports whether the reader prefers that many bytes as a Stored.
	Streams(size int) bool
}

// Stored is a range of batches, to be sent from its file: one batch that is too large for the
// reader's Allocator, or any number that a Streamer prefers so. Below the high watermark its
// bytes never change, even if the segment is deleted, compacted or truncated. It must be
// closed, and is not safe for concurrent use.
type Stored struct {
	Header  record.Header // of the first batch
	Size    int           // of all batches, in bytes
	Records int64
	Next    int64 // the offset after the last batch

	view     *view
	start    int64 // where it begins in the segment
	borrowed bool  // counts towards the limit of handleCache.lend
}

// stored returns the batch at start unread. Closing it releases the view.
func (v *view) stored(start int64) (*Stored, error) {
	var head [record.HeaderSize]byte
	if n, err := v.handle.file.ReadAt(head[:], start); n < len(head) {
		return nil, fmt.Errorf("read %s at %d: %w", v.handle.file.Name(), start, err)
	}
	h, err := parseHeader(v.handle.file, head[:], start, v.size)
	if err == nil {
		err = v.checkPlace(start, &h)
	}
	if err != nil {
		return nil, err
	}
	if v.handle == &v.own { // the log may close the active file at any time
		kept, err := v.log.reader.openFile(v.own.seg)
		if err != nil {
			return nil, err
		}
		v.handle = kept
	}
	return &Stored{Header: h, Size: h.Size(), Records: int64(h.Count), Next: h.LastOffset() + 1, view: v, start: start}, nil
}

// streamed returns the batches from start to end unread, or nil if they must be read after all:
// because their checksums are due, or readers hold too many files already. The read also
// reports any error. Closing the result releases the view.
func (v *view) streamed(w *walker, start, end int64) *Stored {
	if start < v.verifyBelow {
		return nil
	}
	next := v.end
	if end < v.size {
		h, err := w.header(end)
		if err != nil {
			return nil
		}
		next = h.BaseOffset
	}
	handles := v.log.disk.handles
	if !handles.lend() {
		return nil
	}
	s, err := v.stored(start)
	if err != nil {
		handles.takeBack()
		return nil
	}
	// Trusted batches have a record for each offset; see logSegment.
	s.Size = int(end - start)
	s.Records = next - s.Header.BaseOffset
	s.Next = next
	s.borrowed = true
	return s
}

// File returns the operating system's file, or nil if there is none, and where s begins in it.
func (s *Stored) File() (file syscall.Conn, start int64) {
	file, _ = s.view.handle.file.(syscall.Conn)
	return file, s.start
}

// ReadAt implements io.ReaderAt.
func (s *Stored) ReadAt(b []byte, at int64) (n int, err error) {
	size := int64(s.Size)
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

// Check looks for damage, as Log.Read does. Only a single batch can need it, and is read for it.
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
	return s.view.log.wrapError("read", s.view.classify(
		s.view.badBatch(s.start, "checksum %08x at offset %d, the header says %08x", sum.Sum32(), s.Header.BaseOffset, s.Header.CRC)))
}

// Close releases the file. It may be called more than once.
func (s *Stored) Close() {
	if s.view == nil {
		return
	}
	if s.borrowed {
		s.view.log.disk.handles.takeBack()
	}
	s.view.release()
	s.view = nil
}
