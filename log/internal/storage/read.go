package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sort"
	"sync"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// reader is a log's read path. Reads do their I/O without a lock, so a segment can be
// deleted or compacted under them. A read that has the file open finishes with it; for
// the others, the counters tell such a race from damage. Log.mu guards them.
type reader struct {
	log      *Log
	removals int // incremented when segments are deleted or truncated
	swaps    int // incremented when compaction or a repair replaces bytes

	measured position // the last that BytesFrom has found
}

// newView returns a view that has no segment yet. Requires mu.
func (rd *reader) newView() *view { return &view{log: rd.log, removals: rd.removals, swaps: rd.swaps} }

// view is a reader's snapshot of one segment, taken under mu.
type view struct {
	log         *Log
	removals    int
	swaps       int
	handle      *handle
	own         handle // borrows the active file, bypassing the handle cache
	size        int64  // bytes of the segment that may be read
	end         int64  // offset after them
	verifyBelow int64  // bytes below it are checked when they are read
	entries     []segment.OffsetEntry
	recent      [4]segment.OffsetEntry // unused ones are zero, which locates the segment's base
	holes       []Hole
	sought      int64 // position at which the last seek began
	lowest      int64 // the lowest offset that the next batch may have
	gap         bool  // the read has skipped offsets, before position gapAt
	gapAt       int64
}

// Read returns whole batches entirely below upTo, starting with the one that contains
// offset. It stops at maxBytes or the segment's end, but returns at least one batch if
// any qualifies. The caller owns the slice, which has no spare capacity. An offset
// outside the log returns ErrOffsetOutOfRange.
func (l *Log) Read(offset int64, maxBytes int, upTo int64) ([]byte, error) {
	data, _, err := l.ReadInto(nil, offset, maxBytes, upTo)
	return data, err
}

// ReadInto is Read into a buffer from alloc. If alloc has no buffer for the first batch,
// the batch is returned unread. A Streamer may get all batches unread.
func (l *Log) ReadInto(alloc Allocator, offset int64, maxBytes int, upTo int64) (data []byte, unread *Stored, err error) {
	if data, unread, err = l.reader.read(alloc, offset, maxBytes, upTo); err != nil {
		return nil, nil, l.wrapError("read", err)
	}
	return data, unread, nil
}

func (rd *reader) read(alloc Allocator, offset int64, maxBytes int, upTo int64) ([]byte, *Stored, error) {
	for atEnd := true; ; {
		v, err := rd.view(offset, upTo, atEnd)
		if v == nil {
			return nil, nil, err
		}
		data, unread, next, err := v.read(alloc, offset, maxBytes, upTo)
		if unread != nil {
			if !v.gapIsHole() {
				return nil, unread, nil
			}
			unread.Close()
			continue
		}
		v.release()
		if err != nil {
			if v.handle == &v.own && errors.Is(err, fs.ErrClosed) {
				atEnd = false
				continue
			}
			err = v.classify(err)
			if h, ok := err.(Hole); ok && !slices.Contains(v.holes, h) || errors.Is(err, errReplaced) {
				continue // what precedes a new hole can still be read
			}
			return nil, nil, err
		}
		if v.gapIsHole() {
			continue
		}
		if next == offset {
			return data, nil, nil
		}
		offset = next // compaction has left nothing up to the segment's end
	}
}

// view returns a view of the segment that contains offset, or nil if there is nothing to
// read. It retries if the segment disappears while being opened.
//
// Most consumers read the tail, and opening a file for each of a thousand partitions
// would dominate their cost. So with atEnd the view borrows the active file, if it is
// open. The log may close that at any time; on fs.ErrClosed, retry without atEnd.
func (rd *reader) view(offset, upTo int64, atEnd bool) (*view, error) {
	for {
		v, err := rd.tryView(offset, upTo, atEnd)
		if !errors.Is(err, errReplaced) {
			return v, err
		}
	}
}

