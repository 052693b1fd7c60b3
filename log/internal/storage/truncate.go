package storage

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/vfs"
)

// Truncate cuts the log so that it ends at offset to, or before it if to is within
// a batch. It is durable when it returns. A leader epoch that begins at the new end
// is forgotten, also if to is the end. What is above the end changes nothing; to
// below the start is Reset. Only a follower does this, by leader epoch, never below
// the high watermark.
//
// The order of its steps makes every crash in between leave a log that recovery
// accepts: first nothing claims any more that the end is durable, then segments go
// from the last one down, each for good before the next.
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

// Reset empties the log and lets it begin at offset at, durably.
func (l *Log) Reset(at int64) error {
	if at < 0 {
		return fmt.Errorf("reset %v: %w: %d", l.id, ErrOffsetOutOfRange, at)
	}
	return l.rewrite("reset", func(t *truncation) error { return t.resetTo(at) })
}

// rewrite holds everybody off while the log's end goes back.
func (l *Log) rewrite(op string, change func(t *truncation) error) error {
	l.lockAll()
	err := l.checkUsable()
	if err == nil {
		err = change(&truncation{l})
	}
	l.unlockAll()
	l.disk.commit.add(l) // it may have passed over the log meanwhile
	l.disk.housekeeper.watch(l)
	return l.wrapError(op, err)
}

// truncation moves a log's end backwards. It exists only inside rewrite, so all its
// methods run under lockAll.
type truncation struct{ log *Log }

// leaveJournal makes the segments all that there is of the log, before they are cut.
// Needs writing and syncing.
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

// fatalError keeps a full disk from excusing a change that was left half done.
func fatalError(err error) error {
	if err == nil {
		return nil
	}
	return &diskError{fmt.Errorf("half done: %v", err)}
}

// findPosition finds the first batch that reaches to or above it.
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

// lowerEnd shows readers and waiters the new end before anything is cut.
func (t *truncation) lowerEnd(end int64) {
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	t.log.reader.removals++
	t.log.end = end
	t.log.compactor.truncate(end)
	t.log.start = min(t.log.start, end)
	t.log.commit.truncate(end)
}

// resetTo removes everything. The new start is durable first: what an interrupted
// reset leaves lies below it, or is set aside by recovery.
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

// reload reads the directory again, as opening the log does, and shows what is
// there. Needs keeping, writing and syncing.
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
