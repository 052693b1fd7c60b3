package engine

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/dsl"
)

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

func (p *plan) findGroups() map[*dsl.Node]*dsl.Node {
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

// timeSources returns the distinct sets of sources whose watermarks meet in an operator that needs
// event time. A stream with event time that feeds no such operator is a set of its own.
func (p *plan) timeSources() []map[*dsl.Node]bool {
	var sets []map[*dsl.Node]bool
	known := map[*dsl.Node]bool{}
	for _, f := range p.stages {
		if f.head.Op.Timing == nil {
			continue
		}
		set := ancestors(f.head, func(n *dsl.Node, input int) bool {
			return !isTableInput(n, input) || n.ChangeSource(input) != nil && !n.Op.Lookup
		})
		maps.DeleteFunc(set, func(n *dsl.Node, _ bool) bool { return n.Kind != dsl.Source })
		if !slices.ContainsFunc(sets, func(other map[*dsl.Node]bool) bool { return maps.Equal(set, other) }) {
			sets = append(sets, set)
			maps.Copy(known, set)
		}
	}
	for _, f := range p.sources {
		if n := f.head; n.EventTime != nil && !known[n] && !p.tables[n] {
			sets = append(sets, map[*dsl.Node]bool{n: true})
		}
	}
	return sets
}

// emitsByWatermark reports whether an operator can hold results back until the end of time.
func emitsByWatermark(n *dsl.Node) bool {
	return n.Kind == dsl.Operator && n.Op.Timing != nil && !n.Op.Lookup
}

// pausedFor returns, by source, the lookups for whose tables it pauses.
func (p *plan) pausedFor() map[*dsl.Node][]*dsl.Node {
	awaited, streams := map[*dsl.Node]bool{}, map[*dsl.Node]map[*dsl.Node]bool{}
	for _, f := range p.stages {
		n := f.head
		if !n.Op.Lookup {
			continue
		}
		table := ancestors(n, func(m *dsl.Node, input int) bool { return m != n || isTableInput(n, input) })
		closing := false
		for m := range table {
			awaited[m], closing = true, closing || p.graph.Bounded() && emitsByWatermark(m)
		}
		if !closing {
			streams[n] = ancestors(n, func(*dsl.Node, int) bool { return true })
		}
	}
	paused := map[*dsl.Node][]*dsl.Node{}
	for n, upstream := range streams {
		for m := range upstream {
			if m.Kind == dsl.Source && !awaited[m] {
				paused[m] = append(paused[m], n)
			}
		}
	}
	return paused
}

// releasesAtEnd reports whether the splits of a source are released as soon as they end. A reference
// file always is, since it has no times.
func (p *plan) releasesAtEnd(source *dsl.Node) bool {
	return !p.graph.Bounded() || p.tables[source] && source.Source.Whole
}
