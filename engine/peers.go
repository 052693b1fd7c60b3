package engine

import (
	"slices"
	"sync/atomic"

	"github.com/millrace/millrace/dsl"
)

// splitPeers holds the watermarks of the streams that a table follows; see tableSplit.
type splitPeers struct{ seen []*atomic.Int64 }

// joinedStreams returns the sources of the streams that are joined with a table source's changes.
// Any other source of its group can be quiet for months.
func (p *plan) joinedStreams(source *dsl.Node) map[*dsl.Node]bool {
	peers := map[*dsl.Node]bool{}
	feeds := map[*dsl.Node]bool{} // the node's rows reach such a join as a stream
	for _, n := range slices.Backward(p.graph.Nodes) {
		if !feeds[n] && !(n.ReadsChanges(source) && n.HasEventTime) {
			continue
		}
		peers[n] = n.Kind == dsl.Source
		for _, e := range slices.Concat(n.Inputs...) {
			if !isTable(e) && !p.tables[e.From] {
				feeds[e.From] = true
			}
		}
	}
	return peers
}

// ancestors returns the nodes upstream of n, along the inputs that follow accepts.
func ancestors(n *dsl.Node, follow func(n *dsl.Node, input int) bool) map[*dsl.Node]bool {
	found := map[*dsl.Node]bool{}
	var visit func(*dsl.Node)
	visit = func(n *dsl.Node) {
		for i, edges := range n.Inputs {
			if !follow(n, i) {
				continue
			}
			for _, e := range edges {
				if !found[e.From] {
					found[e.From] = true
					visit(e.From)
				}
			}
		}
	}
	visit(n)
	return found
}

// outOfOrder returns by how many microseconds Batch.Before trails the highest event time in the
// rows of a fragment's head. If several sources feed it, that is the least of their settings.
func (p *plan) outOfOrder(head *dsl.Node) int64 {
	sources := ancestors(head, func(n *dsl.Node, input int) bool { return n.Op.PassesTimes() && !isTableInput(n, input) })
	sources[head] = true
	var all []int64
	for n := range sources {
		if n.EventTime != nil && !p.tables[n] {
			all = append(all, n.EventTime.OutOfOrder.Microseconds())
		}
	}
	if all == nil {
		return 0
	}
	return slices.Min(all)
}

// groups maps each source and keyed operator to a representative of its connected component.
func (p *plan) groups() map[*dsl.Node]*dsl.Node {
	up := map[*dsl.Node]*dsl.Node{}
	root := func(n *dsl.Node) *dsl.Node {
		for up[n] != nil {
			n = up[n]
		}
		return n
	}
	for _, f := range slices.Concat(p.sources, p.stages) {
		for _, k := range f.keyed {
			if a, b := root(f.head), root(k); a != b {
				up[a] = b
			}
		}
	}
	groups := map[*dsl.Node]*dsl.Node{}
	for _, f := range slices.Concat(p.sources, p.stages) {
		groups[f.head] = root(f.head)
	}
	return groups
}
