package lifecycle

import (
	"fmt"
	"slices"
	"strings"
)

// A computed is one entry of an aggregate's compute.
type computed struct {
	name, function, argument string
	where                    expr
	sorts                    bool // it collects values in their own order
	packing                  packing
}

func (c computed) String() string {
	if c.packing != (packing{}) {
		return fmt.Sprintf("%s: '%s'", c.name, c.packed())
	}
	call := fmt.Sprintf("%s(%s)", c.function, c.argument)
	if c.function == "exact_percentile" {
		call = fmt.Sprintf("%s(%s, 50)", c.function, c.argument)
	}
	if c.where.column != "" {
		call += " where " + c.where.String()
	}
	return fmt.Sprintf("%s: '%s'", c.name, call)
}

func (c computed) column() column {
	switch c.function {
	case "collect", "collect_distinct":
		return column{c.name, list}
	case "avg", "exact_percentile":
		return column{c.name, other}
	}
	return column{c.name, number}
}

func (c computed) over(group []row) any {
	var rows []row
	for _, r := range group {
		if c.where.holds(r) && (c.argument == "" || r.values.get(c.argument) != nil) {
			rows = append(rows, r)
		}
	}
	if group == nil && !strings.HasPrefix(c.function, "count") {
		return nil // a filled window, or an empty table
	}
	if c.function == "count" {
		return int64(len(rows))
	}
	if c.sorts {
		return c.sortedValues(rows)
	}
	if slices.Contains(orderedFunctions, c.function) {
		rows = sorted(rows, byTime)
	}
	var all []any
	var sum int64
	for _, r := range rows {
		all, sum = append(all, r.values[c.argument]), sum+asNumber(r.values[c.argument])
	}
	switch {
	case c.function == "count_distinct":
		return int64(len(groups(rows, []string{c.argument})))
	case c.function == "collect":
		return all
	case len(all) == 0:
		return nil
	case c.function == "exact_percentile":
		slices.SortFunc(all, compareNumbers)
		return float64(asNumber(all[(len(all)-1)/2])+asNumber(all[len(all)/2])) / 2
	}
	return map[string]any{
		"sum": sum, "avg": float64(sum) / float64(len(all)), "first": all[0], "last": all[len(all)-1],
		"min": slices.MinFunc(all, compareNumbers), "max": slices.MaxFunc(all, compareNumbers),
	}[strings.TrimPrefix(c.function, "go_")]
}

var (
	plainFunctions   = []string{"count", "sum", "min", "max", "avg", "count_distinct", "go_sum", "go_min"}
	orderedFunctions = []string{"first", "last", "collect"} // only over streams
)

// A window has the kind "" if there is none. size is a session's gap, and a count for last_rows.
type window struct {
	kind                 string
	size, step, lateness int64
}

func (w window) String() string {
	size := duration(w.size)
	switch w.kind {
	case "hopping":
		size = fmt.Sprintf("{size: %s, slide: %s}", size, duration(w.step))
	case "cumulative":
		size = fmt.Sprintf("{size: %s, step: %s}", size, duration(w.step))
	case "last_rows":
		size = fmt.Sprint(w.size)
	}
	if w.size == unlimited {
		size = "unlimited"
	}
	return fmt.Sprintf("window: {%s: %s, lateness: %s}", w.kind, size, duration(w.lateness))
}

func (w window) trails() bool { return w.kind == "last" || w.kind == "last_rows" }

func (w window) deadline(t int64) int64 {
	if w.trails() || w.kind == "session" {
		return pointDeadline(w.lateness)(t)
	}
	return (t/w.step+1)*w.step + w.lateness
}

// A span is one window of one key. Its end is exclusive.
type span struct {
	start, end int64
	rows       []row
}

// spans returns the windows that hold rows of a group, in order of their ends.
func (w window) spans(group []row) []span {
	rows := slices.SortedStableFunc(slices.Values(group), byTime)
	var all []span
	if w.kind == "session" {
		for _, r := range rows {
			if len(all) == 0 || r.time >= all[len(all)-1].end {
				all = append(all, span{start: r.time})
			}
			s := &all[len(all)-1]
			s.end, s.rows = r.time+w.size, append(s.rows, r)
		}
		return all
	}
	for end := (rows[0].time/w.step + 1) * w.step; end <= rows[len(rows)-1].time+w.size; end += w.step {
		s := span{start: end - w.size, end: end}
		if w.kind == "cumulative" {
			s.start = (end - 1) / w.size * w.size
		}
		for _, r := range rows {
			if s.start <= r.time && r.time < s.end {
				s.rows = append(s.rows, r)
			}
		}
		if s.rows != nil {
			all = append(all, s)
		}
	}
	return all
}

