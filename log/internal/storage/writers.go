package storage

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/vfs"
)

// writers bounds the segments that are open for appending, over all partitions: twenty
// thousand partitions that are written to in turn need no more files than a thousand.
// Who opens one above the bound first closes those that were written to longest ago. A
// file is synced before it is closed: an error that the kernel has not reported by then
// might never be. Files that somebody is using stay open, so there can be some more for a
// moment.
//
// Where the process has no file left although the bound is not reached, others in it have
// them. Then the bound is lowered for good, and a little further than needed: a round of
// the commit loop needs some to sync directories.
type writers struct {
	d        *Disk
	evicting ioLock // held by who makes room

	mu    sync.Mutex
	limit int               // guarded by mu
	short bool              // guarded by mu; the process had no file left
	open  map[*Log]struct{} // guarded by mu
}

func newWriters(d *Disk) *writers {
	return &writers{d: d, limit: d.o.MaxOpenWriters, evicting: newIOLock(), open: map[*Log]struct{}{}}
}

// file opens the last segment of a log. Needs its writing lock.
func (w *writers) file(l *Log, open func() (vfs.File, error)) (vfs.File, error) {
	f, err := w.openWithinLimit(open)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	w.open[l] = struct{}{}
	w.mu.Unlock()
	return f, nil
}

// openTries bounds how often openWithinLimit tries. Logs that begin segments at the same time
// can wait for each other.
const openTries = 30

// openWithinLimit opens a file once there is room for it. Where the process has run out of
// files before, that can mean to wait until the commit loop is done with some: whoever
// takes the last one leaves none to sync a directory with, and the loop waits for ever.
func (w *writers) openWithinLimit(open func() (vfs.File, error)) (vfs.File, error) {
	for try := 0; ; try++ {
		if err := w.evict(); err != nil {
			return nil, err
		}
		if try == openTries || !w.exhausted() {
			f, err := open()
			if try == openTries || !vfs.OutOfFiles(err) {
				return f, err
			}
		}
		time.Sleep(reclaimPause)
	}
}

func (w *writers) exhausted() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.short && len(w.open) >= w.limit
}

// closeSynced closes a file that needs no sync for it, and reports whether there was one.
func (w *writers) closeSynced() bool {
	before := w.count()
	for _, l := range w.logs() {
		if l.appender.closeIdle(); w.count() < before {
			return true
		}
	}
	return false
}

// shrink lowers the bound below what is open, closes files, and reports whether it did.
func (w *writers) shrink() bool {
	w.mu.Lock()
	before := len(w.open)
	w.limit, w.short = max(min(w.limit, before-before/4), 1), true
	w.mu.Unlock()
	return w.evict() == nil && w.count() < before // what failed has failed the disk
}

// closed is told that the log's file is closed.
func (w *writers) closed(l *Log) {
	w.mu.Lock()
	delete(w.open, l)
	w.mu.Unlock()
}

// logs are those with an open file: nothing is appended to the others, and what was is
// synced.
func (w *writers) logs() []*Log {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.open))
}

func (w *writers) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.open)
}

// full reports whether one more file would be above the bound, and how many to close at
// once: several, so that their syncs run side by side.
func (w *writers) full() (full bool, closing int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.open) >= w.limit, max(len(w.open)-w.limit+1, w.limit/8)
}

// evict closes files until one more can be open, or somebody is at all that are left.
func (w *writers) evict() error {
	if full, _ := w.full(); !full {
		return nil
	}
	w.evicting.lock()
	defer w.evicting.unlock()
	oldest := w.oldest()
	for full, closing := w.full(); full && len(oldest) > 0; full, closing = w.full() {
		var rest []func() error
		for _, l := range oldest[:min(closing, len(oldest))] {
			rest = append(rest, l.appender.syncAndClose)
		}
		oldest = oldest[len(rest):]
		if err := runAll(rest, w.d.o.SyncParallel); err != nil {
			return err
		}
	}
	return nil
}

// oldest are the logs with open files, those first that were written to longest ago.
func (w *writers) oldest() []*Log {
	logs := w.logs()
	appended := make(map[*Log]int64, len(logs))
	for _, l := range logs {
		appended[l] = l.appender.lastAppendMs()
	}
	slices.SortFunc(logs, func(a, b *Log) int { return cmp.Compare(appended[a], appended[b]) })
	return logs
}

// lastAppendMs is the clock at the last append to the last segment.
func (a *appender) lastAppendMs() int64 {
	a.log.mu.Lock()
	defer a.log.mu.Unlock()
	return a.log.lastSegment().LastMs
}

