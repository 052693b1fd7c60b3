package storage

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/vfs"
)

// Truncate durably removes the records at and above to, rounding down to a batch
// boundary. It also drops a leader epoch that starts at the new end, even if no record is
// removed. Above the log end it does nothing; below the log start it restarts the log there.
// Only a follower truncates, by leader epoch.
//
// After an unclean election the cut can reach compacted records. Truncate then empties the
// log, because the values that the removed records had superseded are gone.
//
// A crash at any step leaves a recoverable log: a checkpoint above the new end is removed
// first, then the segments from last to first, each durably.
func (l *Log) Truncate(to int64) error {
	l.writing.lock() // most calls cut nothing, and need not wait for a sync or checkpoint
	end, err := l.LogEnd(), l.checkUsable()
	if err == nil && to == end {
		err = l.epochs.truncate()
	}
	l.writing.unlock()
	if err != nil || to >= end {
		return l.wrapError("truncate", err)
	}
	return l.rewrite("truncate", func(t *truncation) error {
		compacted, err := l.compactor.firstDirty()
		l.mu.Lock()
		start, end := l.start, l.end
		l.mu.Unlock()
		switch {
		case err != nil || to >= end:
			return err
		case to < start || to < compacted:
			return t.resetTo(min(to, start))
		}
		return t.truncateTo(to)
	})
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
	if rs := &l.disk.replicas; err == nil && rs.saved(l.id).offset > l.LogEnd() {
		l.replica.SetHighWatermark(0) // replaces the entry even if none was reported in this run
		_ = rs.save()                 // or a crash would make the log look incomplete
	}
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
	t.log.mu.Lock()
	segments, checkpoint := slices.Clone(t.log.segments), t.log.checkpointer.lastEnd
	t.log.mu.Unlock()
	if checkpoint < 0 || checkpoint > newEnd {
		if err := t.log.dir.removeCheckpoint(); err != nil {
			return err
		}
	}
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
	if s != segments[len(segments)-1] { // it had index files
		if err := t.log.disk.o.FS.SyncDir(t.log.dir.path); err != nil {
			return fatalError(err)
		}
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
	t.log.replica.truncate(end)
	t.log.start = min(t.log.start, end)
	t.log.commit.truncate(end)
}

// resetTo removes all segments. It persists the new start first, so data left by a crash
// lies below the start or is quarantined by recovery.
func (t *truncation) resetTo(at int64) error {
	if at < 0 {
		return fmt.Errorf("%w: %d", ErrOffsetOutOfRange, at)
	}
	if t.isNewAt(at) {
		return t.log.epochs.truncate()
	}
	if err := t.leaveJournal(); err != nil {
		return err
	}
	if err := t.log.dir.remove(checkpointFile, cleanerFile); err != nil {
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

// isNewAt reports whether the log is already what a reset to this offset would leave.
func (t *truncation) isNewAt(at int64) bool {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments[0].Base == at && l.end == at && len(l.producers.byID) == 0 && l.replica.horizon == Horizon{}
}

// reload reruns recovery on the directory and adopts the result.
func (t *truncation) reload() error {
	fresh := newLog(t.log.disk, t.log.id, *t.log.cfg.Load())
	fresh.reloading = true
	if err := fresh.recover(nil); err != nil {
		return err
	}
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	t.log.reader.removals++
	t.log.segments, t.log.start, t.log.logState = fresh.segments, fresh.start, fresh.logState
	t.log.epochs.history, t.log.epochs.inFile, t.log.epochs.unsaved = fresh.epochs.history, fresh.epochs.inFile, fresh.epochs.unsaved
	t.log.replica.horizon = fresh.replica.horizon
	t.log.replica.truncate(fresh.end) // below the cut if that was in a gap
	t.log.commit.reset(fresh.end)
	t.log.compactor.recoveredEnd = fresh.compactor.recoveredEnd
	t.log.checkpointer.lastEnd, t.log.checkpointer.lastTime = fresh.checkpointer.lastEnd, fresh.checkpointer.lastTime
	return nil
}
