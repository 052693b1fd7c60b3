package window

import (
	"cmp"
	"fmt"
	"slices"
)

// Group holds the rows of a batch that share their windows.
type Group struct {
	Label int64 // of the first window
	Rows  []int32
}

// Grouper sorts the rows of a batch by window and reuses its memory.
type Grouper struct {
	one    [1]Group
	groups []Group // memory of rows is reused
	used   int
	at     map[int64]int // by label
}

// Group splits a non-empty sel by window, ascending. The result is valid until the next
// call. If all rows share a window, as usual, the only group is sel itself.
func (g *Grouper) Group(w Assigner, times []int64, sel []int32) ([]Group, error) {
	low, high := times[sel[0]], times[sel[0]]
	for _, i := range sel[1:] {
		low, high = min(low, times[i]), max(high, times[i])
	}
	if !w.inRange(low) || !w.inRange(high) {
		return nil, fmt.Errorf("an event time between %d and %d us is too far from 1970 to be in a window", low, high)
	}
	s := w.At(low)
	if high < s.End {
		g.one[0] = Group{Label: s.Label, Rows: sel}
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
			s = w.At(t)
			at = g.find(s.Label)
		}
		g.groups[at].Rows = append(g.groups[at].Rows, i)
	}
	groups := g.groups[:g.used]
	slices.SortFunc(groups, func(a, b Group) int { return cmp.Compare(a.Label, b.Label) })
	return groups, nil
}

// find returns the index of the group of a label, creating it if needed.
func (g *Grouper) find(label int64) int {
	if at, ok := g.at[label]; ok {
		return at
	}
	at := g.used
	g.at[label] = at
	g.used++
	if at == len(g.groups) {
		g.groups = append(g.groups, Group{})
	}
	g.groups[at] = Group{Label: label, Rows: g.groups[at].Rows[:0]}
	return at
}