func (rd *reader) tryView(offset, upTo int64, atEnd bool) (*view, error) {
	rd.log.mu.Lock()
	err := rd.log.usable()
	start, end := rd.log.start, rd.log.end
	var s *logSegment
	v := rd.newView()
	if err == nil && offset >= start && offset < end {
		s = rd.log.segments[segmentAt(rd.log.segments, offset)]
		v.size = s.Size
		v.end = s.End
		v.verifyBelow = s.Size
		v.holes = s.holes
		if s == rd.log.lastSegment() {
			v.verifyBelow, v.recent = s.trustedFrom, s.recent
			if atEnd && rd.log.commit.active != nil {
				v.own = handle{seg: s, file: rd.log.commit.active}
				v.handle, v.entries = &v.own, s.index.Offsets
			}
		}
	}
	rd.log.mu.Unlock()
	switch {
	case err != nil:
		return nil, err
	case offset < start || offset > end:
		return nil, fmt.Errorf("%w: offset %d, the log has %d to %d", ErrOffsetOutOfRange, offset, start, end)
	case s == nil || offset >= upTo:
		return nil, nil
	case v.handle != nil:
		return v, nil
	}
	var x *segment.Index
	if v.handle, x, err = rd.open(s); err != nil {
		return nil, v.classify(err)
	}
	v.entries = x.Offsets
	return v, nil
}

// release ends a view.
func (v *view) release() {
	if v.handle != &v.own {
		v.log.disk.handles.release(v.handle)
	}
}

// contains reports whether a segment is still part of the log.
func (rd *reader) contains(s *logSegment) bool {
	rd.log.mu.Lock()
	defer rd.log.mu.Unlock()
	return rd.log.segments[segmentAt(rd.log.segments, s.Base)] == s
}

// open is openFile that also returns the segment's index.
func (rd *reader) open(s *logSegment) (*handle, *segment.Index, error) {
	h, err := rd.openFile(s)
	if err != nil {
		return nil, nil, err
	}
	x, err := rd.log.indexOf(h)
	if err != nil {
		rd.log.disk.handles.release(h)
		return nil, nil, err
	}
	return h, x, nil
}

// openFile opens a segment. It returns errReplaced if the segment has left the log, since
// another file may now have its name. A handle acquired earlier stays valid; see swap.
func (rd *reader) openFile(s *logSegment) (*handle, error) {
	h, err := rd.log.disk.handles.acquire(s)
	if rd.contains(s) {
		return h, err
	}
	if err == nil {
		rd.log.disk.handles.drop(s)
		rd.log.disk.handles.release(h)
	}
	return nil, errReplaced
}

// segmentAt returns the index of the last segment that starts at or before offset.
func segmentAt(segments []*logSegment, offset int64) int {
	return max(sort.Search(len(segments), func(i int) bool { return segments[i].Base > offset })-1, 0)
}

// classify attributes a read error to concurrent deletion, truncation or compaction, or
// else to damage.
func (v *view) classify(err error) error {
	var damage *CorruptError
	if !errors.As(err, &damage) && !errors.Is(err, segment.ErrBadBatch) && !errors.Is(err, io.EOF) &&
		!errors.Is(err, io.ErrUnexpectedEOF) && !isGone(err) {
		return err
	}
	l := v.log
	l.mu.Lock()
	changed, moved := l.reader.removals != v.removals, l.reader.swaps != v.swaps
	broken := l.usable()
	l.mu.Unlock()
	switch {
	case broken != nil:
		return broken
	case changed:
		return fmt.Errorf("%w: the log was truncated during the read", ErrOffsetOutOfRange)
	case moved:
		return errReplaced
	case damage != nil && v.handle != nil:
		return l.locate(v.handle.seg, v.sought, damage)
	case damage != nil:
		return l.markDamaged(damage)
	}
	return l.markDamaged(&CorruptError{File: l.dir.path, Durable: l.Durable(), Cause: err})
}

// read is Log.Read within one segment. next is where to continue if the segment has
// nothing at or after offset.
func (v *view) read(alloc Allocator, offset int64, maxBytes int, upTo int64) (data []byte, unread *Stored, next int64, err error) {
	if err := v.avoidHoles(offset); err != nil {
		return nil, nil, 0, err
	}
	w := newWalker(v.handle.file, v.size)
	defer w.done()
	start, err := v.seek(w, offset)
	if err != nil {
		return nil, nil, 0, err
	}
	if start == v.size {
		v.gap, v.gapAt = true, start
		return nil, nil, v.end, nil
	}
	end := v.size
	if v.end > upTo || v.size-start > int64(maxBytes) {
		if end, err = v.limit(w, start, maxBytes, upTo); err != nil {
			return nil, nil, 0, err
		}
	}
	if end == start {
		return nil, nil, offset, nil
	}
	if h, ok := alloc.(headersOnly); ok {
		data, err = v.appendHeaders(h.dst, w, start, end)
		return data, nil, offset, err
	}
	if s, ok := alloc.(Streamer); ok && s.Streams(int(end-start)) {
		if unread = v.streamed(w, start, end); unread != nil {
			return nil, unread, offset, nil
		}
	}
	if alloc == nil {
		data = make([]byte, end-start)
	} else if data = alloc.Buffer(int(end - start)); data == nil {
		unread, err = v.stored(start)
		return nil, unread, offset, err
	}
	if w.copy(data, start) {
		return data, nil, offset, v.verify(data, start)
	}
	if n, err := v.handle.file.ReadAt(data, start); n < len(data) {
		return nil, nil, 0, fmt.Errorf("read %s at %d: %w", v.handle.file.Name(), start, err)
	}
	return data, nil, offset, v.verify(data, start)
}

