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
	log          *Log
	recoveredEnd int64              // log end after the last recovery or truncation
	dirty        int64              // first offset that no pass has seen
	dirtyKnown   bool               // dirty has been read from its file
	truncations  int                // counts the times the log end moved back
	cancel       context.CancelFunc // stops the running compaction; nil if there is none
}

// truncate notes that the log end moved back. Requires mu.
func (lc *compactor) truncate(end int64) {
	lc.truncations++
	lc.dirty = min(lc.dirty, end)
}

// cleanRange is a snapshot of the part of a log that can be compacted.
type cleanRange struct {
	// segments is the cleanable prefix of the log; a pass reads and replaces no others.
	segments    []*logSegment
	truncations int // compactor.truncations at the snapshot
	// highWatermark is the offset from which the log can still be truncated.
	highWatermark int64
	// dirty is the first offset that no pass has seen yet.
	dirty int64
	// expirable is the offset below which tombstones and markers may be removed.
	expirable int64
	// dirtyBytes is the size of the segments that end above dirty, bytes the total.
	dirtyBytes, bytes int64
	// overdue is set if a record has waited longer than Config.MaxCompactionLag.
	overdue bool
}

// end returns the end offset of the range.
func (r *cleanRange) end() int64 { return r.segments[len(r.segments)-1].End }

// ratio returns the dirty ratio of the range.
func (r *cleanRange) ratio() float64 { return float64(r.dirtyBytes) / float64(max(r.bytes, 1)) }

// cleanable returns the rolled, synced segments that are below the high watermark and the
// last stable offset and at least Config.MinCompactionLag old, up to the first with a
// hole. The range is empty if none of them is dirty.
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
	r := cleanRange{truncations: lc.truncations, highWatermark: highWatermark, dirty: max(dirty, lc.log.start), expirable: lc.log.replica.expirable()}
	if highWatermark < lc.recoveredEnd {
		return r, nil // markers above it can still be lost, and recovery does not track them
	}
	if len(lc.log.lastSegment().holes) > 0 {
		return r, nil
	}
	limit := min(lc.log.txns.lastStable(min(highWatermark, lc.log.end)), lc.log.commit.synced)
	for _, s := range lc.log.segments[:len(lc.log.segments)-1] {
		if s.End > limit || len(s.holes) > 0 || cfg.MinCompactionLag > 0 && now.UnixMilli()-s.NewestMs() < cfg.MinCompactionLag.Milliseconds() {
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

// due reports whether the configuration calls for compacting the range.
func (r *cleanRange) due(cfg *Config) bool {
	return len(r.segments) > 0 && (r.overdue || r.ratio() > cfg.DirtyRatio)
}

// firstDirty returns the offset where the last pass ended. Its file is a cache: without
// it the whole log counts as dirty.
func (lc *compactor) firstDirty() (int64, error) {
	lc.log.mu.Lock()
	at := lc.dirty
	known := lc.dirtyKnown
	end := lc.log.end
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

// storeDirty saves where a pass ended, unless the log was truncated meanwhile.
func (lc *compactor) storeDirty(at int64, truncations int) error {
	lc.log.maintaining.lock() // or the file could outlive a reset
	defer lc.log.maintaining.unlock()
	lc.log.mu.Lock()
	if lc.truncations != truncations {
		lc.log.mu.Unlock()
		return nil
	}
	lc.dirty, lc.dirtyKnown = at, true
	lc.log.mu.Unlock()
	return onDisk("write "+cleanerFile, lc.log.dir.write(cleanerFile, segment.KindCleaner, encodeOffset(at)))
}

// clean runs passes until no cleanable segment is dirty.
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
			continue // raced with truncation, deletion or a hold: retry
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

// wait blocks until the compaction of a closed log has stopped.
func (lc *compactor) wait() {
	lc.log.cleaning.lock()
	lc.log.cleaning.unlock()
}

// A compacted segment must replace its group atomically, but a rename covers only one of
// the group's files. The commit point is therefore the swap file, which names the new
// segment and those it replaces. Until it is durable, recovery discards the new segment.
// After that, the compactor or recovery completes these steps:
//
//  1. Remove the first segment's index files, which describe the old data.
//  2. Rename the new segment over the first one, which has the same base offset.
//  3. Remove all files of the other segments.
//  4. Remove the swap file.
//
// Every step is idempotent. The checkpoint lists segment sizes, so it is removed before
// the swap and rewritten afterwards.
const (
	swapFile    = "swap"    // authoritative while it exists
	cleanerFile = "cleaner" // cache
)

// errReplaced means that a segment left the log during the call; the caller retries.
var errReplaced = errors.New("segment was replaced meanwhile")

// swap replaces a group with its synced, compacted segment. It returns errReplaced and
// changes nothing if a member of the group has left the log. expired is above the
// tombstones and markers that the new segment lacks, or 0.
//
// Reads continue meanwhile. The old files and indexes stay pinned until the new segment
// is published, so a reader that has already chosen an old segment can still open it.
func (lc *compactor) swap(group []*logSegment, fresh *logSegment, expired int64) error {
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
	horizon, err := lc.log.replica.prepareHorizon(expired)
	if err != nil {
		return err
	}
	if err := lc.log.dir.removeCheckpoint(); err != nil { // this also syncs the new segment's name
		return err
	}
	lc.log.mu.Lock()
	lc.log.checkpointer.lastEnd = -1 // the housekeeper writes a checkpoint if we return early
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
	lc.publish(at, group, fresh, horizon)
	if err := lc.log.dir.endSwap(&m); err != nil {
		return fatalError(err)
	}
	return lc.log.checkpointer.checkpoint()
}

// locate returns the index of a group in the log's segments.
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
		if _, err := lc.log.indexOf(h); err != nil {
			return pinned, err
		}
	}
	return pinned, nil
}

// publish makes the new segment visible to readers. Requires maintaining.
func (lc *compactor) publish(at int, group []*logSegment, fresh *logSegment, horizon Horizon) {
	lc.log.mu.Lock()
	fresh.snapshot = group[0].snapshot
	lc.log.segments = slices.Replace(slices.Clone(lc.log.segments), at, at+len(group), fresh)
	lc.log.reader.swaps++
	lc.log.replica.horizon = horizon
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
		return r.corrupt(swapFile, fmt.Errorf("%w: its segment at offset %d (%d bytes) is missing", segment.ErrDamaged, m.Base, m.Size))
	}
	return onDisk("finish swap", l.dir.endSwap(&m))
}

// PinSegments keeps compaction from changing the log until unpin is called. It waits for another
// pin or a running swap, but not for a whole pass.
func (l *Log) PinSegments(ctx context.Context) (unpin func(), err error) {
	select {
	case l.swapping <- struct{}{}:
		return l.swapping.unlock, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Clean compacts the log below a high watermark at once, without waiting for the disk's cleaner.
// It returns ErrClosed if the log closes meanwhile.
func (l *Log) Clean(ctx context.Context, now time.Time, highWatermark int64) (CleanStats, error) {
	var stats CleanStats
	err := l.compactor.clean(ctx, now, highWatermark, &throttle{}, &stats)
	return stats, l.wrapError("compact", err)
}
