package engine

import (
	"slices"
	"time"

	"github.com/millrace/millrace/dsl"
)

// plan is the graph cut at its exchanges: a fragment per source and per keyed
// operator. It is data; a generation instantiates it.
//
//	source ─ filter ─ map ─┬─► keyed ─ map ─► sink
//	└──── fragment ────────┘   └─── fragment ────┘
type plan struct {
	graph     *dsl.Graph
	sources   []*fragment // in the graph's order
	stages    []*fragment // heads are keyed operators, in topological order
	consumers map[portKey][]input
	// groups maps each source and keyed operator to a representative of its connected component.
	groups    map[*dsl.Node]*dsl.Node
	hasErrors bool               // something reads the pipeline's own error port
	tables    map[*dsl.Node]bool // sources that an operator reads as raw table changes
}

// input is one input of a node.
type input struct {
	node  *dsl.Node
	index int
}

// fragment is the plan of one chain: a head and its downstream nodes up to the next exchanges.
type fragment struct {
	head  *dsl.Node
	nodes []*dsl.Node // stateless operators, in topological order
	keyed []*dsl.Node // keyed operators that it feeds, in topological order
	sinks []*dsl.Node
}

// keyed reports whether a node is an operator with keyed state.
func keyed(n *dsl.Node) bool { return n.Kind == dsl.Operator && n.Op.Key != nil }

// newPlan divides a graph into fragments.
func newPlan(g *dsl.Graph) *plan {
	p := &plan{graph: g, consumers: map[portKey][]input{}, tables: map[*dsl.Node]bool{}}
	for _, n := range g.Nodes {
		for i, edges := range n.Inputs {
			for _, e := range edges {
				if source := n.ChangeSource(i); source != nil {
					p.tables[source] = true
				}
				key := edgePort(e)
				p.consumers[key] = append(p.consumers[key], input{n, i})
				p.hasErrors = p.hasErrors || e.From == nil
			}
		}
	}
	for _, n := range g.Nodes {
		switch {
		case n.Kind == dsl.Source:
			p.sources = append(p.sources, p.cut(n))
		case keyed(n):
			p.stages = append(p.stages, p.cut(n))
		}
	}
	p.groups = p.findGroups()
	return p
}

// edgePort returns the port that an edge leaves.
func edgePort(e dsl.Edge) portKey {
	if e.From == nil {
		return portKey{nil, errorsPort}
	}
	return portKey{e.From, e.Port}
}

// outputs returns an edge for each port of a node.
func outputs(n *dsl.Node) []dsl.Edge {
	if n.Kind == dsl.Sink {
		return nil
	}
	edges := []dsl.Edge{{From: n}}
	for name := range n.Ports {
		edges = append(edges, dsl.Edge{From: n, Port: name})
	}
	return edges
}

// carriesRejected reports whether an edge carries late or error rows.
func carriesRejected(e dsl.Edge) bool {
	return e.From == nil || e.Port == errorsPort || e.From.IsLate(e.Port)
}

// The ports that the engine fills.
const (
	mainPort   = ""
	latePort   = "late"
	errorsPort = "errors"
)

// errorRoute returns the port for a node's error rows, and whether it has a consumer.
func (p *plan) errorRoute(n *dsl.Node) (portKey, bool) {
	own := portKey{n, errorsPort}
	if len(p.consumers[own]) > 0 {
		return own, true
	}
	return portKey{nil, errorsPort}, p.hasErrors
}

// cut returns the fragment that starts at head.
func (p *plan) cut(head *dsl.Node) *fragment {
	reached := map[*dsl.Node]bool{}
	var follow func(portKey)
	ports := func(n *dsl.Node, withLate bool) {
		follow(portKey{n, mainPort})
		for name := range n.Ports {
			if name != errorsPort && (!n.IsLate(name) || withLate) {
				follow(portKey{n, name})
			}
		}
		if route, read := p.errorRoute(n); read {
			follow(route)
		}
	}
	follow = func(key portKey) {
		for _, in := range p.consumers[key] {
			if reached[in.node] {
				continue
			}
			reached[in.node] = true
			switch {
			case keyed(in.node):
				// Lateness is decided on this side of the exchange.
				for _, late := range slices.Concat(in.node.LatePorts...) {
					follow(portKey{in.node, late})
				}
			case in.node.Kind == dsl.Operator:
				ports(in.node, true)
			case in.node.Kind == dsl.Sink:
				if route, read := p.errorRoute(in.node); read {
					follow(route)
				}
			}
		}
	}
	ports(head, head.Kind == dsl.Source)
	f := &fragment{head: head}
	for _, n := range p.graph.Nodes {
		switch {
		case !reached[n]:
		case n.Kind == dsl.Sink:
			f.sinks = append(f.sinks, n)
		case keyed(n):
			f.keyed = append(f.keyed, n)
		default:
			f.nodes = append(f.nodes, n)
		}
	}
	return f
}

// downstreamOf returns the given nodes and all nodes that depend on their output.
func downstreamOf(g *dsl.Graph, from ...*dsl.Node) map[*dsl.Node]bool {
	reached := map[*dsl.Node]bool{}
	for _, n := range g.Nodes {
		found := slices.Contains(from, n)
		for _, e := range slices.Concat(n.Inputs...) {
			found = found || e.From != nil && reached[e.From]
		}
		if found {
			reached[n] = true
		}
	}
	return reached
}

// upstreamOf returns the nodes needed to compute the operators' state: the operators, their
// ancestors, and all sinks, because the routing of failed rows depends on which ports are read.
func upstreamOf(g *dsl.Graph, operators []*dsl.Node) []*dsl.Node {
	needed, everything := map[*dsl.Node]bool{}, false
	for _, n := range slices.Backward(g.Nodes) {
		if !needed[n] && !everything && !slices.Contains(operators, n) {
			continue
		}
		needed[n] = true
		for _, e := range slices.Concat(n.Inputs...) {
			needed[e.From] = true
			everything = everything || e.From == nil // the errors of all nodes
		}
	}
	var all []*dsl.Node
	for _, n := range g.Nodes {
		if needed[n] || everything || n.Kind == dsl.Sink {
			all = append(all, n)
		}
	}
	return all
}

// portKey identifies a node's port. A nil node denotes the pipeline-wide port `errors`.
type portKey struct {
	node *dsl.Node
	name string
}

// sourceColumns returns the columns that a source must decode, or nil for all.
func sourceColumns(n *dsl.Node) []string {
	if n.Want == nil || n.Record == nil {
		return n.Want
	}
	return slices.DeleteFunc(slices.Clone(n.Want), func(name string) bool { return n.Source.Schema.Index(name) < 0 })
}

// keyedFrom returns the given operators and the keyed operators downstream of them.
func (p *plan) keyedFrom(from ...*dsl.Node) []*dsl.Node {
	changed := downstreamOf(p.graph, from...)
	return slices.DeleteFunc(slices.Clone(p.graph.Nodes), func(n *dsl.Node) bool { return !changed[n] || !keyed(n) })
}

// discoverEvery returns how often sources are asked for new splits.
func (p *plan) discoverEvery() time.Duration {
	every := 30 * time.Second // unless a source asks for less
	for _, f := range p.sources {
		if wanted := f.head.Source.SplitsEvery; wanted > 0 {
			every = min(every, wanted)
		}
	}
	return every
}