// syncAndClose syncs and closes the file that the log appends to, unless somebody is at it.
func (a *appender) syncAndClose() error { return a.closeFile(true) }

// closeIdle closes that file if it is synced.
func (a *appender) closeIdle() { _ = a.closeFile(false) } // only a sync can fail

func (a *appender) closeFile(dirtyToo bool) error {
	if !a.log.writing.tryLock() {
		return nil
	}
	defer a.log.writing.unlock()
	if !a.log.syncing.tryLock() {
		return nil
	}
	defer a.log.disk.commit.add(a.log) // it may have passed over the log meanwhile
	defer a.log.syncing.unlock()
	a.log.mu.Lock()
	open, dirty := a.log.commit.active != nil, a.log.commit.activeDirty
	a.log.mu.Unlock()
	if !open || dirty && !dirtyToo {
		return nil
	}
	if dirty {
		if err := a.log.commit.syncNow(); err != nil {
			return err
		}
	}
	a.log.commit.closeActive()
	a.buf, a.planned = nil, nil
	return nil
}

// reclaimingFS is the disk's file system for a process that can run out of open files. What is
// open for reading alone is closed then, or segments that are written to, and the call is
// made once more.
//
// A directory is synced after names in it have changed, and that cannot be refused any
// more. So SyncDir waits until the process has a file to spare; nothing that depends on
// it is acknowledged before.
type reclaimingFS struct {
	vfs.FS
	handles atomic.Pointer[handleCache] // nil until the disk has one
	writers atomic.Pointer[writers]     // likewise
	failed  func() error
}

const (
	// reclaimPause is between attempts to open a directory that has to be synced.
	reclaimPause = 10 * time.Millisecond
	// reclaimTries bounds those to open a file: others may take what was spared.
	reclaimTries = 5
)

// withReclaim makes a call of the file system, and repeats it if it only lacked a file that
// could be spared.
func withReclaim[T any](s *reclaimingFS, call func() (T, error)) (T, error) {
	result, err := call()
	for range reclaimTries {
		if !vfs.OutOfFiles(err) || !s.closeReaders() && !s.closeWriters() {
			break
		}
		result, err = call()
	}
	return result, err
}

// closeReaders closes what nobody is reading, and reports whether there was something.
func (s *reclaimingFS) closeReaders() bool {
	c := s.handles.Load()
	return c != nil && c.closeIdle() > 0
}

// closeWriters closes some of the segments that are written to.
func (s *reclaimingFS) closeWriters() bool {
	w := s.writers.Load()
	return w != nil && w.shrink()
}

func (s *reclaimingFS) Create(name string) (vfs.File, error) {
	return withReclaim(s, func() (vfs.File, error) { return s.FS.Create(name) })
}

func (s *reclaimingFS) Open(name string) (vfs.File, error) {
	return withReclaim(s, func() (vfs.File, error) { return s.FS.Open(name) })
}

func (s *reclaimingFS) OpenAppend(name string) (vfs.File, error) {
	return withReclaim(s, func() (vfs.File, error) { return s.FS.OpenAppend(name) })
}

func (s *reclaimingFS) OpenWrite(name string) (vfs.File, error) {
	return withReclaim(s, func() (vfs.File, error) { return s.FS.OpenWrite(name) })
}

func (s *reclaimingFS) List(dir string) ([]string, error) {
	return withReclaim(s, func() ([]string, error) { return s.FS.List(dir) })
}

func (s *reclaimingFS) SyncDir(dir string) error {
	for {
		err := s.FS.SyncDir(dir)
		switch {
		case !vfs.OutOfFiles(err):
			if classifyFault(err) == shortage { // no excuse for a sync
				return fmt.Errorf("sync directory %s: %v", dir, err)
			}
			return err
		case s.failed() != nil:
			return errors.Join(s.failed(), err)
		}
		// Of the segments that are written to only synced ones: to close another can take a
		// SyncDir.
		if w := s.writers.Load(); !s.closeReaders() && (w == nil || !w.closeSynced()) {
			time.Sleep(reclaimPause)
		}
	}
}

// Total implements vfs.Sized.
func (s *reclaimingFS) Total(dir string) (uint64, error) { return vfs.Total(s.FS, dir) }

// SyncAll implements vfs.AllSyncer.
func (s *reclaimingFS) SyncAll(dir string) error { return vfs.SyncAll(s.FS, dir) }

var (
	_ vfs.Sized     = (*reclaimingFS)(nil)
	_ vfs.AllSyncer = (*reclaimingFS)(nil)
)
