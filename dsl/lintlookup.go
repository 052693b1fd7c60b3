package dsl

import "slices"

// ownTable warns about a stream of bounded input that is looked up in a table computed from it. One run shows every
// row the whole table, which suggests that later runs would correct the results of earlier rows.
func (l *linter) ownTable(n *Node) {
	if n.Kind != Operator || !n.Op.Lookup || !l.g.Bounded() {
		return
	}
	tables := n.TableInputs()
	for _, e := range slices.Concat(n.Inputs...) {
		if slices.Contains(tables, e.From) {
			continue
		}
		for _, source := range sourcesOf(e.From) {
			feeds := func(table *Node) bool { return slices.Contains(sourcesOf(table), source) }
			if source.Table == nil && slices.ContainsFunc(tables, feeds) {
				l.warn(n.Pos, "own-table", "%s joins the rows of %s with a table computed from them; if the input grows after a run, earlier rows keep their results", n.Name, source.Name).Hint =
					"to have them updated, add regular: true"
				return
			}
		}
	}
}
