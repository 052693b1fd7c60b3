package parquet

import (
	"cmp"
	"fmt"
	"io"
	"slices"
)

// In an object store every read is a request that takes as long as a megabyte or two. So small chunks
// that lie close together are read at once, even across row groups, and large ones in windows.
const (
	maxGap      = 32 << 10 // unused bytes that are read to save a request
	maxSpan     = 8 << 20
	windowBytes = 32 << 20 // of all columns together
	minWindow   = 128 << 10
)

// span is a part of a file in memory.
type span struct {
	extent
	data []byte
}

func (s span) holds(e extent) bool { return s.from <= e.from && e.to <= s.to }

func (s span) slice(e extent) []byte { return s.data[e.from-s.from : e.to-s.from : e.to-s.from] }

func (f *file) load(e extent) (span, error) {
	s := span{e, make([]byte, e.size())}
	return s, f.readFull(s.data, e.from)
}

func (f *file) readFull(p []byte, off int64) error {
	if n, err := f.ReadAt(p, off); n < len(p) {
		if err == nil || err == io.EOF {
			err = io.ErrUnexpectedEOF // to our caller, io.EOF is the end of the rows
		}
		return fmt.Errorf("read at byte %d: %w", off, err)
	}
	return nil
}

// fetcher opens the chunks of the columns that are read.
type fetcher struct {
	*file
	columns []int // ascending
	window  int64
	last    span
}

func newFetcher(f *file, columns []int) *fetcher {
	window := min(max(windowBytes/max(len(columns), 1), minWindow), maxSpan)
	return &fetcher{file: f, columns: columns, window: int64(window)}
}

// open points s at a chunk. Call it in the order of the columns.
func (f *fetcher) open(s *stream, group, column int) error {
	at, err := f.locate(&f.groups[group].Chunks[column])
	if err != nil {
		return err
	}
	*s = stream{file: f.file, window: f.window, own: s.own}
	switch {
	case f.tail.holds(at):
		s.buffered = f.tail.slice(at)
	case f.last.holds(at):
		s.buffered = f.last.slice(at)
	case at.size() > f.window:
		s.unread = at
	default:
		loaded, err := f.load(f.extend(at, group, column))
		if err != nil {
			return err
		}
		f.last, s.buffered = loaded, loaded.slice(at)
	}
	return nil
}

// extend adds the small chunks that closely follow one.
func (f *fetcher) extend(e extent, group, column int) extent {
	next, _ := slices.BinarySearch(f.columns, column+1)
	for i, g := range f.groups[group:] {
		if f.skipped[group+i] {
			break
		}
		for _, c := range f.columns[next:] {
			at, err := f.locate(&g.Chunks[c])
			if err != nil || at.from < e.to || at.from > e.to+maxGap || at.size() > f.window || at.to > e.from+maxSpan {
				return e
			}
			e.to = at.to
		}
		next = 0
	}
	return e
}

// stream reads a chunk in order.
type stream struct {
	file     *file
	window   int64
	buffered []byte
	unread   extent
	own      []byte // the memory of buffered, unless that is part of a span
}

// left returns the number of bytes to the end of the chunk.
func (s *stream) left() int64 { return int64(len(s.buffered)) + s.unread.size() }

// fill buffers at least n bytes, or all that are left.
func (s *stream) fill(n int) error {
	had := len(s.buffered)
	if had >= n || s.unread.size() == 0 {
		return nil
	}
	size := int(min(max(s.window, int64(n)), s.left()))
	s.own = slices.Grow(append(s.own[:0], s.buffered...), size-had)[:size]
	s.buffered = s.own
	s.unread.from += int64(size - had)
	return s.file.readFull(s.own[had:], s.unread.from-int64(size-had))
}

// take consumes n bytes, which are valid until the next call.
func (s *stream) take(n int) ([]byte, error) {
	if err := s.fill(n); err != nil || n > len(s.buffered) {
		return nil, cmp.Or(err, damaged("a page is longer than its chunk"))
	}
	taken := s.buffered[:n:n]
	s.buffered = s.buffered[n:]
	return taken, nil
}
