package raftlog

import (
	"errors"
	"io/fs"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
	"github.com/millrace/millrace/internal/storage/errno"
	"github.com/millrace/millrace/internal/vfs"
)

// retryFS retries opens while the process is out of file descriptors, which blocks metadata
// changes. Pebble would panic if it could not create its next write-ahead log, although the
// disk is healthy. While the database is opening, errors fail the start instead.
//
// In a cluster it also waits for disk space. Pebble cannot continue after a failed write, but a
// blocked one only takes the node out of the quorum until it returns. A sync is never retried.
type retryFS struct {
	pebblevfs.FS
	logger *slog.Logger
	opened atomic.Bool

	waitForSpace, closing atomic.Bool
	full                  atomic.Int32 // the number of calls that are waiting for space
}

const (
	// retryInterval is the pause between attempts to open a file.
	retryInterval = 10 * time.Millisecond
	// spaceInterval is the pause between attempts to write to a full disk.
	spaceInterval = 100 * time.Millisecond
	// retryLogInterval is how often a continuing shortage is logged.
	retryLogInterval = 10 * time.Second
)

func (p *retryFS) retry(open func() (pebblevfs.File, error)) (pebblevfs.File, error) {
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

func (p *retryFS) Create(name string, c pebblevfs.DiskWriteCategory) (pebblevfs.File, error) {
	var f pebblevfs.File
	if err := p.withSpace(func() (err error) {
		f, err = p.retry(func() (pebblevfs.File, error) { return p.FS.Create(name, c) })
		return err
	}); err != nil {
		return nil, err
	}
	return retryFile{f, p}, nil
}

// withSpace repeats write while the disk is full.
func (p *retryFS) withSpace(write func() error) error {
	err := write()
	if IsDiskFull(err) {
		p.full.Add(1)
		defer p.full.Add(-1)
	}
	for ; IsDiskFull(err) && p.waitForSpace.Load() && !p.closing.Load(); err = write() {
		time.Sleep(spaceInterval)
	}
	return err
}

// IsDiskFull reports whether err is a lack of space or quota.
func IsDiskFull(err error) bool { return errno.Is(err, syscall.ENOSPC, syscall.EDQUOT) }

// retryFile is a file whose writes wait for space.
type retryFile struct {
	pebblevfs.File
	fs *retryFS
}

func (f retryFile) Write(b []byte) (written int, err error) {
	err = f.fs.withSpace(func() error {
		n, err := f.File.Write(b[written:])
		written += n
		return err
	})
	return written, err
}

func (p *retryFS) Open(name string, opts ...pebblevfs.OpenOption) (pebblevfs.File, error) {
	return p.retry(func() (pebblevfs.File, error) { return p.FS.Open(name, opts...) })
}

func (p *retryFS) OpenReadWrite(name string, c pebblevfs.DiskWriteCategory, opts ...pebblevfs.OpenOption) (pebblevfs.File, error) {
	return p.retry(func() (pebblevfs.File, error) { return p.FS.OpenReadWrite(name, c, opts...) })
}

func (p *retryFS) OpenDir(name string) (pebblevfs.File, error) {
	return p.retry(func() (pebblevfs.File, error) { return p.FS.OpenDir(name) })
}

// ReuseForWrite creates a new file, which Pebble's contract allows and which can be retried.
func (p *retryFS) ReuseForWrite(oldname, newname string, c pebblevfs.DiskWriteCategory) (pebblevfs.File, error) {
	// Removing syncs the directory, which takes a file descriptor.
	if _, err := p.retry(func() (pebblevfs.File, error) { return nil, p.FS.Remove(oldname) }); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return p.Create(newname, c)
}

// Unwrap is part of Pebble's FS.
func (p *retryFS) Unwrap() pebblevfs.FS { return p.FS }
