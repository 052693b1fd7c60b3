package lifecycle

import (
	"fmt"
	"slices"
	"strings"
)

// unlimited is the size of a window `last: unlimited`.
const unlimited = 1 << 50

// formulas is an aggregate with a computed key, an expression around a call, or both.
type formulas struct {
	aggregate
	key   set  // computes the last column of by; zero if none does
	outer expr // over the result of the first call, under that entry's name; zero if there is none
}

// withFormulas may give an aggregate expressions.
func (d verbDrawer) withFormulas(a aggregate) verb {
	f := formulas{aggregate: a}
	if d.oneIn(5) && len(d.in.names(number)) > 0 {
		f.key = set{d.node + "k", expr{d.column(number), "%", int64(2)}}
		f.by = append(slices.Clone(a.by), f.key.column)
	}
	if first := a.compute[0]; d.oneIn(4) && first.column().kind == number {
		f.outer = expr{first.name, pick(d.drawer, "+", "%"), 2 + d.Int64N(3)}
	}
	if f.key.column == "" && f.outer.column == "" {
		return a
	}
	return f
}

func (f formulas) String() string {
	text := f.aggregate.String()
	if name := f.key.column; name != "" {
		text = strings.Replace(text, name+"]", fmt.Sprintf("%s: '%v']", name, f.key.value), 1)
	}
	if f.outer.column != "" {
		entry, outer := f.compute[0].String(), f.outer
		outer.column = "(" + strings.Split(entry, "'")[1] + ")"
		text = strings.Replace(text, entry, fmt.Sprintf("%s: '%v'", f.outer.column, outer), 1)
	}
	return text
}

func (f formulas) apply(inputs ...relation) relation {
	in := inputs[0]
	if f.key.column != "" {
		in = f.key.apply(in)
	}
	out := f.aggregate.apply(in)
	for i, r := range out.rows {
		if f.outer.column != "" {
			out.rows[i] = r.with(f.outer.column, f.outer.eval(r))
		}
	}
	return out
}

// changeOuter edits only the expression around a call of an aggregate that gives a table.
func (d *drawer) changeOuter(edit int) {
	i := d.IntN(len(d.pipeline.nodes) + 1)
	at := slices.IndexFunc(d.pipeline.nodes[i:], func(n node) bool { return n.verb != nil && verbName(n.verb) == "aggregate" })
	if at < 0 {
		panic(undetermined("there is no aggregate"))
	}
	n := &d.pipeline.nodes[i+at]
	f, ok := n.verb.(formulas)
	if a, plain := n.verb.(aggregate); plain {
		f, ok = formulas{aggregate: a}, true
	}
	if !ok || n.edit != 0 || n.renamedBy != 0 || f.window.kind != "" || f.compute == nil || f.compute[0].column().kind != number {
		panic(undetermined("the aggregate does not suit the edit"))
	}
	f.outer = expr{f.compute[0].name, "+", int64(10)}
	n.edit, n.edited = edit, f
}

// followsOuter reports whether an edit changes the expression around a call of another node. Only that
// node must keep its state: what reads its table is brought up to date.
func (s scenario) followsOuter(e edit, name string) bool {
	return slices.ContainsFunc(s.pipeline.nodes, func(n node) bool {
		_, outer := n.edited.(formulas)
		return outer && n.edit == int(e) && n.name != name
	})
}

// mergesCalls reports whether an edit puts an expression around a call, in a node that has any call twice. With an
// expression, equal calls share their state, so that state is migrated.
func (s scenario) mergesCalls(e edit, name string) bool {
	return slices.ContainsFunc(s.pipeline.nodes, func(n node) bool {
		f, outer := n.edited.(formulas)
		if !outer || n.edit != int(e) || n.name != name {
			return false
		}
		distinct := map[string]bool{}
		for _, c := range f.compute {
			c.name = ""
			distinct[c.String()] = true
		}
		return len(distinct) < len(f.compute)
	})
}

// neighbor returns the value of previous or next for row i of a key's sorted rows, whose window begins at from.
func (c computed) neighbor(rows []row, from, i int, next int64) any {
	if c.function == "next" {
		if i+1 < len(rows) && rows[i+1].time <= rows[i].time+next {
			return rows[i+1].values.get(c.argument)
		}
		return nil
	}
	for _, r := range slices.Backward(rows[from:i]) {
		if c.where.holds(r) {
			return r.values.get(c.argument)
		}
	}
	return nil
}

// withNeighbors may turn a trailing window into running totals, let its keys expire, and add previous or next.
func (d verbDrawer) withNeighbors(a aggregate) aggregate {
	if !a.window.trails() {
		return a
	}
	if d.oneIn(2) {
		a.window.kind, a.window.size = "last", unlimited
	}
	if (a.window.kind == "last_rows" || a.window.size == unlimited) && d.oneIn(2) {
		a.idle = d.seconds(2, 5, 12)
	}
	if a.window.size > 1 && d.oneIn(2) {
		c := computed{name: d.node + "p", function: "previous", argument: d.column(number)}
		if d.oneIn(4) {
			c.where = d.condition()
		}
		a.compute = append(a.compute, c)
	}
	if d.oneIn(3) {
		a.next = d.seconds(1, 4, 12)
		a.compute = append(a.compute, computed{name: d.node + "n", function: "next", argument: d.column(number)})
	}
	return a
}
