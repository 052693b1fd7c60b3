package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// A batchTable is the result of a batch. Each one has the numbers n and m, and m is the id of one of the rows in its result.
type batchTable struct {
	key, columns []string
	rows         []values
}

// A tableMaker is the first operator of a pipeline of law 18.
type tableMaker interface {
	// yaml returns the operator's settings.
	yaml(from string) string
	table(rows []sentRow) batchTable
}

// A batchCall is a column of an aggregate. It gets the rows of a group in order of time.
type batchCall struct {
	name, yaml, sql string // sql is "" if SQL lacks the call
	over            func(rows []sentRow) any
}

// batchCalls begins with the two that every window has.
var batchCalls = []batchCall{
	{"n", "count()", "count(*)", func(rows []sentRow) any { return int64(len(rows)) }},
	{"m", "max(id)", "max(id)", func(rows []sentRow) any { return slices.Max(idsOf(rows)) }},
	{"s", "sum(v)", "sum(v)", ofValues(sumOf)},
	{"lo", "min(v)", "min(v)", ofValues(slices.Min[[]int64])},
	{"hi", "max(v)", "max(v)", ofValues(slices.Max[[]int64])},
	{"oldest", "first(v)", "", ofValues(func(all []int64) int64 { return all[0] })},
	{"newest", "last(v)", "", ofValues(func(all []int64) int64 { return all[len(all)-1] })},
	{"kinds", "count_distinct(v)", "count(DISTINCT v)", func(rows []sentRow) any {
		return int64(len(slices.Compact(slices.Sorted(slices.Values(valuesOf(rows))))))
	}},
	{"odd", "count() where id % 2 == 1", "count(*) FILTER (WHERE id % 2 = 1)", func(rows []sentRow) any {
		return int64(len(slices.DeleteFunc(idsOf(rows), func(id int64) bool { return id%2 == 0 })))
	}},
	{"mix", "2 * sum(id) - min(id) + count()", "2 * sum(id) - min(id) + count(*)", func(rows []sentRow) any {
		return 2*sumOf(idsOf(rows)) - slices.Min(idsOf(rows)) + int64(len(rows))
	}},
}

func idsOf(rows []sentRow) (ids []int64) {
	for _, r := range rows {
		ids = append(ids, r.id)
	}
	return ids
}

// valuesOf returns the values of v that are not null.
func valuesOf(rows []sentRow) (all []int64) {
	for _, r := range rows {
		if r.v != nil {
			all = append(all, r.v.(int64))
		}
	}
	return all
}

// ofValues returns a call that is null for a group without values.
func ofValues(f func([]int64) int64) func([]sentRow) any {
	return func(rows []sentRow) any {
		if all := valuesOf(rows); all != nil {
			return f(all)
		}
		return nil
	}
}

func sumOf(all []int64) (sum int64) {
	for _, n := range all {
		sum += n
	}
	return sum
}

// inTimeOrder breaks ties by partition and offset.
func inTimeOrder(rows []sentRow) []sentRow {
	return slices.SortedFunc(slices.Values(rows), func(a, b sentRow) int {
		return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.partition, b.partition), cmp.Compare(a.id, b.id))
	})
}

// A batchWindow is an aggregate with a window and no lateness.
type batchWindow struct {
	kind                string         // "tumbling", "hopping" or "session"
	size, slide, offset time.Duration  // size is a session's gap
	zone                *time.Location // of calendar days; nil for a fixed length
	by                  []string       // of k, and the computed key g
	calls               []batchCall
	inSQL, onChange     bool
}

