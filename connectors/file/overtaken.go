package file

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/millrace/millrace/internal/contract/connector"
)

// A file with a higher number wins ties, as if the files had been written one after the other. A file that changes after
// such a file was written contradicts that, so its rows have columnar.Positions.Overtaken from then on. Its position
// keeps the mark, since an epoch can end before the row that needs it.

// seenFile holds modification times, as an identity has them.
type seenFile struct {
	first     int64 // when the source first saw the file
	accepted  int64 // when a run with --accept-gap began, which accepts no later change
	overtaken int64 // a later time than this overtakes the file
}

// noteTimes sets s.seen. The splits must have their numbers.
func (s *source) noteTimes(matches []match) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := slices.SortedFunc(maps.Keys(s.numbers), func(a, b string) int { return cmp.Compare(s.numbers[b], s.numbers[a]) })
	seen, earliestAbove := make(map[string]seenFile, len(ids)), int64(math.MaxInt64)
	for _, id := range ids {
		path := s.names.pathOf(id)
		file, known := s.seen[path]
		if !known {
			file.first = s.committed.of(path).file.mtime
		}
		if i, listed := findMatch(matches, path); listed && !known {
			file.first = cmp.Or(file.first, matches[i].mtime())
			if connector.AcceptsGap(s.env) {
				file.accepted = matches[i].mtime()
			}
		}
		if file.first == 0 {
			continue // the placeholder of a pattern
		}
		if s.numbers[id] < s.summary.nextNumber {
			earliestAbove = 0 // a forgotten file is above
		}
		file.overtaken = max(file.first, file.accepted, earliestAbove)
		seen[path] = file
		earliestAbove = min(earliestAbove, file.first)
	}
	s.seen = seen
}

// isOvertaken returns the columnar.Positions.Overtaken of the current Read.
func (r *reader) isOvertaken() bool {
	s := r.source
	if !s.pattern {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	file, known := s.seen[r.path]
	return r.pos.Overtaken || known && r.mtime > file.overtaken
}
