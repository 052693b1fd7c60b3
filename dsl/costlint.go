package dsl

import "slices"

// cost warns about an operator without a key whose work for one row grows with all the others.
func (l *linter) cost(n *Node) {
	if l.rowCost(n) || !isKeyed(n) || len(n.Op.Key[0]) > 0 || slices.ContainsFunc(n.Inputs, l.areFew) {
		return
	}
	switch {
	case n.Verb == "join" && n.part != nil:
		l.warn(n.query.locate(n.part.Span.From), "sql-join-pairs", "this join has no equality, so it compares each row with all rows of the other side").Hint =
			"unless one side is small, add one; for ranges, join the subquery (SELECT * FROM ranges, generate_series(div(lo, 1000), div(hi, 1000)) AS bucket) on div(x, 1000) = bucket AND x BETWEEN lo AND hi"
	case n.Verb != "over" || !isLive(n):
	case !n.Config.Get("order").Set && readsGroups(n): // each group's share, of which users mostly have few
	case n.part != nil:
		l.warn(n.query.locate(n.part.Span.From), "over-all", "this window has no PARTITION BY, so each change computes all rows again, and can rewrite them all").Hint =
			"unless they are few, bound a single rank or row_number with QUALIFY place <= 10 in place of LIMIT; for dense_rank, bound row_number over the DISTINCT values, and join those; " +
				"compute a share where you read the results"
	default:
		l.warn(n.Pos, "over-all", "%s has no by, so each change computes all rows again, and can rewrite them all", n.Name).Hint =
			"unless they are few, rank with top: {rows: 10, ties: true}; for dense_rank, put an aggregate by the value before top, and join its ranks; compute a share where you read the results"
	}
}

// isLive reports whether one of a node's sources never ends.
func isLive(n *Node) bool {
	return slices.ContainsFunc(sourcesOf(n), func(s *Node) bool { return !s.Source.Bounded })
}

// mayGrow reports whether an operator can get ever more rows.
func (l *linter) mayGrow(n *Node) bool {
	return isLive(n) && !l.areFew(slices.Concat(n.Inputs...))
}

// readsGroups reports whether the nearest operator with state before n is an aggregate.
func readsGroups(n *Node) bool {
	from := n.Inputs[0][0].From
	return from.Verb == "aggregate" || from.Kind == Operator && !isKeyed(from) && readsGroups(from)
}

// areFew reports whether the file shows that some edges have few rows: constants, a total or the first ranks.
func (l *linter) areFew(edges []Edge) bool {
	return !slices.ContainsFunc(edges, func(e Edge) bool { return !l.hasFewRows(e.From) })
}

func (l *linter) hasFewRows(n *Node) bool {
	few, known := l.few[n]
	switch {
	case known:
	case n.Kind == Source:
		few = n.PartOf != ""
	case n.Table != nil && (n.Verb == "aggregate" && len(n.Table.Key) == 0 || n.Verb == "top" && len(n.Op.Key[0]) == 0):
		few = true
	default:
		l.few[n] = false // in case of a cycle
		few = l.areFew(slices.Concat(n.Inputs...))
	}
	l.few[n] = few
	return few
}
