package storage

import (
	"context"
	"errors"
	"math/rand/v2"
)

const (
	// scrubStep is how many bytes a scrub reads between two pauses.
	scrubStep = 1 << 20
	// scrubMinCost is charged for a shorter step, so that many small files are not opened at once.
	scrubMinCost = 64 << 10
)

// Scrub reads all open logs once and records their holes. It takes them in random order, so that
// a node that restarts often still gets to each. bytesPerSecond 0 means no limit.
func (d *Disk) Scrub(ctx context.Context, bytesPerSecond int64) {
	limit := &throttle{bytesPerSecond: bytesPerSecond}
	logs := d.openLogs()
	rand.Shuffle(len(logs), func(i, j int) { logs[i], logs[j] = logs[j], logs[i] })
	for _, l := range logs {
		err := l.scrub(ctx, limit)
		if ctx.Err() != nil || d.Err() != nil {
			return
		}
		if err != nil && !errors.Is(err, ErrClosed) && !errors.Is(err, ErrCorrupt) {
			d.o.Logger.Error("cannot read a partition to look for damage: check the disk", "log", l.id.String(), "error", err)
		}
	}
	d.counters.scrubs.Add(1)
}

// Verify reads the whole log at once. It returns the first hole, if there is one.
func (l *Log) Verify(ctx context.Context) error {
	err := l.scrub(ctx, &throttle{})
	if holes := l.Holes(); err == nil && len(holes) > 0 {
		err = holes[0]
	}
	return l.wrapError("verify", err)
}

// scrub examines the segments up to the present log end.
func (l *Log) scrub(ctx context.Context, limit *throttle) error {
	var current *logSegment
	var offset, pos int64
	end := l.LogEnd()
	for {
		l.mu.Lock()
		s := l.segments[segmentAt(l.segments, offset)]
		info, err := s.Info, l.usable()
		l.mu.Unlock()
		if s != current { // the next segment, or one that has replaced this one
			current, pos = s, 0
		}
		if err != nil || offset >= min(end, info.End) {
			return err
		}
		if pos >= info.Size {
			offset = info.End
			continue
		}
		next, err := l.examine(s, pos, pos+scrubStep)
		if errors.Is(err, errReplaced) {
			next = pos
		} else if err != nil {
			return err
		}
		l.disk.counters.scrubbed.Add(next - pos)
		if next >= info.Size { // not again, however fast the segment grows
			offset = info.End
		}
		if err := limit.spend(ctx, int(max(next-pos, scrubMinCost))); err != nil {
			return err
		}
		pos = next
	}
}
