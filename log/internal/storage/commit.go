package storage

import (
	"cmp"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/journal"
)

// committer turns appended into durable, for all logs of a disk.
//
// The simple way syncs in every append: a disk does some thousand syncs a second,
// so a thousand appends would wait in line. Instead one loop runs rounds. A round
// takes every log that was written to since the last one, makes what was appended
// durable, and then tells who waits; what is appended meanwhile waits for the next
// round, which is as long as the disk needs and no longer.
//
// There are two ways to make it durable. Segments can be synced, side by side,
// which costs by their number; or all that was appended can be written to the
// journal and synced once, which costs by its size and has the segments synced
// later. A round takes the cheaper way (see journal.takes); logs with appends that
// are too large for the journal have their segments synced in any round.
//
//  1. A round's target of a log is its end when the round began; nothing above it
//     counts as durable, although the sync may have covered it.
//  2. Nothing of a round counts unless all of it was synced: after one failure no
//     log is acknowledged any more, and no sync is repeated (the kernel may have
//     dropped the pages that it could not write). The disk has failed before the lock
//     of a log whose sync did is free: it is not dirty any more, but not synced.
//  3. Callbacks and wake-ups come from this loop only, so they are in order.
//  4. The loop waits for no lock of a log that is held across I/O. What it cannot
//     lock it passes over, and who held it queues the log again.
//  5. A log's entries in a record go on where the durable part of the log ends. What
//     comes after appends that were passed over has its segment synced with them.
type committer struct {
	d       *Disk
	journal *journal.Journal // nil: under the policies that do not wait for the disk
	wake    chan struct{}    // of capacity 1
	quit    chan struct{}
	done    chan struct{}

	mu         sync.Mutex
	queue      []*Log         // guarded by mu: logs with something to sync or to tell, each once
	staged     journal.Record // guarded by mu: what the next round may write to the journal
	stageLimit int            // guarded by mu: bytes of staged
	voids      []voidRequest  // guarded by mu

	spare      journal.Record // of the loop: the memory that staged gets next
	journaling bool           // loop only: recent rounds used the journal
}

func startCommitter(d *Disk, j *journal.Journal) *committer {
	c := &committer{
		d: d, journal: j, stageLimit: int(min(maxStagedIdle, d.o.JournalFileBytes/4)),
		wake: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{}),
	}
	go c.loop()
	return c
}

// stop ends the loop after a last round.
func (c *committer) stop() {
	close(c.quit)
	<-c.done
}

// add queues a log for the next round.
func (c *committer) add(l *Log) {
	c.mu.Lock()
	c.enqueue(l)
	c.mu.Unlock()
	c.notify()
}

// enqueue needs mu.
func (c *committer) enqueue(l *Log) {
	if !l.commit.queued {
		l.commit.queued = true
		c.queue = append(c.queue, l)
	}
}

// notify has a round begin.
func (c *committer) notify() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *committer) loop() {
	defer close(c.done)
	var tick <-chan time.Time
	if c.d.o.Policy == Interval {
		t := time.NewTicker(c.d.o.SyncInterval)
		defer t.Stop()
		tick = t.C
	}
	for {
		select {
		case <-c.quit:
			c.round()
			return
		case <-c.wake:
			c.round()
		case <-tick:
			for _, l := range c.d.writers.logs() {
				l.commit.wantSync()
			}
			c.round()
		}
	}
}

// round is what one turn of the loop deals with.
type round struct {
	logs  []roundLog
	voids []voidRequest
	rec   journal.Record // entries of the logs; with the journal it becomes the record
}

// roundLog is a log in a round.
type roundLog struct {
	log        *Log
	stagedBase int64 // where the log ended before its entries in the record
	stagedEnd  int64 // the end of them, -1 if it has none
	unstaged   bool  // it has appends that are not in the record
}

