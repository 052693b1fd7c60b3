package storage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/journal"
)

// commitState tracks how much of a log is durable and what remains to be synced. The
// commit loop owns it: a round calls takeDirty, then markSynced or markJournaled, then
// announce. The log's other parts report events to it through its methods.
type commitState struct {
	log *Log

	// What the next round takes. Guarded by committer.mu.
	queued     bool
	stagedBase int64 // log end before the staged appends
	stagedEnd  int64 // log end after them, or -1 if nothing is staged
	unstaged   bool  // some appends are not staged, so the round must sync the segments

	// active is the last segment's file, or nil. Opening it requires writing and Log.mu,
	// closing it also syncing. Reading the field requires writing or Log.mu.
	active vfs.File

	// The rest is guarded by Log.mu.
	activeDirty bool       // active has unsynced bytes
	rolled      []vfs.File // files of rolled segments, to sync and close
	dirDirty    bool       // a segment file was created
	syncWanted  bool       // sync in the next round regardless of the policy

	durable   int64 // end of what may be acknowledged
	synced    int64 // end of what is in synced segments
	announced int64 // last value passed to onDurable

	journaled    int64     // end of what is in the journal
	journalRound uint64    // first round with data above synced, or 0
	journalAt    time.Time // when that round ran
	flushing     bool      // the log is on the flusher's list

	durableWaits, syncedWaits waitList
	onDurable                 func(int64)
}

// Durable returns the offset below which data is durable under the disk's sync policy.
func (l *Log) Durable() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.commit.durable
}

// WaitDurable waits until Durable() >= offset. It fails if ctx is done, the log
// is closed or truncated below offset, or the disk fails.
func (l *Log) WaitDurable(ctx context.Context, offset int64) error {
	return l.commit.wait(ctx, offset, false)
}

// reset marks the log as synced up to end, after recovery. Requires mu.
func (cs *commitState) reset(end int64) {
	cs.durable = end
	cs.synced = end
	cs.announced = end
	cs.activeDirty, cs.dirDirty = false, false
	cs.journaled, cs.journalRound = 0, 0
}

// opened takes the active segment's newly opened file. Requires writing.
func (cs *commitState) opened(f vfs.File) {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	cs.active = f
}

// appended notes a write to the active file. Requires mu.
func (cs *commitState) appended(end int64) {
	cs.activeDirty = true
	if !cs.log.disk.waitsForSync() {
		cs.durable = end
	}
}

// rollTo makes a new segment's file the active one. Requires writing and mu.
func (cs *commitState) rollTo(f vfs.File) {
	if cs.active != nil {
		cs.rolled = append(cs.rolled, cs.active)
	}
	cs.active = f
	cs.activeDirty = false
	cs.dirDirty = true
}

// truncate lowers the offsets to end and fails the waiters above it. Requires mu.
func (cs *commitState) truncate(end int64) {
	cs.durable = min(cs.durable, end)
	cs.synced = min(cs.synced, end)
	cs.announced = min(cs.announced, end)
	err := fmt.Errorf("%v was truncated to offset %d: %w", cs.log.id, end, ErrOffsetOutOfRange)
	above := func(offset int64) bool { return offset > end }
	cs.durableWaits.wake(err, above)
	cs.syncedWaits.wake(err, above)
}

// takeFiles hands all open files to the caller to close. Requires lockAll and mu.
func (cs *commitState) takeFiles() []vfs.File {
	files := cs.rolled
	if cs.active != nil {
		files = append(files, cs.active)
	}
	cs.active = nil
	cs.activeDirty = false
	cs.dirDirty = false
	cs.rolled = nil
	return files
}

// wait blocks until the durable end (or, if synced is set, the synced end) reaches offset.
func (cs *commitState) wait(ctx context.Context, offset int64, synced bool) error {
	cs.log.mu.Lock()
	reached, list := cs.durable, &cs.durableWaits
	if synced {
		reached, list = cs.synced, &cs.syncedWaits
	}
	err := cs.log.usable()
	switch {
	case err != nil || reached >= offset:
		cs.log.mu.Unlock()
		return err
	case offset > cs.log.end:
		cs.log.mu.Unlock()
		return fmt.Errorf("wait for %v to reach offset %d: %w: it ends at %d", cs.log.id, offset, ErrOffsetOutOfRange, cs.log.end)
	}
	done := list.add(offset)
	cs.log.mu.Unlock()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		cs.log.mu.Lock()
		defer cs.log.mu.Unlock()
		list.remove(done)
		return ctx.Err()
	}
}

