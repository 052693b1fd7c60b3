package storage

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// Hole is a run of damaged batches in a segment. It is also the error of a read that needs
// them, and matches ErrCorrupt.
//
// Taking the whole log out of service would be simpler, but then one bad byte on each replica
// ends a partition whose every batch is intact somewhere. So:
//
//  1. A log with holes stays in service. Reads end before a hole, and may begin after it.
//  2. Compaction ends before the first segment with a hole, whose keys it cannot know. It does
//     not begin if that is the active one; a swap removes the checkpoint, and a crash would
//     then make the hole look like a torn tail.
//  3. Holes are kept in memory only. They go with their segment, or by Log.Repair; after a
//     restart a read or a scrub finds them again.
type Hole struct {
	File           string
	Position, Size int64 // in File, in bytes
	First, Next    int64 // it had the offsets from First to below Next
	Cause          string
}

func (h Hole) Error() string {
	return fmt.Sprintf("offsets %d to %d are damaged (%s, %d bytes from byte %d): %s", h.First, h.Next-1, h.File, h.Size, h.Position, h.Cause)
}

// Is matches ErrCorrupt.
func (h Hole) Is(target error) bool { return target == ErrCorrupt }

// end returns the position after the hole.
func (h Hole) end() int64 { return h.Position + h.Size }

// Holes returns the known holes that reach above the log start, in order.
func (l *Log) Holes() (holes []Hole) {
	if !l.disk.hadHoles.Load() { // each heartbeat asks every log
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segments {
		holes = append(holes, s.holes...)
	}
	return slices.DeleteFunc(holes, func(h Hole) bool { return h.Next <= l.start })
}

// HoleFound signals that a log has a new hole. It serves one receiver.
func (d *Disk) HoleFound() <-chan struct{} { return d.holeFound }

func (d *Disk) signalHole() {
	d.hadHoles.Store(true)
	d.holeFound.Notify()
}

// Suspect looks for holes among the offsets from first to below next, which a caller has found
// damaged although Read trusts them.
func (l *Log) Suspect(first, next int64) {
	v, _ := l.reader.view(first, next, false) // a log that cannot be read reports that itself
	if v == nil {
		return
	}
	defer v.release()
	from, _ := segment.FloorOffset(v.entries, first-v.handle.seg.Base)
	to, _ := segment.FloorOffset(v.entries, next-v.handle.seg.Base)
	_, _ = l.examine(v.handle.seg, int64(from.Pos), int64(to.Pos))
}

// locate returns the hole behind the damage that a caller has met in s, reading from position
// from. A bad length or offset shows only at a later batch, so it can lie anywhere in between.
// Call it without mu.
func (l *Log) locate(s *logSegment, from int64, met *CorruptError) error {
	if _, err := l.examine(s, from, met.Position); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range s.holes {
		if h.end() > from && h.Position <= met.Position {
			return h
		}
	}
	return fmt.Errorf("%s: byte %d was intact only when read again: %v", met.File, met.Position, met.Cause)
}

// examine checks the batches of s between two positions, which it widens to entries of the index,
// and records the holes among them. It returns where it has ended. If the damage is not within
// batches, as in a file that is missing or short, it takes the log out of service.
func (l *Log) examine(s *logSegment, from, through int64) (end int64, err error) {
	l.mu.Lock()
	v, truncating := l.reader.newView(), s.End > l.end
	in := inspection{info: s.Info, start: l.start, epochs: slices.Clone(l.epochs.history)}
	l.mu.Unlock()
	if truncating {
		return 0, errReplaced
	}
	var holes []Hole
	h, x, err := l.reader.open(s)
	if err == nil {
		defer l.disk.handles.release(h)
		in.file, in.entries = h.file, x.Offsets
		holes, from, end, err = in.run(from, through)
	}
	if err := l.noteHoles(v, s, from, end, holes); err != nil {
		return 0, err
	}
	if damage, ok := errors.AsType[*CorruptError](err); ok {
		return 0, l.markDamaged(damage)
	} else if errors.Is(err, io.ErrUnexpectedEOF) || isGone(err) {
		return 0, l.markDamaged(&CorruptError{File: s.path + segment.LogSuffix, Position: end, Durable: in.info.End, Cause: err})
	}
	return end, err
}

// noteHoles replaces the holes of s between two positions. It returns errReplaced if the log's
// files have changed since v.
func (l *Log) noteHoles(v *view, s *logSegment, from, to int64, holes []Hole) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if l.reader.removals != v.removals || l.reader.swaps != v.swaps {
		return errReplaced
	}
	if slices.ContainsFunc(holes, func(h Hole) bool { return !slices.Contains(s.holes, h) }) {
		l.disk.signalHole()
	}
	s.holes = slices.Concat(holesWithin(s.holes, 0, from), holes, holesWithin(s.holes, max(from, to), s.Size))
	return nil
}

// holesWithin returns a copy of the holes that begin between two positions.
func holesWithin(holes []Hole, from, to int64) []Hole {
	return slices.DeleteFunc(slices.Clone(holes), func(h Hole) bool { return h.Position < from || h.Position >= to })
}

// avoidHoles ends the view at the first hole after offset. It fails if offset is in a hole.
func (v *view) avoidHoles(offset int64) error {
	for _, h := range v.holes {
		if offset < h.First {
			v.size, v.end = h.Position, h.First
			break
		}
		if offset < h.Next {
			return h
		}
	}
	return nil
}

// gapIsHole reports whether a read that has skipped offsets has met a new hole. No checksum covers
// a batch's offset, and in a log without compaction a gap is the only sign that it is wrong.
func (v *view) gapIsHole() bool {
	l, s := v.log, v.handle.seg
	if !v.gap || l.cfg.Load().Compact {
		return false
	}
	_, _ = l.examine(s, v.sought, v.gapAt) // the read itself has succeeded
	l.mu.Lock()
	defer l.mu.Unlock()
	return !slices.Equal(s.holes, v.holes)
}

// refuseTruncation takes the log out of service if the reload after a cut in segments[i] may
// scan a hole, which it would mistake for a torn tail.
func (l *Log) refuseTruncation(segments []*logSegment, i int, pos int64) error {
	l.mu.Lock()
	holes := holesWithin(segments[i].holes, 0, pos)
	if i > 0 {
		holes = append(holes, segments[i-1].holes...)
	}
	l.mu.Unlock()
	if len(holes) == 0 {
		return nil
	}
	return l.markDamaged(&CorruptError{File: holes[0].File, Position: holes[0].Position, Durable: holes[0].Next, Cause: errors.New(holes[0].Cause)})
}

// inheritHoles gives reloaded segments the holes that are still in their files. Requires mu.
func inheritHoles(reloaded, old []*logSegment) {
	for _, s := range reloaded {
		if was := old[segmentAt(old, s.Base)]; was.Base == s.Base {
			s.holes = holesWithin(was.holes, 0, s.Size)
		}
	}
}
