package storage

import (
	"cmp"
	"errors"
	"slices"

	"github.com/millrace/millrace/log/internal/storage/segment"
)

// AbortedTransactions is every aborted transaction with data or marker in
// [from, to), ordered by first offset.
func (l *Log) AbortedTransactions(from, to int64) ([]AbortedTxn, error) {
	for {
		found, err := l.reader.abortedBetween(from, to)
		if !errors.Is(err, errMoved) {
			return found, l.wrapError("find aborted transactions of", err)
		}
	}
}

func (rd *reader) abortedBetween(from, to int64) (found []AbortedTxn, err error) {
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
				found = append(found, AbortedTxn{e.ProducerID, e.First})
			}
			if e.Stable >= to { // all that began before is decided
				return sortAborted(found), nil
			}
		}
	}
	return sortAborted(found), nil
}

func sortAborted(list []AbortedTxn) []AbortedTxn {
	slices.SortFunc(list, func(a, b AbortedTxn) int {
		return cmp.Or(cmp.Compare(a.FirstOffset, b.FirstOffset), cmp.Compare(a.ProducerID, b.ProducerID))
	})
	return list
}

// abortedIn is a segment's entries; nearly always there is none, and no file is
// opened.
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
		return nil, v.explain(err)
	}
	l.disk.handles.release(h)
	return x.Aborted, nil
}
