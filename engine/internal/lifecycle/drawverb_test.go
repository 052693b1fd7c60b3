package lifecycle

import (
	"fmt"
	"slices"
)

// verbs has an entry for every registered operator: how often it is drawn, and how.
var verbs = map[string]struct {
	weight int
	draw   func(verbDrawer) verb
}{
	"aggregate": {9, verbDrawer.aggregate},
	"changes":   {1, verbDrawer.changes},
	"dedup":     {2, verbDrawer.dedup},
	"drop":      {1, verbDrawer.drop},
	"filter":    {2, func(d verbDrawer) verb { return filter{d.condition()} }},
	"join":      {8, verbDrawer.join},
	"lookup":    {1, verbDrawer.lookup},
	"map":       {1, verbDrawer.mapping},
	"match":     {2, verbDrawer.match},
	"over":      {0, verbDrawer.over}, // see overScenario
	"quiet":     {2, verbDrawer.quiet},
	"rename":    {1, func(d verbDrawer) verb { return rename{pick(d.drawer, d.in.names()...), d.node + "x"} }},
	"set":       {3, verbDrawer.set},
	"split":     {1, func(d verbDrawer) verb { return split{d.condition(), d.condition()} }},
	"table":     {3, verbDrawer.table},
	"top":       {3, verbDrawer.top},
	"unnest":    {1, verbDrawer.unnest},
}

// A verbDrawer draws the settings of one operator. Its methods give up if the input does not suit them.
type verbDrawer struct {
	*drawer
	node      string
	in, right relation
}

func (d verbDrawer) require(ok bool) {
	if !ok {
		panic(undetermined("the verb does not suit its input"))
	}
}

func (d verbDrawer) column(kinds ...kind) string { return pick(d.drawer, d.in.names(kinds...)...) }

// keyColumns prefers text, which has few values.
func (d verbDrawer) keyColumns(least int) []string {
	names := d.in.names(text)
	if len(names) == 0 || d.oneIn(4) {
		names = d.in.names(text, number)
	}
	return d.some(names, pick(d.drawer, least, 1, 1), pick(d.drawer, 1, 1, 2))
}

func (d verbDrawer) lateness() int64 { return d.seconds(0, 0, 3, 7) }

func (d verbDrawer) condition() expr {
	if d.oneIn(4) {
		return expr{d.column(text), "==", pick(d.drawer, "a", "b")}
	}
	return expr{d.column(number), pick(d.drawer, ">", "<="), d.Int64N(7)}
}

func (d verbDrawer) set() verb {
	if d.oneIn(3) {
		return remainder{d.node + "x", d.column(number), !d.in.table}
	}
	name := pick(d.drawer, append(without(d.in.names(number), d.in.key...), d.node+"x")...)
	return set{name, expr{d.column(number), pick(d.drawer, "+", "%"), 2 + d.Int64N(3)}}
}

func (d verbDrawer) mapping() verb {
	others := without(d.in.names(), d.in.key...)
	return mapping{append(slices.Clone(d.in.key), d.some(others, max(1, len(others)/2), max(1, len(others)))...)}
}

func (d verbDrawer) drop() verb {
	d.require(len(d.in.columns) > 1)
	return drop{pick(d.drawer, without(d.in.names(), d.in.key...)...)}
}

func (d verbDrawer) dedup() verb {
	d.require(!d.in.table)
	if d.oneIn(5) {
		return firstToArrive{d.keyColumns(1)}
	}
	return dedup{d.keyColumns(1), d.seconds(1, 4, 12), d.lateness()}
}

func (d verbDrawer) table() verb {
	t := table{key: d.keyColumns(1)}
	if d.in.table || d.oneIn(4) {
		t.order = d.column(number)
	}
	if !d.in.table && d.oneIn(3) {
		condition := d.condition()
		t.delete = &condition
	}
	return t
}

func (d verbDrawer) top() verb {
	d.require(!slices.Contains(d.in.names(), "rank"))
	t := top{rows: 1 + d.IntN(3), by: d.keyColumns(0), order: d.some(d.in.names(number), 1, 2)}
	if !d.in.table && d.oneIn(2) {
		size := d.seconds(10, 30)
		t.window = window{"tumbling", size, size, d.lateness()}
	}
	if d.oneIn(2) {
		return d.tiedTop(t)
	}
	return t
}

func (d verbDrawer) aggregate() verb {
	if d.oneIn(10) {
		return aggregate{by: d.keyColumns(1)}
	}
	a, functions := aggregate{by: d.keyColumns(0)}, plainFunctions
	if !d.in.table {
		functions = slices.Concat(plainFunctions, orderedFunctions)
		a.window = d.window()
		a.onChange = (a.window.kind == "tumbling" || a.window.kind == "session") && d.oneIn(3)
		if a.window.kind == "tumbling" && !a.onChange && d.oneIn(4) {
			a.fillFor = 2 * a.window.size
		}
	}
	for i := range 1 + d.IntN(3) {
		c := computed{name: fmt.Sprintf("%s%c", d.node, 'a'+i), function: pick(d.drawer, functions...)}
		if c.function != "count" || d.oneIn(2) {
			c.argument = d.column(number)
		}
		if d.oneIn(6) {
			c.where = d.condition()
		}
		a.compute = append(a.compute, c)
	}
	a.compute = d.withValues(a.compute)
	return d.withFormulas(d.withPeersAndMedian(d.withNeighbors(a)))
}

func (d verbDrawer) window() window {
	step, lateness := d.seconds(5, 10, 30), d.lateness()
	return pick(d.drawer,
		window{}, window{},
		window{"tumbling", step, step, lateness}, window{"tumbling", step, step, lateness}, window{"tumbling", step, step, lateness},
		window{"hopping", 2 * step, step, lateness},
		window{"cumulative", 3 * step, step, lateness},
		window{"session", d.seconds(3, 8), 0, lateness}, window{"session", d.seconds(3, 8), 0, lateness},
		window{"last", step, 0, lateness},
		window{"last_rows", 1 + d.Int64N(3), 0, lateness})
}

func (d verbDrawer) join() verb {
	if d.oneIn(2) {
		return d.conditionalJoin()
	}
	j := join{prefix: d.node + "_", keep: pick(d.drawer, "inner", "left"), endless: d.pipeline.endless}
	if d.right.table {
		d.require(len(d.right.key) > 0 && (!d.in.table || d.in.key != nil))
		j.on[right] = d.right.key
	} else {
		d.require(!d.in.table)
		j.on[right] = []string{pick(d.drawer, d.right.names(text)...)}
		j.within, j.lateness = &[2]int64{d.seconds(0, 2, 6), d.seconds(0, 3, 10)}, d.lateness()
		j.keep = pick(d.drawer, "inner", "left", "right", "full")
	}
	for _, name := range j.on[right] {
		j.on[left] = append(j.on[left], pick(d.drawer, without(d.in.names(d.right.column(name).kind), j.on[left]...)...))
	}
	if d.in.table && slices.Equal(j.on[left], d.in.key) && d.oneIn(2) {
		j.keep = "full"
	}
	return j
}
