package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/internal/vfs"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// ErrUnfit means that a replica cannot fill a hole, although it is not damaged itself.
var ErrUnfit = errors.New("the other replica's records do not fit")

// Excerpt is what one replica has of a range of offsets.
type Excerpt struct {
	Batches []byte
	// Horizon is the offset below which the replica may have removed tombstones or markers.
	Horizon int64
}

// Excerpt returns the batches from first to below next, for another replica's Repair. It returns
// ErrUnfit if the log ends before next, or if they exceed maxBytes.
func (l *Log) Excerpt(first, next int64, maxBytes int) (e Excerpt, err error) {
	if end := l.LogEnd(); end < next {
		return e, fmt.Errorf("%w: its log ends at offset %d", ErrUnfit, end)
	}
	for first < next {
		data, err := l.Read(first, scrubStep, next)
		if err != nil {
			return e, err
		}
		if len(data) == 0 {
			break
		}
		if e.Batches = append(e.Batches, data...); len(e.Batches) > maxBytes {
			return e, fmt.Errorf("%w: they have more than %d bytes", ErrUnfit, maxBytes)
		}
		for len(data) > 0 {
			h, _ := record.ParseHeader(data) // Read has checked it
			first, data = h.LastOffset()+1, data[h.Size():]
		}
	}
	e.Horizon = l.replica.Horizon().Offset // after the reads, so it covers what they lack
	return e, nil
}

// Repair durably fills a hole with another replica's excerpt, and keeps the damaged bytes in
// quarantine/. It does nothing if the hole is gone.
//
// If the excerpt is what the hole had, it is written in place. That touches only damaged bytes,
// so a crash leaves a hole or none. Compacted replicas can differ, though. Their excerpt serves
// only if neither has removed a tombstone or marker from the hole's offsets on: otherwise a
// deleted key or an ended transaction could return. The segment is then replaced as in a
// compaction. Any other excerpt is ErrUnfit.
func (l *Log) Repair(h Hole, e Excerpt) error {
	l.cleaning.lock()
	defer l.cleaning.unlock()
	err := l.repair(h, e)
	if errors.Is(err, errReplaced) {
		return nil
	}
	return l.wrapError("repair", err)
}

func (l *Log) repair(h Hole, e Excerpt) error {
	if err := l.checkUsable(); err != nil {
		return err
	}
	l.mu.Lock()
	s := l.segments[segmentAt(l.segments, h.First)]
	known := slices.Contains(s.holes, h)
	size := s.Size
	horizon := max(e.Horizon, l.replica.horizon.Offset)
	in := inspection{start: l.start, epochs: slices.Clone(l.epochs.history)}
	l.mu.Unlock()
	if !known {
		return errReplaced
	}
	headers, err := in.checkExcerpt(h, e.Batches)
	if err != nil {
		return fmt.Errorf("%w: %v", ErrUnfit, err)
	}
	old, err := l.reader.openFile(s)
	if err != nil {
		return err
	}
	defer l.disk.handles.release(old)
	damaged := make([]byte, h.Size)
	if n, err := old.file.ReadAt(damaged, h.Position); n < len(damaged) {
		return err
	}
	same := restores(h, damaged, e.Batches, headers)
	if !same && horizon > h.First {
		return fmt.Errorf("%w: compaction has removed different tombstones or markers from the two", ErrUnfit)
	}
	if !same {
		if err := l.needRoom(size + int64(len(e.Batches))); err != nil {
			return err
		}
	}
	if _, err := l.disk.quarantineTail(old.file, h.Position, h.end(), fmt.Sprintf("%s-at-%d", l.id.fileName(path.Base(h.File)), h.Position)); err != nil {
		return onDisk("keep damaged bytes", err)
	}
	if same {
		err = l.overwrite(s, h, e.Batches)
	} else {
		err = l.splice(old, h, e.Batches, headers)
	}
	if err == nil {
		l.disk.counters.repaired.Add(1)
	}
	return err
}

// checkExcerpt verifies batches, and that they belong in the hole. An offset and a leader epoch
// name one record on all replicas.
func (in *inspection) checkExcerpt(h Hole, batches []byte) (headers []record.Header, err error) {
	sc := segment.NewScanner(bytes.NewReader(batches), 0, int64(len(batches)), h.First)
	for {
		b, _, err := sc.Next()
		if err == io.EOF {
			return headers, nil
		}
		if err == nil && b.LastOffset() >= h.Next {
			err = fmt.Errorf("a batch ends at offset %d", b.LastOffset())
		}
		if err == nil {
			err = in.checkEpoch(&b)
		}
		if err != nil {
			return nil, err
		}
		headers = append(headers, b)
	}
}

// restores reports whether batches are what the hole had. Of equal size, they are if compaction
// has taken nothing from them, or if the damaged bytes still show each checksum.
func restores(h Hole, damaged, batches []byte, headers []record.Header) bool {
	if len(batches) != len(damaged) {
		return false
	}
	records, resembles := int64(0), true
	for _, b := range headers {
		was := damaged[:b.Size()]
		resembles = resembles && (binary.BigEndian.Uint32(was[17:]) == b.CRC || record.Checksum(was) == b.CRC)
		records, damaged = records+int64(b.Count), damaged[b.Size():]
	}
	return resembles || records == h.Next-h.First
}

