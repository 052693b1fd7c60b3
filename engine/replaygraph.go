package engine

import (
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
)

// replayGraph is the graph that computes the state of some operators again.
//
// An operator that reads only tables must end up with exactly the rows that those tables hold, since
// they will retract them. The input need not yield these again: retention may have deleted some of it,
// and the way to the table may have been edited. So where a table's state stays and can be scanned,
// the scan takes the place of everything upstream.
type replayGraph struct {
	nodes  []*dsl.Node
	copies map[*dsl.Node]*dsl.Node // of the operators that read only tables
	scans  map[*dsl.Node]*dsl.Node // by source, the operator whose rows it emits
}

func newReplayGraph(g *dsl.Graph, operators []*dsl.Node) *replayGraph {
	r := &replayGraph{nodes: slices.Clone(g.Nodes), copies: map[*dsl.Node]*dsl.Node{}, scans: map[*dsl.Node]*dsl.Node{}}
	var fromInput, wanted []*dsl.Node
	for _, n := range operators {
		if !readsOnlyTables(n) {
			fromInput = append(fromInput, n)
			continue
		}
		for _, edges := range n.Inputs {
			if table := pathTo(edges[0]).origin; !slices.Contains(operators, table) && !scannable(table) {
				fromInput = append(fromInput, table)
			}
		}
	}
	fromInput = upstreamOf(g, fromInput)
	for _, n := range g.Nodes {
		if slices.Contains(operators, n) {
			if !slices.Contains(fromInput, n) {
				r.copyOperator(n, operators)
			}
			wanted = append(wanted, r.node(n))
		}
	}
	r.nodes = upstreamOf(&dsl.Graph{Nodes: r.nodes}, wanted)
	return r
}

// node returns the node that stands for an operator.
func (r *replayGraph) node(n *dsl.Node) *dsl.Node {
	if c := r.copies[n]; c != nil {
		return c
	}
	return n
}

// sources returns the sources of the pipeline that are read again.
func (r *replayGraph) sources() []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Source || r.scans[n] != nil })
}

// copyOperator adds a copy of n with private paths from its tables, or from their scans.
func (r *replayGraph) copyOperator(n *dsl.Node, operators []*dsl.Node) {
	var inputs []dsl.Edge
	for _, edges := range n.Inputs {
		path := pathTo(edges[0])
		from := r.node(path.origin)
		if !slices.Contains(operators, path.origin) && scannable(path.origin) {
			from = r.addScan(path.origin)
		}
		e := dsl.Edge{From: from, Port: path.edges[0].Port}
		for _, next := range path.edges[1:] {
			if !next.From.Op.Regroups {
				e = dsl.Edge{From: r.addCopy(next.From, e), Port: next.Port}
			}
		}
		inputs = append(inputs, e)
	}
	r.copies[n] = r.addCopy(n, inputs...)
}

func (r *replayGraph) addCopy(n *dsl.Node, inputs ...dsl.Edge) *dsl.Node {
	c := *n
	c.Inputs = nil
	for _, e := range inputs {
		c.Inputs = append(c.Inputs, []dsl.Edge{e})
	}
	if c.OnError.Action == dsl.Route {
		c.OnError.Action = dsl.Drop // nothing reads the copy's port, and a replay writes no error rows
	}
	r.nodes = append(r.nodes, &c)
	return &c
}

func (r *replayGraph) addScan(table *dsl.Node) *dsl.Node {
	for source, scanned := range r.scans {
		if scanned == table {
			return source
		}
	}
	source := &dsl.Node{
		Name: table.Name, Kind: dsl.Source, Verb: table.Verb, Pos: table.Pos, Schema: table.Schema, Table: table.Table,
		Source: &connectors.SourcePlan{Schema: table.Schema, Bounded: true},
	}
	r.nodes, r.scans[source] = append(r.nodes, source), table
	return source
}