// seek finds the position of the first batch that ends at or after an offset, the
// segment's size if there is none.
func (v *view) seek(w *walker, offset int64) (int64, error) {
	v.lowest = offset
	for _, e := range v.recent {
		if int64(e.Rel) == offset-v.handle.seg.Base {
			v.sought = int64(e.Pos)
			return v.sought, nil
		}
	}
	e, i := segment.FloorOffset(v.entries, offset-v.handle.seg.Base)
	v.sought = int64(e.Pos)
	if i >= 0 && int64(e.Rel) == offset-v.handle.seg.Base {
		return v.sought, nil
	}
	v.lowest = v.handle.seg.Base + int64(e.Rel)
	for _, h := range v.holes {
		if h.Next <= offset && h.end() > v.sought {
			v.sought, v.lowest = h.end(), h.Next
		}
	}
	for pos := v.sought; pos < v.size; {
		h, err := w.header(pos)
		if err != nil {
			return 0, err
		}
		if h.LastOffset() >= offset {
			return pos, nil
		}
		if err := v.pass(pos, &h); err != nil {
			return 0, err
		}
		pos += int64(h.Size())
	}
	return v.size, nil
}

// pass judges the offsets of the batch at pos, which is skipped. The next batch shows if they are too high.
func (v *view) pass(pos int64, h *record.Header) error {
	err := v.checkOrder(pos, h.BaseOffset, h.LastOffset())
	v.lowest = h.LastOffset() + 1
	return err
}

// limit returns the end position of a read from start: as many batches below upTo as fit
// into maxBytes, or the first alone if it is larger.
func (v *view) limit(w *walker, start int64, maxBytes int, upTo int64) (int64, error) {
	pos := start
	if i := v.lastEntry(min(start+int64(maxBytes), v.size), upTo); i >= 0 {
		pos = max(pos, int64(v.entries[i].Pos))
	}
	w.sparing = pos-start > walkWindow // the window will not hold the read
	for pos < v.size {
		h, err := w.header(pos)
		if err != nil {
			return 0, err
		}
		if last := h.LastOffset(); last >= v.end || last < h.BaseOffset {
			return 0, v.badBatch(pos, "offset %d", h.BaseOffset)
		}
		next := pos + int64(h.Size())
		if h.LastOffset() >= upTo && pos == start { // a wrong offset would make the reader wait here
			return pos, v.checkPlace(pos, &h)
		}
		if h.LastOffset() >= upTo || next-start > int64(maxBytes) && pos > start {
			break
		}
		pos, w.sparing = next, w.sparing && h.Size() > walkWindow/4
	}
	return pos, nil
}

// lastEntry returns the last index entry at or below both pos and offset, or -1.
func (v *view) lastEntry(pos, offset int64) int {
	return sort.Search(len(v.entries), func(i int) bool {
		return int64(v.entries[i].Pos) > pos || v.handle.seg.Base+int64(v.entries[i].Rel) > offset
	}) - 1
}

// verify checks the batches just read for corruption on disk: clients may skip checksums,
// and coordinators must reload exactly what they wrote. It costs less than the copy from
// the page cache; see BenchmarkReadChecked.
func (v *view) verify(data []byte, pos int64) error {
	for len(data) > 0 {
		size := int64(0)
		if len(data) >= record.HeaderSize && data[16] == record.Magic {
			size = int64(int32(binary.BigEndian.Uint32(data[8:]))) + 12
		}
		if size < record.HeaderSize || size > int64(len(data)) {
			return v.badBatch(pos, "after offset %d", v.lowest)
		}
		base := int64(binary.BigEndian.Uint64(data))
		last := base + int64(int32(binary.BigEndian.Uint32(data[23:])))
		if err := v.checkOrder(pos, base, last); err != nil {
			return err
		}
		if pos < v.verifyBelow {
			if sum, want := record.Checksum(data[:size]), binary.BigEndian.Uint32(data[17:]); sum != want {
				return v.badBatch(pos, "checksum %08x at offset %d, the header says %08x", sum, base, want)
			}
		}
		v.lowest = last + 1
		data = data[size:]
		pos += size
	}
	return v.checkFollowing(pos, v.lowest)
}