type aggregate struct {
	by       []string
	compute  []computed
	window   window
	onChange bool
	fillFor  int64 // 0: empty windows are not filled
	// These are of trailing windows: after how long a key expires, and how far next looks. 0 means none.
	idle, next int64
	peers      bool
}

func (a aggregate) String() string {
	var entries []string
	for _, c := range a.compute {
		entries = append(entries, c.String())
	}
	s := "by: " + flow(a.by)
	if entries != nil {
		s += ", compute: {" + strings.Join(entries, ", ") + "}"
	}
	if a.window.kind != "" {
		s += ", " + a.window.String()
	}
	if a.next > 0 {
		s = strings.TrimSuffix(s, "}") + ", next: " + duration(a.next) + "}"
	}
	if a.peers {
		s = strings.TrimSuffix(s, "}") + ", peers: true}"
	}
	if a.idle > 0 {
		s += ", expire: " + duration(a.idle)
	}
	if a.onChange {
		s += ", emit: on_change"
	}
	if a.fillFor > 0 {
		s += ", fill: {with: 'null', for: " + duration(a.fillFor) + "}"
	}
	return "aggregate: {" + s + "}"
}

func (a aggregate) apply(inputs ...relation) relation {
	in, out := inputs[0], inputs[0].keyedOutput()
	if !a.window.trails() {
		out.columns = project(in.emptied(), a.by, a.by).columns
	}
	results := a.windows
	switch {
	case a.window.kind == "":
		out.table, out.key, results = true, append([]string{}, a.by...), a.total
	case a.window.trails():
		results = a.trailing
	default:
		out.columns = append(out.columns, column{"window_start", instant}, column{"window_end", instant})
	}
	for _, c := range a.compute {
		out.columns = append(out.columns, c.column())
	}
	if a.onChange {
		out.table, out.key = true, append(slices.Clone(a.by), "window_start")
		out.columns = append(out.columns, column{"final", other})
	}
	rows := in.rows
	if a.window.kind != "" {
		rows = out.admit(in, "late", a.window.deadline)
	}
	for _, group := range groups(rows, a.by) {
		out.rows = append(out.rows, results(group)...)
	}
	if in.table && len(a.by) == 0 && len(rows) == 0 {
		out.rows = a.total(nil)
	}
	return out
}

// withResults adds the compute columns over rows to r.
func (a aggregate) withResults(r row, rows []row) row {
	for _, c := range a.compute {
		r = r.with(c.name, c.over(rows))
	}
	return r
}

// keyOf returns a new row that has only the group's key.
func (a aggregate) keyOf(group []row) row {
	r := row{values: values{}}
	for _, name := range a.by {
		r.values[name] = group[0].values[name]
	}
	return r
}

func (a aggregate) total(group []row) []row { return []row{a.withResults(a.keyOf(group), group)} }

func (a aggregate) trailing(group []row) (out []row) {
	rows, begun := sorted(group, byTime), 0
	for i, r := range rows {
		if i > 0 && a.idle > 0 && r.time-rows[i-1].time >= a.idle {
			begun = i
		}
		from := max(0, i+1-int(a.window.size))
		if a.window.kind == "last" {
			from = slices.IndexFunc(rows, func(o row) bool { return o.time > r.time-a.window.size })
		}
		from = max(from, begun)
		to := i + 1
		for a.peers && to < len(rows) && rows[to].time == r.time {
			to++
		}
		for _, c := range a.compute {
			if c.function == "previous" || c.function == "next" {
				r = r.with(c.name, c.neighbor(rows, from, i, a.next))
			} else {
				r = r.with(c.name, c.over(rows[from:to]))
			}
		}
		out = append(out, r)
	}
	return out
}

func (a aggregate) windows(group []row) (out []row) {
	result := func(s span) row {
		r := a.keyOf(group).with("window_start", timestamp(s.start)).with("window_end", timestamp(s.end))
		if a.onChange {
			return a.withResults(r.with("final", true), s.rows)
		}
		r.time = s.end - 1
		return a.withResults(r, s.rows)
	}
	spans, size := a.window.spans(group), a.window.size
	for i, s := range spans {
		out = append(out, result(s))
		for end := s.end + size; end <= s.end+a.fillFor && (i+1 == len(spans) || end < spans[i+1].end); end += size {
			out = append(out, result(span{start: end - size, end: end}))
		}
	}
	return out
}
