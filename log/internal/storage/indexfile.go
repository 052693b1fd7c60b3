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

// indexOf returns the index of h's segment, from memory or else from its files.
func (l *Log) indexOf(h *handle) (*segment.Index, error) {
	l.mu.Lock()
	x := h.seg.index
	if x != nil {
		view := *x // its slices are only appended to
		x = &view
	}
	l.mu.Unlock()
	if x != nil {
		return x, nil
	}
	h.loading.lock()
	defer h.loading.unlock()
	if h.index == nil {
		x, old, err := l.loadOrRebuildIndex(h.seg, h.file, nil)
		if err == nil && old != nil {
			err = l.tryReplaceIndex(h.seg, x, old)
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

// tryReplaceIndex is replaceIndex for a reader. It does nothing if maintaining is taken or the
// segment was replaced, as the successor's files have the same names. The next reader
// then rebuilds the index again.
func (l *Log) tryReplaceIndex(s *logSegment, x *segment.Index, old *unusableIndex) error {
	if !l.maintaining.tryLock() {
		return nil
	}
	defer l.maintaining.unlock()
	if !l.reader.contains(s) {
		return nil
	}
	return l.replaceIndex(s, x, old)
}

// replaceIndex writes a rebuilt index and quarantines the damaged file. It ignores a full
// disk, since the index can be rebuilt again. Requires maintaining.
func (l *Log) replaceIndex(s *logSegment, x *segment.Index, old *unusableIndex) error {
	if old.cause != nil {
		if err := l.dir.quarantineCache(old.file, path.Base(old.file), old.cause); err != nil {
			return err
		}
	}
	if err := l.dir.writeIndex(s, x); err != nil && !isTransient(err) {
		return err
	}
	return nil
}

// loadOrRebuildIndex reads a rolled segment's index files. If one is missing or damaged, it
// rebuilds the index from the segment and names the file in old. It then passes the
// producer snapshot at the segment's base to before (optional), if that state is exact.
func (l *Log) loadOrRebuildIndex(s *logSegment, f vfs.File, before func([]byte) error) (x *segment.Index, old *unusableIndex, err error) {
	x, name, err := l.dir.readIndex(s)
	if err == nil && x != nil {
		return x, nil, nil
	}
	if err != nil && !segment.IsUndecodable(err) {
		return nil, nil, err
	}
	old = &unusableIndex{name, err}
	p, exact, err := l.producersAt(s)
	if err != nil {
		return nil, nil, err
	}
	snapshot := p.encode(s.Base) // rebuildIndex modifies p
	if x, err = l.rebuildIndex(s, f, p); err != nil {
		return nil, nil, err // write nothing next to a damaged segment
	}
	if exact && before != nil {
		if err := before(snapshot); err != nil {
			return nil, nil, err
		}
	}
	return x, old, nil
}

// rebuildIndex indexes a rolled segment by scanning it; a bad batch means the log is damaged.
// p is the producer state at its base, needed to find the aborted transactions.
func (l *Log) rebuildIndex(s *logSegment, f vfs.File, p producerTable) (*segment.Index, error) {
	scratch := newLogState(s.Base, p)
	shadow := l.dir.newSegment(s.Base)
	if err := l.replaySegment(&scratch, shadow, f, s); err != nil {
		return nil, err
	}
	if shadow.End != s.End {
		return nil, &CorruptError{File: f.Name(), Position: s.Size, Durable: s.End,
			Cause: fmt.Errorf("it ends at offset %d, not %d", shadow.End, s.End)}
	}
	return shadow.index, nil
}

// replaySegment applies a rolled segment's batches to scratch and shadow.
func (l *Log) replaySegment(scratch *logState, shadow *logSegment, f vfs.File, s *logSegment) error {
	sc := segment.NewScanner(f, 0, s.Size, s.Base)
	interval, nowMs := l.cfg.Load().IndexInterval, time.Now().UnixMilli()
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
func (l *Log) producersAt(s *logSegment) (p producerTable, exact bool, err error) {
	l.mu.Lock()
	segments := l.segments
	l.mu.Unlock()
	to := 0
	for to < len(segments) && segments[to].Base < s.Base {
		to++
	}
	from, at := to, s
	for {
		if p, exact, err = l.dir.readSnapshot(at); err != nil {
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
		if err := l.replayInto(&scratch, before); err != nil {
			return p, false, err
		}
	}
	return scratch.producers, exact, nil
}

// replayInto is replaySegment for a segment that may be replaced concurrently.
func (l *Log) replayInto(scratch *logState, s *logSegment) error {
	h, err := l.reader.openFile(s)
	if err != nil {
		return err
	}
	defer l.disk.handles.release(h)
	return l.replaySegment(scratch, l.dir.newSegment(s.Base), h.file, s)
}
