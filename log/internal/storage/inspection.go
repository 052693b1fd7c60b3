package storage

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"sort"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// inspection finds the holes in a snapshot of one segment.
//
// A batch's checksum covers neither its length nor its offset nor its leader epoch, so after
// damage the file alone does not say where the next batch begins. The index and the epoch history
// have checksums of their own. The inspection therefore goes from one index entry to the next,
// and requires the batches to fill that stretch exactly.
type inspection struct {
	file    vfs.File
	info    segment.Info
	entries []segment.OffsetEntry // may reach beyond info
	start   int64                 // of the log, below which epochs knows nothing
	epochs  epochCache
}

// border is a place between two batches: a position, and the lowest offset that may follow it.
type border struct{ pos, offset int64 }

// run checks the stretches from the one with position from to the one with position through. It
// returns their holes, and the positions between which it has checked.
func (in *inspection) run(from, through int64) (holes []Hole, began, ended int64, err error) {
	i := max(sort.Search(len(in.entries), func(i int) bool { return int64(in.entries[i].Pos) > from })-1, 0)
	began = in.border(i).pos
	for ended = began; ended < in.info.Size && ended <= max(from, through); i++ {
		found, err := in.stretch(in.border(i), in.border(i+1))
		if err != nil {
			return holes, began, ended, fmt.Errorf("read %s: %w", in.file.Name(), err)
		}
		holes, ended = append(holes, found...), in.border(i+1).pos
	}
	return holes, began, ended, nil
}

// border returns index entry i, or the segment's end.
func (in *inspection) border(i int) border {
	if i >= len(in.entries) || int64(in.entries[i].Pos) >= in.info.Size {
		return border{in.info.Size, in.info.End}
	}
	return border{int64(in.entries[i].Pos), in.info.Base + int64(in.entries[i].Rel)}
}

// stretch returns the holes between two entries of the index.
func (in *inspection) stretch(at, end border) (holes []Hole, err error) {
	for at.pos < end.pos {
		bad, last, cause := in.walk(at, end)
		if !errors.Is(cause, segment.ErrBadBatch) {
			return holes, cause
		}
		if at, err = in.resume(border{last, bad.offset + 1}, end); err != nil {
			return nil, err
		}
		holes = append(holes, Hole{File: in.file.Name(), Position: bad.pos, Size: at.pos - bad.pos, First: bad.offset, Next: at.offset, Cause: cause.Error()})
	}
	return holes, nil
}

// walk checks the batches between two borders. The first has the offset of at. With
// ErrBadBatch it returns where the damage begins, and the position of the last batch involved.
func (in *inspection) walk(at, end border) (bad border, last int64, err error) {
	sc := segment.NewScanner(in.file, at.pos, end.pos, 0)
	before, gap := at, int64(0) // where the previous batch began, and the offsets it skipped
	for exact := true; ; exact = false {
		sc.NextOffset = 0 // order is judged here
		h, _, err := sc.Next()
		switch {
		case err == io.EOF:
			return at, at.pos, nil
		case err != nil:
			return at, at.pos, err
		case h.BaseOffset < at.offset && gap > 0: // either of the two offsets is wrong
			last = at.pos
			if h.BaseOffset == at.offset-gap {
				last = before.pos
			}
			return before, last, fmt.Errorf("%w: offset %d follows offset %d", segment.ErrBadBatch, h.BaseOffset, at.offset-1)
		case h.BaseOffset < at.offset || exact && h.BaseOffset != at.offset || h.LastOffset() >= end.offset:
			return at, at.pos, fmt.Errorf("%w: offset %d, expected %d", segment.ErrBadBatch, h.BaseOffset, at.offset)
		}
		if err := in.checkEpoch(&h); err != nil {
			return at, at.pos, err
		}
		before = at
		gap = h.BaseOffset - at.offset
		at = border{sc.Pos, h.LastOffset() + 1}
	}
}

func (in *inspection) checkEpoch(h *record.Header) error {
	if want := in.epochs.at(h.LastOffset()); h.LastOffset() >= in.start && want >= 0 && h.LeaderEpoch != want {
		return fmt.Errorf("%w: leader epoch %d at offset %d, expected %d", segment.ErrBadBatch, h.LeaderEpoch, h.BaseOffset, want)
	}
	return nil
}

// resume returns the first intact batch after the damaged one at bad, or else end. Records can
// contain bytes that look like a batch. So unless the damaged batch's own length points to a
// candidate, the batches from there must be intact up to end.
func (in *inspection) resume(bad, end border) (border, error) {
	r := bufio.NewReader(io.NewSectionReader(in.file, bad.pos, end.pos-bad.pos))
	declared := int64(-1)
	for pos := bad.pos; pos+record.HeaderSize <= end.pos; pos++ {
		b, err := r.Peek(record.HeaderSize)
		if err != nil {
			return end, err
		}
		_, _ = r.Discard(1) // it is buffered
		if b[16] != record.Magic {
			continue
		}
		h, err := record.ParseHeader(b)
		if err == nil && pos == bad.pos {
			declared = pos + int64(h.Size())
		}
		if err != nil || pos == bad.pos || h.BaseOffset < bad.offset || h.BaseOffset >= end.offset {
			continue
		}
		candidate := border{pos, h.BaseOffset}
		switch next, _, err := in.walk(candidate, end); {
		case err != nil && !errors.Is(err, segment.ErrBadBatch):
			return end, err
		case err == nil || pos == declared && next.pos > pos:
			return candidate, nil
		}
	}
	return end, nil
}
