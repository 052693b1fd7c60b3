package statestore

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/vfs"
)

// reopenPause is the time between two attempts to open a file.
const reopenPause = 10 * time.Millisecond

// retryFS waits while the process is out of file descriptors. That passes and says nothing about the disk, but Pebble
// would end all writing. It waits only between the store's Open and Close.
type retryFS struct {
	vfs.FS
	logger *slog.Logger
	waits  atomic.Bool
}

func retry[T any](r *retryFS, open func(string) (T, error), name string) (T, error) {
	for warned := time.Now(); ; time.Sleep(reopenPause) {
		result, err := open(name)
		if !vfs.OutOfFiles(err) || !r.waits.Load() {
			return result, err
		}
		if time.Since(warned) >= warnEvery {
			warned = time.Now()
			r.logger.Warn("state: waiting because the process is out of file descriptors; raise its limit (ulimit -n, LimitNOFILE)", "error", err)
		}
	}
}

func (r *retryFS) Create(name string) (vfs.File, error)     { return retry(r, r.FS.Create, name) }
func (r *retryFS) Open(name string) (vfs.File, error)       { return retry(r, r.FS.Open, name) }
func (r *retryFS) OpenAppend(name string) (vfs.File, error) { return retry(r, r.FS.OpenAppend, name) }
func (r *retryFS) OpenWrite(name string) (vfs.File, error)  { return retry(r, r.FS.OpenWrite, name) }
func (r *retryFS) List(dir string) ([]string, error)        { return retry(r, r.FS.List, dir) }
func (r *retryFS) SyncDir(dir string) error                 { return r.repeat(r.FS.SyncDir, dir) }
func (r *retryFS) RemoveAll(name string) error              { return r.repeat(r.FS.RemoveAll, name) }

func (r *retryFS) repeat(do func(string) error, name string) error {
	_, err := retry(r, func(name string) (struct{}, error) { return struct{}{}, do(name) }, name)
	return err
}
