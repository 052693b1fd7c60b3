package file

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/contract/connector"
)

// maxBookmarks bounds the Reads that a finder can go back to: 16 million rows, if they are full.
const maxBookmarks = 4096

// bookmark is where a Read began, and the offsets of its rows.
type bookmark struct {
	position    []byte
	first, last int64
	number      int64 // counts the bookmarks of a reader
	file        int64 // counts its files
	compressed  bool
	reader      *reader // set only by bookmarkOf
}

// bookmarks lets finders in other goroutines turn a row's offset into a position.
type bookmarks struct {
	mu          sync.Mutex
	list        []bookmark // oldest first
	count, file int64
	in          *input // the file of the last bookmark
	rotated     bool   // the split has had several files, whose rows in state of v0.3.0 have only their lines as offsets
}

// bookmark notes the Read that is about to be returned. A pipe cannot be read again.
func (r *reader) bookmark() {
	offsets, b := r.pos.Offset, &r.bookmarks
	if len(offsets) == 0 || r.in == nil || r.in.file == nil {
		return
	}
	_, compressed := r.in.content.(*decompressor)
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.list) == maxBookmarks {
		b.list = b.list[1:]
	}
	b.count++
	if b.in != nil && b.in != r.in {
		b.file++
	}
	b.in = r.in
	b.list = append(b.list, bookmark{bytes.Clone(r.before), offsets[0], offsets[len(offsets)-1], b.count, b.file, compressed, nil})
	b.rotated = b.rotated || b.file > 0 || r.history.files() > 0
}

// find returns the bookmark of the only Read that can have returned a row at the line.
func (b *bookmarks) find(line int64, recent bool) (found bookmark, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.rotated && !recent {
		return found, false
	}
	for i := len(b.list) - 1; i >= 0; i-- {
		switch m := &b.list[i]; {
		case m.first <= line && line <= m.last:
			if ok {
				return found, false
			}
			found, ok = *m, true
		case m.last < line && !b.rotated:
			return found, ok
		}
	}
	return found, ok
}

// NewFinder implements connector.FindingReader.
func (r *reader) NewFinder() connector.Finder {
	return &finder{source: r.source, split: connectors.Split{ID: r.source.names.idOf(r.path)}, bookmarks: &r.bookmarks}
}

// NewFinder returns a finder for a split whose readers come and go.
func (s *source) NewFinder(split connectors.Split) connector.Finder {
	return &finder{source: s, split: split}
}

// bookmarkOf returns where to look for a line of such a split. Without a reader that has returned the line, that is
// the start of the split's file, if it has had only one.
func (s *source) bookmarkOf(split connectors.Split, line int64, recent bool) (bookmark, bool) {
	path := s.names.pathOf(split.ID)
	s.mu.Lock()
	open, paused := s.claims[path].by, s.paused[path]
	s.mu.Unlock()
	if open != nil {
		if m, ok := open.bookmarks.find(line, recent); ok || open.bookmarks.hasRotated() {
			m.reader = open
			return m, ok
		}
	}
	h, at, err := parseCommitted(paused)
	return bookmark{position: position{file: at.file}.bytes()}, err == nil && h.files() == 0 && line <= at.lines()
}

func (b *bookmarks) hasRotated() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rotated
}

// finder reads single rows with a second reader.
type finder struct {
	source    *source
	split     connectors.Split
	bookmarks *bookmarks // nil if the source has them

	reader *reader  // nil until the first row is asked for
	at     bookmark // of the last row that was asked for
}

// Find implements connector.Finder.
func (f *finder) Find(ctx context.Context, line int64, recent bool) (_, text []byte, ok bool) {
	var m bookmark
	if f.bookmarks != nil {
		m, ok = f.bookmarks.find(line, recent)
	} else {
		m, ok = f.source.bookmarkOf(f.split, line, recent)
	}
	if !ok || !f.seek(m, line) {
		return nil, nil, false
	}
	for {
		offsets := f.reader.pos.Offset
		if row, found := slices.BinarySearch(offsets, line); row < len(offsets) {
			if !found || row+1 < len(offsets) && offsets[row+1] == line { // rows on one line share it
				return nil, nil, false
			}
			text = f.reader.Original(row)
			return nil, text, text != nil
		}
		if rd, err := f.reader.Read(ctx); err != nil || rd.Batch.Rows == 0 && len(rd.Errors) == 0 && rd.AtEnd {
			_ = f.Close() // it was only read
			return nil, nil, false
		}
	}
}

// seek puts the reader at or before the line. To open a compressed file is to read it from its start,
// so there the finder only moves forward.
func (f *finder) seek(m bookmark, line int64) bool {
	if f.reader != nil {
		sameFile := m.file == f.at.file && m.reader == f.at.reader
		behind := len(f.reader.pos.Offset) == 0 || line < f.reader.pos.Offset[0]
		switch {
		case sameFile && !behind && (m.number == f.at.number || m.compressed):
			f.at = m
			return true
		case sameFile && m.compressed:
			return false
		}
		_ = f.Close()
	}
	r, err := f.source.open(f.split, m.position, true)
	if err != nil {
		return false
	}
	f.reader, f.at = r.(*reader), m
	return true
}

// Close implements connector.Finder.
func (f *finder) Close() error {
	r := f.reader
	f.reader = nil
	if r == nil {
		return nil
	}
	return r.Close()
}
