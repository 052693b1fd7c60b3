package storage

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// save writes the caches of a log whose files are all synced, as far as they are not
// current. Needs keeping, writing and syncing.
func (l *Log) save() error {
	if err := l.finishSegments(); err != nil {
		return err
	}
	l.mu.Lock()
	current := l.checkpointEnd == l.end
	l.mu.Unlock()
	if current {
		return nil
	}
	return l.store(l.capture())
}

// keep is the keeper's turn: caches of finished segments, a checkpoint if one is
// due, and the file of a log nobody writes to. It reports whether there will be more to
// do although nobody writes.
func (l *Log) keep(now time.Time) (again bool, err error) {
	pending, behind, open := l.unkept()
	l.mu.Lock()
	due := behind && now.Sub(l.checkpointAt) >= l.disk.o.CheckpointInterval
	idle := open && now.UnixMilli()-l.segments[len(l.segments)-1].LastMs > idleTime.Milliseconds()
	err = l.usable()
	l.mu.Unlock()
	if err != nil {
		return false, err
	}
	if pending || due {
		if err := l.Checkpoint(); err != nil {
			return true, err
		}
	}
	if idle {
		l.closeIdle()
	}
	pending, behind, open = l.unkept()
	return pending || behind || open, nil
}

// unkept is what the keeper has yet to do for a log.
func (l *Log) unkept() (pending, behind, open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pending = len(l.segments) > 1 && l.segments[len(l.segments)-2].index != nil
	return pending, l.end != l.checkpointEnd, l.active != nil
}

// Checkpoint records what is durable now, so that recovery need not read it. The
// disk does this by itself; call it to have it done at a certain moment.
func (l *Log) Checkpoint() error {
	l.keeping.lock()
	err := l.checkpoint()
	l.keeping.unlock()
	return l.settle("checkpoint", err)
}

// checkpoint needs keeping.
func (l *Log) checkpoint() error {
	l.mu.Lock()
	err := l.usable()
	l.mu.Unlock()
	if err != nil {
		return err
	}
	l.writing.lock()
	c := l.capture()
	l.writing.unlock()
	l.wantSync()
	if err := l.wait(context.Background(), c.End, true); err != nil {
		return err
	}
	if err := l.finishSegments(); err != nil {
		return err
	}
	return l.store(c)
}

// finishSegments writes the caches of finished segments and lets go of what they
// had in memory. Needs keeping.
func (l *Log) finishSegments() error {
	type pending struct {
		s        *logSegment
		index    *segment.Index
		snapshot []byte
	}
	var list []pending
	l.mu.Lock()
	for i, s := range l.segments {
		p := pending{s: s, snapshot: s.snapshot}
		if i < len(l.segments)-1 {
			p.index = s.index
		}
		if p.index != nil || p.snapshot != nil {
			list = append(list, p)
		}
	}
	l.mu.Unlock()
	for _, p := range list {
		if p.snapshot != nil {
			if err := segment.WriteFrame(l.disk.o.FS, p.s.path+segment.SnapshotSuffix, segment.KindProducers, p.snapshot); err != nil {
				return onDisk("write producer snapshot", err)
			}
		}
		if p.index != nil {
			if err := l.writeIndex(p.s, p.index); err != nil {
				return err
			}
		}
		l.mu.Lock()
		p.s.snapshot = nil
		if p.index != nil {
			p.s.index = nil
		}
		l.mu.Unlock()
	}
	return nil
}

// writeIndex writes the three index files of a finished segment.
func (l *Log) writeIndex(s *logSegment, x *segment.Index) error {
	fsys := l.disk.o.FS
	if len(x.Aborted) > 0 {
		if err := segment.WriteFrame(fsys, s.path+segment.AbortedSuffix, segment.KindAborted, x.AppendAborted(nil)); err != nil {
			return onDisk("write index of aborted transactions", err)
		}
	}
	if err := segment.WriteFrame(fsys, s.path+segment.TimesSuffix, segment.KindTimes, x.AppendTimes(nil)); err != nil {
		return onDisk("write time index", err)
	}
	if err := segment.WriteFrame(fsys, s.path+segment.IndexSuffix, segment.KindIndex, x.EncodeOffsets(&s.Info)); err != nil {
		return onDisk("write offset index", err)
	}
	return nil
}

// capture takes a checkpoint of the log's end as it is. Needs keeping and writing.
func (l *Log) capture() *segment.Checkpoint {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := &segment.Checkpoint{End: l.end, Producers: l.producers.encode(l.end)}
	for _, s := range l.segments {
		c.Segments = append(c.Segments, s.Info)
	}
	x := *l.segments[len(l.segments)-1].index // its slices are only appended to
	c.Index = &x
	return c
}

// store writes a checkpoint of what is synced. Needs keeping.
func (l *Log) store(c *segment.Checkpoint) error {
	if err := segment.WriteFrame(l.disk.o.FS, l.dir+"/"+checkpointFile, segment.KindCheckpoint, c.Encode()); err != nil {
		return onDisk("write checkpoint", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkpointEnd, l.checkpointAt = c.End, time.Now()
	return nil
}

// decodeCheckpoint parses a checkpoint and validates its producer snapshot.
func decodeCheckpoint(payload []byte) (*segment.Checkpoint, error) {
	c, err := segment.DecodeCheckpoint(payload)
	if err != nil {
		return nil, err
	}
	if _, offset, err := decodeProducers(c.Producers); err != nil || offset != c.End {
		return nil, fmt.Errorf("%w: producers at %d: %v", segment.ErrDamaged, offset, err)
	}
	return c, nil
}
