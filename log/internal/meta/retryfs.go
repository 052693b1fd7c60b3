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

// patientFS is Pebble's file system in a process that can run out of open files. Pebble
// panics if it cannot begin its next write-ahead log, and the disk is well: so the call
// waits until there is a file to open, and changes of the metadata wait with it. While the
// database opens nothing waits: the start fails and says why.
type patientFS struct {
	pebblefs.FS
	logger *slog.Logger
	opened atomic.Bool
}

const (
	// filePause is between attempts to open a file.
	filePause = 10 * time.Millisecond
	// filesToldAfter is when the operator learns that one is missing, and again.
	filesToldAfter = 10 * time.Second
)

func (p *patientFS) retry(open func() (pebblefs.File, error)) (pebblefs.File, error) {
	told := time.Now()
	for {
		f, err := open()
		if !vfs.OutOfFiles(err) || !p.opened.Load() {
			return f, err
		}
		if time.Since(told) >= filesToldAfter {
			told = time.Now()
			p.logger.Error("changes of the metadata wait because the process can open no further file: raise its limit (ulimit -n, LimitNOFILE)", "error", err)
		}
		time.Sleep(filePause)
	}
}

func (p *patientFS) Create(name string, c pebblefs.DiskWriteCategory) (pebblefs.File, error) {
	return p.retry(func() (pebblefs.File, error) { return p.FS.Create(name, c) })
}

func (p *patientFS) Open(name string, opts ...pebblefs.OpenOption) (pebblefs.File, error) {
	return p.retry(func() (pebblefs.File, error) { return p.FS.Open(name, opts...) })
}

func (p *patientFS) OpenReadWrite(name string, c pebblefs.DiskWriteCategory, opts ...pebblefs.OpenOption) (pebblefs.File, error) {
	return p.retry(func() (pebblefs.File, error) { return p.FS.OpenReadWrite(name, c, opts...) })
}

func (p *patientFS) OpenDir(name string) (pebblefs.File, error) {
	return p.retry(func() (pebblefs.File, error) { return p.FS.OpenDir(name) })
}

// ReuseForWrite begins a new file if the old one cannot be opened: it may have its new
// name by then, so that the call cannot be repeated.
func (p *patientFS) ReuseForWrite(oldname, newname string, c pebblefs.DiskWriteCategory) (pebblefs.File, error) {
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
func (p *patientFS) Unwrap() pebblefs.FS { return p.FS }
