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

// get is the index of a segment that h holds open: the one in memory, or, for
// a finished segment, the one the handle has read from its files.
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

// unusableIndex is why an index was rebuilt: a file is damaged or, without a cause, missing.
type unusableIndex struct {
	file  string
	cause error
}

// tryReplace is replace for a reader. It does nothing if somebody else is at the log's
// files, or if the segment was replaced: the successor's files have the same names. The next
// reader rebuilds the index then.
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

// replace writes an index that was rebuilt, and sets aside what was damaged. Needs
// keeping. A full disk is no error, since the index can be rebuilt again.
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

// loadOrRebuild reads a finished segment's index files. If one is missing or damaged, the
// index is rebuilt from the segment, and old says which. Then before, if it is not nil,
// is told the producers before the segment, as a snapshot has them, if they are exact.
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
	snapshot := p.encode(s.Base) // rebuilding goes on with p
	if x, err = il.rebuild(s, f, p); err != nil {
		return nil, nil, err // and nothing was written beside a segment that is damaged
	}
	if exact && before != nil {
		if err := before(snapshot); err != nil {
			return nil, nil, err
		}
	}
	return x, old, nil
}

// rebuild reads a finished segment. Damage there is damage of the log. Which
// transactions were aborted also depends on the segments before: p are the producers
// that they left.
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

// replay applies the batches of a finished segment to a log in memory.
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

// producersAt is the state of the producers before a segment: of the nearest snapshot,
// and the segments from there on. Without one, in a log whose first records are
// deleted, it is a guess: those are missing whose last batch was among them. If a
// segment is replaced or deleted meanwhile it is errReplaced.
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

// replayInto applies the batches of a segment that others may be replacing.
func (il *indexLoader) replayInto(scratch *logState, s *logSegment) error {
	h, err := il.log.reader.openFile(s)
	if err != nil {
		return err
	}
	defer il.log.disk.handles.release(h)
	return il.replay(scratch, il.log.dir.newSegment(s.Base), h.file, s)
}
