package raftlog

import (
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
)

// openPebble opens a database and turns disk failures into errors. Pebble itself panics
// if the disk fails during creation, and retries in a tight loop forever if it cannot
// flush its write-ahead log.
//
// pebble.Open cannot be canceled. After a failed flush its goroutine stays blocked and
// holds the database lock, so only a new process can open the directory.
func openPebble(dir string, o *pebble.Options) (*pebble.DB, error) {
	type opened struct {
		db  *pebble.DB
		err error
	}
	done, opening := make(chan opened, 2), new(atomic.Bool) // one result each from the flush and from Open
	opening.Store(true)
	o.EventListener = &pebble.EventListener{FlushEnd: func(info pebble.FlushInfo) {
		var errno syscall.Errno // other errors mean that there was nothing to flush
		if errors.As(info.Err, &errno) && opening.Load() {
			done <- opened{err: fmt.Errorf("%w: free space or repair the disk, and restart", info.Err)}
			runtime.Goexit() // end the flush goroutine before it retries
		}
	}}
	go func() {
		defer func() {
			if p := recover(); p != nil {
				done <- opened{err: fmt.Errorf("the disk failed: %v", p)}
			}
		}()
		db, err := pebble.Open(dir, o)
		opening.Store(false)
		done <- opened{db, err}
	}()
	result := <-done
	return result.db, result.err
}

// pebbleOptions returns the options for every open, and a function that releases their cache.
func pebbleOptions(fsys pebblevfs.FS, logger *pebbleLogger) (o *pebble.Options, release func()) {
	cache := pebble.NewCache(1 << 20)
	return &pebble.Options{
		FS: fsys, Cache: cache, MemTableSize: 4 << 20, Logger: logger,
		FormatMajorVersion: pebble.FormatVirtualSSTables, MaxOpenFiles: 64,
	}, cache.Unref
}

// pebbleLogger forwards Pebble's log to slog and records fatal errors. When a sync of
// the write-ahead log fails, Commit calls Fatalf and returns nil.
type pebbleLogger struct {
	logger *slog.Logger
	fatal  atomic.Pointer[error]
}

func (p *pebbleLogger) Infof(format string, args ...any) {
	p.logger.Debug("metadata log: " + fmt.Sprintf(format, args...))
}

func (p *pebbleLogger) Errorf(format string, args ...any) {
	p.logger.Warn("metadata log: " + fmt.Sprintf(format, args...))
}

func (p *pebbleLogger) Fatalf(format string, args ...any) {
	failure := &fatalError{message: fmt.Sprintf(format, args...)}
	for _, a := range args {
		if cause, ok := a.(error); ok {
			failure.cause = cause // keep it for errors.Is
		}
	}
	err := error(failure)
	p.fatal.CompareAndSwap(nil, &err)
}

func (p *pebbleLogger) err() error {
	if e := p.fatal.Load(); e != nil {
		return *e
	}
	return nil
}

// fatalError is a fatal message from Pebble and its cause.
type fatalError struct {
	message string
	cause   error
}

func (e *fatalError) Error() string { return e.message }
func (e *fatalError) Unwrap() error { return e.cause }
