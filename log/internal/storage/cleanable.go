package storage

import (
	"context"
	"fmt"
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
	segments []*logSegment
	cuts     int // Log.cuts then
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
	r := cleanRange{cuts: lc.truncations, dirty: max(dirty, lc.log.start)}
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

// wants says whether the configuration asks for a pass over a range.
func (r *cleanRange) wants(cfg *Config) bool {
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
func (lc *compactor) storeDirty(at int64, cuts int) error {
	lc.log.mu.Lock()
	if lc.truncations != cuts {
		lc.log.mu.Unlock()
		return nil
	}
	lc.dirty, lc.dirtyKnown = at, true
	lc.log.mu.Unlock()
	return onDisk("write "+cleanerFile, lc.log.dir.write(cleanerFile, segment.KindCleaner, encodeOffset(at)))
}