// OnDurable sets the one callback for future advances of Durable; nil removes it. The
// commit loop, or else Append, calls f serially and in order, and may coalesce advances. f must
// not block or change the log's files.
func (l *Log) OnDurable(f func(durable int64)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commit.onDurable = f
}

// announce reports a higher durable end to waiters and onDurable. Only the commit loop
// calls it or, if the policy waits for no sync, the holder of writing.
func (cs *commitState) announce() {
	cs.log.mu.Lock()
	if cs.durable <= cs.announced || cs.log.broken != nil {
		cs.log.mu.Unlock()
		return
	}
	cs.announced = cs.durable
	cs.durableWaits.reached(cs.durable)
	f, durable := cs.onDurable, cs.durable
	cs.log.mu.Unlock()
	if f != nil {
		f(durable)
	}
}

// takeDirty returns the log's sync job and clears the dirty flags. Requires syncing.
func (cs *commitState) takeDirty() syncJob {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	j := syncJob{log: cs.log, target: -1, at: time.Now()}
	if !cs.log.disk.waitsForSync() && !cs.syncWanted {
		return j
	}
	j.target = cs.log.end
	j.finished = cs.rolled
	j.dir = cs.dirDirty
	if cs.log.disk.journal != nil {
		j.round = cs.log.disk.journal.Completed() + 1
	}
	if cs.activeDirty {
		j.active = cs.active
	}
	cs.syncWanted = false
	cs.activeDirty = false
	cs.dirDirty = false
	cs.rolled = nil
	return j
}

// markSynced applies a successful sync job. Requires syncing.
func (cs *commitState) markSynced(j *syncJob) {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	if j.target < 0 {
		return
	}
	cs.synced = max(cs.synced, j.target)
	cs.durable = max(cs.durable, cs.synced)
	if cs.synced >= cs.journaled {
		cs.journalRound = 0
	} else if cs.journalRound > 0 {
		cs.journalRound, cs.journalAt = max(cs.journalRound, j.round), j.at // journalRound may be newer than j
	}
	cs.syncedWaits.reached(cs.synced)
}

// markJournaled applies a round that journaled the log's appends up to end (-1 for none).
// It reports whether the log must join the flusher's list, and whether a segment sync was
// requested.
func (cs *commitState) markJournaled(end int64, round uint64, now time.Time) (lags, wanted bool) {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	if end >= 0 {
		cs.durable = max(cs.durable, end)
		cs.journaled = end
	}
	if cs.journalRound == 0 && end > cs.synced {
		cs.journalRound, cs.journalAt = round, now
	}
	lags = !cs.flushing && (cs.journalRound > 0 || cs.syncWanted)
	cs.flushing = cs.flushing || lags
	return lags, cs.syncWanted
}

// wantSync makes the next round sync the log regardless of the policy.
func (cs *commitState) wantSync() {
	cs.log.mu.Lock()
	dirty := cs.synced < cs.log.end || cs.dirDirty || len(cs.rolled) > 0
	cs.syncWanted = cs.syncWanted || dirty
	cs.log.mu.Unlock()
	if dirty {
		cs.log.disk.commit.add(cs.log)
	}
}

// syncNow syncs the log on the calling goroutine. Requires syncing. On error it fails the
// disk before returning, or the next lock holder would find nothing dirty and assume that
// the data is synced.
func (cs *commitState) syncNow() error {
	cs.log.mu.Lock()
	cs.syncWanted = true
	cs.log.mu.Unlock()
	j := cs.takeDirty()
	if err := syncFiles(cs.log.disk.o.FS, []syncJob{j}, cs.log.disk.o.SyncParallel); err != nil {
		return cs.log.disk.fail(fmt.Errorf("sync: %v", err)) // not %w: a failed sync is fatal even with ENOSPC
	}
	if err := cs.log.disk.Err(); err != nil { // an earlier failed sync may have cleared the dirty flags
		return err
	}
	cs.markSynced(&j)
	return nil
}

