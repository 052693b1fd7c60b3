package storage

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/vfs"
)

// reclaimingFS handles descriptor exhaustion: it closes idle read handles, or else active
// segments, and retries the call.
//
// SyncDir follows a change that can no longer be rejected, so it waits until a descriptor
// is free. Nothing that depends on it is acknowledged meanwhile. The syncs that wait may
// have locked all logs with open files, so one descriptor is kept for them.
type reclaimingFS struct {
	vfs.FS
	handles atomic.Pointer[handleCache] // nil until the disk has one
	writers atomic.Pointer[writers]     // likewise
	failed  func() error

	// opening is shared by the calls that take a descriptor, and held exclusively while the
	// spare one is given up, so that none of them gets it.
	opening   sync.RWMutex
	spareName string   // a file that always exists, or "" to keep no descriptor
	spare     vfs.File // nil if other code in the process has taken its descriptor
}

const (
	// reclaimPause is the delay between attempts to get a descriptor.
	reclaimPause = 10 * time.Millisecond
	// reclaimTries limits the retries of an open; others may take the freed descriptors.
	reclaimTries = 5
)

// withReclaim runs call and retries it while freeing descriptors can help.
func withReclaim[T any](s *reclaimingFS, call func() (T, error)) (T, error) {
	result, err := sharingDescriptors(s, call)
	for range reclaimTries {
		if !vfs.OutOfFiles(err) || !s.closeReaders() && !s.closeWriters() {
			break
		}
		result, err = sharingDescriptors(s, call)
	}
	return result, err
}

func sharingDescriptors[T any](s *reclaimingFS, call func() (T, error)) (T, error) {
	s.opening.RLock()
	defer s.opening.RUnlock()
	return call()
}

// keepSpare holds a descriptor by opening a file, or with the name "" gives it back.
func (s *reclaimingFS) keepSpare(name string) {
	s.opening.Lock()
	defer s.opening.Unlock()
	s.closeSpare()
	s.spareName = name
	s.openSpare()
}

func (s *reclaimingFS) closeSpare() {
	if s.spare != nil {
		_ = s.spare.Close() // read-only
		s.spare = nil
	}
}

func (s *reclaimingFS) openSpare() {
	if s.spareName != "" {
		s.spare, _ = s.FS.Open(s.spareName) // the next shortage tries again
	}
}

// syncDirWithSpare syncs a directory with the spare descriptor.
func (s *reclaimingFS) syncDirWithSpare(dir string) error {
	s.opening.Lock()
	defer s.opening.Unlock()
	s.closeSpare()
	defer s.openSpare()
	return s.FS.SyncDir(dir)
}

// closeReaders closes the idle read handles and reports whether there were any.
func (s *reclaimingFS) closeReaders() bool {
	c := s.handles.Load()
	return c != nil && c.closeIdle() > 0
}

// closeWriters closes some active segments and reports whether it did.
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
		_, err := sharingDescriptors(s, func() (any, error) { return nil, s.FS.SyncDir(dir) })
		if vfs.OutOfFiles(err) && s.failed() == nil {
			if s.closeAny() {
				continue
			}
			err = s.syncDirWithSpare(dir)
		}
		switch {
		case !vfs.OutOfFiles(err):
			if classifyFault(err) == shortage { // a failed sync is never transient
				return fmt.Errorf("sync directory %s: %v", dir, err)
			}
			return err
		case s.failed() != nil:
			return errors.Join(s.failed(), err)
		}
		time.Sleep(reclaimPause)
	}
}

// closeAny closes a file that is not in use and reports whether there was one. Dirty segments
// go too: the commit loop, which would sync them, may be the caller.
func (s *reclaimingFS) closeAny() bool {
	w := s.writers.Load()
	return s.closeReaders() || w != nil && (w.closeOne((*appender).closeIdle) || w.closeOne((*appender).closeDirty))
}

// Total implements vfs.Sized.
func (s *reclaimingFS) Total(dir string) (uint64, error) { return vfs.Total(s.FS, dir) }

// SyncAll implements vfs.AllSyncer.
func (s *reclaimingFS) SyncAll(dir string) error { return vfs.SyncAll(s.FS, dir) }

var (
	_ vfs.Sized     = (*reclaimingFS)(nil)
	_ vfs.AllSyncer = (*reclaimingFS)(nil)
)
