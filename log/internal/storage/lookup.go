package storage

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/kafka/record"
	"github.com/millrace/millrace/log/internal/storage/segment"
)

// TimestampOffset is the result of a timestamp lookup.
type TimestampOffset struct {
	Offset      int64
	TimestampMs int64
	LeaderEpoch int32
}

// OffsetForTimestamp returns the first record below upTo with a timestamp of at least
// timestampMs. ok is false if there is none.
func (l *Log) OffsetForTimestamp(timestampMs, upTo int64) (at TimestampOffset, ok bool, err error) {
	for from := l.LogStart(); ; {
		s, found := l.reader.segmentWithTime(from, timestampMs)
		if !found {
			return at, false, nil
		}
		at, ok, err = l.reader.searchTime(timestampMs, max(from, s.Base), upTo)
		if errors.Is(err, errReplaced) {
			continue
		}
		if start := l.LogStart(); errors.Is(err, ErrOffsetOutOfRange) && start > from {
			from = start // records were deleted meanwhile
			continue
		}
		if ok || err != nil {
			return at, ok, l.wrapError("find timestamp in", err)
		}
		from = s.End
	}
}

// segmentWithTime returns the first segment that ends above from and reaches timestampMs.
func (rd *reader) segmentWithTime(from, timestampMs int64) (segment.Info, bool) {
	rd.log.mu.Lock()
	defer rd.log.mu.Unlock()
	for _, s := range rd.log.segments {
		if s.End > from && s.MaxMs >= timestampMs {
			return s.Info, true
		}
	}
	return segment.Info{}, false
}

// searchTime returns the first record at or after from, within that offset's segment,
// with a timestamp of at least timestampMs.
func (rd *reader) searchTime(timestampMs, from, upTo int64) (at TimestampOffset, ok bool, err error) {
	v, err := rd.view(from, upTo, false)
	if v == nil {
		return at, false, err
	}
	defer v.release()
	x, err := rd.log.indexOf(v.handle)
	if err != nil {
		return at, false, v.classify(err)
	}
	w := newWalker(v.handle.file, v.size)
	defer w.done()
	pos, err := v.seek(w, max(from, v.handle.seg.Base+int64(x.SearchFrom(timestampMs))))
	for err == nil && pos < v.size {
		var h record.Header
		if h, err = w.header(pos); err != nil {
			break
		}
		if h.BaseOffset >= upTo {
			return at, false, v.classify(v.checkPlace(pos, &h))
		}
		if h.MaxTimestamp >= timestampMs && h.LastOffset() >= from {
			at, ok, err = v.recordWithTime(&h, pos, func(r *record.Record) bool {
				return r.Timestamp >= timestampMs && r.Offset >= from
			})
			if ok || err != nil {
				return at, ok && at.Offset < upTo, err
			}
		} else {
			err = v.pass(pos, &h)
		}
		pos += int64(h.Size())
	}
	if err != nil {
		return at, false, v.classify(err)
	}
	return at, false, nil
}

// MaxTimestamp returns the first record with the highest timestamp. ok is false if the
// log is empty or has no timestamps.
func (l *Log) MaxTimestamp() (at TimestampOffset, ok bool, err error) {
	for {
		start := l.LogStart()
		at, ok, err = l.reader.findMaxTimestamp()
		deleted := errors.Is(err, ErrOffsetOutOfRange) && l.LogStart() > start
		if !deleted && !errors.Is(err, errReplaced) {
			return at, ok, l.wrapError("find highest timestamp in", err)
		}
	}
}

func (rd *reader) findMaxTimestamp() (at TimestampOffset, ok bool, err error) {
	rd.log.mu.Lock()
	highest, base := int64(-1), int64(0)
	for _, s := range rd.log.segments {
		if s.MaxMs > highest {
			highest, base = s.MaxMs, s.Base
		}
	}
	start := rd.log.start
	rd.log.mu.Unlock()
	if highest < 0 {
		return at, false, nil
	}
	if at, ok, err = rd.maxTimestamp(base, start); ok || err != nil {
		return at, ok, err
	}
	// That record is below the log start. Step through the remaining timestamps.
	for ms := int64(0); ; ms = at.TimestampMs + 1 {
		next, found, err := rd.log.OffsetForTimestamp(ms, math.MaxInt64)
		if err != nil || !found {
			return at, ok, err
		}
		at, ok = next, true
	}
}

