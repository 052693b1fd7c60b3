package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/log/internal/meta"
	"github.com/millrace/millrace/log/internal/replication"
	"github.com/millrace/millrace/log/internal/storage"
)

// DeleteRecords durably raises the log start offset to before (-1 means the high
// watermark) and returns the new start. It fails with OFFSET_OUT_OF_RANGE above the high
// watermark, and with POLICY_VIOLATION on a compact-only topic. ctx bounds the wait for the
// controller, which keeps the start of a tiered partition, and for a backup that has pinned the log.
func (p *Partition) DeleteRecords(ctx context.Context, before int64) (int64, error) {
	high := p.high.Load()
	if before == -1 {
		before = high
	}
	switch {
	case p.compactOnly.Load():
		return 0, meta.Errorf(kerr.PolicyViolation, "%s/%d: cleanup.policy=compact keeps the last record of each key", p.name, p.index)
	case before < 0 || before > high:
		return 0, meta.Errorf(kerr.OffsetOutOfRange, "%s/%d: cannot delete below %d, the high watermark is %d", p.name, p.index, before, high)
	}
	if u := p.uploader.Load(); u != nil {
		if err := u.Trim(ctx, before); errors.Is(err, kerr.NotLeaderForPartition) {
			return 0, err
		} else if err != nil {
			return 0, meta.Errorf(kerr.RequestTimedOut, "%s/%d: the controller has not confirmed the deletion: %v", p.name, p.index, err)
		}
	}
	if err := p.deleteLocal(ctx, before); err != nil {
		return 0, fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
	}
	return p.LogStart(), nil
}

func (p *Partition) deleteLocal(ctx context.Context, before int64) error {
	return p.raiseStart(ctx, func() error {
		_, err := p.log.DeleteRecords(before)
		return err
	})
}

// followStart deletes the local records below the start of a tiered partition.
func (p *Partition) followStart(ctx context.Context) error {
	if start := min(p.LogStart(), p.HighWatermark()); start > p.log.LogStart() {
		return p.deleteLocal(ctx, start)
	}
	return nil
}

// WaitDeleted blocks until every replica that can be elected has deleted the records below
// start. It fails if ctx or the leadership ends first.
func (p *Partition) WaitDeleted(ctx context.Context, start int64) error {
	woken := make(chan struct{})
	w := &Watch{v: p.View, list: &p.deletions, offset: start - 1, waker: wakeFunc(func() { close(woken) })}
	var reached bool
	p.step(func(l *replication.Leader) {
		reached = l.LowWatermark() >= start
		p.deletions.add(w)
	})
	defer w.Stop()
	if reached {
		return nil
	}
	select {
	case <-woken:
	case <-p.resigned:
	case <-ctx.Done():
		return meta.Errorf(kerr.RequestTimedOut, "%s/%d: the leader has deleted the records, but too few followers have", p.name, p.index)
	}
	return p.closedError()
}

// raiseStart runs a deletion unless the leadership has ended, and then tells the followers.
func (p *Partition) raiseStart(ctx context.Context, deletion func() error) error {
	select {
	case p.deleting <- struct{}{}: // even if ctx has ended, as it can in a request for many partitions
	default:
		if !p.deleting.Acquire(ctx) {
			return meta.Errorf(kerr.RequestTimedOut, "a backup is still uploading the records: try again")
		}
	}
	defer p.deleting.Release()
	p.mu.Lock()
	if p.closed != nil {
		p.mu.Unlock()
		return storage.ErrClosed
	}
	p.work.Add(1)
	p.mu.Unlock()
	defer p.work.Done()
	defer p.step(func(*replication.Leader) {})
	return deletion()
}

