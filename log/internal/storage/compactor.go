package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// compactor compacts one log when the disk's cleaner asks. Log.mu guards its fields.
type compactor struct {
	log           *Log
	highWatermark int64              // highest value that a caller has reported
	recoveredEnd  int64              // log end after the last recovery or truncation
	dirty         int64              // first offset that no pass has seen
	dirtyKnown    bool               // dirty has been read from its file
	truncations   int                // counts the times the log end moved back
	cancel        context.CancelFunc // stops the running compaction; nil if there is none
}

// truncate notes that the log end moved back. Requires mu.
func (lc *compactor) truncate(end int64) {
	lc.truncations++
	lc.highWatermark, lc.dirty = min(lc.highWatermark, end), min(lc.dirty, end)
}

// cleanRange is what compaction may touch of a log at a moment.
type cleanRange struct {
	// segments are finished and wholly below the bound, from the log's first on;
	// only their batches are read and replaced.
	segments    []*logSegment
	truncations int // Log.truncations then
	// dirty is the first offset that no pass has seen yet.
	dirty int64
	// dirtyBytes of bytes are in segments that reach above dirty.
	dirtyBytes, bytes int64
	// overdue says that a record waits longer than Config.MaxCompactionLag.
	overdue bool
}

// end is the offset up to which a pass may come.
func (r *cleanRange) end() int64 { return r.segments[len(r.segments)-1].End }

// ratio is the dirty part of what may be cleaned.
func (r *cleanRange) ratio() float64 { return float64(r.dirtyBytes) / float64(max(r.bytes, 1)) }

// cleanable is the range that may be compacted: finished segments, none that the
// high watermark has not passed, that is not synced, that an open transaction
// reaches into or that is younger than Config.MinCompactionLag. It is empty if
// nothing of it is dirty.
func (lc *compactor) cleanable(now time.Time, highWatermark int64) (cleanRange, error) {
	dirty, err := lc.firstDirty()
	if err != nil {
		return cleanRange{}, err
	}
	cfg := lc.log.cfg.Load()
	lc.log.mu.Lock()
	defer lc.log.mu.Unlock()
	if err := lc.log.usable(); err != nil {
		return cleanRange{}, err
	}
	r := cleanRange{truncations: lc.truncations, dirty: max(dirty, lc.log.start)}
	if highWatermark < lc.recoveredEnd {
		return r, nil // a marker above it may be lost, and after a start nobody knows which those are
	}
	limit := min(lc.log.txns.lastStable(min(highWatermark, lc.log.end)), lc.log.commit.synced)
	for _, s := range lc.log.segments[:len(lc.log.segments)-1] {
		if s.End > limit || cfg.MinCompactionLag > 0 && now.UnixMilli()-s.NewestMs() < cfg.MinCompactionLag.Milliseconds() {
			break
		}
		r.segments = append(r.segments, s)
		r.bytes += s.Size
		if s.End > r.dirty {
			r.dirtyBytes += s.Size
			r.overdue = r.overdue || cfg.MaxCompactionLag > 0 && now.UnixMilli()-s.FirstMs > cfg.MaxCompactionLag.Milliseconds()
		}
	}
	if r.dirtyBytes == 0 {
		r.segments = nil
	}
	return r, nil
}

// due says whether the configuration asks for a pass over a range.
func (r *cleanRange) due(cfg *Config) bool {
	return len(r.segments) > 0 && (r.overdue || r.ratio() > cfg.DirtyRatio)
}

// firstDirty is where the last pass ended. The file is a cache: without it
// everything is dirty, and the next pass reads more than it needs to.
func (lc *compactor) firstDirty() (int64, error) {
	lc.log.mu.Lock()
	at, known, end := lc.dirty, lc.dirtyKnown, lc.log.end
	lc.log.mu.Unlock()
	if known {
		return at, nil
	}
	at, err := lc.log.dir.readOffset(cleanerFile, segment.KindCleaner)
	if err == nil && (at < 0 || at > end) {
		err = fmt.Errorf("%w: first dirty offset %d, the log ends at %d", segment.ErrDamaged, at, end)
	}
	if err != nil {
		if !segment.IsUndecodable(err) {
			return 0, err
		}
		at = 0
		if err := lc.log.dir.quarantineCache(lc.log.dir.file(cleanerFile), cleanerFile, err); err != nil {
			return 0, err
		}
	}
	lc.log.mu.Lock()
	defer lc.log.mu.Unlock()
	if !lc.dirtyKnown {
		lc.dirty, lc.dirtyKnown = at, true
	}
	return min(lc.dirty, lc.log.end), nil
}