// maxTimestamp looks in the segment that has the highest timestamp.
func (rd *reader) maxTimestamp(base, start int64) (at TimestampOffset, ok bool, err error) {
	from := max(base, start)
	v, err := rd.view(from, from+1, false)
	if v == nil {
		return at, false, err
	}
	defer v.release()
	x, err := rd.log.indexOf(v.handle)
	if err != nil {
		return at, false, v.classify(err)
	}
	v.refresh()
	w := newWalker(v.handle.file, v.size)
	defer w.done()
	pos, err := v.seek(w, v.handle.seg.Base+int64(x.MaxRel))
	if err != nil || pos == v.size {
		return at, false, v.classify(err)
	}
	h, err := w.header(pos)
	if err != nil {
		return at, false, v.classify(err)
	}
	return v.recordWithTime(&h, pos, func(r *record.Record) bool {
		return r.Timestamp == h.MaxTimestamp && r.Offset >= start
	})
}

// refresh extends the view to the segment's current end, because an index fetched after
// the view can point to a newer batch.
func (v *view) refresh() {
	v.log.mu.Lock()
	defer v.log.mu.Unlock()
	v.size, v.end = v.handle.seg.Size, v.handle.seg.End
}

// recordWithTime reads and verifies the next batch, and returns its first matching record.
func (v *view) recordWithTime(h *record.Header, pos int64, match func(*record.Record) bool) (TimestampOffset, bool, error) {
	batch := make([]byte, h.Size())
	if n, err := v.handle.file.ReadAt(batch, pos); n < len(batch) {
		return TimestampOffset{}, false, v.classify(fmt.Errorf("read %s at %d: %w", v.handle.file.Name(), pos, err))
	}
	if err := v.verify(batch, pos); err != nil {
		return TimestampOffset{}, false, v.classify(err)
	}
	var found TimestampOffset
	ok := false
	err := record.Each(batch, func(rec *record.Record) bool {
		if ok = match(rec); ok {
			found = TimestampOffset{Offset: rec.Offset, TimestampMs: rec.Timestamp, LeaderEpoch: h.LeaderEpoch}
		}
		return !ok
	})
	return found, ok, err
}

// AbortedTxn marks a producer's data from FirstOffset to its next marker as aborted.
type AbortedTxn struct {
	ProducerID  int64
	FirstOffset int64
}

// AbortedTransactions returns every aborted transaction with data or marker in [from,
// to), ordered by first offset.
func (l *Log) AbortedTransactions(from, to int64) ([]AbortedTxn, error) {
	entries, err := l.AbortedEntries(from, to)
	return AbortedIn(entries, from, to), err
}

// AbortedEntries is AbortedTransactions with their markers, and in the order of those.
func (l *Log) AbortedEntries(from, to int64) ([]segment.AbortedEntry, error) {
	for {
		found, err := l.reader.abortedBetween(from, to)
		if !errors.Is(err, errReplaced) {
			return found, l.wrapError("find aborted transactions of", err)
		}
	}
}

func (rd *reader) abortedBetween(from, to int64) (found []segment.AbortedEntry, err error) {
	rd.log.mu.Lock()
	err = rd.log.usable()
	segments := rd.log.segments
	v := rd.newView()
	rd.log.mu.Unlock()
	if err != nil {
		return nil, err
	}
	for _, s := range segments[segmentAt(segments, from):] {
		entries, err := v.abortedIn(s)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.Marker >= from && e.First < to {
				found = append(found, e)
			}
			if e.Stable >= to { // every transaction that began below to has ended
				return found, nil
			}
		}
	}
	return found, nil
}

// AbortedIn returns those of the entries that overlap [from, to), ordered by first offset.
func AbortedIn(entries []segment.AbortedEntry, from, to int64) (list []AbortedTxn) {
	for _, e := range entries {
		if e.Marker >= from && e.First < to {
			list = append(list, AbortedTxn{e.ProducerID, e.First})
		}
	}
	slices.SortFunc(list, func(a, b AbortedTxn) int {
		return cmp.Or(cmp.Compare(a.FirstOffset, b.FirstOffset), cmp.Compare(a.ProducerID, b.ProducerID))
	})
	return list
}

// abortedIn returns a segment's aborted transactions. It opens no file if there are none.
func (v *view) abortedIn(s *logSegment) ([]segment.AbortedEntry, error) {
	l := v.log
	l.mu.Lock()
	none := s.Aborted == 0
	l.mu.Unlock()
	if none {
		return nil, nil
	}
	h, x, err := l.reader.open(s)
	if err != nil {
		return nil, v.classify(err)
	}
	l.disk.handles.release(h)
	return x.Aborted, nil
}
