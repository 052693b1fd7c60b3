package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
)

// A tiedTop is a top with ties, over all rows, in tumbling windows or in the windows of its input.
type tiedTop struct {
	top
	ofInput bool
}

func (d verbDrawer) tiedTop(t top) verb {
	ofInput := !d.in.table && slices.Contains(d.in.names(), "window_end") && !d.oneIn(4)
	if ofInput {
		t.window = window{}
	}
	return tiedTop{t, ofInput}
}

func (t tiedTop) String() string {
	s := t.top.String()
	if s = s[:len(s)-1] + ", ties: true"; t.ofInput {
		s += ", window: input"
	}
	return s + "}"
}

func (t tiedTop) apply(inputs ...relation) relation {
	in, out := inputs[0], inputs[0].keyedOutput()
	out.columns = append(out.columns, column{"rank", number})
	switch {
	case t.ofInput:
		by := slices.Concat(t.by, []string{"window_end"}, slices.DeleteFunc(in.names(), func(name string) bool { return name != "window_start" }))
		for _, group := range groups(out.admit(in, "late", pointDeadline(0)), by) {
			if slices.ContainsFunc(group, func(r row) bool { return r.values.get("window_end") != timestamp(r.time+1) }) {
				panic(undetermined("the model ranks only rows that have the time of their window"))
			}
			out.rows = append(out.rows, t.ranked(group, group[0].time)...)
		}
	case t.window.kind != "":
		for _, group := range groups(out.admit(in, "late", t.window.deadline), t.by) {
			for _, s := range t.window.spans(group) {
				out.rows = append(out.rows, t.ranked(s.rows, s.end-1)...)
			}
		}
	default:
		for _, group := range groups(unplaced(in.rows), t.by) {
			out.rows = append(out.rows, t.ranked(group, 0)...)
		}
		if out.table, out.key = true, append(slices.Clone(t.by), without(in.key, t.by...)...); !in.table || in.key == nil {
			t.number(&out)
		} else if out.key == nil {
			out.key = []string{}
		}
	}
	return out
}

func (t tiedTop) ranked(rows []row, time int64) (out []row) {
	for _, r := range rows {
		rank := 1
		for _, other := range rows {
			order := 0
			for _, name := range t.order {
				order = cmp.Or(order, compareNumbers(other.values.get(name), r.values.get(name)))
			}
			rank += max(order, 0)
		}
		if rank <= t.rows {
			out = append(out, row{values: r.with("rank", int64(rank)).values, time: time, place: r.place})
		}
	}
	return out
}

// number adds the column tie, by which the rows of a rank are in the order of their values.
func (t tiedTop) number(out *relation) {
	if slices.Contains(out.names(), "tie") {
		panic(undetermined("the input has the column tie"))
	}
	var rows []row
	for _, tied := range groups(out.rows, append(slices.Clone(t.by), "rank")) {
		for i, r := range slices.SortedFunc(slices.Values(tied), out.byValues) {
			rows = append(rows, r.with("tie", int64(i+1)))
		}
	}
	out.rows, out.columns, out.key = rows, append(out.columns, column{"tie", number}), append(slices.Clone(t.by), "rank", "tie")
}

// byValues orders rows column by column.
func (r relation) byValues(a, b row) int {
	for _, c := range r.columns {
		x, y := a.values.get(c.name), b.values.get(c.name)
		switch {
		case fmt.Sprint(x) == fmt.Sprint(y):
		case x == nil || y == nil:
			return compareNumbers(orZero(x), orZero(y))
		case c.kind == number:
			return compareNumbers(x, y)
		case c.kind == text:
			return cmp.Compare(x.(string), y.(string))
		default:
			panic(undetermined("the model orders only numbers and text"))
		}
	}
	return 0
}

// orZero maps every value except null to 0.
func orZero(v any) any {
	if v == nil {
		return nil
	}
	return int64(0)
}
