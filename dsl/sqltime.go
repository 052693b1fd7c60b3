package dsl

import (
	"cmp"
	"slices"
)

// exactTime is what a query can rely on about the event time of rows. Unlike Dating it is known during planning,
// and ends where an operator gives rows another event time.
type exactTime struct {
	column string // equals the event time
	grid   string // of the windows whose results the rows are, with both bounds under their own names
}

// exactTimeOf returns the exactTime of a node that has been planned.
func (r *reader) exactTimeOf(n *Node) (t exactTime) {
	if n.Kind == Source {
		return exactTime{column: sourceDating(n).event}
	}
	if isWindowed(n) {
		return exactTime{grid: n.WindowTiming().Grid}
	}
	input := timeInput(n)
	if input < 0 {
		return t
	}
	in := r.exactTimeOn(n.Inputs[input]...)
	if n.HasEventTime {
		t.column = cmp.Or(nameAfter(n, input, in.column), computedTime(n))
	}
	if nameBefore(n, input, windowStart) == windowStart && nameBefore(n, input, windowEnd) == windowEnd {
		t.grid = in.grid
	}
	return t
}

// computedTime returns the column in which a set or map repeats the event_time expression of the source that it reads, or "".
func computedTime(n *Node) string {
	source := n.Inputs[0][0].From
	if n.Verb != "set" && n.Verb != "map" || len(n.Inputs[0]) > 1 || source.EventTime == nil {
		return ""
	}
	for _, entry := range n.Config.Values["columns"].Map {
		if entry.Value.Text == source.EventTime.Expr.Text {
			return entry.Key
		}
	}
	return ""
}

// exactTimeOn returns what holds for the rows of all the edges.
func (r *reader) exactTimeOn(edges ...Edge) (t exactTime) {
	for i, e := range edges {
		if !e.hasResults() || e.Port != "" && !e.From.Op.PassesThrough {
			return exactTime{}
		}
		one := r.byName[e.From.Name].time
		if i == 0 {
			t = one
		}
		t = exactTime{same(t.column, one.column), same(t.grid, one.grid)}
	}
	return t
}

// timeInput returns the input whose rows keep their event time in an operator, or -1.
func timeInput(n *Node) int {
	stream := slices.IndexFunc(n.inputTables, isStream)
	switch {
	case !n.Op.KeepsEventTime || n.Op.EmitsChanges || n.Verb == "top" && !windowOf(n)["of"].Set:
		return -1
	case len(n.Inputs) == 1:
		return 0
	case slices.ContainsFunc(n.inputTables[stream+1:], isStream):
		return -1
	}
	return stream
}
