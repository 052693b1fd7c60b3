package engine

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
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

// sideChain leads from a table to one of its sinks, past every other reader. The coordinator uses it
// to write to that sink while the tasks are paused.
type sideChain struct {
	*chain
	first, last *port // of the path
	sink        *sinkInput
}

// sideChain builds the side chain of a table's sink. Rows that fail on it reach the sinks of the error
// port, but no keyed operator.
func (b *builder) sideChain(sink *dsl.Node) (*sideChain, error) {
	path := pathTo(sink.Inputs[0][0])
	members := map[*dsl.Node]bool{}
	for _, n := range append(path.steps(), sink) {
		members[n] = true
		b.p.plan.addErrorHandlers(n, members)
	}
	b.p.plan.addErrorHandlers(path.origin, members)
	f := &fragment{head: path.origin}
	for _, n := range b.p.plan.graph.Nodes {
		if members[n] && n.Kind == dsl.Sink {
			f.sinks = append(f.sinks, n)
		} else if members[n] {
			f.nodes = append(f.nodes, n)
		}
	}
	c, err := b.chain(f, &gate{ctx: b.ctx})
	if err != nil {
		return nil, fmt.Errorf("sink %s: %w", sink.Name, err)
	}
	last := c.ports[edgePort(sink.Inputs[0][0])]
	side := &sideChain{c, c.ports[edgePort(path.edges[0])], last, last.outs[0].(*sinkInput)}
	b.sideChains = append(b.sideChains, side)
	return side, nil
}

// flushSideChains sends on the rows that have failed in side chains.
func (b *builder) flushSideChains() error {
	for _, side := range b.sideChains {
		if err := side.fails.flush(); err != nil {
			return err
		}
	}
	return nil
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

// write sends changes straight to the sink, past its ledger.
func (c *sideChain) write(b *columnar.Batch) error {
	defer c.sink.timer.Enter().Resume()
	if err := c.sink.send(b); err != nil {
		return err
	}
	return c.fails.flush()
}

// newChained creates an operator for a chain. One that regroups is in a chain only on a side chain,
// where each key passes once, so nothing is left for it to do.
func newChained(n *dsl.Node) (operators.Operator, error) {
	if n.Op.Regroups {
		return passOn{}, nil
	}
	return n.Op.New()
}

// passOn emits its input.
type passOn struct{}

func (passOn) Open(*operators.Context) error                                { return nil }
func (passOn) Process(_ int, b *columnar.Batch, out operators.Output) error { return out.Emit(b) }
func (passOn) Timer(int32, []byte, int64, operators.Output) error           { return nil }
func (passOn) Watermark(int64, operators.Output) error                      { return nil }
func (passOn) Close() error                                                 { return nil }
