package dsl

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/spec"
)

// searches returns the answer of an operator.Searcher. isSearcher is false for any other operator.
func searches(n *Node) (yes, isSearcher bool) {
	op, _ := n.Op.New()
	s, isSearcher := op.(operator.Searcher)
	return isSearcher && s.Searches(), isSearcher
}

// rowCost warns about an over or a join that reads ever more stored rows for one change. It returns true if nothing
// else is to be said about the operator's cost.
func (l *linter) rowCost(n *Node) (done bool) {
	if !isKeyed(n) || n.Verb != "over" && n.Verb != "join" {
		return false
	}
	fast, isSearcher := searches(n)
	if fast || !slices.ContainsFunc(n.Inputs, isLiveInput) {
		return fast
	}
	keyed, few := len(n.Op.Key[0]) > 0, slices.IndexFunc(n.Inputs, l.areFew)
	switch {
	case n.Verb == "over":
		if keyed && few < 0 && (n.Config.Get("order").Set || !readsGroups(n)) {
			l.warn(costPos(n), operator.CostGrows, "each change computes its whole partition again, so it takes longer as the partition grows").Hint =
				"unless partitions stay small, " + partitionRemedy(n)
		}
	case keyed || !n.Config.Get("where").Set || n.Config.Get("within").Set:
	case few < 0 && n.part == nil:
		l.warn(n.Pos, operator.CostGrows, "%s has no column in on, so it compares each row with all rows of the other side", n.Name).Hint =
			"unless that side is small, add a column to on; a stream also finds a table's rows quickly by a range, as in where: x >= low and x < high"
	case few >= 0 && !isSearcher && isLiveInput(n.Inputs[few]) && isLiveInput(n.Inputs[1-few]) && !l.areFew(n.Inputs[1-few]):
		l.warn(costPos(n), operator.CostGrows, "each change of the total or the first ranks is compared with all rows of the other side").Hint =
			"unless those are few, write both sides to sinks, and compare them in a query where you read the results"
	}
	return false
}

// partitionRemedy says how to avoid an over that computes whole partitions.
func partitionRemedy(n *Node) string {
	if !n.Config.Get("order").Set {
		return "compute each partition's totals with aggregate or GROUP BY, and join them to the rows in a query where you read the results"
	}
	return "keep only the first ranks of rank or row_number with top or QUALIFY; " +
		"give a function such as sum a frame with a number of rows, or over a stream, a trailing window by event time"
}

func isLiveInput(edges []Edge) bool {
	return slices.ContainsFunc(edges, func(e Edge) bool { return isLive(e.From) })
}

// costPos returns the place of an operator, or of the SQL that it stands for.
func costPos(n *Node) spec.Pos {
	if n.part != nil {
		return n.query.locate(n.part.Span.From)
	}
	return n.Pos
}
