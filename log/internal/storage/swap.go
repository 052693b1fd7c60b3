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

// holds says whether a segment is one of the log's.
func (l *Log) holds(s *logSegment) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments[segmentAt(l.segments, s.Base)] == s
}

// swap puts a compacted segment, whose file is synced, in the place of a group. If
// one of the group has gone meanwhile it is errMoved and nothing happens.
//
// Readers go on: who has an old segment open finishes with it. The old files and
// their indexes are held open until the log shows the new segment, so that a reader
// who chose an old one before that finds it.
func (l *Log) swap(group []*logSegment, fresh *logSegment) error {
	l.keeping.lock()
	defer l.keeping.unlock()
	at, err := l.place(group)
	if err != nil {
		return err
	}
	pinned, err := l.pin(group)
	defer func() {
		for _, h := range pinned {
			l.disk.handles.release(h)
		}
	}()
	if err != nil {
		return err
	}
	if err := l.forgetCheckpoint(); err != nil { // this also syncs the new segment's name
		return err
	}
	l.mu.Lock()
	l.checkpointEnd = -1 // there is none: the keeper writes one if this does not get there
	l.mu.Unlock()
	l.disk.keeper.tend(l)
	m := segment.Swap{Base: fresh.Base, End: fresh.End, Size: fresh.Size}
	for _, s := range group[1:] {
		m.Replaced = append(m.Replaced, s.Base)
	}
	if err := segment.WriteFrame(l.disk.o.FS, l.dir+"/"+swapFile, segment.KindSwap, m.Encode()); err != nil {
		return onDisk("write swap", err)
	}
	if err := l.beginSwap(fresh.path); err != nil {
		return final(err)
	}
	l.show(at, group, fresh)
	if err := l.endSwap(&m); err != nil {
		return final(err)
	}
	return l.checkpoint()
}

// place is where a group stands among the segments.
func (l *Log) place(group []*logSegment) (at int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return 0, err
	}
	at = segmentAt(l.segments, group[0].Base)
	if at+len(group) >= len(l.segments) || !slices.Equal(l.segments[at:at+len(group)], group) {
		return 0, errMoved
	}
	return at, nil
}

// pin holds segments open, with their indexes loaded.
func (l *Log) pin(group []*logSegment) (pinned []*handle, err error) {
	for _, s := range group {
		h, err := l.disk.handles.acquire(s)
		if err != nil {
			return pinned, err
		}
		pinned = append(pinned, h)
		if _, err := l.indexOf(h); err != nil {
			return pinned, err
		}
	}
	return pinned, nil
}

// show lets readers see the new segment. Needs keeping.
func (l *Log) show(at int, group []*logSegment, fresh *logSegment) {
	l.mu.Lock()
	fresh.snapshot = group[0].snapshot
	l.segments = slices.Replace(slices.Clone(l.segments), at, at+len(group), fresh)
	l.swaps++
	l.mu.Unlock()
	for _, s := range group {
		l.disk.handles.drop(s)
	}
}

// beginSwap does steps 1 and 2.
func (l *Log) beginSwap(path string) error {
	fsys := l.disk.o.FS
	if err := l.removeFiles(path, segment.IndexSuffix, segment.TimesSuffix, segment.AbortedSuffix); err != nil {
		return err
	}
	if err := fsys.SyncDir(l.dir); err != nil { // no index may outlive the segment it describes
		return err
	}
	if err := fsys.Rename(path+cleanedSuffix, path+segment.LogSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fsys.SyncDir(l.dir)
}

// endSwap does steps 3 and 4.
func (l *Log) endSwap(m *segment.Swap) error {
	fsys := l.disk.o.FS
	for _, base := range m.Replaced {
		if err := l.removeSegment(l.dir + "/" + segment.Name(base)); err != nil {
			return err
		}
	}
	if err := fsys.SyncDir(l.dir); err != nil {
		return err
	}
	if err := fsys.Remove(l.dir + "/" + swapFile); err != nil {
		return err
	}
	return fsys.SyncDir(l.dir)
}

// resumeSwap finishes a swap that a crash has interrupted.
func (r *recovery) resumeSwap() error {
	l := r.l
	payload, err := segment.ReadFrame(r.fsys, l.dir+"/"+swapFile, segment.KindSwap)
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
	path := l.dir + "/" + segment.Name(m.Base)
	if err := l.beginSwap(path); err != nil {
		return onDisk("finish swap", err)
	}
	info, err := r.fsys.Stat(path + segment.LogSuffix)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	case err != nil || info.Size() != m.Size:
		return r.refuse(swapFile, fmt.Errorf("%w: it promises a segment at %d of %d bytes, which is not there", segment.ErrDamaged, m.Base, m.Size))
	}
	return onDisk("finish swap", l.endSwap(&m))
}
