package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

// Retention bounds a log, as RetentionBytes and RetentionAge of Config do.
type Retention struct {
	Bytes int64
	Age   time.Duration
}

// Expires reports whether the oldest part of a log is beyond the limits, given the time of its newest
// record and the size of the log without it.
func (r Retention) Expires(now time.Time, newestMs, restBytes int64) bool {
	return r.Bytes != 0 && restBytes >= r.Bytes || r.Age > 0 && now.UnixMilli()-newestMs > r.Age.Milliseconds()
}

// DeleteRecords durably raises the log start offset to before and removes the segments
// entirely below it. An offset above the log end returns ErrOffsetOutOfRange. The caller
// must not pass one above the high watermark.
func (l *Log) DeleteRecords(before int64) (logStart int64, err error) {
	l.maintaining.lock()
	err = l.raiseStart(before)
	l.maintaining.unlock()
	return l.LogStart(), l.wrapError("delete records of", err)
}

// raiseStart persists the new start, then removes segments; after a crash, recovery
// finishes the removal. Requires maintaining.
func (l *Log) raiseStart(start int64) error {
	l.mu.Lock()
	err := l.usable()
	was, end := l.start, l.end
	below := len(l.segments) > 1 && l.segments[1].Base <= l.start
	l.mu.Unlock()
	switch {
	case err != nil:
		return err
	case start > end || start < 0:
		return fmt.Errorf("%w: offset %d, the log ends at %d", ErrOffsetOutOfRange, start, end)
	case start <= was && !below:
		return nil
	}
	// Save the producer snapshots before deleting the batches that could rebuild them. On a
	// full disk, delete anyway.
	if err := l.checkpointer.writeSegmentCaches(); isFull(err) {
		l.disk.o.Logger.Warn("deleting records without saving producers", "log", l.id.String(), "error", err)
	} else if err != nil {
		return err
	}
	if start <= was { // only the segment that was active at the time remains
		return l.dropBelowStart()
	}
	if err := l.commit.syncUpTo(start); err != nil {
		return err
	}
	if err := l.epochs.flush(); err != nil {
		return err
	}
	if err := l.dir.writeStart(start); err != nil {
		return err
	}
	l.mu.Lock()
	l.start = start
	l.epochs.history = l.epochs.history.cutStart(start) // the file follows when it is next written
	l.mu.Unlock()
	return l.dropBelowStart()
}

// dropBelowStart removes the segments entirely below the log start. Their successors'
// snapshots must be written. Requires maintaining.
func (l *Log) dropBelowStart() error {
	l.mu.Lock()
	n := 0
	for n < len(l.segments)-1 && l.segments[n+1].Base <= l.start {
		n++
	}
	gone := l.segments[:n]
	l.segments = slices.Clone(l.segments[n:])
	if n > 0 {
		l.reader.removals++
	}
	l.mu.Unlock()
	for _, s := range gone {
		l.disk.handles.drop(s)
		if err := l.dir.removeSegment(s.path); err != nil {
			return err
		}
	}
	return nil
}

// Retain enforces retention; call it periodically. It rolls an old active segment,
// expires producers, and removes segments beyond the size or age limit, except those that
// end above upTo, the high watermark.
func (l *Log) Retain(now time.Time, upTo int64) error {
	cfg := l.cfg.Load()
	return l.Evict(now, upTo, Retention{cfg.RetentionBytes, cfg.RetentionAge})
}

// Evict is Retain with other limits than the configured ones, for a log whose records below upTo
// are also kept elsewhere.
func (l *Log) Evict(now time.Time, upTo int64, limits Retention) error {
	l.maintaining.lock()
	err := l.retain(now, upTo, limits)
	l.maintaining.unlock()
	return l.wrapError("retain", err)
}

func (l *Log) retain(now time.Time, upTo int64, limits Retention) error {
	l.mu.Lock()
	l.replica.raise(upTo)
	l.mu.Unlock()
	if err := l.appender.rollExpired(now, upTo, limits); err != nil {
		return err
	}
	l.mu.Lock()
	err := l.usable()
	start, total := l.start, int64(0)
	for _, s := range l.segments {
		total += s.Size
	}
	for _, s := range l.segments[:len(l.segments)-1] {
		if s.End > upTo || !limits.Expires(now, s.NewestMs(), total-s.Size) {
			break
		}
		start, total = s.End, total-s.Size
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.raiseStart(start)
}

func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrClosed) }
