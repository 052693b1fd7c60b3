package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

// These verbs get each key's rows and timers in order.

// keyedOutputBy is keyedOutput with only the key's columns, and then others.
func (r relation) keyedOutputBy(by []string, others ...column) relation {
	out := r.keyedOutput()
	out.columns = nil
	for _, name := range by {
		out.columns = append(out.columns, r.column(name))
	}
	out.columns = append(out.columns, others...)
	return out
}

// resultOf returns a result that has the key of r.
func resultOf(r row, by []string, time int64, others values) row {
	for _, name := range by {
		others[name] = r.values.get(name)
	}
	return row{values: others, time: time}
}

// A match has two steps. The second takes a row whose value is greater than the first's, or is absent.
type match struct {
	by               []string
	first            expr
	value, result    string
	absent, overlap  bool
	within, lateness int64
}

func (d verbDrawer) match() verb {
	d.require(!d.in.table)
	return match{d.keyColumns(0), d.condition(), d.column(number), d.node + "x", d.oneIn(2), d.oneIn(2), d.seconds(2, 6, 15), d.lateness()}
}

func (m match) String() string {
	second := "where"
	if m.absent {
		second = "absent"
	}
	return fmt.Sprintf("match: {by: %s, within: %s, lateness: %s, overlap: %t, steps: {one: '%v', two: {%s: %s > one.%[7]s}}, compute: {%s: one.%[7]s}}",
		flow(m.by), duration(m.within), duration(m.lateness), m.overlap, m.first, second, m.value, m.result)
}

func (m match) apply(in ...relation) relation {
	out := in[0].keyedOutputBy(m.by, column{"match_start", instant}, column{"match_end", instant}, column{m.result, number})
	for _, group := range groups(out.admit(in[0], "late", pointDeadline(m.lateness)), m.by) {
		rows, taken := sorted(group, byTime), -1
		for _, span := range m.spans(rows) {
			first, end := rows[span[0]], rows[span[1]].time
			if !m.overlap && span[0] <= taken {
				continue
			}
			if taken = span[1]; m.absent {
				end += m.within
			}
			out.rows = append(out.rows, resultOf(first, m.by, end, values{"match_start": timestamp(first.time), "match_end": timestamp(end), m.result: first.values.get(m.value)}))
		}
	}
	return out
}

// spans returns the first and last row of all matches, in the order in which they complete.
func (m match) spans(rows []row) (all [][2]int) {
	for i, first := range rows {
		next := slices.IndexFunc(rows[i+1:], func(r row) bool {
			a, b := first.values.get(m.value), r.values.get(m.value)
			return r.time < first.time+m.within && a != nil && b != nil && asNumber(b) > asNumber(a)
		})
		if m.first.holds(first) && m.absent == (next < 0) {
			all = append(all, [2]int{i, i + 1 + next})
		}
	}
	slices.SortStableFunc(all, func(a, b [2]int) int { return cmp.Compare(a[1], b[1]) })
	return all
}

// A quiet counts a key's rows until the key expires, and reports the count whenever they pause.
type quiet struct {
	by                      []string
	after, expire, lateness int64
}

func init() {
	type count struct{ Seen int }
	type key = typed.Key[count, count]
	s, err := typed.Keyed("quiet", "", func(c struct{ After time.Duration }) typed.Process[struct{}, count, count] {
		return typed.Process[struct{}, count, count]{
			Row: func(k *key, _ struct{}) error {
				k.State.Seen++
				k.SetTimer(k.Time().Add(c.After))
				return nil
			},
			Timer: func(k *key) error {
				k.Emit(k.State)
				return nil
			},
		}
	})
	if err != nil {
		panic(err)
	}
	operators.Register(s)
}

func (d verbDrawer) quiet() verb {
	by := d.keyColumns(0)
	d.require(!d.in.table && !slices.Contains(by, "seen"))
	return quiet{by, d.seconds(2, 5), d.seconds(5, 9, 3600), d.lateness()}
}

func (q quiet) String() string {
	return fmt.Sprintf("quiet: {by: %s, after: %s, expire: %s, lateness: %s}", flow(q.by), duration(q.after), duration(q.expire), duration(q.lateness))
}

func (q quiet) apply(in ...relation) relation {
	out := in[0].keyedOutputBy(q.by, column{"seen", number})
	for _, group := range groups(out.admit(in[0], "late", pointDeadline(q.lateness)), q.by) {
		seen := int64(0)
		slices.SortFunc(group, byTime)
		for i, r := range group {
			pauses := func(t int64) bool { return i == len(group)-1 || group[i+1].time >= r.time+t }
			if seen++; pauses(q.after) {
				out.rows = append(out.rows, resultOf(r, q.by, r.time+q.after, values{"seen": seen}))
			}
			if pauses(q.expire) {
				seen = 0
			}
		}
	}
	return out
}
