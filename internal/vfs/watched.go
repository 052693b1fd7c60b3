package vfs

import (
	"sync/atomic"
	"time"
)

// Watched is a file system that knows how long its writes and syncs have been running,
// which reveals a disk that neither fails nor answers. SyncAll is not watched, since it
// also waits for the data of other processes.
type Watched struct {
	FS
	origin time.Time
	// running holds the start of each running call in nanoseconds since origin, plus one; 0
	// is a free slot. A call that finds none goes unwatched: all the others are older.
	running [64]atomic.Int64
}

// Watch wraps a file system.
func Watch(fs FS) *Watched { return &Watched{FS: fs, origin: time.Now()} }

// Longest returns the age of the oldest running call, or 0. It never blocks.
func (w *Watched) Longest() time.Duration {
	now := w.now()
	oldest := now
	for i := range w.running {
		if began := w.running[i].Load(); began != 0 {
			oldest = min(oldest, began)
		}
	}
	return time.Duration(now - oldest)
}

func (w *Watched) now() int64 { return int64(time.Since(w.origin)) + 1 }

func (w *Watched) begin() (slot int) {
	now := w.now()
	for i := range w.running {
		if w.running[i].Load() == 0 && w.running[i].CompareAndSwap(0, now) {
			return i
		}
	}
	return -1
}

func (w *Watched) end(slot int) {
	if slot >= 0 {
		w.running[slot].Store(0)
	}
}

// Create implements FS.
func (w *Watched) Create(name string) (File, error) { return w.open(w.FS.Create, name) }

// OpenAppend implements FS.
func (w *Watched) OpenAppend(name string) (File, error) { return w.open(w.FS.OpenAppend, name) }

// OpenWrite implements FS.
func (w *Watched) OpenWrite(name string) (File, error) { return w.open(w.FS.OpenWrite, name) }

func (w *Watched) open(open func(string) (File, error), name string) (File, error) {
	defer w.end(w.begin())
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return &watchedFile{f, w}, nil
}

// Rename implements FS.
func (w *Watched) Rename(oldname, newname string) error {
	defer w.end(w.begin())
	return w.FS.Rename(oldname, newname)
}

// SyncDir implements FS.
func (w *Watched) SyncDir(dir string) error {
	defer w.end(w.begin())
	return w.FS.SyncDir(dir)
}

// SyncAll implements AllSyncer.
func (w *Watched) SyncAll(dir string) error { return SyncAll(w.FS, dir) }

// Total implements Sized.
func (w *Watched) Total(dir string) (uint64, error) { return Total(w.FS, dir) }

// CacheID implements Cached.
func (w *Watched) CacheID(dir string) string { return CacheID(w.FS, dir) }

type watchedFile struct {
	File
	fs *Watched
}

func (f *watchedFile) Write(b []byte) (int, error) {
	defer f.fs.end(f.fs.begin())
	return f.File.Write(b)
}

func (f *watchedFile) WriteAt(b []byte, at int64) (int, error) {
	defer f.fs.end(f.fs.begin())
	return f.File.WriteAt(b, at)
}

func (f *watchedFile) SyncData() error {
	defer f.fs.end(f.fs.begin())
	return f.File.SyncData()
}
