package lifecycle

import "slices"

// existence reports whether the join emits left rows instead of pairs.
func (j join) existence() bool { return j.keep == "matched" || j.keep == "unmatched" }

// holds reports whether a pair satisfies where.
func (j join) holds(l, r row) bool {
	if j.where == nil {
		return true
	}
	a, b := l.values.get(j.where[left]), r.values.get(j.where[right])
	return a != nil && b != nil && asNumber(a) <= asNumber(b)
}

// keepsAlone reports whether a left row is emitted without a partner.
func (j join) keepsAlone(matched bool) bool {
	if matched {
		return j.keep == "matched"
	}
	return j.keeps(left) || j.keep == "unmatched"
}

// pairKey returns the key of a join of two tables that has the keys of both.
func (j join) pairKey(in []relation) []string {
	key := slices.Clone(in[left].key)
	for _, name := range in[right].key {
		if at := slices.Index(j.on[right], name); at < 0 {
			key = append(key, j.prefix+name)
		} else if !slices.Contains(key, j.on[left][at]) {
			key = append(key, j.on[left][at])
		}
	}
	return key
}

// isKey reports whether some columns are the key of a table.
func (r relation) isKey(columns []string) bool {
	return r.key != nil && len(columns) == len(r.key) && len(without(columns, r.key...)) == 0
}

// conditionalJoin draws a join that can have a condition, test for existence, and match a table by any column or none.
func (d verbDrawer) conditionalJoin() join {
	j := join{prefix: d.node + "_", keep: pick(d.drawer, "inner", "inner", "left", "matched", "unmatched"), endless: d.pipeline.endless}
	d.require(!d.in.table || d.right.table && d.in.key != nil)
	if !d.right.table {
		j.within, j.lateness = &[2]int64{d.seconds(0, 2, 6), d.seconds(0, 3, 10)}, d.lateness()
	}
	if d.in.table == d.right.table {
		j.keep = pick(d.drawer, j.keep, j.keep, "right", "full")
	}
	if !d.right.table || len(d.right.rows) > 8 || !d.oneIn(3) && len(d.right.key) > 0 {
		name := pick(d.drawer, d.right.names(text, pick(d.drawer, text, number))...)
		j.on = [2][]string{{d.column(d.right.column(name).kind)}, {name}}
	}
	if !d.oneIn(3) {
		j.where = &[2]string{d.column(number), pick(d.drawer, without(d.right.names(number), j.on[right]...)...)}
	}
	return j
}
