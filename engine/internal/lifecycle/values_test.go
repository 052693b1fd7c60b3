package lifecycle

import (
	"fmt"
	"slices"
	"strings"
)

// The model has no objects or maps. A call meets them all the same: it can pack its argument into
// one, and unpack its result, which then is that of the plain call.

// A packing holds the format of the packed argument, and the members that lead back to it.
type packing struct{ pack, unpack string }

var packings = []packing{
	{"{v: %[1]s, m: to_map({k: [%[1]s]})}", ".m.k[0]"},
	{"{v: %[1]s, o: {s: string(%[1]s)}}", ".v"},
	{"to_map({k: %[1]s})", ".k"}, // maps have no order that the model could know
}

// withValues may add a call that collects sorted values, and pack the arguments of others.
func (d verbDrawer) withValues(compute []computed) []computed {
	if d.oneIn(4) {
		c := computed{name: d.node + "s", function: "collect_distinct", argument: d.column(number), sorts: true}
		if d.in.table && d.oneIn(2) {
			c.function = "collect"
		}
		compute = append(compute, c)
	}
	for i, c := range compute {
		if slices.Contains([]string{"first", "last", "min", "max", "collect", "collect_distinct"}, c.function) && d.oneIn(3) {
			if compute[i].packing = pick(d.drawer, packings...); c.sorts {
				compute[i].packing = pick(d.drawer, packings[:2]...)
			}
		}
	}
	return compute
}

// packed returns the expression of a call with a packing.
func (c computed) packed() string {
	function, argument := c.function, c.argument+" == nil ? nil : "+fmt.Sprintf(c.packing.pack, c.argument)
	if function == "min" || function == "max" {
		function, argument = function+"_by", argument+", "+c.argument
	}
	call := fmt.Sprintf("%s(%s)", function, argument)
	if c.where.column != "" {
		call += " where " + c.where.String()
	}
	if strings.HasPrefix(function, "collect") {
		return fmt.Sprintf("map((%s), %s)", call, c.packing.unpack)
	}
	return "(" + call + ")" + c.packing.unpack
}

// sortedValues is the result of collect_distinct, and of collect over a table.
func (c computed) sortedValues(rows []row) (all []any) {
	for _, r := range rows {
		all = append(all, asNumber(r.values[c.argument]))
	}
	if slices.SortFunc(all, compareNumbers); c.function == "collect_distinct" {
		return slices.Compact(all)
	}
	return all
}

// A numbering is an unnest of a computed list that keeps empty ones.
type numbering struct{ column, as, index string }

func (d verbDrawer) unnest() verb {
	if d.oneIn(2) {
		return unnest{d.column(list)}
	}
	return numbering{d.column(list), d.node + "e", d.node + "i"}
}

func (n numbering) String() string {
	return fmt.Sprintf("unnest: {list: 'reverse(%s)', as: %s, index: %s, keep_empty: true}", n.column, n.as, n.index)
}

func (n numbering) apply(in ...relation) relation {
	columns := append(slices.Clone(in[0].columns), column{n.as, number}, column{n.index, number})
	return eachRow(in[0], columns, nil, func(r row) (out []row) {
		elements, _ := r.values.get(n.column).([]any)
		if len(elements) == 0 {
			return []row{r.with(n.as, nil).with(n.index, nil)}
		}
		for _, e := range slices.Backward(elements) {
			out = append(out, r.with(n.as, e).with(n.index, int64(len(out))))
		}
		return out
	})
}
