package lifecycle

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// A liveRow is a row in a topic.
type liveRow struct {
	id, v   int64
	k       string
	at      time.Time
	split   string
	arrived time.Time
}

// A liveResult is a row that a backlog gives.
type liveResult struct {
	values values    // of the verb's columns
	due    time.Time // the watermark that it waits for; zero if it waits for none
	last   liveRow   // of the rows that it is made of
}

// A liveVerb is an operator of law 16. String returns its YAML.
type liveVerb interface {
	fmt.Stringer
	// columns returns those that are compared.
	columns() []string
	// results returns those of the rows of one key, which are in order of time.
	results(rows []liveRow) []liveResult
}

// backlogResults returns what a verb emits if it sees all rows at once.
func backlogResults(verb liveVerb, rows []liveRow) (all []liveResult) {
	byKey := map[string][]liveRow{}
	for _, r := range rows {
		byKey[r.k] = append(byKey[r.k], r)
	}
	for _, k := range sortedKeys(byKey) {
		all = append(all, verb.results(byKey[k])...)
	}
	return all
}

// A liveCopy writes the event time to a column, perhaps shifted.
type liveCopy struct {
	column string
	shift  time.Duration
}

func (c liveCopy) String() string {
	at := "at"
	switch {
	case c.shift > 0:
		at = fmt.Sprintf("at + duration(%q)", c.shift)
	case c.shift < 0:
		at = fmt.Sprintf("at - duration(%q)", -c.shift)
	}
	return fmt.Sprintf("map: {id: id, k: k, v: v, %s: %s}", c.column, at)
}

func (liveCopy) columns() []string { return []string{"id"} }

func (liveCopy) results(rows []liveRow) (all []liveResult) {
	for _, r := range rows {
		all = append(all, liveResult{values: values{"id": r.id}, last: r})
	}
	return all
}

// A liveWindow is tumbling if its slide is its size, and a session if it has no slide.
type liveWindow struct {
	size, slide time.Duration
	emit        string
}

func (w liveWindow) String() string {
	window := fmt.Sprintf("hopping: {size: %v, slide: %v}", w.size, w.slide)
	switch w.slide {
	case w.size:
		window = fmt.Sprint("tumbling: ", w.size)
	case 0:
		window = fmt.Sprint("session: ", w.size)
	}
	return fmt.Sprintf("aggregate: {by: [k], window: {%s, lateness: 0s}, compute: {id: max(id), v: sum(v)}, emit: %s}", window, w.emit)
}

func (liveWindow) columns() []string { return []string{"window_end", "k", "id", "v"} }

func (w liveWindow) results(rows []liveRow) (all []liveResult) {
	windows := w.byEnd(rows)
	for _, end := range slices.SortedFunc(maps.Keys(windows), time.Time.Compare) {
		var sum, id int64
		var last liveRow
		for _, last = range windows[end] {
			sum += last.v
			id = max(id, last.id)
		}
		all = append(all, liveResult{values{"window_end": end.Format(time.RFC3339Nano), "k": last.k, "id": id, "v": sum}, end, last})
	}
	return all
}

// byEnd returns the rows of each window.
func (w liveWindow) byEnd(rows []liveRow) map[time.Time][]liveRow {
	windows := map[time.Time][]liveRow{}
	first := 0 // of a session
	for i, r := range rows {
		reach := r.at.Add(w.size)
		switch {
		case w.slide > 0:
			for end := reach.Truncate(w.slide); end.After(r.at); end = end.Add(-w.slide) {
				windows[end] = append(windows[end], r)
			}
		case i+1 == len(rows) || !rows[i+1].at.Before(reach):
			windows[reach] = rows[first : i+1]
			first = i + 1
		}
	}
	return windows
}

// A liveTop emits the last row of each key and tumbling window.
type liveTop struct{ size time.Duration }

func (t liveTop) String() string {
	return fmt.Sprintf("top: {rows: 1, by: [k], order: id desc, window: {tumbling: %v, lateness: 0s}}", t.size)
}

func (liveTop) columns() []string { return []string{"id"} }

func (t liveTop) results(rows []liveRow) []liveResult {
	return liveWindow{size: t.size, slide: t.size}.results(rows)
}

type liveDedup struct{ within time.Duration }

func (d liveDedup) String() string { return fmt.Sprintf("dedup: {by: [k], within: %v}", d.within) }

func (liveDedup) columns() []string { return []string{"id"} }

func (d liveDedup) results(rows []liveRow) (all []liveResult) {
	for _, r := range rows {
		if all == nil || r.at.Sub(all[len(all)-1].last.at) >= d.within {
			all = append(all, liveResult{values{"id": r.id}, r.at.Add(time.Microsecond), r})
		}
	}
	return all
}

type liveSums struct{}

func (liveSums) String() string {
	return "aggregate: {by: [k], window: {last: unlimited, lateness: 0s}, compute: {total: sum(v)}}"
}

func (liveSums) columns() []string { return []string{"id", "total"} }

func (liveSums) results(rows []liveRow) (all []liveResult) {
	var total int64
	for _, r := range rows {
		total += r.v
		all = append(all, liveResult{values{"id": r.id, "total": total}, r.at.Add(time.Microsecond), r})
	}
	return all
}

// A liveJoin pairs even ids with odd ones.
type liveJoin struct {
	within time.Duration
	keep   string // "inner" or "left"
}

func (j liveJoin) String() string {
	return fmt.Sprintf("join: {on: k, within: %v, keep: %s, prefix: r_}", j.within, j.keep)
}

func (liveJoin) columns() []string { return []string{"id", "r_id"} }

func (j liveJoin) results(rows []liveRow) (all []liveResult) {
	for _, l := range rows {
		if l.id%2 == 1 {
			continue
		}
		before := len(all)
		for _, r := range rows {
			if r.id%2 == 1 && r.at.Sub(l.at).Abs() <= j.within {
				all = append(all, liveResult{values: values{"id": l.id, "r_id": r.id}, last: l})
			}
		}
		if len(all) == before && j.keep == "left" {
			all = append(all, liveResult{values{"id": l.id}, l.at.Add(j.within + time.Microsecond), l})
		}
	}
	return all
}