// take is everything that has come since the last round.
func (c *committer) take() round {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := round{voids: c.voids, rec: c.staged}
	if len(c.queue) > 0 {
		r.logs = make([]roundLog, 0, len(c.queue))
	}
	for _, l := range c.queue {
		r.logs = append(r.logs, roundLog{l, l.commit.stagedBase, l.commit.stagedEnd, l.commit.unstaged})
		l.commit.queued, l.commit.stagedEnd, l.commit.unstaged = false, -1, false
	}
	clear(c.queue)
	c.queue, c.voids, c.staged, c.spare = c.queue[:0], nil, c.spare, journal.Record{}
	return r
}

// finish gives the round's memory back, and looks ahead at how much of it the next
// ones may use.
func (c *committer) finish(r *round) {
	r.rec.Reset()
	c.spare = r.rec
	limit := maxStagedIdle
	if c.journaling {
		limit = maxStaged
	} else if c.spare.Cap() > maxStagedIdle*2 {
		c.spare = journal.Record{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stageLimit = min(limit, int(c.d.o.JournalFileBytes/4))
}

func (c *committer) round() {
	r := c.take()
	if err := c.d.Err(); err != nil {
		finishVoids(r.voids, err)
		return
	}
	if len(r.logs) == 0 && len(r.voids) == 0 {
		return
	}
	began := time.Now()
	journaled, record, err := c.writeRecord(&r)
	if err != nil {
		_ = c.d.fail(err) // everyone learns it from Disk.Err
		finishVoids(r.voids, c.d.Err())
		return
	}
	jobs := c.lockLogs(&r, journaled)
	calls := syncCalls(c.d.o.FS, jobs)
	if record {
		calls = append(calls, c.journal.Sync)
	}
	if err = runAll(calls, c.d.o.SyncParallel); err != nil {
		_ = c.d.fail(err)
	}
	err = c.d.Err() // or what a sync beside the round has said since it began
	for i := range jobs {
		if err == nil {
			jobs[i].log.commit.markSynced(&jobs[i])
		}
		jobs[i].log.syncing.unlock()
	}
	if err != nil {
		finishVoids(r.voids, err)
		return
	}
	if journaled {
		wanted := false
		for i := range r.logs {
			l := r.logs[i].log
			lags, wants := l.commit.markJournaled(r.logs[i].stagedEnd, c.journal.Round(), began)
			wanted = wanted || wants
			if lags {
				c.d.flusher.add(l)
			}
		}
		if c.d.flusher.idle.CompareAndSwap(true, false) || wanted {
			c.d.flusher.notify()
		}
	}
	if record {
		c.journal.Complete()
	}
	if len(calls) > 0 {
		c.d.counters.synced(journaled, time.Since(began))
	}
	for i := range r.logs {
		r.logs[i].log.commit.announce()
	}
	finishVoids(r.voids, nil)
	if c.journal != nil {
		c.finish(&r)
	}
}

// writeRecord decides how the round is made durable, and writes what of it goes to the
// journal: the appends, what voids earlier ones, or nothing.
func (c *committer) writeRecord(r *round) (journaled, record bool, err error) {
	j := c.journal
	if j == nil {
		return false, false, nil
	}
	r.dropGaps()
	staged := 0
	for i := range r.logs {
		if r.logs[i].stagedEnd >= 0 && !r.logs[i].unstaged {
			staged++
		}
	}
	if journaled = c.shouldJournal(staged); journaled {
		c.addVoids(&r.rec, r.voids, r.logs)
		if record, err = j.Put(&r.rec); record || err != nil {
			for i := range r.logs {
				if r.logs[i].stagedEnd >= 0 {
					j.MarkLive(journal.Key(r.logs[i].log.id))
				}
			}
			return record, record, err
		}
	}
	r.rec.Reset()
	c.addVoids(&r.rec, r.voids, nil)
	if r.rec.Empty() {
		return false, false, nil
	}
	record, err = j.Put(&r.rec)
	if !record && err == nil {
		c.postpone(r)
	}
	return false, record, err
}

// dropGaps takes the entries out of the record that do not go on where their log's
// durable part ends. There are some after the loop has passed over a log with
// appends that were not staged, if others came between it taking the log and
// trying its lock.
func (r *round) dropGaps() {
	var gaps map[journal.Key]bool // nil but then
	for i := range r.logs {
		l := &r.logs[i]
		if l.stagedEnd < 0 || l.stagedBase <= l.log.Durable() {
			continue
		}
		if gaps == nil {
			gaps = map[journal.Key]bool{}
		}
		gaps[journal.Key(l.log.id)] = true
		l.stagedEnd, l.unstaged = -1, true
	}
	if gaps != nil {
		r.rec.Remove(gaps)
	}
}

// postpone has those who wait for the journal wait for the next round: it has no
// room now, and the settler makes some. Without a journal that can be written they
// wait for space.
func (c *committer) postpone(r *round) {
	if c.journal.Disabled() {
		finishVoids(r.voids, fmt.Errorf("%w: the journal of %s cannot be written: make room and restart the node", ErrFull, c.d.o.Dir))
	} else {
		c.mu.Lock()
		c.voids = append(r.voids, c.voids...)
		c.mu.Unlock()
		c.d.flusher.starved.Store(true)
		c.d.flusher.notify()
	}
	r.voids = nil
}

// lockLogs takes hold of the logs whose segments the round syncs: all, or, beside the
// journal, those with appends that are not in it.
func (c *committer) lockLogs(r *round, journaled bool) []syncJob {
	var jobs []syncJob
	for i := range r.logs {
		l := &r.logs[i]
		if journaled && !l.unstaged {
			continue
		}
		if l.log.syncing.tryLock() {
			jobs = append(jobs, l.log.commit.takeDirty())
		} else if l.unstaged || l.stagedEnd >= 0 {
			// Truncate, Close or the settler has it, and queues it again. What is staged
			// of it by then does not connect.
			c.mu.Lock()
			l.log.commit.unstaged = true
			c.mu.Unlock()
		}
	}
	return jobs
}

// syncJob is what one round does for one log.
type syncJob struct {
	log      *Log
	target   int64      // the log's end
	active   vfs.File   // to sync, nil if clean
	finished []vfs.File // to sync and close: segments that were rolled
	dir      bool       // a file was made
	// round is the first in whose record entries above target can stand.
	round uint64
	at    time.Time
}

// syncFiles syncs all files of some jobs, several at a time: a disk orders
// parallel syncs better than a loop does.
func syncFiles(fsys vfs.FS, jobs []syncJob, parallel int) error {
	return runAll(syncCalls(fsys, jobs), parallel)
}

func syncCalls(fsys vfs.FS, jobs []syncJob) []func() error {
	var calls []func() error
	for i := range jobs {
		j := &jobs[i]
		if j.active != nil {
			calls = append(calls, func() error { return syncFile(j.active) })
		}
		for _, f := range j.finished {
			calls = append(calls, func() error {
				if err := syncFile(f); err != nil {
					return err
				}
				return f.Close()
			})
		}
		if j.dir {
			calls = append(calls, func() error {
				if err := fsys.SyncDir(j.log.dir.path); err != nil {
					return fmt.Errorf("sync directory %s: %w", j.log.dir.path, err)
				}
				return nil
			})
		}
	}
	return calls
}

func syncFile(f vfs.File) error {
	if err := f.SyncData(); err != nil {
		return fmt.Errorf("sync segment %s: %w", path.Base(f.Name()), err)
	}
	return nil
}

// finishFile syncs f unless err is set, closes it, and returns the first error.
func finishFile(f vfs.File, err error) error {
	if err == nil {
		err = f.SyncData()
	}
	return cmp.Or(err, f.Close())
}

// runAll makes all calls, some at a time, and returns the first error.
func runAll(calls []func() error, parallel int) error {
	switch len(calls) {
	case 0:
		return nil
	case 1:
		return calls[0]()
	}
	var next atomic.Int64
	var first atomic.Pointer[error]
	var wg sync.WaitGroup
	for range min(parallel, len(calls)) {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(calls)) && first.Load() == nil; i = next.Add(1) - 1 {
				if err := calls[i](); err != nil {
					first.CompareAndSwap(nil, &err)
				}
			}
		})
	}
	wg.Wait()
	if err := first.Load(); err != nil {
		return *err
	}
	return nil
}
