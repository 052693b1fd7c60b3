package lifecycle

import (
	"fmt"
	"slices"
)

const left, right = 0, 1

var sides = [2]string{"left", "right"}

// A join joins two streams, a stream and a table, or two tables, depending on its inputs.
type join struct {
	on           [2][]string
	keep, prefix string
	within       *[2]int64  // before and after; only between streams
	where        *[2]string // a left column that must not exceed a right one
	lateness     int64
	regular      bool
	lookup       bool
	endless      bool   // the pipeline never reaches the end of its input
	side         string // the column that names the inputs of a result, if it has one
}

func (j join) String() string {
	s := fmt.Sprintf("on: {left: %s, right: %s}, keep: %s, prefix: %s", flow(j.on[left]), flow(j.on[right]), j.keep, j.prefix)
	if j.within != nil {
		s += fmt.Sprintf(", within: {before: %s, after: %s}", duration(j.within[0]), duration(j.within[1]))
	}
	if j.where != nil {
		s += fmt.Sprintf(", where: %s <= %s%s", j.where[left], j.prefix, j.where[right])
	}
	if j.regular {
		s += ", regular: true"
	}
	if j.lookup {
		s += ", lookup: true"
	}
	if j.lateness > 0 {
		s += ", lateness: " + duration(j.lateness)
	}
	return "join: {" + s + "}"
}

func (j join) apply(in ...relation) relation {
	in = j.withRowIDs(in)
	out := in[left].keyedOutput()
	out.lineage = out.and(in[right].lineage)
	for _, name := range without(in[right].names(), j.on[right]...) {
		if !j.existence() {
			out.columns = append(out.columns, column{j.prefix + name, in[right].column(name).kind})
		}
	}
	switch in = j.convertKeys(&out, in); {
	case in[left].table && in[right].table:
		j.tables(&out, in)
	case j.regular:
		j.appendPairs(&out, in)
	case in[right].table:
		j.lookUp(&out, in[left], in[right])
	case in[left].table:
		panic(undetermined("the model has the table on the right"))
	default:
		j.streams(&out, in)
	}
	return out
}

func (j join) keeps(side int) bool { return j.keep == "full" || j.keep == sides[side] }

func (j join) matches(l, r row, nullIsKey bool) bool {
	for i, name := range j.on[left] {
		if v := l.values.get(name); v != r.values.get(j.on[right][i]) || v == nil && !nullIsKey {
			return false
		}
	}
	return j.holds(l, r)
}

// pair returns the output for two rows. One of them is nil if the other has no match.
func (j join) pair(columns []column, l, r values) values {
	out := values{}
	switch {
	case j.side == "":
	case r == nil:
		out[j.side] = "left"
	case l == nil:
		out[j.side] = "right"
	default:
		out[j.side] = "both"
	}
	for name, v := range r {
		if at := slices.Index(j.on[right], name); at >= 0 {
			out[j.on[left][at]] = v
		} else {
			out[j.prefix+name] = v
		}
	}
	for _, c := range columns {
		if v, ok := l[c.name]; ok {
			out[c.name] = v
		} else if _, ok := out[c.name]; !ok {
			out[c.name] = nil
		}
	}
	return out
}

// allPairs adds every pair that matches, and the unmatched rows that the join keeps.
func (j join) allPairs(out *relation, lefts, rights []row, match func(l, r row) bool) {
	for _, l := range lefts {
		for _, r := range rights {
			if match(l, r) && !j.existence() {
				out.rows = append(out.rows, row{values: j.pair(out.columns, l.values, r.values), time: max(l.time, r.time)})
			}
		}
		if j.keepsAlone(slices.ContainsFunc(rights, func(r row) bool { return match(l, r) })) {
			out.rows = append(out.rows, row{values: j.pair(out.columns, l.values, nil), time: l.time})
		}
	}
	for _, r := range rights {
		if j.keeps(right) && !slices.ContainsFunc(lefts, func(l row) bool { return match(l, r) }) {
			out.rows = append(out.rows, row{values: j.pair(out.columns, nil, r.values), time: r.time})
		}
	}
}

func (j join) streams(out *relation, in []relation) {
	lefts := out.admit(in[left], "left_late", pointDeadline(j.lateness))
	rights := out.admit(in[right], "right_late", pointDeadline(j.lateness))
	j.allPairs(out, lefts, rights, func(l, r row) bool {
		return j.matches(l, r, false) && l.time-j.within[0] <= r.time && r.time <= l.time+j.within[1]
	})
}

func (j join) tables(out *relation, in []relation) {
	out.table, out.key = true, in[left].key
	byLeftKey, byRightKey, nullIsKey := in[left].isKey(j.on[left]), in[right].isKey(j.on[right]), false
	switch {
	case j.existence() || byRightKey && !j.keeps(right):
	case in[left].key == nil || in[right].key == nil:
		panic(undetermined("a table has no key"))
	case byLeftKey && !j.keeps(left):
		out.key = j.pairKey([]relation{{key: []string{}}, in[right]})
	case byLeftKey && byRightKey && j.where == nil:
		nullIsKey = true
	case j.keep == "inner":
		out.key = j.pairKey(in)
	default:
		out.key = append(j.pairKey(in), without(j.on[left], j.pairKey(in)...)...)
		if j.keep == "full" {
			j.side = j.prefix + "join_side"
			out.columns, out.key = append(out.columns, column{j.side, text}), append(out.key, j.side)
		}
	}
	j.allPairs(out, in[left].rows, in[right].rows, func(l, r row) bool { return j.matches(l, r, nullIsKey) })
}

// lookUp joins a stream with a table. The result is exact if the table has its history, or is
// complete before the stream's first row. Otherwise the table's columns are guesses.
func (j join) lookUp(out *relation, stream, table relation) {
	exact := table.asOf != nil || !table.grows && !(table.waits && j.endless)
	several := !table.isKey(j.on[right])
	if table.key == nil || !exact && (!j.keeps(left) || several || j.where != nil) {
		panic(undetermined("which rows find a match depends on the order of arrival"))
	}
	if table.waits && table.flushedEarly {
		panic(undetermined("a provisional result is written again if its row then finds another version of the table"))
	}
	rows := stream.rows
	if table.versioned {
		rows = out.admit(stream, "left_late", pointDeadline(j.lateness))
		out.ports = nil
	}
	for _, l := range rows {
		version := table
		if table.asOf != nil {
			version = table.asOf(l.time)
		}
		matches := slices.DeleteFunc(slices.Clone(version.rows), func(r row) bool { return !j.matches(l, r, false) })
		if j.keepsAlone(len(matches) > 0) {
			matches = []row{{}}
		} else if j.existence() {
			matches = nil
		}
		if several && !j.existence() {
			l.place = place{}
		}
		for _, r := range matches {
			result := l
			result.values = j.pair(out.columns, l.values, r.values)
			out.rows = append(out.rows, result)
		}
	}
	if !exact {
		out.guess(out.names()[len(stream.columns):])
	}
}
