package storage

import (
	"cmp"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/mailbox"
	"github.com/millrace/millrace/log/internal/storage/journal"
)

// committer runs the group commit loop for all logs of a disk.
//
// A disk manages a few thousand syncs a second, so syncing each append would make appends
// queue. Instead one loop runs rounds. A round takes every log written since the previous
// round, makes the appends durable and wakes the waiters. Appends that arrive meanwhile
// join the next round; there is no added delay, except by AppendOptions.Deferred.
//
// A round either syncs the segments in parallel, at a cost per segment, or writes the
// appends to the journal and syncs once, at a cost per byte, leaving the segments to the
// flusher. It picks the cheaper way (see shouldJournal). A log whose appends are too
// large for the journal always has its segments synced.
//
//  1. A round's target for a log is the log end when the round began. Later data does not
//     count as durable, even if the sync covered it.
//  2. A round counts only if all its syncs succeed. After a failure nothing is
//     acknowledged and no sync is retried, since the kernel may have dropped the dirty
//     pages. The disk is marked failed before syncing is released, because the log then
//     looks clean without being synced.
//  3. Callbacks and wake-ups come from this loop only, so they are in order. Under a policy
//     that waits for no sync they come from the log's appends instead, which need no round.
//  4. The loop never waits for a lock that is held across I/O. It skips such a log, and
//     the lock's holder requeues it.
//  5. A log's entries in a record start at its durable end. Appends that follow skipped
//     appends become durable with them, through a segment sync.
type committer struct {
	d       *Disk
	journal *journal.Journal // nil if the disk uses no journal
	wake    chan struct{}    // capacity 1
	quit    chan struct{}
	done    chan struct{}

	mu         sync.Mutex
	queue      []*Log         // guarded by mu: logs to sync or announce, without duplicates
	staged     journal.Record // guarded by mu: what the next round may write to the journal
	stageLimit int            // guarded by mu: maximum size of staged
	voids      []voidRequest  // guarded by mu

	spare      journal.Record // loop only: the next buffer for staged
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

// enqueue is add without the wake-up. Requires mu.
func (c *committer) enqueue(l *Log) {
	if !l.commit.queued {
		l.commit.queued = true
		c.queue = append(c.queue, l)
	}
}

// notify requests a round without blocking.
func (c *committer) notify() { mailbox.Notify(c.wake) }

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

// round is the work of one iteration of the loop.
type round struct {
	logs  []roundLog
	voids []voidRequest
	rec   journal.Record // the logs' staged appends
}

// roundLog is a log in a round.
type roundLog struct {
	log        *Log
	stagedBase int64 // log end before its entries in the record
	stagedEnd  int64 // log end after them, or -1 if it has none
	unstaged   bool  // it has appends that are not in the record
}

// take removes and returns everything queued since the last round.
func (c *committer) take() round {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := round{voids: c.voids, rec: c.staged}
	if len(c.queue) > 0 {
		r.logs = make([]roundLog, 0, len(c.queue))
	}
	for _, l := range c.queue {
		r.logs = append(r.logs, roundLog{l, l.commit.stagedBase, l.commit.stagedEnd, l.commit.unstaged})
		l.commit.queued = false
		l.commit.stagedEnd = -1
		l.commit.unstaged = false
	}
	clear(c.queue)
	c.queue = c.queue[:0]
	c.voids = nil
	c.staged = c.spare
	c.spare = journal.Record{}
	return r
}

// finish recycles the round's buffer and sets the staging limit for the next rounds.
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
		_ = c.d.fail(err) // reported through Disk.Err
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
	err = c.d.Err() // also catches a concurrent sync that failed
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
	if c.d.waitsForSync() {
		for i := range r.logs {
			r.logs[i].log.commit.announce()
		}
	}
	finishVoids(r.voids, nil)
	if c.journal != nil {
		c.finish(&r)
	}
}

// writeRecord chooses how to make the round durable and writes its journal record, if
// any. journaled means the record has the appends; otherwise it has only void entries.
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

// dropGaps removes entries that start above their log's durable end. Such a gap arises
// when a round skips a log with unstaged appends, and further appends were staged between
// take and the attempt to lock the log.
func (r *round) dropGaps() {
	var gaps map[journal.Key]bool // usually stays nil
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

// postpone defers the void requests until the flusher has freed journal space. If the
// journal is disabled, they fail with ErrFull.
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

// lockLogs acquires syncing for the logs whose segments the round syncs: all of them or,
// in a journaled round, those with unstaged appends.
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
			// Truncate, Close or the flusher holds the lock and will requeue the log. Anything staged
			// until then would follow a gap.
			c.mu.Lock()
			l.log.commit.unstaged = true
			c.mu.Unlock()
		}
	}
	return jobs
}

// syncJob lists the syncs that one log needs in a round.
type syncJob struct {
	log      *Log
	target   int64      // the log's end
	active   vfs.File   // to sync, nil if clean
	finished []vfs.File // to sync and close: segments that were rolled
	dir      bool       // a file was created, so sync the directory
	// round is the first journal round that can have entries above target.
	round uint64
	at    time.Time
}

// syncFiles syncs the jobs' files in parallel, which lets the disk reorder the writes.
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

// runAll runs the calls with bounded parallelism and returns the first error.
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
