package storage

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/vfs"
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

// Durable is the end of what survives a power cut, by the disk's policy.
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
	cs.durable, cs.synced, cs.announced = end, end, end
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
	if cs.log.disk.o.Policy != Always {
		cs.durable = end
	}
}

// rollTo makes a new segment's file the active one. Requires writing and mu.
func (cs *commitState) rollTo(f vfs.File) {
	if cs.active != nil {
		cs.rolled = append(cs.rolled, cs.active)
	}
	cs.active, cs.activeDirty, cs.dirDirty = f, false, true
}

// truncate lowers the offsets to end and fails the waiters above it. Requires mu.
func (cs *commitState) truncate(end int64) {
	cs.durable, cs.synced, cs.announced = min(cs.durable, end), min(cs.synced, end), min(cs.announced, end)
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
	cs.active, cs.activeDirty, cs.dirDirty, cs.rolled = nil, false, false, nil
	return files
}

// wait waits for durable, or for synced.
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

// OnDurable has f called after every rise of Durable, from the disk's commit loop:
// one call at a time, in order, several rises perhaps as one. f must not block nor
// call Close. There is one f; nil removes it. It is not called for what was
// durable before.
func (l *Log) OnDurable(f func(durable int64)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commit.onDurable = f
}

// announce tells who waits that durable has risen. Only the commit loop calls it.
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

// takeDirty is the log's part of a commit round. Needs syncing.
func (cs *commitState) takeDirty() syncJob {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	j := syncJob{log: cs.log, target: -1, at: time.Now()}
	if cs.log.disk.o.Policy != Always && !cs.syncWanted {
		return j
	}
	j.target, j.finished, j.dir = cs.log.end, cs.rolled, cs.dirDirty
	if cs.log.disk.journal != nil {
		j.round = cs.log.disk.journal.Completed() + 1
	}
	if cs.activeDirty {
		j.active = cs.active
	}
	cs.syncWanted, cs.activeDirty, cs.dirDirty, cs.rolled = false, false, false, nil
	return j
}

// markSynced takes the result of a round that went well. Needs syncing.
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
		cs.journalRound, cs.journalAt = max(cs.journalRound, j.round), j.at // the one there may be younger than j
	}
	cs.syncedWaits.reached(cs.synced)
}

// markJournaled takes the result of a round whose record has the log's appends up
// to end, -1 if none. It reports whether the settler is to look after the log from now
// on, and whether somebody waits for the segments.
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

// wantSync has the next round sync the log under every policy.
func (cs *commitState) wantSync() {
	cs.log.mu.Lock()
	dirty := cs.synced < cs.log.end || cs.dirDirty || len(cs.rolled) > 0
	cs.syncWanted = cs.syncWanted || dirty
	cs.log.mu.Unlock()
	if dirty {
		cs.log.disk.commit.add(cs.log)
	}
}

// syncNow does a commit round's work here. Needs syncing. When it fails, everybody
// knows before syncing is free again: whoever got it then would find nothing dirty, and
// take for synced what could not be.
func (cs *commitState) syncNow() error {
	cs.log.mu.Lock()
	cs.syncWanted = true
	cs.log.mu.Unlock()
	j := cs.takeDirty()
	if err := syncFiles(cs.log.disk.o.FS, []syncJob{j}, cs.log.disk.o.SyncParallel); err != nil {
		return cs.log.disk.fail(fmt.Errorf("sync: %v", err)) // not %w: a full disk is no excuse for a sync
	}
	if err := cs.log.disk.Err(); err != nil { // perhaps it was this log's sync, and so it is not dirty
		return err
	}
	cs.markSynced(&j)
	return nil
}

// failWaiters tells all who wait that it is in vain.
func (cs *commitState) failWaiters(err error) {
	cs.log.mu.Lock()
	defer cs.log.mu.Unlock()
	all := func(int64) bool { return true }
	cs.durableWaits.wake(err, all)
	cs.syncedWaits.wake(err, all)
}
