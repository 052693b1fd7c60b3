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

// retryFS retries opens while the process is out of file descriptors, which blocks metadata
// changes. Pebble would panic if it could not create its next write-ahead log, although the
// disk is healthy. While the database is opening, errors fail the start instead.
type retryFS struct {
	pebblefs.FS
	logger *slog.Logger
	opened atomic.Bool
}

const (
	// retryInterval is the pause between attempts to open a file.
	retryInterval = 10 * time.Millisecond
	// retryLogInterval is how often a continuing shortage is logged.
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
			p.logger.Error("metadata changes are blocked because the process is out of file descriptors: raise its limit (ulimit -n, LimitNOFILE)", "error", err)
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

// ReuseForWrite creates a new file if the old one cannot be opened. The call cannot
// simply be retried, because the rename may already have happened.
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