// storeDirty remembers where a pass ended, unless the log was cut meanwhile.
func (lc *compactor) storeDirty(at int64, truncations int) error {
	lc.log.mu.Lock()
	if lc.truncations != truncations {
		lc.log.mu.Unlock()
		return nil
	}
	lc.dirty, lc.dirtyKnown = at, true
	lc.log.mu.Unlock()
	return onDisk("write "+cleanerFile, lc.log.dir.write(cleanerFile, segment.KindCleaner, encodeOffset(at)))
}

// clean makes passes until nothing is dirty that may be cleaned.
func (lc *compactor) clean(ctx context.Context, now time.Time, highWatermark int64, limit *throttle, stats *CleanStats) error {
	lc.log.cleaning.lock()
	defer lc.log.cleaning.unlock()
	ctx, cancel := context.WithCancel(ctx)
	lc.setCancel(cancel)
	defer func() {
		lc.setCancel(nil)
		cancel()
	}()
	keys := newOffsetMap(lc.log.disk.o.CleanerMemory)
	for {
		r, err := lc.cleanable(now, highWatermark)
		if err != nil || len(r.segments) == 0 {
			return err
		}
		p := &cleanPass{ctx: ctx, l: lc.log, cfg: lc.log.cfg.Load(), nowMs: now.UnixMilli(), cleanRange: r, keys: keys, limit: limit, stats: stats}
		switch err = p.run(); {
		case errors.Is(err, errReplaced), errors.Is(err, ErrOffsetOutOfRange):
			continue // truncated or deleted from meanwhile: look again
		case errors.Is(err, context.Canceled):
			return cmp.Or(lc.log.checkUsable(), err)
		case err != nil:
			return err
		}
		stats.Passes++
		keys.reset()
	}
}

func (lc *compactor) setCancel(stop context.CancelFunc) {
	lc.log.mu.Lock()
	defer lc.log.mu.Unlock()
	lc.cancel = stop
}

// wait waits until nobody compacts a log that is closed.
func (lc *compactor) wait() {
	lc.log.cleaning.lock()
	lc.log.cleaning.unlock()
}

// A compacted segment takes the place of a group of old ones in one step that a
// crash cannot halve. Renaming does that for one file, but the group has several,
// and their indexes beside them. So the decision is a file of its own, swap: it
// names the new segment and what it replaces. Before it is durable nothing has
// happened, and recovery removes the new segment; from then on the swap is true, and
// recovery, or the process that goes on, does what is left of it:
//
//  1. the first segment's index files go, they describe another file;
//  2. the new segment takes the first one's name (its base offset is the same);
//  3. the others go, with everything that belongs to them;
//  4. the file swap goes.
//
// Each step may be repeated. The checkpoint names segments with their sizes, so it
// goes before the file swap comes and is written anew afterwards.
const (
	swapFile    = "swap"    // truth while it is there
	cleanerFile = "cleaner" // cache
)

// errReplaced says that a segment was replaced by its compacted successor: look again.
var errReplaced = errors.New("segment was replaced meanwhile")

// contains says whether a segment is one of the log's.
func (rd *reader) contains(s *logSegment) bool {
	rd.log.mu.Lock()
	defer rd.log.mu.Unlock()
	return rd.log.segments[segmentAt(rd.log.segments, s.Base)] == s
}

