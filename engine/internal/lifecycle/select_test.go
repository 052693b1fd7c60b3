package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// These verbs select rows of each key.

type dedup struct {
	by               []string
	within, lateness int64
}

func (d dedup) String() string {
	return fmt.Sprintf("dedup: {by: %s, within: %s, lateness: %s}", flow(d.by), duration(d.within), duration(d.lateness))
}

func (d dedup) apply(in ...relation) relation {
	out := in[0].keyedOutput()
	for _, group := range groups(out.admit(in[0], "late", pointDeadline(d.lateness)), d.by) {
		var passed int64
		for i, r := range sorted(group, byTime) {
			if i == 0 || r.time-passed >= d.within {
				out.rows, passed = append(out.rows, r), r.time
			}
		}
	}
	return out
}

// A firstToArrive is a dedup that passes one row of each key, whichever it meets first.
type firstToArrive struct{ by []string }

func (f firstToArrive) String() string {
	return fmt.Sprintf("dedup: {by: %s, within: 1h, emit: on_arrival}", flow(f.by))
}

func (f firstToArrive) apply(in ...relation) relation {
	if in[0].waits {
		panic(undetermined("every run can meet another provisional row first"))
	}
	out := in[0].keyedOutput()
	for _, group := range groups(out.admit(in[0], "late", pointDeadline(0)), f.by) {
		out.rows = append(out.rows, row{values: maps.Clone(group[0].values)})
	}
	out.guess(without(out.names(), f.by...))
	out.guessedTimes = true
	return out
}

type top struct {
	rows   int
	by     []string
	order  []string // all descending
	window window
}

func (t top) String() string {
	var order []string
	for _, name := range t.order {
		order = append(order, name+" desc")
	}
	s := fmt.Sprintf("rows: %d, by: %s, order: %s", t.rows, flow(t.by), flow(order))
	if t.window.kind != "" {
		s += ", " + t.window.String()
	}
	return "top: {" + s + "}"
}

func (t top) apply(inputs ...relation) relation {
	in, out := inputs[0], inputs[0].keyedOutput()
	out.columns = append(out.columns, column{"rank", number})
	if t.window.kind == "" {
		out.table, out.key = true, append(slices.Clone(t.by), "rank")
		for _, group := range groups(unplaced(in.rows), t.by) {
			out.rows = append(out.rows, t.ranked(group, 0)...)
		}
		return out
	}
	for _, group := range groups(out.admit(in, "late", t.window.deadline), t.by) {
		for _, s := range t.window.spans(group) {
			out.rows = append(out.rows, t.ranked(s.rows, s.end-1)...)
		}
	}
	return out
}

func (t top) ranked(rows []row, time int64) (out []row) {
	rows = sorted(rows, func(a, b row) (order int) {
		for _, name := range t.order {
			order = cmp.Or(order, compareNumbers(b.values.get(name), a.values.get(name)))
		}
		return order
	})
	for i, r := range rows[:min(t.rows, len(rows))] {
		out = append(out, row{values: r.with("rank", int64(i+1)).values, time: time, place: r.place})
	}
	return out
}

type table struct {
	key    []string
	order  string // "" if none
	delete *expr
}

func (t table) String() string {
	s := "key: " + flow(t.key)
	if t.order != "" {
		s += ", order: " + t.order
	}
	if t.delete != nil {
		s += fmt.Sprintf(", delete: '%v'", t.delete)
	}
	return "table: {" + s + "}"
}

func (t table) apply(in ...relation) relation {
	out := in[0].keyedOutput()
	out.table, out.key = true, t.key
	for _, group := range groups(in[0].rows, t.key) {
		group = sorted(group, func(a, b row) int {
			return cmp.Or(compareNumbers(a.values.get(t.order), b.values.get(t.order)), cmp.Compare(a.time, b.time))
		})
		last := group[len(group)-1]
		if t.delete == nil || !t.delete.holds(last) {
			out.rows = append(out.rows, row{values: last.values})
		}
	}
	return out
}

// unplaced returns the rows as a table holds them, without times and places.
func unplaced(rows []row) (out []row) {
	for _, r := range rows {
		out = append(out, row{values: r.values})
	}
	return out
}
