package raftlog

import (
	"fmt"
	"log/slog"
	"sync/atomic"
)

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
