package storage

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/vfs"
)

// writers limits the segments open for appending across all partitions, so that twenty
// thousand partitions need no more descriptors than a thousand. At the limit, an appender
// first closes the least recently written files. It syncs them first, because the kernel
// might never report a write error after the close. Files in use stay open, so the limit
// can be exceeded briefly.
//
// If the process runs out of descriptors below the limit, the limit is lowered
// permanently, with headroom for the commit loop's directory syncs.
type writers struct {
	d        *Disk
	evicting ioLock // held by evict

	mu    sync.Mutex
	limit int               // guarded by mu
	short bool              // guarded by mu: the process has run out of descriptors
	open  map[*Log]struct{} // guarded by mu
}

func newWriters(d *Disk) *writers {
	return &writers{d: d, limit: d.o.MaxOpenWriters, evicting: newIOLock(), open: map[*Log]struct{}{}}
}

// file opens the last segment of a log. Requires its writing lock.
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

// openTries limits the attempts of openWithinLimit, since logs that roll at the same time
// can wait for each other.
const openTries = 30

// openWithinLimit evicts as needed and opens a file. After a descriptor shortage it may
// wait for the commit loop to close files: taking the last descriptor would leave none
// for a directory sync and block the loop forever.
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

// closeOne calls closeFile for one log after another, and reports whether a file got closed.
func (w *writers) closeOne(closeFile func(*appender)) bool {
	before := w.count()
	for _, l := range w.logs() {
		closeFile(&l.appender)
		if w.count() < before {
			return true
		}
	}
	return false
}

// shrink lowers the limit below the open count and reports whether it closed any file.
func (w *writers) shrink() bool {
	w.mu.Lock()
	before := len(w.open)
	w.limit, w.short = max(min(w.limit, before-before/4), 1), true
	w.mu.Unlock()
	return w.evict() == nil && w.count() < before // an error has already failed the disk
}

// closed notes that the log's file is closed.
func (w *writers) closed(l *Log) {
	w.mu.Lock()
	delete(w.open, l)
	w.mu.Unlock()
}

// logs returns the logs with an open file. All others are fully synced, or soon will be.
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

// full reports whether the limit is reached, and how many files to close together so that
// their syncs run in parallel.
func (w *writers) full() (full bool, closing int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.open) >= w.limit, max(len(w.open)-w.limit+1, w.limit/8)
}

// evict closes files until another can be opened or all remaining ones are in use.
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

// oldest returns the logs with open files, least recently written first.
func (w *writers) oldest() []*Log {
	logs := w.logs()
	appended := make(map[*Log]int64, len(logs))
	for _, l := range logs {
		appended[l] = l.appender.lastAppendMs()
	}
	slices.SortFunc(logs, func(a, b *Log) int { return cmp.Compare(appended[a], appended[b]) })
	return logs
}

// lastAppendMs returns the time of the last append to the active segment.
func (a *appender) lastAppendMs() int64 {
	a.log.mu.Lock()
	defer a.log.mu.Unlock()
	return a.log.lastSegment().LastMs
}

// syncAndClose syncs and closes the active file unless it is in use.
func (a *appender) syncAndClose() error { return a.closeFile(a.log.commit.syncNow) }

// closeIdle closes the active file if it is synced and not in use.
func (a *appender) closeIdle() { _ = a.closeFile(nil) } // only a sync can fail

// closeDirty is syncAndClose without the directory sync, which would need a descriptor.
func (a *appender) closeDirty() { _ = a.closeFile(a.log.commit.syncActive) } // an error has failed the disk

// closeFile closes the active file unless it is in use. A dirty one needs a sync function.
func (a *appender) closeFile(sync func() error) error {
	if !a.log.writing.tryLock() {
		return nil
	}
	defer a.log.writing.unlock()
	if !a.log.syncing.tryLock() {
		return nil
	}
	defer a.log.disk.commit.add(a.log) // the commit loop may have skipped the log
	defer a.log.syncing.unlock()
	a.log.mu.Lock()
	open, dirty := a.log.commit.active != nil, a.log.commit.activeDirty
	a.log.mu.Unlock()
	if !open || dirty && sync == nil {
		return nil
	}
	if dirty {
		if err := sync(); err != nil {
			return err
		}
	}
	a.log.commit.closeActive()
	a.buf, a.planned = nil, nil
	return nil
}
