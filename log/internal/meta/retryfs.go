package meta

import (
	"errors"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"time"

	pebblefs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/millrace/millrace/internal/vfs"
)

// retryFS is Pebble's file system in a process that can run out of open files. Pebble
// panics if it cannot begin its next write-ahead log, and the disk is well: so the call
// waits until there is a file to open, and changes of the metadata wait with it. While the
// database opens nothing waits: the start fails and says why.
type retryFS struct {
	pebblefs.FS
	logger *slog.Logger
	opened atomic.Bool
}

const (
	// retryInterval is between attempts to open a file.
	retryInterval = 10 * time.Millisecond
	// retryLogInterval is when the operator learns that one is missing, and again.
	retryLogInterval = 10 * time.Second
)

func (p *retryFS) retry(open func() (pebblefs.File, error)) (pebblefs.File, error) {
	logged := time.Now()
	for {
		f, err := open()
		if !vfs.OutOfFiles(err) || !p.opened.Load() {
			return f, err
		}
		if time.Since(logged) >= retryLogInterval {
			logged = time.Now()
			p.logger.Error("changes of the metadata wait because the process can open no further file: raise its limit (ulimit -n, LimitNOFILE)", "error", err)
		}
		time.Sleep(retryInterval)
	}
}

func (p *retryFS) Create(name string, c pebblefs.DiskWriteCategory) (pebblefs.File, error) {
	return p.retry(func() (pebblefs.File, error) { return p.FS.Create(name, c) })
}

func (p *retryFS) Open(name string, opts ...pebblefs.OpenOption) (pebblefs.File, error) {
	return p.retry(func() (pebblefs.File, error) { return p.FS.Open(name, opts...) })
}

func (p *retryFS) OpenReadWrite(name string, c pebblefs.DiskWriteCategory, opts ...pebblefs.OpenOption) (pebblefs.File, error) {
	return p.retry(func() (pebblefs.File, error) { return p.FS.OpenReadWrite(name, c, opts...) })
}

func (p *retryFS) OpenDir(name string) (pebblefs.File, error) {
	return p.retry(func() (pebblefs.File, error) { return p.FS.OpenDir(name) })
}

// ReuseForWrite begins a new file if the old one cannot be opened: it may have its new
// name by then, so that the call cannot be repeated.
func (p *retryFS) ReuseForWrite(oldname, newname string, c pebblefs.DiskWriteCategory) (pebblefs.File, error) {
	f, err := p.FS.ReuseForWrite(oldname, newname, c)
	if !vfs.OutOfFiles(err) || !p.opened.Load() {
		return f, err
	}
	if err := p.FS.Remove(oldname); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return p.Create(newname, c)
}

// Unwrap is part of Pebble's FS.
func (p *retryFS) Unwrap() pebblefs.FS { return p.FS }
