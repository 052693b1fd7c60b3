package storage

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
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
	return l.rewrite("truncate", func() error {
		compacted, err := l.compactor.firstDirty()
		l.mu.Lock()
		start, end := l.start, l.end
		l.mu.Unlock()
		switch {
		case err != nil || to >= end:
			return err
		case to < start || to < compacted:
			return l.resetTo(min(to, start), nil)
		}
		return l.truncateTo(to)
	})
}

// rewrite runs change under lockAll, which all the methods below require.
func (l *Log) rewrite(op string, change func() error) error {
	l.lockAll()
	err := l.checkUsable()
	if err == nil {
		err = change()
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

// leaveJournal syncs the segments and voids the log's journal entries.
func (l *Log) leaveJournal() error {
	if err := l.commit.syncNow(); err != nil {
		return err
	}
	return l.disk.commit.void(l.id)
}

func (l *Log) truncateTo(to int64) error {
	if err := l.leaveJournal(); err != nil {
		return err
	}
	s, pos, newEnd, err := l.findCut(to)
	if err != nil {
		return err
	}
	l.mu.Lock()
	segments := slices.Clone(l.segments)
	checkpoint := l.checkpointer.lastEnd
	served := newEnd < l.replica.highWatermark
	l.mu.Unlock()
	if err := l.refuseTruncation(segments, slices.Index(segments, s), pos); err != nil {
		return err
	}
	// Records below the high watermark may be on their way to a client, from this file or from its
	// pages in a socket's buffer (see Stored). Cutting the file would change them, so a copy replaces it.
	shorten := func() error { return l.dir.truncateSegment(s, pos) }
	if served {
		if err := l.dir.copySegment(s, pos); err != nil {
			return err
		}
		shorten = func() error { return l.dir.replaceSegment(s) }
	}
	if checkpoint < 0 || checkpoint > newEnd {
		if err := l.dir.removeCheckpoint(); err != nil {
			return err
		}
	}
	l.lowerEnd(newEnd)
	l.commit.closeActive()
	for i := len(segments) - 1; segments[i] != s; i-- {
		if err := l.dir.dropSegment(segments[i]); err != nil {
			return fatalError(err)
		}
	}
	if err := shorten(); err != nil {
		return fatalError(err)
	}
	if served || s != segments[len(segments)-1] { // it was renamed, or had index files
		if err := l.disk.o.FS.SyncDir(l.dir.path); err != nil {
			return fatalError(err)
		}
	}
	if err := l.reload(); err != nil {
		return fatalError(err)
	}
	return l.epochs.truncate()
}

// fatalError makes any error in a half-finished change fail the disk, even ENOSPC.
func fatalError(err error) error {
	if err == nil {
		return nil
	}
	return &diskError{fmt.Errorf("change left incomplete: %v", err)}
}

// findCut locates the first batch that ends at or above to.
func (l *Log) findCut(to int64) (s *logSegment, pos, newEnd int64, err error) {
	v, err := l.reader.view(to, to+1, false)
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
	if err == nil && (v.lowest < to || v.gap) { // or the batch is cut off whatever its offset is
		err = v.checkPlace(pos, &h)
	}
	if err != nil {
		return nil, 0, 0, v.classify(err)
	}
	return v.handle.seg, pos, min(max(h.BaseOffset, v.lowest), to), nil
}

// lowerEnd publishes the new end to readers and waiters before any file changes.
func (l *Log) lowerEnd(end int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reader.removals++
	l.end = end
	l.compactor.truncate(end)
	l.replica.truncate(end)
	l.start = min(l.start, end)
	l.commit.truncate(end)
}

// resetTo removes all segments. It persists the new start first, so data left by a crash
// lies below the start or is quarantined by recovery. Unless producers is nil, it becomes the
// snapshot at the new start before that, so no crash leaves the one without the other.
func (l *Log) resetTo(at int64, producers []byte) error {
	if at < 0 {
		return fmt.Errorf("%w: %d", ErrOffsetOutOfRange, at)
	}
	if producers == nil && l.isNewAt(at) {
		return l.epochs.truncate()
	}
	if err := l.leaveJournal(); err != nil {
		return err
	}
	if err := l.dir.remove(checkpointFile, cleanerFile); err != nil {
		return err
	}
	if producers != nil {
		if err := l.dir.write(segment.Name(at)+segment.SnapshotSuffix, segment.KindProducers, producers); err != nil {
			return onDisk("write producer snapshot", err)
		}
	}
	if err := l.dir.writeStart(at); err != nil {
		return err
	}
	if err := vfs.WriteFile(l.disk.o.FS, l.dir.file(acceptFile), nil); err != nil {
		return onDisk("write "+acceptFile, err)
	}
	l.mu.Lock()
	segments := slices.Clone(l.segments)
	l.mu.Unlock()
	l.lowerEnd(at)
	l.commit.closeActive()
	for i := len(segments) - 1; i >= 0; i-- {
		drop := l.dir.dropSegment
		if producers != nil && segments[i].Base == at {
			drop = l.dir.dropBatches
		}
		if err := drop(segments[i]); err != nil {
			return fatalError(err)
		}
	}
	if err := l.reload(); err != nil {
		return fatalError(err)
	}
	return l.epochs.truncate()
}

// isNewAt reports whether the log is already what a reset to this offset would leave.
func (l *Log) isNewAt(at int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments[0].Base == at && l.end == at && len(l.producers.byID) == 0 && l.replica.horizon == Horizon{}
}

// reload reruns recovery on the directory and adopts the result.
func (l *Log) reload() error {
	fresh := newLog(l.disk, l.id, *l.cfg.Load())
	fresh.reloading = true
	if err := fresh.recover(nil); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reader.removals++
	inheritHoles(fresh.segments, l.segments)
	l.segments = fresh.segments
	l.start = fresh.start
	l.logState = fresh.logState
	l.epochs.history = fresh.epochs.history
	l.epochs.inFile = fresh.epochs.inFile
	l.epochs.unsaved = fresh.epochs.unsaved
	l.replica.horizon = fresh.replica.horizon
	l.replica.truncate(fresh.end) // below the cut if that was in a gap
	l.commit.reset(fresh.end)
	l.compactor.recoveredEnd = fresh.compactor.recoveredEnd
	l.checkpointer.lastEnd, l.checkpointer.lastTime = fresh.checkpointer.lastEnd, fresh.checkpointer.lastTime
	return nil
}