// retain enforces retention. Only leaders choose what to delete, and followers adopt their
// log start, so a follower's clock deletes nothing.
func (m *Manager) retain(ctx context.Context) {
	now := m.retentionTime() // first, so that the configs are at least as new, however long the process stalls
	allowed := m.mayDelete(ctx)
	for _, r := range m.all() {
		var err error
		if p, u := r.leader, r.uploader(); p != nil && !allowed {
			err = p.followStart(ctx)
		} else if u != nil {
			err = cmp.Or(p.followStart(ctx), p.raiseStart(ctx, func() error { return u.Evict(now, p.HighWatermark()) }))
		} else if p != nil {
			err = p.raiseStart(ctx, func() error { return p.log.Retain(now, p.HighWatermark()) })
		} else if r.follower != nil {
			err = r.log.Retain(now, r.log.LogStart()) // rolls segments and expires producers
		}
		if err != nil && ctx.Err() == nil && !errors.Is(err, storage.ErrClosed) { // deleted meanwhile
			m.o.Logger.Warn("retention failed", "topic", r.topic.Name, "partition", r.ref.Index, "error", err)
		}
	}
}

// mayDelete reports whether the replicas' roles and configs are current, and may be applied. A node that was
// frozen or cut off has missed changes, such as a longer retention. A drill keeps all that its backup has.
func (m *Manager) mayDelete(ctx context.Context) bool {
	return !m.o.TierReadOnly && m.catchUp(ctx) == nil
}

// mayCompact also needs the clock, since compaction expires tombstones.
func (m *Manager) mayCompact(ctx context.Context, now time.Time) bool {
	return m.clockTrusted(now) && m.mayDelete(ctx)
}

func (m *Manager) clockTrusted(now time.Time) bool {
	return m.o.ClockTrusted == nil || m.o.ClockTrusted(now)
}

// retentionTime returns the time by which records expire.
func (m *Manager) retentionTime() time.Time {
	now := time.Now()
	if !m.clockTrusted(now) {
		return time.UnixMilli(0) // nothing is old, but limits on size still apply
	}
	return now
}

// LogConfig translates a topic's configs into a storage.Config.
func LogConfig(t *meta.Topic) storage.Config {
	ms := func(key string) time.Duration { return milliseconds(t.Number(key)) }
	c := storage.Config{SegmentBytes: t.Number("segment.bytes"), SegmentAge: ms("segment.ms"),
		MaxBatchBytes: int(t.Number("max.message.bytes")), AppendTime: t.LogAppendTime()}
	if t.Cleans("compact") {
		c.Compact = true
		// Storage reads 0 as the default, so map it to the smallest positive value.
		c.DirtyRatio = max(t.Ratio("min.cleanable.dirty.ratio"), 1e-9)
		c.DeleteRetention = max(ms("delete.retention.ms"), 1)
		c.MinCompactionLag, c.MaxCompactionLag = ms("min.compaction.lag.ms"), ms("max.compaction.lag.ms")
		c.SegmentAge = min(c.SegmentAge, c.MaxCompactionLag) // the last segment is not compacted
	}
	if !t.Tiered() { // or the log would delete records before they are uploaded
		r := totalRetention(t)
		c.RetentionBytes, c.RetentionAge = r.Bytes, r.Age
	}
	return c
}

func totalRetention(t *meta.Topic) storage.Retention {
	if !t.Cleans("delete") || t.Importing() { // an import follows its source's log start
		return storage.Retention{}
	}
	return retention(t.Number)
}

// retention reads retention.bytes and retention.ms. Unlimited is negative in Kafka and 0 in storage.
func retention(config func(key string) int64) (r storage.Retention) {
	if v := config("retention.bytes"); v >= 0 {
		r.Bytes = cmp.Or(v, -1)
	}
	if v := config("retention.ms"); v >= 0 {
		r.Age = max(milliseconds(v), 1)
	}
	return r
}

// milliseconds stops at 292 years, where a Duration overflows. That is as good as unlimited.
func milliseconds(ms int64) time.Duration {
	return time.Duration(min(ms, int64(1<<63-1)/int64(time.Millisecond))) * time.Millisecond
}