func (b batchWindow) yaml(from string) string {
	if b.inSQL {
		return b.sql(from)
	}
	window := fmt.Sprintf("%s: %v", b.kind, b.size)
	switch {
	case b.zone != nil:
		window = fmt.Sprint("tumbling: 1d, zone: ", b.zone)
	case b.kind == "hopping":
		window = fmt.Sprintf("hopping: {size: %v, slide: %v}", b.size, b.slide)
	}
	if b.offset > 0 {
		window += fmt.Sprint(", offset: ", b.offset)
	}
	var calls []string
	for _, c := range b.calls {
		calls = append(calls, fmt.Sprintf("%s: '%s'", c.name, c.yaml))
	}
	settings := fmt.Sprintf("window: {%s}, compute: {%s}", window, strings.Join(calls, ", "))
	if b.by != nil {
		settings += ", by: " + strings.Replace(flow(b.by), "g", "g: id % 2", 1)
	}
	if b.onChange {
		settings += ", emit: on_change"
	}
	return fmt.Sprintf("from: %s, aggregate: {%s}", from, settings)
}

func (b batchWindow) sql(from string) string {
	interval := func(d time.Duration) string { return fmt.Sprintf("INTERVAL '%d seconds'", d/time.Second) }
	window := fmt.Sprintf("session(%s, at, %s)", from, interval(b.size))
	switch {
	case b.zone != nil: // the pipeline has the zone
		window = fmt.Sprintf("tumble(%s, at, INTERVAL '1 day')", from)
	case b.kind == "tumbling":
		window = fmt.Sprintf("tumble(%s, at, %s)", from, interval(b.size))
	case b.kind == "hopping":
		window = fmt.Sprintf("hop(%s, at, %s, %s)", from, interval(b.slide), interval(b.size))
	}
	keys := strings.Join(slices.Concat(b.by, []string{"window_start", "window_end"}), ", ")
	columns := strings.Replace(keys, "g", "id % 2 AS g", 1)
	for _, c := range b.calls {
		columns += fmt.Sprintf(", %s AS %s", c.sql, c.name)
	}
	query := fmt.Sprintf("SELECT %s FROM %s GROUP BY %s", columns, window, keys)
	if b.onChange {
		return fmt.Sprintf("sql: {query: %q, emit: on_change}", query)
	}
	return fmt.Sprintf("sql: %q", query)
}

func (b batchWindow) table(rows []sentRow) batchTable {
	t := batchTable{key: slices.Concat(b.by, []string{"window_start"})}
	t.columns = slices.Concat(t.key, []string{"window_end"})
	for _, c := range b.calls {
		t.columns = append(t.columns, c.name)
	}
	keyOf := func(r sentRow) values { return values{"k": r.k, "g": r.id % 2} }
	byKey := map[string][]sentRow{}
	for _, r := range inTimeOrder(rows) {
		key := keyOf(r).format(b.by)
		byKey[key] = append(byKey[key], r)
	}
	for _, group := range byKey {
		for bounds, members := range b.windowsOf(group) {
			v := keyOf(group[0])
			v["window_start"] = bounds[0].Format(time.RFC3339Nano)
			v["window_end"] = bounds[1].Format(time.RFC3339Nano)
			for _, c := range b.calls {
				v[c.name] = c.over(members)
			}
			t.rows = append(t.rows, v)
		}
	}
	return t
}

// windowsOf divides the rows of one key, which are in order of time. It returns them by start and end, in UTC.
func (b batchWindow) windowsOf(rows []sentRow) map[[2]time.Time][]sentRow {
	windows := map[[2]time.Time][]sentRow{}
	add := func(start, end time.Time, members ...sentRow) {
		bounds := [2]time.Time{start.UTC(), end.UTC()}
		windows[bounds] = append(windows[bounds], members...)
	}
	first := 0 // of a session
	for i, r := range rows {
		switch {
		case b.zone != nil:
			year, month, date := r.at.In(b.zone).Date()
			start := time.Date(year, month, date, int(b.offset/time.Hour), 0, 0, 0, b.zone)
			if start.After(r.at) {
				start = start.AddDate(0, 0, -1)
			}
			add(start, start.AddDate(0, 0, 1), r)
		case b.kind != "session":
			into := time.Duration(r.at.Add(-b.offset).UnixNano()) % b.slide
			for start := r.at.Add(-into); start.Add(b.size).After(r.at); start = start.Add(-b.slide) {
				add(start, start.Add(b.size), r)
			}
		case i+1 == len(rows) || rows[i+1].at.Sub(r.at) >= b.size:
			add(rows[first].at, r.at.Add(b.size), rows[first:i+1]...)
			first = i + 1
		}
	}
	return windows
}

