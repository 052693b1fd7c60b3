package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"
)

// DeleteRecords raises the log's start to before, durably, and removes the
// segments that are wholly below it. before above the end is ErrOffsetOutOfRange;
// the caller bounds it by the high watermark.
func (l *Log) DeleteRecords(before int64) (logStart int64, err error) {
	l.maintaining.lock()
	err = l.raiseStart(before)
	l.maintaining.unlock()
	return l.LogStart(), l.wrapError("delete records of", err)
}

// raiseStart makes the new start durable before anything is removed: what a crash
// leaves below it is removed by recovery. Needs keeping.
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
	// With the segments go the batches from which producers would be rebuilt, so
	// what is known of these is saved first. On a full disk it cannot be, but there
	// deleting must go on.
	if err := l.checkpointer.writeSegmentCaches(); isFull(err) {
		l.disk.o.Logger.Warn("deleting records without saving producers", "log", l.id.String(), "error", err)
	} else if err != nil {
		return err
	}
	if start <= was { // only what was the last segment then is left to remove
		return l.dropBelowStart()
	}
	if err := l.commit.syncUpTo(start); err != nil {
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

// dropBelowStart removes the segments that are wholly below the start. Their
// successors' snapshots have been written. Needs keeping.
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

// Retain removes whole segments that the configuration no longer wants, none that
// ends above upTo, the caller's high watermark, and begins a new segment where the
// last one is too old. It forgets expired producers. Call it now and then.
func (l *Log) Retain(now time.Time, upTo int64) error {
	l.maintaining.lock()
	err := l.retain(now, upTo)
	l.maintaining.unlock()
	return l.wrapError("retain", err)
}

func (l *Log) retain(now time.Time, upTo int64) error {
	cfg := l.cfg.Load()
	l.mu.Lock()
	l.compactor.highWatermark = max(l.compactor.highWatermark, upTo)
	l.mu.Unlock()
	if err := l.appender.rollExpired(now, upTo, cfg); err != nil {
		return err
	}
	l.mu.Lock()
	err := l.usable()
	start, total := l.start, int64(0)
	for _, s := range l.segments {
		total += s.Size
	}
	for _, s := range l.segments[:len(l.segments)-1] {
		tooMuch := cfg.RetentionBytes != 0 && total-s.Size >= cfg.RetentionBytes
		if s.End > upTo || !tooMuch && !expired(s, now, cfg.RetentionAge) {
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

// expired goes by the records' timestamps, but not beyond the clock at the last
// append: a timestamp in the future must not keep a segment for ever.
func expired(s *logSegment, now time.Time, age time.Duration) bool {
	if age <= 0 || s.Size == 0 {
		return false
	}
	return now.UnixMilli()-s.NewestMs() > age.Milliseconds()
}

func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrClosed) }
