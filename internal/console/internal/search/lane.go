package search

import (
	"slices"

	"github.com/millrace/millrace/internal/kafka/client"
)

const (
	// windowBytes is about the most that one window reads.
	windowBytes = 8 << 20
	// targetBytes is the size to which windows grow: one fetch. Larger ones would often be
	// incomplete when the search reaches a limit, and their work lost.
	targetBytes = 1 << 20
	// growth is the largest factor by which a window is wider than the one before.
	growth = 8
)

// lane is the search in one partition.
//
// A log can only be read forward. To find the newest matches, a lane reads a window of offsets
// at the end, then a wider one before it, and so on. Searching forward works the same way, which
// keeps the partitions in step.
//
//  1. matches holds every match in whole that is not in unread, in the order of the search.
//  2. A window counts only once it is complete, so a search can stop at any moment.
type lane struct {
	client.TopicPartition
	backward bool
	limit    int   // of matches
	end      int64 // of the partition, at the isolation of the search

	whole, unread span
	matches       []Record
	step          int64  // the size of the next window
	reachedMs     *int64 // the time of the record next to unread; nil before the first
	err           error

	window window
}

// window is the part of a lane that is being read.
type window struct {
	span
	matches         []Record // by offset
	records, bytes  int
	firstMs, lastMs int64
}

// open starts the next window and returns its first offset.
func (l *lane) open() int64 {
	size := min(l.step, l.unread.size())
	l.window = window{span: span{l.unread.from, l.unread.from + size}}
	if l.backward {
		l.window.span = span{l.unread.to - size, l.unread.to}
	}
	return l.window.from
}

// count notes a record of the window, matching or not.
func (w *window) count(timestampMs int64, bytes int) {
	if w.records == 0 {
		w.firstMs = timestampMs
	}
	w.records++
	w.bytes += bytes
	w.lastMs = timestampMs
}

// keep adds a match. If the lane has enough, the window shrinks to leave the rest unread.
func (l *lane) keep(r Record) {
	w := &l.window
	w.matches = append(w.matches, r)
	switch room := l.limit - len(l.matches); {
	case l.backward && len(w.matches) > room:
		w.from, w.matches = w.matches[0].Offset+1, w.matches[1:]
	case !l.backward && len(w.matches) == room:
		w.to = r.Offset + 1
	}
}

// narrow replaces a window that has proved too large at offset next, and returns the offset
// at which to continue.
func (l *lane) narrow(next int64) int64 {
	l.step = max(min(int64(l.window.records), l.window.to-next), 1)
	if l.backward {
		return l.open()
	}
	l.window.to = next
	return next
}

// complete moves the window from unread to matches.
func (l *lane) complete() {
	w := l.window
	reachedMs := w.lastMs
	if l.backward {
		slices.Reverse(w.matches)
		l.unread.to, reachedMs = w.from, w.firstMs
	} else {
		l.unread.from = w.to
	}
	l.matches = append(l.matches, w.matches...)
	if w.records > 0 {
		l.reachedMs = &reachedMs
	}
	if w.bytes < targetBytes && l.step < unbounded/growth {
		l.step *= int64(min(targetBytes/max(w.bytes, 1), growth))
	}
}

// rest returns the offsets for later pages, if this page takes so many matches.
func (l *lane) rest(taken int) span {
	switch {
	case taken == len(l.matches):
		return l.unread
	case l.backward:
		return span{l.unread.from, l.matches[taken].Offset + 1}
	}
	return span{l.matches[taken].Offset, l.unread.to}
}
