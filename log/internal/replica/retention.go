package replica

import (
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
// watermark, and with POLICY_VIOLATION on a compact-only topic.
func (p *Partition) DeleteRecords(before int64) (int64, error) {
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
	var start int64
	err := p.raiseStart(func() (err error) {
		start, err = p.log.DeleteRecords(before)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("%s/%d: %w", p.name, p.index, withCode(err))
	}
	return start, nil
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
func (p *Partition) raiseStart(deletion func() error) error {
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
func (m *Manager) retain() {
	for _, r := range m.all() {
		now := time.Now()
		if m.o.ClockTrusted != nil && !m.o.ClockTrusted(now) {
			now = time.UnixMilli(0) // nothing is old, but limits on size still apply
		}
		var err error
		if p := r.leader; p != nil {
			err = p.raiseStart(func() error { return p.log.Retain(now, p.HighWatermark()) })
		} else if r.follower != nil {
			err = r.log.Retain(now, r.log.LogStart()) // rolls segments and expires producers
		}
		if err != nil && !errors.Is(err, storage.ErrClosed) { // deleted meanwhile
			m.o.Logger.Warn("retention failed", "topic", r.topic.Name, "partition", r.ref.Index, "error", err)
		}
	}
}

// logConfig translates a topic's configs into a storage.Config.
func logConfig(t *meta.Topic) storage.Config {
	ms := func(key string) time.Duration {
		// A Duration overflows at 292 years, which is as good as unlimited.
		return time.Duration(min(t.Number(key), int64(1<<63-1)/int64(time.Millisecond))) * time.Millisecond
	}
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
	if t.Cleans("delete") {
		// Unlimited is negative in Kafka and 0 in storage.
		switch v := t.Number("retention.bytes"); {
		case v == 0:
			c.RetentionBytes = -1
		case v > 0:
			c.RetentionBytes = v
		}
		if v := ms("retention.ms"); v >= 0 {
			c.RetentionAge = max(v, 1)
		}
	}
	return c
}