// overwrite writes batches over a hole of their size.
func (l *Log) overwrite(s *logSegment, h Hole, batches []byte) error {
	l.maintaining.lock()
	defer l.maintaining.unlock()
	if err := l.checkUsable(); err != nil {
		return err
	}
	if !l.reader.contains(s) {
		return errReplaced
	}
	f, err := l.disk.o.FS.OpenWrite(s.path + segment.LogSuffix)
	if err != nil {
		return onDisk("open segment", err)
	}
	defer f.Close() // synced below
	if _, err := f.WriteAt(batches, h.Position); err != nil {
		return onDisk("write segment", err)
	}
	if err := syncFile(f); err != nil {
		return fatalError(err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reader.swaps++ // a read that has seen the old bytes tries again
	s.holes = slices.Concat(holesWithin(s.holes, 0, h.Position), holesWithin(s.holes, h.end(), s.Size))
	return nil
}

// splice replaces old's segment by one that has batches in place of the hole. Requires cleaning.
func (l *Log) splice(old *handle, h Hole, batches []byte, headers []record.Header) error {
	s := old.seg
	if err := l.rollIfDamaged(); err != nil {
		return err
	}
	x, err := l.indexOf(old)
	if err != nil {
		return err
	}
	l.mu.Lock()
	fresh := &logSegment{Info: s.Info, path: s.path, holes: s.holes}
	filler := record.Plain()
	filler.Magic = record.Magic
	filler.BaseOffset = h.Next - 1
	filler.LeaderEpoch = l.epochs.history.at(h.Next - 1)
	filler.MaxTimestamp = -1
	truncations := l.compactor.truncations
	l.mu.Unlock()
	// An index entry needs a batch, and a segment one that ends where the next segment begins.
	if n := len(headers); n == 0 || h.end() == s.Size && headers[n-1].LastOffset() < h.Next-1 {
		batches, headers = slices.Concat(batches, record.Envelope(filler)), append(headers, filler)
	}
	fresh.shift(x, h, headers[0].BaseOffset, int64(len(batches))-h.Size)
	if fresh.Size > 2*maxSegmentBytes-1 {
		return fmt.Errorf("%w: the segment would be too large", ErrUnfit)
	}
	// The excerpt may have values that a pass has removed here. The next must see their keys again.
	dirty, err := l.compactor.firstDirty()
	if err == nil && dirty > h.First {
		err = l.compactor.storeDirty(h.First, truncations)
	}
	if err != nil {
		return err
	}
	parts := io.MultiReader(io.NewSectionReader(old.file, 0, h.Position), bytes.NewReader(batches), io.NewSectionReader(old.file, h.end(), s.Size-h.end()))
	if err = writeSegment(l.disk.o.FS, s.path+cleanedSuffix, parts); err == nil {
		err = l.compactor.swap([]*logSegment{s}, fresh, 0)
	}
	if errors.Is(err, errReplaced) || isTransient(err) { // after any other error a swap file may name it
		_ = l.disk.o.FS.Remove(s.path + cleanedSuffix) // or recovery does
	}
	return err
}

// rollIfDamaged leaves all holes in rolled segments with index files. Only there can a segment be
// swapped, and a hole be told from a torn tail while a swap has removed the checkpoint.
func (l *Log) rollIfDamaged() error {
	l.maintaining.lock()
	defer l.maintaining.unlock()
	l.writing.lock()
	l.mu.Lock()
	damaged, err := len(l.lastSegment().holes) > 0, l.usable()
	l.mu.Unlock()
	if err == nil && damaged {
		err = l.appender.roll()
	}
	l.writing.unlock()
	if err != nil {
		return err
	}
	return l.checkpointer.checkpoint()
}

// shift gives an unpublished segment the index x, and its size and other holes, as they are once
// the hole h has grown by delta bytes and begins with a batch at offset base.
func (s *logSegment) shift(x *segment.Index, h Hole, base, delta int64) {
	s.index = new(*x)
	s.index.Offsets = slices.Clone(x.Offsets)
	for i, e := range x.Offsets {
		if int64(e.Pos) == h.Position {
			s.index.Offsets[i].Rel = uint32(base - s.Base)
		} else if int64(e.Pos) > h.Position {
			s.index.Offsets[i].Pos = uint32(int64(e.Pos) + delta)
		}
	}
	later := holesWithin(s.holes, h.end(), s.Size)
	for i := range later {
		later[i].Position += delta
	}
	s.holes, s.Size = append(holesWithin(s.holes, 0, h.Position), later...), s.Size+delta
}

// writeSegment creates and syncs a file.
func writeSegment(fsys vfs.FS, name string, data io.Reader) error {
	f, err := fsys.Create(name)
	if err == nil {
		_, err = io.Copy(f, data)
		err = finishFile(f, err)
	}
	return onDisk("write repaired segment", err)
}
