package engine

import (
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
)

// tablePath is the way of a table from the node that stores it to one input of its reader.
type tablePath struct {
	origin *dsl.Node  // a keyed operator, or the source whose raw changes are read
	edges  []dsl.Edge // the first leaves origin, the last ends at the reader
}

// pathTo follows a table's edge upstream, through the operators that store nothing.
func pathTo(e dsl.Edge) tablePath {
	edges := []dsl.Edge{e}
	for passesTable(e.From) {
		e = e.From.Inputs[0][0]
		edges = append(edges, e)
	}
	slices.Reverse(edges)
	return tablePath{e.From, edges}
}

func passesTable(n *dsl.Node) bool {
	if n.Kind != dsl.Operator || keyed(n) && !n.Op.Regroups {
		return false
	}
	in := n.Inputs[0][0]
	return !carriesRejected(in) && (in.From.Table != nil || in.From.Kind == dsl.Source || passesTable(in.From))
}

// steps returns the operators between origin and the reader, in order.
func (t tablePath) steps() []*dsl.Node {
	var steps []*dsl.Node
	for _, e := range t.edges[1:] {
		steps = append(steps, e.From)
	}
	return steps
}

// keepsKey reports whether the reader's key columns are those of origin, in the same order.
func (t tablePath) keepsKey() bool {
	return t.edges[0].Port == mainPort && !slices.ContainsFunc(t.steps(), func(n *dsl.Node) bool { return n.Op.Table != nil && !n.Op.Regroups })
}

// readsOnlyTables reports whether every input of a keyed operator is the table of another.
func readsOnlyTables(n *dsl.Node) bool {
	return !slices.ContainsFunc(n.Inputs, func(edges []dsl.Edge) bool {
		return carriesRejected(edges[0]) || edges[0].From.Table == nil || !keyed(pathTo(edges[0]).origin)
	})
}

// keyColumns returns where the key of a sink's table is in the rows that it receives.
func keyColumns(sink *dsl.Node) []int {
	var key []int
	for _, name := range sink.Table.Key {
		key = append(key, sink.Inputs[0][0].Schema().Index(name))
	}
	return key
}

// tableSinks returns the sinks that receive a table.
func (p *plan) tableSinks() []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(p.graph.Nodes), func(n *dsl.Node) bool { return n.Kind != dsl.Sink || n.Table == nil })
}

// sideFragment returns the fragment that leads from a table to one of its sinks, past every other
// reader. Rows that fail in it reach the sinks of the error port, but no keyed operator.
func (p *plan) sideFragment(sink *dsl.Node) *fragment {
	path := pathTo(sink.Inputs[0][0])
	members := map[*dsl.Node]bool{}
	for _, n := range append(path.steps(), sink) {
		members[n] = true
		p.addErrorHandlers(n, members)
	}
	p.addErrorHandlers(path.origin, members)
	f := &fragment{head: path.origin}
	for _, n := range p.graph.Nodes {
		if members[n] && n.Kind == dsl.Sink {
			f.sinks = append(f.sinks, n)
		} else if members[n] {
			f.nodes = append(f.nodes, n)
		}
	}
	return f
}

// addErrorHandlers adds the stateless operators and sinks that the failed rows of n can reach.
func (p *plan) addErrorHandlers(n *dsl.Node, found map[*dsl.Node]bool) {
	var follow func(portKey)
	follow = func(key portKey) {
		for _, in := range p.consumers[key] {
			if found[in.node] || keyed(in.node) {
				continue
			}
			found[in.node] = true
			for _, e := range outputs(in.node) {
				follow(edgePort(e))
			}
			p.addErrorHandlers(in.node, found)
		}
	}
	route, _ := p.errorRoute(n)
	follow(route)
}

// inputKinds reports whether the fragment feeds n with stream rows, raw changes, a computed table.
func (f *fragment) inputKinds(n *dsl.Node) (stream, changes, table bool) {
	for i, edges := range n.Inputs {
		for _, e := range edges {
			if e.From != f.head && !slices.Contains(f.nodes, e.From) && !(slices.Contains(f.keyed, e.From) && e.From.IsLate(e.Port)) {
				continue
			}
			isChanges := i < len(n.Op.Changes) && n.Op.Changes[i]
			changes = changes || isChanges
			stream = stream || !isChanges && !isTable(e)
			table = table || !isChanges && isTable(e)
		}
	}
	return stream, changes, table
}

// isTable reports whether an edge carries a table that an operator emits.
func isTable(e dsl.Edge) bool { return !carriesRejected(e) && e.From.Table != nil }

// joinsTable reports whether a node has both a stream and a table as inputs.
func joinsTable(n *dsl.Node) bool {
	tables, streams := len(n.Op.Changes) > 0, false
	for _, edges := range n.Inputs {
		tables, streams = tables || isTable(edges[0]), streams || !isTable(edges[0])
	}
	return tables && streams
}

// isTableInput reports whether an input of a join carries its table.
func isTableInput(n *dsl.Node, input int) bool {
	return n.ChangeSource(input) != nil || isTable(n.Inputs[input][0])
}

// scannable reports whether a keyed operator can list the rows of its table.
func scannable(n *dsl.Node) bool {
	op, err := n.Op.New()
	_, ok := op.(operators.TableScanner)
	return ok && err == nil
}
