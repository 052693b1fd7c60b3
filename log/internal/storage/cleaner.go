package storage

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/wait"
)

// cleaner compacts a disk's logs, keeping the latest record of each key.
//
// It keeps no permanent key index. One goroutine periodically rereads the logs, dirtiest
// first and one at a time, with bounded memory and at a bounded rate. Invariants:
//
//  1. It touches only rolled segments entirely below the high watermark, the last stable
//     offset and the synced end: nothing that can be truncated, and no open transaction.
//  2. Offsets never change. From any start offset, a reader sees values at least as new
//     as without compaction, including each key's latest.
//  3. A reader that gets from log start to log end within Config.DeleteRetention sees the
//     tombstone of every deleted record that it has seen.
//  4. Producer state can be rebuilt from the remaining batches if the caches are lost.
//  5. A crash at any moment leaves all old segments of a group, or the new one.
//
// A log with unreadable records is reported and left unchanged. It grows without bound
// meanwhile, so the cleaner retries with exponential backoff: retention or an operator
// may have removed the bad records.
type cleaner struct {
	d    *Disk
	stop context.CancelFunc
	done chan struct{}

	limit  throttle
	failed map[TopicPartition]failedCleaning // logs whose last compaction failed
}

// failedCleaning is a log's backoff after a failed compaction.
type failedCleaning struct {
	until    time.Time
	failures int // in a row
}

var cleanBackoff = wait.Backoff{First: time.Minute, Max: time.Hour}

func startCleaner(d *Disk) *cleaner {
	ctx, stop := context.WithCancel(context.Background())
	c := &cleaner{d: d, stop: stop, done: make(chan struct{}), failed: map[TopicPartition]failedCleaning{}}
	c.limit.bytesPerSecond = d.o.CleanerBytesPerSecond
	go c.loop(ctx)
	return c
}

// close stops the cleaner, interrupting any running pass.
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

// runOnce compacts each log that needs it, dirtiest first.
func (c *cleaner) runOnce(ctx context.Context, now time.Time) {
	for _, l := range c.dirtyLogs(now) {
		if ctx.Err() != nil || c.d.Err() != nil || !c.d.replicas.mayCompact(ctx, now) {
			return
		}
		if l.log.cfg.Load().Compact { // it may have changed since dirtyLogs
			c.clean(ctx, l.log, now, l.highWatermark)
		}
	}
}

// dirtyLog is a log that needs compaction.
type dirtyLog struct {
	log           *Log
	highWatermark int64
	cleanRange
}

// dirtyLogs returns the logs that need compaction, most urgent first.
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
		high := l.replica.highWatermark
		l.mu.Unlock()
		r, err := l.compactor.cleanable(now, high)
		if err != nil || !r.due(cfg) {
			continue // a closed or damaged log is reported elsewhere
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

// pruneFailures drops the backoff of logs that are no longer open.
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
		// Expected, or already logged.
	case errors.Is(err, ErrFull), errors.Is(err, ErrShortage):
		c.d.o.Logger.Warn("not enough disk space or open files to compact, will try again", "log", l.id.String(), "error", err)
	default:
		failures := c.failed[l.id].failures
		pause := cleanBackoff.Delay(failures)
		c.failed[l.id] = failedCleaning{now.Add(pause), failures + 1}
		c.d.o.Logger.Error("cannot compact a partition; it grows until that succeeds", "log", l.id.String(), "next_try_in", pause, "error", err)
	}
	c.d.counters.cleanFailing.Store(int64(len(c.failed)))
}

// throttle limits the I/O rate of background work. Unused credit accumulates for at most
// throttleSlice.
type throttle struct {
	bytesPerSecond int64
	free           time.Time // when everything spent so far is paid for
}

// spend accounts for bytes of I/O and waits until the rate allows them or ctx is done.
func (t *throttle) spend(ctx context.Context, bytes int) error {
	if t.bytesPerSecond <= 0 {
		return ctx.Err()
	}
	now := time.Now()
	if t.free.Before(now.Add(-throttleSlice)) {
		t.free = now.Add(-throttleSlice)
	}
	t.free = t.free.Add(time.Duration(float64(bytes) / float64(t.bytesPerSecond) * float64(time.Second)))
	if d := t.free.Sub(now); d <= 0 || wait.For(ctx, d) != nil {
		return ctx.Err()
	}
	return nil
}

const throttleSlice = 100 * time.Millisecond
