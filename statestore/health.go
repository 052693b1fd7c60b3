package statestore

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// retryPause delays Pebble's retries, which otherwise run in a tight loop.
	retryPause = 200 * time.Millisecond
	// warnEvery limits how often a persistent failure is logged.
	warnEvery = 10 * time.Second
)

// health collects the errors that Pebble reports only to its logger and event listener: failed
// flushes, which it retries (background), and errors that end all writing (Fatalf).
type health struct {
	logger *slog.Logger
	fatal  func(error)

	mu sync.Mutex
	// err is guarded by mu: the first fatal error.
	err error
	// next is guarded by mu; nil if nobody waits.
	next *failure
	// lastFailure and lastWarning are guarded by mu.
	lastFailure, lastWarning time.Time
}

func newHealth(logger *slog.Logger, fatal func(error)) *health {
	return &health{logger: logger, fatal: fatal}
}

// failure is the next background or fatal error, for all who wait for the disk.
type failure struct {
	happened chan struct{}
	err      error // set before happened is closed
}

func (h *health) watch() *failure {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.next == nil {
		h.next = &failure{happened: make(chan struct{})}
	}
	return h.next
}

func (h *health) failed() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}

// fail records an error after which memory and disk may disagree.
func (h *health) fail(err error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err == nil {
		h.err = err
	}
	return err
}

func (h *health) notify(err error) {
	if h.next != nil {
		h.next.err = err
		close(h.next.happened)
		h.next = nil
	}
}

func (h *health) background(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastFailure = time.Now()
	if h.lastFailure.Sub(h.lastWarning) > warnEvery && !pebble.IsCorruptionError(err) {
		h.lastWarning = h.lastFailure
		h.logger.Warn("state: a background write failed and is retried until it succeeds", "error", err.Error()) // without Pebble's stack trace
	}
	h.notify(err)
}

// backoffFS delays file creation after a failed write. The delay is here because Pebble
// calls Create without a lock but reports failures under one.
type backoffFS struct {
	pebblevfs.FS
	h *health
}

func (p backoffFS) Create(name string, category pebblevfs.DiskWriteCategory) (pebblevfs.File, error) {
	p.h.mu.Lock()
	since := time.Since(p.h.lastFailure)
	p.h.mu.Unlock()
	if since < retryPause {
		time.Sleep(retryPause - since)
	}
	return p.FS.Create(name, category)
}

// Infof is part of Pebble's logger; its notices are of no use to a user.
func (h *health) Infof(format string, args ...any) {
	h.logger.Debug("state: " + fmt.Sprintf(format, args...))
}

// Errorf is part of Pebble's logger.
func (h *health) Errorf(format string, args ...any) {
	h.logger.Error("state: " + fmt.Sprintf(format, args...))
}

// Fatalf is part of Pebble's logger. Afterwards Pebble either returns an error or
// continues without having written, so the store rejects all further writes.
func (h *health) Fatalf(format string, args ...any) {
	err := fmt.Errorf("state: "+format, args...)
	h.mu.Lock()
	first := h.err == nil
	if first {
		h.err = err
	}
	h.notify(err)
	h.mu.Unlock()
	if first { // Pebble retries without pause
		h.logger.Error(err.Error())
	}
	if first && h.fatal != nil {
		h.fatal(err)
	}
}