// swap puts a compacted segment, whose file is synced, in the place of a group. If
// one of the group has gone meanwhile it is errReplaced and nothing happens.
//
// Readers go on: who has an old segment open finishes with it. The old files and
// their indexes are held open until the log shows the new segment, so that a reader
// who chose an old one before that finds it.
func (lc *compactor) swap(group []*logSegment, fresh *logSegment) error {
	lc.log.maintaining.lock()
	defer lc.log.maintaining.unlock()
	at, err := lc.locate(group)
	if err != nil {
		return err
	}
	pinned, err := lc.pin(group)
	defer func() {
		for _, h := range pinned {
			lc.log.disk.handles.release(h)
		}
	}()
	if err != nil {
		return err
	}
	if err := lc.log.dir.removeCheckpoint(); err != nil { // this also syncs the new segment's name
		return err
	}
	lc.log.mu.Lock()
	lc.log.checkpointer.lastEnd = -1 // there is none: the keeper writes one if this does not get there
	lc.log.mu.Unlock()
	lc.log.disk.housekeeper.watch(lc.log)
	m := segment.Swap{Base: fresh.Base, End: fresh.End, Size: fresh.Size}
	for _, s := range group[1:] {
		m.Replaced = append(m.Replaced, s.Base)
	}
	if err := lc.log.dir.write(swapFile, segment.KindSwap, m.Encode()); err != nil {
		return onDisk("write swap", err)
	}
	if err := lc.log.dir.beginSwap(fresh.path); err != nil {
		return fatalError(err)
	}
	lc.publish(at, group, fresh)
	if err := lc.log.dir.endSwap(&m); err != nil {
		return fatalError(err)
	}
	return lc.log.checkpointer.checkpoint()
}

// locate is where a group stands among the segments.
func (lc *compactor) locate(group []*logSegment) (at int, err error) {
	lc.log.mu.Lock()
	defer lc.log.mu.Unlock()
	if err := lc.log.usable(); err != nil {
		return 0, err
	}
	at = segmentAt(lc.log.segments, group[0].Base)
	if at+len(group) >= len(lc.log.segments) || !slices.Equal(lc.log.segments[at:at+len(group)], group) {
		return 0, errReplaced
	}
	return at, nil
}

// pin holds segments open, with their indexes loaded.
func (lc *compactor) pin(group []*logSegment) (pinned []*handle, err error) {
	for _, s := range group {
		h, err := lc.log.disk.handles.acquire(s)
		if err != nil {
			return pinned, err
		}
		pinned = append(pinned, h)
		if _, err := lc.log.indexes.get(h); err != nil {
			return pinned, err
		}
	}
	return pinned, nil
}

// publish lets readers see the new segment. Needs keeping.
func (lc *compactor) publish(at int, group []*logSegment, fresh *logSegment) {
	lc.log.mu.Lock()
	fresh.snapshot = group[0].snapshot
	lc.log.segments = slices.Replace(slices.Clone(lc.log.segments), at, at+len(group), fresh)
	lc.log.reader.swaps++
	lc.log.mu.Unlock()
	for _, s := range group {
		lc.log.disk.handles.drop(s)
	}
}

// beginSwap does steps 1 and 2.
func (ld *logDir) beginSwap(path string) error {
	fsys := ld.disk.o.FS
	if err := ld.removeFiles(path, segment.IndexSuffix, segment.TimesSuffix, segment.AbortedSuffix); err != nil {
		return err
	}
	if err := fsys.SyncDir(ld.path); err != nil { // no index may outlive the segment it describes
		return err
	}
	if err := fsys.Rename(path+cleanedSuffix, path+segment.LogSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.SyncDir(ld.path)
}

// endSwap does steps 3 and 4.
func (ld *logDir) endSwap(m *segment.Swap) error {
	fsys := ld.disk.o.FS
	for _, base := range m.Replaced {
		if err := ld.removeSegment(ld.segmentPath(base)); err != nil {
			return err
		}
	}
	if err := fsys.SyncDir(ld.path); err != nil {
		return err
	}
	if err := fsys.Remove(ld.file(swapFile)); err != nil {
		return err
	}
	return fsys.SyncDir(ld.path)
}

// resumeSwap finishes a swap that a crash has interrupted.
func (r *recovery) resumeSwap() error {
	l := r.l
	payload, err := l.dir.read(swapFile, segment.KindSwap)
	if err != nil {
		return r.corrupt(swapFile, err)
	}
	if payload == nil {
		return nil
	}
	m, err := segment.DecodeSwap(payload)
	if err != nil {
		return r.corrupt(swapFile, err)
	}
	r.changed = true
	path := l.dir.segmentPath(m.Base)
	if err := l.dir.beginSwap(path); err != nil {
		return onDisk("finish swap", err)
	}
	info, err := r.fsys.Stat(path + segment.LogSuffix)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case err != nil || info.Size() != m.Size:
		return r.corrupt(swapFile, fmt.Errorf("%w: it promises a segment at %d of %d bytes, which is not there", segment.ErrDamaged, m.Base, m.Size))
	}
	return onDisk("finish swap", l.dir.endSwap(&m))
}
