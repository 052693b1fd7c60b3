package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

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

// errMoved says that a segment was replaced by its compacted successor: look again.
var errMoved = errors.New("segment was replaced meanwhile")

// contains says whether a segment is one of the log's.
func (rd *reader) contains(s *logSegment) bool {
	rd.log.mu.Lock()
	defer rd.log.mu.Unlock()
	return rd.log.segments[segmentAt(rd.log.segments, s.Base)] == s
}

// swap puts a compacted segment, whose file is synced, in the place of a group. If
// one of the group has gone meanwhile it is errMoved and nothing happens.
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
	lc.log.disk.keeper.tend(lc.log)
	m := segment.Swap{Base: fresh.Base, End: fresh.End, Size: fresh.Size}
	for _, s := range group[1:] {
		m.Replaced = append(m.Replaced, s.Base)
	}
	if err := lc.log.dir.write(swapFile, segment.KindSwap, m.Encode()); err != nil {
		return onDisk("write swap", err)
	}
	if err := lc.log.dir.beginSwap(fresh.path); err != nil {
		return final(err)
	}
	lc.publish(at, group, fresh)
	if err := lc.log.dir.endSwap(&m); err != nil {
		return final(err)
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
		return 0, errMoved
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
		return r.refuse(swapFile, err)
	}
	if payload == nil {
		return nil
	}
	m, err := segment.DecodeSwap(payload)
	if err != nil {
		return r.refuse(swapFile, err)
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
		return r.refuse(swapFile, fmt.Errorf("%w: it promises a segment at %d of %d bytes, which is not there", segment.ErrDamaged, m.Base, m.Size))
	}
	return onDisk("finish swap", l.dir.endSwap(&m))
}