// checkPlace judges the offsets of the batch at pos by both its neighbours.
func (v *view) checkPlace(pos int64, h *record.Header) error {
	if err := v.checkOrder(pos, h.BaseOffset, h.LastOffset()); err != nil {
		return err
	}
	return v.checkFollowing(pos+int64(h.Size()), h.LastOffset()+1)
}

// checkOrder judges the offsets of the batch at pos by what precedes it. No checksum covers them, and
// a wrong one would send a reader back for ever, or past records.
func (v *view) checkOrder(pos, base, last int64) error {
	if base < v.lowest || last < base || last >= v.end {
		return v.badBatch(pos, "offset %d", base)
	}
	if base > v.lowest {
		v.gap, v.gapAt = true, pos
	}
	return nil
}

// checkFollowing checks that a read which ends at pos, below offset next, does not overlap the batch
// there. That tells an offset that is too high from a gap that compaction has left.
func (v *view) checkFollowing(pos, next int64) error {
	if !v.gap || pos >= v.size {
		return nil
	}
	var head [8]byte
	if n, err := v.handle.file.ReadAt(head[:], pos); n < len(head) {
		return fmt.Errorf("read %s at %d: %w", v.handle.file.Name(), pos, err)
	}
	if base := int64(binary.BigEndian.Uint64(head[:])); base < next {
		return v.badBatch(pos, "offset %d", base)
	}
	return nil
}

// badBatch describes the damage at a position.
func (v *view) badBatch(pos int64, format string, args ...any) error {
	return &CorruptError{File: v.handle.file.Name(), Position: pos, Durable: v.end, Cause: fmt.Errorf("%w: %s", segment.ErrBadBatch, fmt.Sprintf(format, args...))}
}

// walkWindow is how much of a segment is read at once to see headers.
const walkWindow = 16 << 10

// walker reads headers of batches, one after another, through a small window.
type walker struct {
	f       vfs.File
	size    int64
	buf     *[]byte
	have    []byte
	haveAt  int64
	sparing bool // read only the next header, since the window is unlikely to have another use
}

var windows = sync.Pool{New: func() any { b := make([]byte, walkWindow); return &b }}

func newWalker(f vfs.File, size int64) *walker {
	return &walker{f: f, size: size}
}

func (w *walker) done() {
	if w.buf != nil {
		windows.Put(w.buf)
	}
}

// copy fills dst with the bytes at a position, if the window has them all.
func (w *walker) copy(dst []byte, pos int64) bool {
	at := pos - w.haveAt
	if at < 0 || at+int64(len(dst)) > int64(len(w.have)) {
		return false
	}
	copy(dst, w.have[at:])
	return true
}

// header returns the header of the batch at pos.
func (w *walker) header(pos int64) (record.Header, error) {
	if pos < w.haveAt || pos+record.HeaderSize > w.haveAt+int64(len(w.have)) {
		if w.buf == nil {
			w.buf = windows.Get().(*[]byte)
		}
		want := int64(walkWindow)
		if w.sparing {
			want = record.HeaderSize
		}
		n, err := w.f.ReadAt((*w.buf)[:min(want, w.size-pos)], pos)
		w.have, w.haveAt = (*w.buf)[:n], pos
		if n < record.HeaderSize {
			if err == nil || err == io.EOF {
				err = &CorruptError{File: w.f.Name(), Position: pos, Durable: -1, Cause: io.ErrUnexpectedEOF}
			}
			return record.Header{}, err
		}
	}
	return parseHeader(w.f, w.have[pos-w.haveAt:], pos, w.size)
}

// parseHeader parses b, which was read at pos from a segment of size bytes.
func parseHeader(f vfs.File, b []byte, pos, size int64) (record.Header, error) {
	h, err := record.ParseHeader(b)
	if err == nil && int64(h.Size()) > size-pos {
		err = fmt.Errorf("%d bytes where %d are left", h.Size(), size-pos)
	}
	if err != nil {
		return h, &CorruptError{File: f.Name(), Position: pos, Durable: -1, Cause: err}
	}
	return h, nil
}
