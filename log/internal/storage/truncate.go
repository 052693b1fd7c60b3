package storage

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/vfs"
)

// Truncate durably removes the records at and above to, rounding down to a batch
// boundary. It also drops a leader epoch that starts at the new end, even if no record is
// removed. Above the log end it does nothing; below the log start it acts as Reset. Only
// a follower truncates, by leader epoch and never below the high watermark.
//
// A crash at any step leaves a recoverable log: the checkpoint is removed first, then the
// segments from last to first, each durably.
func (l *Log) Truncate(to int64) error {
	return l.rewrite("truncate", func(t *truncation) error {
		l.mu.Lock()
		start, end := l.start, l.end
		l.mu.Unlock()
		switch {
		case to > end:
			return nil
		case to == end:
			return l.epochs.truncate()
		case to < start:
			return t.resetTo(to)
		}
		return t.truncateTo(to)
	})
}

// Reset durably empties the log and restarts it at offset at.
func (l *Log) Reset(at int64) error {
	if at < 0 {
		return fmt.Errorf("reset %v: %w: %d", l.id, ErrOffsetOutOfRange, at)
	}
	return l.rewrite("reset", func(t *truncation) error { return t.resetTo(at) })
}

// rewrite runs a truncation under lockAll.
func (l *Log) rewrite(op string, change func(t *truncation) error) error {
	l.lockAll()
	err := l.checkUsable()
	if err == nil {
		err = change(&truncation{l})
	}
	l.unlockAll()
	l.disk.commit.add(l) // the commit loop may have skipped the log
	l.disk.housekeeper.watch(l)
	return l.wrapError(op, err)
}

// truncation moves a log's end backwards. It exists only inside rewrite, so all its
// methods run under lockAll.
type truncation struct{ log *Log }

// leaveJournal syncs the segments and voids the log's journal entries.
func (t *truncation) leaveJournal() error {
	if err := t.log.commit.syncNow(); err != nil {
		return err
	}
	return t.log.disk.commit.void(t.log.id)
}

func (t *truncation) truncateTo(to int64) error {
	if err := t.leaveJournal(); err != nil {
		return err
	}
	s, pos, newEnd, err := t.findPosition(to)
	if err != nil {
		return err
	}
	if err := t.log.dir.removeCheckpoint(); err != nil {
		return err
	}
	t.log.mu.Lock()
	segments := slices.Clone(t.log.segments)
	t.log.mu.Unlock()
	t.lowerEnd(newEnd)
	t.log.commit.closeActive()
	for i := len(segments) - 1; segments[i] != s; i-- {
		if err := t.log.dir.dropSegment(segments[i]); err != nil {
			return fatalError(err)
		}
	}
	if err := t.log.dir.truncateSegment(s, pos); err != nil {
		return fatalError(err)
	}
	if err := t.reload(); err != nil {
		return fatalError(err)
	}
	return t.log.epochs.truncate()
}

// fatalError makes any error in a half-finished change fail the disk, even ENOSPC.
func fatalError(err error) error {
	if err == nil {
		return nil
	}
	return &diskError{fmt.Errorf("change left incomplete: %v", err)}
}

// findPosition locates the first batch that ends at or above to.
func (t *truncation) findPosition(to int64) (s *logSegment, pos, newEnd int64, err error) {
	v, err := t.log.reader.view(to, to+1, false)
	if v == nil {
		return nil, 0, 0, err
	}
	defer v.release()
	w := newWalker(v.handle.file, v.size)
	defer w.done()
	if pos, err = v.seek(w, to); err != nil {
		return nil, 0, 0, v.classify(err)
	}
	if pos == v.size {
		return v.handle.seg, pos, v.end, nil
	}
	h, err := w.header(pos)
	if err != nil {
		return nil, 0, 0, v.classify(err)
	}
	return v.handle.seg, pos, min(h.BaseOffset, to), nil
}

// lowerEnd publishes the new end to readers and waiters before any file changes.
func (t *truncation) lowerEnd(end int64) {
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	t.log.reader.removals++
	t.log.end = end
	t.log.compactor.truncate(end)
	t.log.start = min(t.log.start, end)
	t.log.commit.truncate(end)
}

// resetTo removes all segments. It persists the new start first, so data left by a crash
// lies below the start or is quarantined by recovery.
func (t *truncation) resetTo(at int64) error {
	if err := t.leaveJournal(); err != nil {
		return err
	}
	if err := t.log.dir.removeCheckpoint(); err != nil {
		return err
	}
	if err := t.log.dir.writeStart(at); err != nil {
		return err
	}
	if err := vfs.WriteFile(t.log.disk.o.FS, t.log.dir.file(acceptFile), nil); err != nil {
		return onDisk("write "+acceptFile, err)
	}
	t.log.mu.Lock()
	segments := slices.Clone(t.log.segments)
	t.log.mu.Unlock()
	t.lowerEnd(at)
	t.log.commit.closeActive()
	for i := len(segments) - 1; i >= 0; i-- {
		if err := t.log.dir.dropSegment(segments[i]); err != nil {
			return fatalError(err)
		}
	}
	if err := t.reload(); err != nil {
		return fatalError(err)
	}
	return t.log.epochs.truncate()
}

// reload reruns recovery on the directory and adopts the result.
func (t *truncation) reload() error {
	fresh := newLog(t.log.disk, t.log.id, *t.log.cfg.Load())
	if err := fresh.recover(nil); err != nil {
		return err
	}
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	t.log.reader.removals++
	t.log.segments, t.log.start, t.log.logState = fresh.segments, fresh.start, fresh.logState
	t.log.epochs.history, t.log.epochs.unsaved = fresh.epochs.history, false
	t.log.commit.reset(fresh.end)
	t.log.compactor.recoveredEnd = fresh.compactor.recoveredEnd
	t.log.checkpointer.lastEnd, t.log.checkpointer.lastTime = fresh.checkpointer.lastEnd, fresh.checkpointer.lastTime
	return nil
}