// syncActive syncs only the active file, and leaves the rest of the log's sync to the next
// round. Requires writing and syncing. It fails the disk as syncNow does.
func (cs *commitState) syncActive() error {
	if err := syncFile(cs.active); err != nil {
		return cs.log.disk.fail(fmt.Errorf("sync: %v", err))
	}
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	cs.activeDirty, cs.syncWanted = false, true
	return nil
}

// failWaiters wakes all waiters with err.
func (cs *commitState) failWaiters(err error) {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	all := func(int64) bool { return true }
	cs.durableWaits.wake(err, all)
	cs.syncedWaits.wake(err, all)
}

// announceClosing wakes the waiters that the final sync satisfied, since the commit loop
// ignores a closed log.
func (cs *commitState) announceClosing() {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	cs.durableWaits.reached(cs.durable)
}

// flushDue reports whether the flusher should sync the log's segments now.
func (cs *commitState) flushDue(below uint64, since time.Time) bool {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	return cs.syncWanted || cs.journalRound > 0 && (cs.journalRound < below || cs.journalAt.Before(since))
}

// journalLag returns the oldest round with data that is in no synced segment, or 0.
func (cs *commitState) journalLag() uint64 {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	return cs.journalRound
}

// lagOrFlushed returns journalLag and whether the flusher can drop the log, because it is
// closed or has nothing left to sync.
func (cs *commitState) lagOrFlushed() (round uint64, flushed bool) {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	if errors.Is(cs.log.broken, ErrClosed) {
		cs.flushing = false
		return 0, true
	}
	cs.flushing = cs.journalRound > 0 || cs.syncWanted
	return cs.journalRound, !cs.flushing
}

// flushSegments syncs the log's segments unless syncing is taken.
func (cs *commitState) flushSegments() error {
	if !cs.log.syncing.tryLock() {
		return nil
	}
	err := cs.syncNow()
	cs.log.syncing.unlock()
	cs.log.disk.commit.add(cs.log) // the commit loop may have skipped the log
	return err
}

// holdJournal keeps the rounds that replay needs for a log that is being deleted without
// a sync. Until its directory is durably renamed, a crash brings the log back, and it must
// be intact. Call it before closing the log, so that the flusher sees the log or the hold.
// Requires lockAll: a lock holder could be waiting for journal space that the hold pins.
func (cs *commitState) holdJournal(j *journal.Journal) {
	round := j.Completed() + 1 // read first: a round that ends now sets the lag
	if lag := cs.journalLag(); lag > 0 {
		round = min(round, lag)
	}
	j.Hold(journal.Key(cs.log.id), round)
}

// syncUpTo waits until the segments are synced up to a new log start; recovery would
// mistake a log that ends below its start for an interrupted reset. Requires maintaining.
func (cs *commitState) syncUpTo(offset int64) error {
	if cs.log.disk.journal == nil {
		return nil
	}
	cs.wantSync()
	return cs.wait(context.Background(), offset, true)
}

// closeActive closes the active file, which must be synced. Requires writing and syncing.
func (cs *commitState) closeActive() {
	cs.log.mu.Lock()
	f := cs.active
	cs.active = nil
	cs.log.mu.Unlock()
	if f != nil {
		_ = f.Close()
		cs.log.disk.writers.closed(cs.log)
	}
}

// waiter waits for an offset to be reached.
type waiter struct {
	offset int64
	done   chan error // capacity 1
}

// waitList holds the waiters for one of a log's offsets.
type waitList []waiter

func (w *waitList) add(offset int64) chan error {
	done := make(chan error, 1)
	*w = append(*w, waiter{offset, done})
	return done
}

// reached wakes the waiters at or below offset.
func (w *waitList) reached(offset int64) {
	w.wake(nil, func(want int64) bool { return want <= offset })
}

// wake sends err to the matching waiters and removes them.
func (w *waitList) wake(err error, match func(offset int64) bool) {
	rest := (*w)[:0]
	for _, one := range *w {
		if match(one.offset) {
			one.done <- err
		} else {
			rest = append(rest, one)
		}
	}
	clear((*w)[len(rest):])
	*w = rest
}

// remove drops a cancelled waiter.
func (w *waitList) remove(done chan error) {
	for i, one := range *w {
		if one.done == done {
			*w = append((*w)[:i], (*w)[i+1:]...)
			return
		}
	}
}
