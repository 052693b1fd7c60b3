package storage

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"
)

// cleaner compacts the logs of a disk: of the records with the same key it leaves
// the last.
//
// The simple way keeps an index of all keys. A log instead is read again now and
// then, dirtiest first, one at a time, by one goroutine with one map of bounded
// size, at a bounded rate. What has to hold, whatever is removed (the numbers are
// those of ARCHITECTURE.md where they are there):
//
//  1. Only finished segments wholly below the high watermark, the last stable offset
//     and what is synced are touched. So nothing that may still be truncated, and no
//     open transaction.
//  2. Offsets never change. A reader that starts anywhere sees for each key a value
//     at least as new as it would have, and the last one.
//  3. Whoever begins to read at the log's start and takes less than
//     Config.DeleteRetention to come to the end sees every tombstone that deletes
//     something it has seen.
//  4. What a producer's next batch is checked against survives, also if the caches
//     are lost.
//  5. A crash at any moment leaves all old segments of a group, or the new one.
//
// A log whose records cannot be read is left as it is and reported. It is tried again
// after a pause that doubles each time: it grows without an end meanwhile, and perhaps
// retention or a person has removed what was in the way.
type cleaner struct {
	d    *Disk
	stop context.CancelFunc
	done chan struct{}

	limit  throttle
	failed map[TopicPartition]failedCleaning // whose last compaction failed
}

// failedCleaning is why a log is left alone for a while.
type failedCleaning struct {
	until time.Time
	pause time.Duration
}

// The pauses after the first failure and after many.
const (
	firstCleanPause = time.Minute
	maxCleanPause   = time.Hour
)

func startCleaner(d *Disk) *cleaner {
	ctx, stop := context.WithCancel(context.Background())
	c := &cleaner{d: d, stop: stop, done: make(chan struct{}), failed: map[TopicPartition]failedCleaning{}}
	c.limit.bytesPerSecond = d.o.CleanerBytesPerSecond
	go c.loop(ctx)
	return c
}

// close ends the cleaner at once, in the middle of a pass if need be.
func (c *cleaner) close() {
	c.stop()
	<-c.done
}

func (c *cleaner) loop(ctx context.Context) {
	defer close(c.done)
	t := time.NewTicker(c.d.o.CleanerInterval)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-t.C:
			c.runOnce(ctx, now)
		}
	}
}

// runOnce compacts what needs it, each log once, the dirtiest first.
func (c *cleaner) runOnce(ctx context.Context, now time.Time) {
	for _, l := range c.dirtyLogs(now) {
		if ctx.Err() != nil || c.d.Err() != nil {
			return
		}
		c.clean(ctx, l.log, now, l.highWatermark)
	}
}

// dirtyLog is a log that needs compaction.
type dirtyLog struct {
	log           *Log
	highWatermark int64
	cleanRange
}

// dirtyLogs are the logs that need compaction, those that need it most in front.
func (c *cleaner) dirtyLogs(now time.Time) []dirtyLog {
	var list []dirtyLog
	open := c.d.openLogs()
	c.pruneFailures(open)
	for _, l := range open {
		cfg := l.cfg.Load()
		if !cfg.Compact || now.Before(c.failed[l.id].until) {
			continue
		}
		l.mu.Lock()
		high := l.compactor.highWatermark
		l.mu.Unlock()
		r, err := l.compactor.cleanable(now, high)
		if err != nil || !r.due(cfg) {
			continue // a log that is closed or damaged has said so
		}
		list = append(list, dirtyLog{l, high, r})
	}
	slices.SortFunc(list, func(a, b dirtyLog) int {
		if a.overdue != b.overdue {
			if a.overdue {
				return -1
			}
			return 1
		}
		return cmp.Or(cmp.Compare(b.ratio(), a.ratio()), compareLogs(a.log.id, b.log.id))
	})
	return list
}

// pruneFailures drops failures of logs that are not there any more.
func (c *cleaner) pruneFailures(open []*Log) {
	if len(c.failed) == 0 {
		return
	}
	isOpen := make(map[TopicPartition]bool, len(open))
	for _, l := range open {
		isOpen[l.id] = true
	}
	maps.DeleteFunc(c.failed, func(id TopicPartition, _ failedCleaning) bool { return !isOpen[id] })
	c.d.counters.cleanFailing.Store(int64(len(c.failed)))
}

func (c *cleaner) clean(ctx context.Context, l *Log, now time.Time, highWatermark int64) {
	var stats CleanStats
	began := time.Now()
	err := l.wrapError("compact", l.compactor.clean(ctx, now, highWatermark, &c.limit, &stats))
	switch {
	case err == nil:
		delete(c.failed, l.id)
		c.d.counters.cleaned(&stats, time.Since(began))
		c.d.o.Logger.Info("compacted", "log", l.id.String(), "took", time.Since(began), "removed", stats.Removed,
			"read", stats.ReadBytes, "written", stats.WrittenBytes, "before", stats.BeforeBytes, "after", stats.AfterBytes)
		if stats.Keyless > 0 {
			c.d.o.Logger.Warn("a compacted topic held records without a key; they were removed", "log", l.id.String(), "records", stats.Keyless)
		}
	case errors.Is(err, ErrClosed), errors.Is(err, context.Canceled), errors.Is(err, ErrCorrupt), errors.Is(err, ErrFailed):
		// Said already, or nothing to say.
	case errors.Is(err, ErrFull), errors.Is(err, ErrShortage):
		c.d.o.Logger.Warn("no room to compact, will try again", "log", l.id.String(), "error", err)
	default:
		pause := min(max(2*c.failed[l.id].pause, firstCleanPause), maxCleanPause)
		c.failed[l.id] = failedCleaning{now.Add(pause), pause}
		c.d.o.Logger.Error("cannot compact a partition; it grows until that succeeds", "log", l.id.String(), "next_try_in", pause, "error", err)
	}
	c.d.counters.cleanFailing.Store(int64(len(c.failed)))
}

// throttle keeps work in the background at a rate: who has done more than its
// share waits until the time for it has passed. What was not used is not saved up
// beyond a tenth of a second.
type throttle struct {
	bytesPerSecond int64
	free           time.Time // when everything spent so far is paid for
}

// spend counts bytes that were read or written, and waits. It is ctx's error if that
// ends first.
func (t *throttle) spend(ctx context.Context, bytes int) error {
	if t.bytesPerSecond <= 0 {
		return ctx.Err()
	}
	now := time.Now()
	if t.free.Before(now.Add(-throttleSlice)) {
		t.free = now.Add(-throttleSlice)
	}
	t.free = t.free.Add(time.Duration(float64(bytes) / float64(t.bytesPerSecond) * float64(time.Second)))
	wait := t.free.Sub(now)
	if wait <= 0 {
		return ctx.Err()
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

const throttleSlice = 100 * time.Millisecond
