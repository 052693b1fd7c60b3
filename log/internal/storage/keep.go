package storage

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// checkpointer writes a log's caches: the checkpoint, and the indexes and producer
// snapshots of rolled segments. Log.mu guards its fields.
type checkpointer struct {
	log      *Log
	lastEnd  int64     // end offset of the checkpoint on disk, or -1
	lastTime time.Time // when it was written
}

// save writes the caches of a log whose files are all synced, as far as they are not
// current. Needs keeping, writing and syncing.
func (ck *checkpointer) save() error {
	if err := ck.writeSegmentCaches(); err != nil {
		return err
	}
	ck.log.mu.Lock()
	current := ck.lastEnd == ck.log.end
	ck.log.mu.Unlock()
	if current {
		return nil
	}
	return ck.store(ck.capture())
}

// maintain is the keeper's turn: caches of finished segments, a checkpoint if one is
// due, and the file of a log nobody writes to. It reports whether there will be more to
// do although nobody writes.
func (ck *checkpointer) maintain(now time.Time) (again bool, err error) {
	pending, behind, open := ck.outstanding()
	ck.log.mu.Lock()
	due := behind && now.Sub(ck.lastTime) >= ck.log.disk.o.CheckpointInterval
	idle := open && now.UnixMilli()-ck.log.lastSegment().LastMs > idleTime.Milliseconds()
	err = ck.log.usable()
	ck.log.mu.Unlock()
	if err != nil {
		return false, err
	}
	if pending || due {
		if err := ck.log.Checkpoint(); err != nil {
			return true, err
		}
	}
	if idle {
		ck.log.appender.closeIdle()
	}
	pending, behind, open = ck.outstanding()
	return pending || behind || open, nil
}

// outstanding is what the keeper has yet to do for a log.
func (ck *checkpointer) outstanding() (pending, behind, open bool) {
	ck.log.mu.Lock()
	defer ck.log.mu.Unlock()
	pending = len(ck.log.segments) > 1 && ck.log.segments[len(ck.log.segments)-2].index != nil
	return pending, ck.log.end != ck.lastEnd, ck.log.commit.active != nil
}

// Checkpoint records what is durable now, so that recovery need not read it. The
// disk does this by itself; call it to have it done at a certain moment.
func (l *Log) Checkpoint() error {
	l.maintaining.lock()
	err := l.checkpointer.checkpoint()
	l.maintaining.unlock()
	return l.wrapError("checkpoint", err)
}

// checkpoint needs keeping.
func (ck *checkpointer) checkpoint() error {
	err := ck.log.checkUsable()
	if err != nil {
		return err
	}
	ck.log.writing.lock()
	c := ck.capture()
	ck.log.writing.unlock()
	ck.log.commit.wantSync()
	if err := ck.log.commit.wait(context.Background(), c.End, true); err != nil {
		return err
	}
	if err := ck.writeSegmentCaches(); err != nil {
		return err
	}
	return ck.store(c)
}

// writeSegmentCaches writes the caches of finished segments and lets go of what they
// had in memory. Needs keeping.
func (ck *checkpointer) writeSegmentCaches() error {
	type pending struct {
		s        *logSegment
		index    *segment.Index
		snapshot []byte
	}
	var list []pending
	ck.log.mu.Lock()
	for i, s := range ck.log.segments {
		p := pending{s: s, snapshot: s.snapshot}
		if i < len(ck.log.segments)-1 {
			p.index = s.index
		}
		if p.index != nil || p.snapshot != nil {
			list = append(list, p)
		}
	}
	ck.log.mu.Unlock()
	for _, p := range list {
		if p.snapshot != nil {
			if err := segment.WriteFrame(ck.log.disk.o.FS, p.s.path+segment.SnapshotSuffix, segment.KindProducers, p.snapshot); err != nil {
				return onDisk("write producer snapshot", err)
			}
		}
		if p.index != nil {
			if err := ck.log.dir.writeIndex(p.s, p.index); err != nil {
				return err
			}
		}
		ck.log.mu.Lock()
		p.s.snapshot = nil
		if p.index != nil {
			p.s.index = nil
		}
		ck.log.mu.Unlock()
	}
	return nil
}

// writeIndex writes the three index files of a finished segment.
func (ld *logDir) writeIndex(s *logSegment, x *segment.Index) error {
	fsys := ld.disk.o.FS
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
func (ck *checkpointer) capture() *segment.Checkpoint {
	ck.log.mu.Lock()
	defer ck.log.mu.Unlock()
	c := &segment.Checkpoint{End: ck.log.end, Producers: ck.log.producers.encode(ck.log.end)}
	for _, s := range ck.log.segments {
		c.Segments = append(c.Segments, s.Info)
	}
	x := *ck.log.lastSegment().index // its slices are only appended to
	c.Index = &x
	return c
}

// store writes a checkpoint of what is synced. Needs keeping.
func (ck *checkpointer) store(c *segment.Checkpoint) error {
	if err := ck.log.dir.write(checkpointFile, segment.KindCheckpoint, c.Encode()); err != nil {
		return onDisk("write checkpoint", err)
	}
	ck.log.mu.Lock()
	defer ck.log.mu.Unlock()
	ck.lastEnd, ck.lastTime = c.End, time.Now()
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
