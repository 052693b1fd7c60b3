package lake

import (
	"cmp"
	"slices"
	"strings"
)

// An object that a listing lacks may come back, as when a folder is being synchronized. But a new one may also take
// its name, and must then be read. So its mark moves to a key of its own, and only its name and content together
// find it there.
const (
	// absentPrefix precedes the name in the key of such a mark. No name begins like that.
	absentPrefix = "\x00absent/"
	// maxAbsent bounds these marks in each split, since most objects that are gone have been deleted for good.
	maxAbsent = 10_000
)

func isAbsent(key string) bool { return strings.HasPrefix(key, absentPrefix) }

// nameOf returns the name in the key of a mark.
func nameOf(key string) string { return strings.TrimPrefix(key, absentPrefix) }

// excessAbsent returns the keys of the absent objects beyond maxAbsent: those that were read first.
func (m *memory) excessAbsent() []string {
	var keys []string
	for key := range m.marks {
		if isAbsent(key) {
			keys = append(keys, key)
		}
	}
	if len(keys) <= maxAbsent {
		return nil
	}
	slices.SortFunc(keys, func(a, b string) int { return cmp.Compare(m.marks[a].first, m.marks[b].first) })
	return keys[:len(keys)-maxAbsent]
}
