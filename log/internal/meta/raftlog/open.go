package raftlog

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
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
