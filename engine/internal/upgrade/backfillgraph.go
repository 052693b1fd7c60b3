package upgrade

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/operators/columnar"
)

// backfillGraph is the graph that computes the state of some operators again.
//
// An operator that reads only tables must end up with exactly the rows that those tables hold, since
// they will retract them. The input need not yield these again: retention may have deleted some of it,
// and the way to the table may have been edited. So where a table's state stays and can be scanned,
// the scan takes the place of everything upstream. The same holds for the tables of one with FollowsTables.
type backfillGraph struct {
	nodes     []*dsl.Node
	operators []*dsl.Node             // of the pipeline, whose state is computed
	copies    map[*dsl.Node]*dsl.Node // of the operators that get their tables that way
	scans     map[*dsl.Node]*dsl.Node // by source, the operator whose rows it emits; nil for an empty stream
}

// newBackfillGraph returns the graph that rebuilds some operators, and reloads others: their streams are empty.
func newBackfillGraph(g *dsl.Graph, rebuilt, reloaded []*dsl.Node) *backfillGraph {
	r := &backfillGraph{
		nodes: slices.Clone(g.Nodes), operators: slices.Concat(rebuilt, reloaded),
		copies: map[*dsl.Node]*dsl.Node{}, scans: map[*dsl.Node]*dsl.Node{},
	}
	var fromInput, wanted []*dsl.Node
	for _, n := range r.operators {
		switch {
		case !slices.Contains(rebuilt, n) || plan.ReadsOnlyTables(n):
		case n.Op.FollowsTables:
			for _, e := range slices.DeleteFunc(slices.Concat(n.Inputs...), plan.IsTable) {
				fromInput = append(fromInput, e.From)
			}
		default:
			fromInput = append(fromInput, n)
			continue
		}
		for _, origin := range plan.Origins(n) {
			if plan.Keyed(origin) && !slices.Contains(r.operators, origin) && !plan.Scannable(origin) {
				fromInput = append(fromInput, origin)
			}
		}
	}
	fromInput = plan.UpstreamOf(g, fromInput)
	for _, n := range g.Nodes {
		if slices.Contains(r.operators, n) {
			if !slices.Contains(fromInput, n) {
				r.copyOperator(n, slices.Contains(rebuilt, n))
			}
			wanted = append(wanted, r.node(n))
		}
	}
	r.nodes = plan.UpstreamOf(&dsl.Graph{Nodes: r.nodes}, wanted)
	return r
}

// node returns the node that stands for an operator.
func (r *backfillGraph) node(n *dsl.Node) *dsl.Node {
	return cmp.Or(r.copies[n], n)
}

// nodesOf returns the node of each operator. The result is never nil, which would stand for all operators.
func (r *backfillGraph) nodesOf(operators []*dsl.Node) []*dsl.Node {
	nodes := []*dsl.Node{}
	for _, n := range operators {
		nodes = append(nodes, r.node(n))
	}
	return nodes
}

// sources returns the sources of the pipeline that are read again.
func (r *backfillGraph) sources() []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *dsl.Node) bool {
		_, added := r.scans[n]
		return n.Kind != dsl.Source || added
	})
}

// copyOperator adds a copy of n that reads its tables, and its streams only if it is rebuilt.
func (r *backfillGraph) copyOperator(n *dsl.Node, rebuilt bool) {
	inputs := make([][]dsl.Edge, len(n.Inputs))
	for i, edges := range n.Inputs {
		switch e := edges[0]; {
		case rebuilt && !plan.IsTable(e):
			inputs[i] = edges
		case n.ChangeSource(i) == nil && !slices.Contains(n.TableInputs(), e.From):
			inputs[i] = []dsl.Edge{{From: r.addSource(n.Name+"."+strconv.Itoa(i), e.Schema(), nil)}}
		case plan.Keyed(plan.PathTo(e).Origin):
			for _, path := range plan.PathsTo(edges...) {
				inputs[i] = append(inputs[i], r.copyPath(path))
			}
		default:
			inputs[i] = edges
		}
	}
	r.copies[n] = r.addCopy(n, inputs...)
}

// copyPath adds a private path from a table, or from its scan, and returns its end.
func (r *backfillGraph) copyPath(path plan.TablePath) dsl.Edge {
	from := r.node(path.Origin)
	if !slices.Contains(r.operators, path.Origin) && plan.Scannable(path.Origin) {
		from = r.scanOf(path.Origin)
	}
	e := dsl.Edge{From: from, Port: path.Edges[0].Port}
	for _, next := range path.Edges[1:] {
		if !next.From.Op.Regroups {
			e = dsl.Edge{From: r.addCopy(next.From, []dsl.Edge{e}), Port: next.Port}
		}
	}
	return e
}

func (r *backfillGraph) addCopy(n *dsl.Node, inputs ...[]dsl.Edge) *dsl.Node {
	c := *n
	c.Inputs = inputs
	if c.OnError.Action == dsl.Route {
		c.OnError.Action = dsl.Drop // nothing reads the copy's port, and a backfill writes no error rows
	}
	r.nodes = append(r.nodes, &c)
	return &c
}

func (r *backfillGraph) scanOf(table *dsl.Node) *dsl.Node {
	for source, scanned := range r.scans {
		if scanned == table {
			return source
		}
	}
	source := r.addSource(table.Name, table.Schema, table)
	source.Table = table.Table
	return source
}

func (r *backfillGraph) addSource(name string, schema *columnar.Schema, table *dsl.Node) *dsl.Node {
	source := &dsl.Node{Name: name, Kind: dsl.Source, Schema: schema, Source: &connectors.SourcePlan{Schema: schema, Bounded: true}}
	r.nodes, r.scans[source] = append(r.nodes, source), table
	return source
}
