package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/wait"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// checkpointer writes a log's caches: the checkpoint, and the indexes and producer
// snapshots of rolled segments. Log.mu guards its fields.
type checkpointer struct {
	log      *Log
	lastEnd  int64     // end offset of the checkpoint on disk, or -1
	lastTime time.Time // when it was written
}

// save brings the caches of a fully synced log up to date. Requires lockAll.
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

// maintain writes the caches of rolled segments, checkpoints if due, and closes an idle
// file. It reports whether the housekeeper must return even without further appends.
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

// outstanding reports unwritten indexes, a stale checkpoint and an open file.
func (ck *checkpointer) outstanding() (pending, behind, open bool) {
	ck.log.mu.Lock()
	defer ck.log.mu.Unlock()
	pending = len(ck.log.segments) > 1 && ck.log.segments[len(ck.log.segments)-2].index != nil
	return pending, ck.log.end != ck.lastEnd, ck.log.commit.active != nil
}

// Checkpoint records what is durable now, so that recovery can skip it. The disk also
// does this periodically.
func (l *Log) Checkpoint() error {
	l.maintaining.lock()
	err := l.checkpointer.checkpoint()
	l.maintaining.unlock()
	return l.wrapError("checkpoint", err)
}

// checkpoint waits for a sync of the log end, then writes the caches. Requires maintaining.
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

// writeSegmentCaches writes pending indexes and snapshots and frees their memory.
// Requires maintaining.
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
		if i < len(ck.log.segments)-1 && s.End <= ck.log.commit.synced { // recovery takes index files as proof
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

// capture returns a checkpoint at the current log end. Requires maintaining and writing.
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

// store writes a checkpoint whose data is synced. Requires maintaining.
func (ck *checkpointer) store(c *segment.Checkpoint) error {
	if err := ck.log.epochs.flush(); err != nil {
		return err
	}
	if err := ck.log.dir.write(checkpointFile, segment.KindCheckpoint, c.Encode()); err != nil {
		return onDisk("write checkpoint", err)
	}
	ck.log.mu.Lock()
	defer ck.log.mu.Unlock()
	ck.lastEnd, ck.lastTime = c.End, time.Now()
	if s := ck.log.lastSegment(); ck.log.replica.tracked && s.Base == c.Last().Base {
		s.trustedFrom = max(s.trustedFrom, c.Last().Size)
	}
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

// housekeeper does a disk's background maintenance: it writes index files and
// checkpoints, saves high watermarks, closes idle files and refreshes the free space.
// After a failure (a full disk) it retries on its next run.
//
// It visits only logs opened or written since it last finished with them, so ten thousand
// idle logs cost nothing.
type housekeeper struct {
	d    *Disk
	quit chan struct{}
	done chan struct{}

	mu      sync.Mutex
	watched map[*Log]struct{} // guarded by mu
}

const (
	housekeepingInterval = time.Second
	// idleTime is how long a log's file stays open after the last append.
	idleTime = time.Minute
)

func startHousekeeper(d *Disk) *housekeeper {
	k := &housekeeper{d: d, quit: make(chan struct{}), done: make(chan struct{}), watched: map[*Log]struct{}{}}
	go k.loop()
	return k
}

func (k *housekeeper) stop() {
	close(k.quit)
	<-k.done
}

// watch schedules a log for the next run.
func (k *housekeeper) watch(l *Log) {
	k.mu.Lock()
	k.watched[l] = struct{}{}
	k.mu.Unlock()
}

// take returns and clears the watched logs. Clearing before the visit ensures that a
// concurrent write is not missed.
func (k *housekeeper) take() []*Log {
	k.mu.Lock()
	defer k.mu.Unlock()
	list := slices.Collect(maps.Keys(k.watched))
	clear(k.watched)
	return list
}

func (k *housekeeper) loop() {
	defer close(k.done)
	t := time.NewTicker(housekeepingInterval)
	defer t.Stop()
	for {
		select {
		case <-k.quit:
			return
		case now := <-t.C:
			if k.d.Err() == nil {
				k.runOnce(now)
			}
		}
	}
}

func (k *housekeeper) runOnce(now time.Time) {
	if err := k.d.space.refresh(); err != nil {
		k.d.o.Logger.Warn("cannot look up the free space", "dir", k.d.o.Dir, "error", err)
	}
	k.d.space.measure()
	k.d.space.checkRecovered()
	k.d.replicas.saveIfDue(now)
	logs := k.take()
	if err := k.d.saveEpochs(logs, k.quit); err != nil {
		k.d.o.Logger.Warn("cannot write the leader epochs of idle partitions; each partition's first append will write them", "error", err)
	}
	for _, l := range logs {
		if wait.Ready(k.quit) {
			return
		}
		k.d.replicas.saveIfDue(time.Now()) // thousands of checkpoints take a while
		again, err := l.checkpointer.maintain(now)
		if again {
			k.watch(l)
		}
		// A full disk, a shortage and damage are logged where they are detected.
		if err != nil && !errors.Is(err, ErrClosed) && !errors.Is(err, ErrFull) && !errors.Is(err, ErrShortage) && !errors.Is(err, ErrCorrupt) {
			k.d.o.Logger.Warn("cannot write indexes and checkpoint, will try again", "log", l.id.String(), "error", err)
		}
	}
}
