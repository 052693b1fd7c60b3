package storage

import (
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// indexLoader loads the indexes of a log's segments, and rebuilds missing or damaged ones.
type indexLoader struct{ log *Log }

// get returns the index of h's segment, from memory or else from its files.
func (il *indexLoader) get(h *handle) (*segment.Index, error) {
	il.log.mu.Lock()
	x := h.seg.index
	if x != nil {
		view := *x // its slices are only appended to
		x = &view
	}
	il.log.mu.Unlock()
	if x != nil {
		return x, nil
	}
	h.loading.lock()
	defer h.loading.unlock()
	if h.index == nil {
		x, old, err := il.loadOrRebuild(h.seg, h.file, nil)
		if err == nil && old != nil {
			err = il.tryReplace(h.seg, x, old)
		}
		if err != nil {
			return nil, err
		}
		h.index = x
	}
	return h.index, nil
}

// unusableIndex names an index file that is damaged or, if cause is nil, missing.
type unusableIndex struct {
	file  string
	cause error
}

// tryReplace is replace for a reader. It does nothing if maintaining is taken or the
// segment was replaced, as the successor's files have the same names. The next reader
// then rebuilds the index again.
func (il *indexLoader) tryReplace(s *logSegment, x *segment.Index, old *unusableIndex) error {
	if !il.log.maintaining.tryLock() {
		return nil
	}
	defer il.log.maintaining.unlock()
	if !il.log.reader.contains(s) {
		return nil
	}
	return il.replace(s, x, old)
}

// replace writes a rebuilt index and quarantines the damaged file. It ignores a full
// disk, since the index can be rebuilt again. Requires maintaining.
func (il *indexLoader) replace(s *logSegment, x *segment.Index, old *unusableIndex) error {
	if old.cause != nil {
		if err := il.log.dir.quarantineCache(old.file, path.Base(old.file), old.cause); err != nil {
			return err
		}
	}
	if err := il.log.dir.writeIndex(s, x); err != nil && !isTransient(err) {
		return err
	}
	return nil
}

// loadOrRebuild reads a rolled segment's index files. If one is missing or damaged, it
// rebuilds the index from the segment and names the file in old. It then passes the
// producer snapshot at the segment's base to before (optional), if that state is exact.
func (il *indexLoader) loadOrRebuild(s *logSegment, f vfs.File, before func([]byte) error) (x *segment.Index, old *unusableIndex, err error) {
	x, name, err := il.log.dir.readIndex(s)
	if err == nil && x != nil {
		return x, nil, nil
	}
	if err != nil && !segment.IsUndecodable(err) {
		return nil, nil, err
	}
	old = &unusableIndex{name, err}
	p, exact, err := il.producersAt(s)
	if err != nil {
		return nil, nil, err
	}
	snapshot := p.encode(s.Base) // rebuild modifies p
	if x, err = il.rebuild(s, f, p); err != nil {
		return nil, nil, err // write nothing next to a damaged segment
	}
	if exact && before != nil {
		if err := before(snapshot); err != nil {
			return nil, nil, err
		}
	}
	return x, old, nil
}

// rebuild indexes a rolled segment by scanning it; a bad batch means the log is damaged.
// p is the producer state at its base, needed to find the aborted transactions.
func (il *indexLoader) rebuild(s *logSegment, f vfs.File, p producerTable) (*segment.Index, error) {
	scratch := newLogState(s.Base, p)
	shadow := il.log.dir.newSegment(s.Base)
	if err := il.replay(&scratch, shadow, f, s); err != nil {
		return nil, err
	}
	if shadow.End != s.End {
		return nil, &CorruptError{File: f.Name(), Position: s.Size, Durable: s.End,
			Cause: fmt.Errorf("it ends at offset %d, not %d", shadow.End, s.End)}
	}
	return shadow.index, nil
}

// replay applies a rolled segment's batches to scratch and shadow.
func (il *indexLoader) replay(scratch *logState, shadow *logSegment, f vfs.File, s *logSegment) error {
	sc := segment.NewScanner(f, 0, s.Size, s.Base)
	interval, nowMs := il.log.cfg.Load().IndexInterval, time.Now().UnixMilli()
	for {
		h, marker, err := sc.Next()
		switch {
		case err == io.EOF:
			return nil
		case errors.Is(err, segment.ErrBadBatch):
			return &CorruptError{File: f.Name(), Position: sc.Pos, Durable: s.End, Cause: err}
		case err != nil:
			return fmt.Errorf("read %s: %w", f.Name(), err)
		}
		scratch.apply(shadow, &h, marker, interval, nowMs)
	}
}

// producersAt returns the producer state at a segment's base, replayed from the nearest
// snapshot. Without a snapshot, and with the log's first records deleted, the state is
// not exact: it lacks producers that only wrote those records. It returns errReplaced if
// a segment is replaced or deleted meanwhile.
func (il *indexLoader) producersAt(s *logSegment) (p producerTable, exact bool, err error) {
	il.log.mu.Lock()
	segments := il.log.segments
	il.log.mu.Unlock()
	to := 0
	for to < len(segments) && segments[to].Base < s.Base {
		to++
	}
	from, at := to, s
	for {
		if p, exact, err = il.log.dir.readSnapshot(at); err != nil {
			return p, false, err
		}
		if exact || from == 0 {
			break
		}
		from--
		at = segments[from]
	}
	if !exact {
		p = newProducerTable()
	}
	scratch := newLogState(at.Base, p)
	exact = exact || at.Base == 0
	for _, before := range segments[from:to] {
		if err := il.replayInto(&scratch, before); err != nil {
			return p, false, err
		}
	}
	return scratch.producers, exact, nil
}

// replayInto is replay for a segment that may be replaced concurrently.
func (il *indexLoader) replayInto(scratch *logState, s *logSegment) error {
	h, err := il.log.reader.openFile(s)
	if err != nil {
		return err
	}
	defer il.log.disk.handles.release(h)
	return il.replay(scratch, il.log.dir.newSegment(s.Base), h.file, s)
}
