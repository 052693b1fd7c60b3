package dsl

import (
	"fmt"
	"slices"
)

// ownTable warns about a stream that is looked up in a table computed from it, if the results are not what that suggests.
func (l *linter) ownTable(n *Node) {
	if n.Kind != Operator || !n.Op.Lookup {
		return
	}
	source, path := l.ownTablePath(n)
	if source == nil {
		return
	}
	regular := "add regular: true"
	if n.Config.Values["lookup"].Bool {
		regular = "write regular: true instead of lookup: true"
	}
	if n.part != nil {
		regular = "remove FOR SYSTEM_TIME AS OF"
	}
	holder := slices.IndexFunc(path, holdsRows)
	switch {
	case holder >= 0 && !l.g.Bounded():
		l.warn(n.Pos, "own-table", "%s joins the rows of %s with a table computed from them, but %s can hold a row or its window back for the watermark, so a row can miss its own result",
			n.written(), source.Name, path[holder].shown()).Hint = "to have a row's result updated when the table changes, " + regular
	case findsEveryRow(n, path):
		l.warn(n.Pos, "own-table", "%s joins the rows of %s with a table that already includes them, so none is unmatched", n.written(), source.Name).Hint =
			"to keep the first row of each key, use dedup"
	case source.Table == nil && l.g.Bounded():
		// One run shows every row the whole table, which suggests that later runs would correct the results of earlier rows.
		l.warn(n.Pos, "own-table", "%s joins the rows of %s with a table computed from them; if the input grows after a run, earlier rows keep their results", n.written(), source.Name).Hint =
			"to have them updated, " + regular
	}
}

// asOfHint names the exact form of a lookup whose table the operator `table` makes of a topic, or is "".
func asOfHint(lookup *Node) string {
	for _, table := range lookup.TableInputs() {
		if table.Verb != "table" || table.PartOf != "" || len(table.Inputs[0]) != 1 {
			continue
		}
		if source := table.Inputs[0][0].From; source != nil && source.Kind == Source && source.Verb == "topic" {
			return fmt.Sprintf("to get the version of each row's time, remove lookup, give both sources an event_time, and %s table: {key: …, history: true} instead of the operator %s", source.Name, table.Name)
		}
	}
	return ""
}

// ownTablePath returns a source that feeds both inputs of a lookup, or nil, and the operators that
// the rows of such sources pass only on their way to the table. It prefers a source that is a stream.
func (l *linter) ownTablePath(lookup *Node) (source *Node, path []*Node) {
	tables := lookup.TableInputs()
	stream, table := map[*Node]bool{}, map[*Node]bool{} // what feeds each
	for _, n := range slices.Backward(l.g.Nodes) {
		for _, e := range slices.Concat(n.Inputs...) {
			isTable := slices.Contains(tables, e.From)
			stream[e.From] = stream[e.From] || stream[n] || n == lookup && !isTable
			table[e.From] = table[e.From] || table[n] || n == lookup && isTable
		}
	}
	fed := map[*Node]bool{}
	for _, n := range l.g.Nodes {
		if n.Kind == Source {
			if fed[n] = stream[n] && table[n]; fed[n] && (source == nil || source.Table != nil) {
				source = n
			}
			continue
		}
		fed[n] = slices.ContainsFunc(slices.Concat(n.Inputs...), func(e Edge) bool { return fed[e.From] })
		if fed[n] && table[n] && !stream[n] {
			path = append(path, n)
		}
	}
	return source, path
}

// holdsRows reports whether an operator can wait for the watermark before a row affects its results.
func holdsRows(n *Node) bool {
	if n.Op.Expires {
		return n.Op.Holds != nil
	}
	return n.Op.Timing != nil && !n.Op.Lookup && n.Table == nil && n.Config.Values["emit"].Text != "on_arrival"
}

// findsEveryRow reports whether a lookup keeps only unmatched rows, although it matches each with the table's row for its own key.
func findsEveryRow(lookup *Node, path []*Node) bool {
	selects := func(n *Node) bool {
		return n.Op.PassesThrough || n.Op.Timing != nil || len(n.Inputs) > 1 || n.Verb == "top"
	}
	return lookup.Config.Values["keep"].Text == "unmatched" && !lookup.Config.Values["where"].Set &&
		slices.Equal(lookup.Op.Key[0], lookup.Op.Key[1]) && len(path) > 0 && !slices.ContainsFunc(path, selects)
}
