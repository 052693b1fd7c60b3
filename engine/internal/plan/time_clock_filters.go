package plan

import (
	"slices"

	"github.com/millrace/millrace/dsl"
)

// HopsMeetingClockFilter returns the hops by which other input meets the rows of a filter on now(), in a join or downstream of a union.
// The filter's clock must wait for these hops: for example, a ticket that the filter lets pass is overdue only if no
// reply is still on its way to the join. HopsMeetingClockFilter returns nil for any other operator.
//
// The stream of a lookup join is left out: it sees the table of the present, however old its rows are. Any input that
// waits for such a table to load is left out too, since the table would wait for that input in turn.
func (p *Plan) HopsMeetingClockFilter(filter *dsl.Node) (hops []Hop) {
	if !FiltersByClock(filter) {
		return nil
	}
	fed := map[*dsl.Node]bool{filter: true}
	for _, n := range p.Graph.Nodes {
		for i, edges := range n.Inputs {
			looksUp := n.Op != nil && n.Op.Lookup && IsTableInput(n, i)
			fed[n] = fed[n] || !looksUp && slices.ContainsFunc(edges, func(e dsl.Edge) bool { return fed[e.From] })
		}
	}
	waiting := p.waitingForClock()
	for _, hop := range p.Hops() {
		if hop.To != filter && Keyed(hop.To) && fed[hop.To] && !fed[hop.From.Head] && !waiting[hop.From.Head] {
			hops = append(hops, hop)
		}
	}
	return hops
}

// waitingForClock returns the nodes that get no rows until a lookup join has loaded its table, for the lookup joins
// downstream of an operator that reads the clock.
func (p *Plan) waitingForClock() map[*dsl.Node]bool {
	timed, waiting := map[*dsl.Node]bool{}, map[*dsl.Node]bool{}
	paused := p.PausedFor()
	spread := func(set map[*dsl.Node]bool, begins func(*dsl.Node) bool) {
		for _, n := range p.Graph.Nodes {
			set[n] = begins(n) || slices.ContainsFunc(slices.Concat(n.Inputs...), func(e dsl.Edge) bool { return set[e.From] })
		}
	}
	spread(timed, func(n *dsl.Node) bool { return n.Op != nil && n.Op.ReadsClock })
	isTimedLookup := func(n *dsl.Node) bool { return timed[n] && n.Op != nil && n.Op.Lookup }
	spread(waiting, func(n *dsl.Node) bool { return isTimedLookup(n) || slices.ContainsFunc(paused[n], isTimedLookup) })
	return waiting
}

// SourcesBehind returns the sources whose rows can pass any of the hops.
func SourcesBehind(hops []Hop) (sources []*dsl.Node) {
	for _, hop := range hops {
		for _, n := range append(SourcesOf(hop.From.Head), hop.From.Head) {
			if n.Kind == dsl.Source && !slices.Contains(sources, n) {
				sources = append(sources, n)
			}
		}
	}
	return sources
}
