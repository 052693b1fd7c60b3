package storage

import "github.com/millrace/millrace/log/internal/storage/segment"

// position is where the batches from an offset on begin in their segment.
type position struct {
	segment     *logSegment
	offset, pos int64
}

// BytesFrom returns the size of the batches that end above offset, leaving out a segment that cannot
// be read. Only the first of several calls with the same offset does I/O.
func (l *Log) BytesFrom(offset int64) (size int64) {
	l.mu.Lock()
	offset = max(offset, l.start)
	segments := l.segments[segmentAt(l.segments, offset):]
	for _, s := range segments {
		size += s.Size
	}
	first, known := segments[0].Info, l.reader.measured
	l.mu.Unlock()
	switch {
	case offset >= first.End:
		return 0
	case known.segment == segments[0] && known.offset == offset:
		return size - known.pos
	}
	s, pos, _, err := l.findCut(offset)
	if err != nil || s != segments[0] {
		return size - first.Size
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reader.measured = position{s, offset, pos}
	return size - pos
}

// SegmentAt describes the segment that has offset, or the nearest one.
func (l *Log) SegmentAt(offset int64) segment.Info {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments[segmentAt(l.segments, offset)].Info
}
