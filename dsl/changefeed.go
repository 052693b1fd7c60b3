package dsl

import (
	"fmt"
	"slices"
)

// Changefeed is the sources that are read as one stream; see connectors.ChangefeedPlan.
type Changefeed struct {
	Members []*Node // in the graph's order
	// Sinks are those whose deliveries end only between its transactions.
	Sinks []*Node
}

// Changefeeds returns the pipeline's changefeeds.
func (g *Graph) Changefeeds() (all []Changefeed) {
	for _, first := range oneOfEachChangefeed(g.Nodes) {
		all = append(all, Changefeed{
			Members: where(g.Nodes, first.sharesChangefeed),
			Sinks: where(g.Nodes, func(n *Node) bool {
				return n.TakesWholeTransactions() && first.sharesChangefeed(changefeedsBefore(n)[0])
			}),
		})
	}
	return all
}

// TakesWholeTransactions reports whether n is an atomic sink behind exactly one changefeed.
func (n *Node) TakesWholeTransactions() bool { return n.isAtomic() && len(changefeedsBefore(n)) == 1 }

func (n *Node) isAtomic() bool { return n.Kind == Sink && n.Sink.Outbox != nil && n.Sink.Outbox.Atomic }

func (n *Node) isMember() bool { return n.Kind == Source && n.Source.Changefeed != nil }

func (n *Node) sharesChangefeed(o *Node) bool {
	return n.isMember() && o.isMember() && n.Verb == o.Verb && n.Source.Changefeed.Key == o.Source.Changefeed.Key
}

func oneOfEachChangefeed(nodes []*Node) (first []*Node) {
	for _, n := range nodes {
		if n.isMember() && !slices.ContainsFunc(first, n.sharesChangefeed) {
			first = append(first, n)
		}
	}
	return first
}

// changefeedsBefore returns a member of each changefeed whose rows reach n, other than as error rows.
func changefeedsBefore(n *Node) []*Node {
	found := []*Node{n}
	for i := 0; i < len(found); i++ {
		for _, e := range slices.Concat(found[i].Inputs...) {
			if !isErrors(e) && !slices.Contains(found, e.From) {
				found = append(found, e.From)
			}
		}
	}
	return oneOfEachChangefeed(found)
}

// byCommit reports whether an operator's two inputs are a table's changes and a stream that share a commit clock.
func (r *reader) byCommit(d *draft) bool {
	if len(d.Inputs) != 2 {
		return false
	}
	for i, edges := range d.Inputs {
		if table := r.changeSource(edges[0]); table != nil && table.EventTime == nil && hasStamps(d.Inputs[1-i], table.Node) {
			return true
		}
	}
	return false
}

// hasStamps reports whether all rows of an input come from streams of a member's changefeed, through stateless operators.
func hasStamps(input []Edge, member *Node) bool {
	return !slices.ContainsFunc(input, func(e Edge) bool {
		switch {
		case isErrors(e) || isKeyed(e.From):
			return true
		case e.From.Kind == Source:
			return !member.sharesChangefeed(e.From)
		}
		return !hasStamps(slices.Concat(e.From.Inputs...), member)
	})
}

// lostCommits warns about a join of a stream with a table of its own database that cannot use the commit clock.
func (l *linter) lostCommits(n *Node) {
	if n.Kind != Operator || n.Op.ByCommit || len(n.Inputs) != 2 {
		return
	}
	for i := range n.Inputs {
		table := n.ChangeSource(i)
		if table == nil || table.EventTime != nil {
			continue
		}
		if slices.ContainsFunc(changefeedsBefore(&Node{Kind: Operator, Inputs: [][]Edge{n.Inputs[1-i]}}), table.sharesChangefeed) {
			l.warn(n.Pos, "join-commit", "a row of %s can miss the changes of %s that were committed with it, because the stream has passed a keyed operator or has rows from elsewhere", n.Name, table.Name).Hint =
				"join the stream directly, or read it as a table"
		}
	}
}

// describeChangefeed names the members of a source's changefeed.
func describeChangefeed(g *Graph, n *Node) (names []string) {
	for _, m := range where(g.Nodes, n.sharesChangefeed) {
		names = append(names, m.Name)
	}
	return names
}

// describeTransactions says what the readers of a sink see of a database's transactions, or returns "".
func describeTransactions(g *Graph, n *Node) string {
	switch before := changefeedsBefore(n); {
	case len(before) == 0:
		return ""
	case len(before) > 1:
		return "in parts, because its rows come from several changefeeds"
	case n.isAtomic() && n.Sink.Outbox.Writers > 1:
		return fmt.Sprintf("whole for each of its %d writers, which commit independently", n.Sink.Outbox.Writers)
	case n.isAtomic():
		return "whole, unless the results of one exceed max_backlog"
	case n.Sink.Outbox != nil:
		return "in parts, because its deliveries are not atomic"
	case g.Options.Workers > 1:
		return "in parts, because several workers share the pipeline"
	}
	return "whole in each epoch, except for snapshots and for transactions or results that exceed an epoch"
}