// newestRows is the operator table. Every fifth row deletes its key.
type newestRows struct{}

func (newestRows) yaml(from string) string {
	return fmt.Sprintf("from: kept, set: {n: id %% 4, m: id}}\n  kept: {from: %s, table: {key: k, delete: id %% 5 == 0}", from)
}

func (newestRows) table(rows []sentRow) batchTable {
	newest := map[string]values{}
	for _, r := range inTimeOrder(rows) {
		newest[r.k] = values{"k": r.k, "v": r.v, "n": r.id % 4, "m": r.id}
		if r.id%5 == 0 {
			delete(newest, r.k)
		}
	}
	return batchTable{key: []string{"k"}, columns: []string{"k", "v", "n", "m"}, rows: slices.Collect(maps.Values(newest))}
}

// A tableStep is an operator behind a table.
type tableStep interface {
	// yaml returns the operator's verb for an input with some key.
	yaml(key []string) string
	apply(batchTable) batchTable
}

// oddCounts is a filter that rows enter and leave as their counts grow.
type oddCounts struct{}

func (oddCounts) yaml([]string) string { return "filter: n % 2 == 1" }

func (oddCounts) apply(t batchTable) batchTable {
	t.rows = slices.DeleteFunc(t.rows, func(v values) bool { return v["n"].(int64)%2 == 0 })
	return t
}

// tripledCounts is a map.
type tripledCounts struct{}

func (tripledCounts) yaml(key []string) string {
	entries := ""
	for _, name := range key {
		entries += fmt.Sprintf("%s: %[1]s, ", name)
	}
	return fmt.Sprintf("map: {%sn: 3 * n, m: m}", entries)
}

func (tripledCounts) apply(t batchTable) batchTable {
	t.columns = slices.Concat(t.key, []string{"n", "m"})
	for _, v := range t.rows {
		v["n"] = 3 * v["n"].(int64)
	}
	return t
}

// topCounts ranks all rows. Only the hopping windows of one row can tie, so it compares no other columns than n and m.
type topCounts struct{}

func (topCounts) yaml([]string) string { return "top: {rows: 3, order: [n desc, m]}" }

func (topCounts) apply(t batchTable) batchTable {
	slices.SortFunc(t.rows, func(a, b values) int {
		return cmp.Or(compareNumbers(b["n"], a["n"]), compareNumbers(a["m"], b["m"]))
	})
	rows := t.rows[:min(3, len(t.rows))]
	for i, v := range rows {
		v["rank"] = int64(i + 1)
	}
	return batchTable{key: []string{"rank"}, columns: []string{"rank", "n", "m"}, rows: rows}
}

// totalCounts is an aggregate without a window.
type totalCounts struct{ by []string }

func (c totalCounts) yaml([]string) string {
	return fmt.Sprintf("aggregate: {by: %s, compute: {n: sum(n), m: max(m), parts: count()}}", flow(c.by))
}

func (c totalCounts) apply(t batchTable) batchTable {
	totals := map[string]values{}
	for _, v := range t.rows {
		total := totals[v.format(c.by)]
		if total == nil {
			total = maps.Clone(v)
			maps.Copy(total, values{"n": int64(0), "parts": int64(0)})
			totals[v.format(c.by)] = total
		}
		total["n"] = total["n"].(int64) + v["n"].(int64)
		total["m"] = max(total["m"].(int64), v["m"].(int64))
		total["parts"] = total["parts"].(int64) + 1
	}
	if len(c.by) == 0 && len(totals) == 0 {
		totals[""] = values{"parts": int64(0)}
	}
	return batchTable{key: c.by, columns: slices.Concat(c.by, []string{"n", "m", "parts"}), rows: slices.Collect(maps.Values(totals))}
}
