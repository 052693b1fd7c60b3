package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// cleanedSuffix marks a segment that compaction is writing. The file is garbage unless a
// swap file names it.
const cleanedSuffix = segment.LogSuffix + ".cleaned"

const (
	cleanBuffer = 256 << 10
	// cleanSync is the number of bytes between syncs, so that neither the final sync nor the
	// commit loop waits for a gigabyte.
	cleanSync = 16 << 20
)

// cleanWriter writes the segment that replaces a group. It starts writing only at the
// first change, so a single segment with nothing to remove is only read.
type cleanWriter struct {
	p       *cleanPass
	group   []*logSegment
	seg     *logSegment // the new segment, indexed as it is written
	changed bool
	from    *logSegment // the segment being read
	aborted map[int64]segment.AbortedEntry
	file    vfs.File // nil while nothing has changed
	buf     []byte
	dirty   int // bytes written since the last sync
}

func newCleanWriter(p *cleanPass, group []*logSegment) (*cleanWriter, error) {
	first, last := group[0], group[len(group)-1]
	s := p.l.dir.newSegment(first.Base)
	s.FirstMs = first.FirstMs
	s.LastMs = last.LastMs
	s.End = last.End
	w := &cleanWriter{p: p, group: group, seg: s, aborted: map[int64]segment.AbortedEntry{}}
	p.l.mu.Lock()
	v := p.l.reader.newView()
	p.l.mu.Unlock()
	for _, old := range group {
		s.LastMs = max(s.LastMs, old.LastMs)
		entries, err := v.abortedIn(old)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			w.aborted[e.Marker] = e
		}
	}
	if len(group) > 1 {
		return w, w.begin()
	}
	return w, nil
}

// source sets the segment that the next batches come from.
func (w *cleanWriter) source(s *logSegment) { w.from = s }

// begin creates the output file, provided the disk has room for the group's full size.
func (w *cleanWriter) begin() (err error) {
	size := int64(0)
	for _, s := range w.group {
		size += s.Size
	}
	if err := w.p.l.needRoom(size); err != nil {
		return err
	}
	w.changed = true
	w.file, err = w.p.l.disk.o.FS.Create(w.path())
	return onDisk("write compacted segment", err)
}

// needRoom returns ErrFull unless the disk can take a new segment and still keep MinFreeBytes.
func (l *Log) needRoom(sizeBytes int64) error {
	d := l.disk
	if err := d.space.refresh(); err != nil {
		return err
	}
	if have, need := d.space.free.Load(), d.o.MinFreeBytes+uint64(sizeBytes); have < need {
		return fmt.Errorf("%w: %d bytes are left, rewriting a segment of %v needs %d", ErrFull, have, l.id, need)
	}
	return nil
}

func (w *cleanWriter) path() string { return w.seg.path + cleanedSuffix }

// add writes what remains of the source's batch at pos.
func (w *cleanWriter) add(pos int64, was *record.Header, batch []byte) error {
	same := len(batch) > 0 && len(w.p.batch) > 0 && &batch[0] == &w.p.batch[0]
	if !same && !w.changed {
		if err := w.begin(); err != nil {
			return err
		}
		if err := w.copyPrefix(pos); err != nil {
			return err
		}
	}
	if batch == nil {
		return nil
	}
	h, err := record.ParseHeader(batch)
	if err != nil {
		return err
	}
	w.seg.index.Add(&h, w.seg.Base, w.seg.Size, w.p.cfg.IndexInterval)
	w.seg.Size += int64(h.Size())
	w.seg.MaxMs = w.seg.index.MaxMs
	if e, found := w.aborted[was.BaseOffset]; found && was.Control() {
		w.seg.index.Aborted = append(w.seg.index.Aborted, e)
		w.seg.Aborted++
	}
	if !w.changed {
		return nil
	}
	w.buf = append(w.buf, batch...)
	if len(w.buf) < cleanBuffer {
		return nil
	}
	return w.flush()
}

// copyPrefix copies the unchanged start of the source.
func (w *cleanWriter) copyPrefix(size int64) error {
	f, err := w.p.l.disk.o.FS.Open(w.from.path + segment.LogSuffix)
	if err != nil {
		return err
	}
	defer f.Close()
	for at := int64(0); at < size; {
		n := int(min(cleanBuffer, size-at))
		if cap(w.buf) < n {
			w.buf = make([]byte, 0, cleanBuffer)
		}
		w.buf = w.buf[:n]
		if got, err := f.ReadAt(w.buf, at); got < n {
			return err
		}
		at += int64(n)
		if err := w.p.limit.spend(w.p.ctx, n); err != nil {
			return err
		}
		if err := w.flush(); err != nil {
			return err
		}
	}
	return nil
}

func (w *cleanWriter) flush() error {
	n := len(w.buf)
	if _, err := w.file.Write(w.buf); err != nil {
		return onDisk("write compacted segment", err)
	}
	w.buf = w.buf[:0]
	w.p.stats.WrittenBytes += int64(n)
	if w.dirty += n; w.dirty >= cleanSync {
		if err := w.sync(); err != nil {
			return err
		}
	}
	return w.p.limit.spend(w.p.ctx, n)
}

func (w *cleanWriter) sync() error {
	w.dirty = 0
	if err := syncFile(w.file); err != nil {
		return &diskError{errors.New(err.Error())} // not %w: a failed sync is fatal even with ENOSPC
	}
	return nil
}

// finish syncs the new segment and swaps it in.
func (w *cleanWriter) finish() error {
	err := w.flush()
	if err == nil {
		err = w.sync()
	}
	cerr := w.file.Close()
	if err == nil {
		err = onDisk("write compacted segment", cerr)
	}
	w.file = nil
	if err == nil {
		err = w.swap()
	}
	if err != nil {
		return errors.Join(err, w.discard())
	}
	for _, s := range w.group {
		w.p.stats.BeforeBytes += s.Size
	}
	w.p.stats.AfterBytes += w.seg.Size
	return nil
}

// swap replaces the group once nobody else has pinned the segments.
func (w *cleanWriter) swap() error {
	unpin, err := w.p.l.PinSegments(w.p.ctx)
	if err != nil {
		return err
	}
	defer unpin()
	return w.p.l.compactor.swap(w.group, w.seg, w.p.expired)
}

// discard removes the output file unless a swap has renamed it.
func (w *cleanWriter) discard() error {
	if w.file != nil {
		_ = w.file.Close() // about to be removed
		w.file = nil
	}
	if !w.changed {
		return nil
	}
	if err := w.p.l.disk.o.FS.Remove(w.path()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return onDisk("remove compacted segment", err)
	}
	return nil
}
