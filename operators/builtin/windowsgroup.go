package builtin

import (
	"cmp"
	"fmt"
	"slices"
)

// group holds the rows of a batch that share their windows.
type group struct {
	label int64 // of the first window
	rows  []int32
}

// grouper sorts the rows of a batch by window and reuses its memory.
type grouper struct {
	one    [1]group
	groups []group // memory of rows is reused
	used   int
	at     map[int64]int // by label
}

// group splits a non-empty sel by window, ascending. The result is valid until the next
// call. If all rows share a window, as usual, the only group is sel itself.
func (g *grouper) group(w windows, times []int64, sel []int32) ([]group, error) {
	low, high := times[sel[0]], times[sel[0]]
	for _, i := range sel[1:] {
		low, high = min(low, times[i]), max(high, times[i])
	}
	if !w.inRange(low) || !w.inRange(high) {
		return nil, fmt.Errorf("an event time between %d and %d us is too far from 1970 to be in a window", low, high)
	}
	s := w.at(low)
	if high < s.End {
		g.one[0] = group{label: s.Label, rows: sel}
		return g.one[:], nil
	}
	g.used = 0
	if g.at == nil {
		g.at = map[int64]int{}
	}
	clear(g.at)
	at := g.find(s.Label)
	for _, i := range sel {
		if t := times[i]; t < s.Start || t >= s.End {
			s = w.at(t)
			at = g.find(s.Label)
		}
		g.groups[at].rows = append(g.groups[at].rows, i)
	}
	groups := g.groups[:g.used]
	slices.SortFunc(groups, func(a, b group) int { return cmp.Compare(a.label, b.label) })
	return groups, nil
}

// find returns the index of the group of a label, creating it if needed.
func (g *grouper) find(label int64) int {
	if at, ok := g.at[label]; ok {
		return at
	}
	at := g.used
	g.at[label] = at
	g.used++
	if at == len(g.groups) {
		g.groups = append(g.groups, group{})
	}
	g.groups[at] = group{label: label, rows: g.groups[at].rows[:0]}
	return at
}
