package dsl

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/connector"
)

// Hop is a way that rows take from shard to shard if several workers share the pipeline: from the
// fragment of a source or keyed operator to a keyed operator, or to a sink that only shard 0 has.
type Hop struct{ From, To *Node }

// Hops returns all hops, each after those that lead to it, in an order that depends only on the graph.
func (g *Graph) Hops() (hops []Hop) {
	for _, head := range slices.Concat(where(g.Nodes, isSource), where(g.Nodes, isKeyed)) {
		fed := g.Fragment(head)
		ends := where(fed, isKeyed)
		if !head.InShardZero() {
			ends = append(ends, where(fed, (*Node).InShardZero)...)
		}
		for _, n := range ends {
			hops = append(hops, Hop{head, n})
		}
	}
	return hops
}

// InShardZero reports whether a node has one owner: a source or a sink that is not a topic. A path means
// something else on each machine, and a remote system must be given one sequence of deliveries.
func (n *Node) InShardZero() bool {
	switch n.Kind {
	case Source:
		return connector.LogTopic(n.Source) == ""
	case Sink:
		return n.Sink.Log == nil
	}
	return false
}

// Fragment returns the nodes that the rows of a source or keyed operator reach, up to and including
// the next keyed operators, in the graph's order.
func (g *Graph) Fragment(head *Node) []*Node {
	w := fragmentWalk{readers: map[Edge][]*Node{}, reached: map[*Node]bool{}}
	for _, n := range g.Nodes {
		for _, e := range slices.Concat(n.Inputs...) {
			if e.From == nil {
				e = Edge{}
			}
			w.readers[e] = append(w.readers[e], n)
		}
	}
	w.leave(head)
	return where(g.Nodes, func(n *Node) bool { return w.reached[n] })
}

type fragmentWalk struct {
	readers map[Edge][]*Node
	reached map[*Node]bool
}

// leave follows the ports that a node fills itself.
func (w *fragmentWalk) leave(n *Node) {
	w.follow(Edge{From: n})
	for port := range n.Ports {
		if !isKeyed(n) || !n.IsLate(port) {
			w.follow(Edge{n, port})
		}
	}
	w.followErrors(n)
}

func (w *fragmentWalk) followErrors(n *Node) {
	failed := Edge{n, errorsPort}
	if w.readers[failed] == nil {
		failed = Edge{}
	}
	w.follow(failed)
}

func (w *fragmentWalk) follow(e Edge) {
	for _, n := range w.readers[e] {
		if w.reached[n] {
			continue
		}
		w.reached[n] = true
		if !isKeyed(n) {
			w.leave(n)
			continue
		}
		w.followLate(n)
	}
}

// followLate follows the ports that get a keyed operator's late rows. The sender decides lateness, and so fills them.
func (w *fragmentWalk) followLate(n *Node) {
	for i, ports := range n.LatePorts {
		read := false
		for _, late := range ports {
			read = read || w.readers[Edge{n, late}] != nil
			w.follow(Edge{n, late})
		}
		if !read && n.Op.Timing != nil && n.OnLate == RouteLate && (ports != nil || n.Inputs[i][0].From.Table == nil) {
			w.followErrors(n)
		}
	}
}

func isSource(n *Node) bool { return n.Kind == Source }
func isKeyed(n *Node) bool  { return n.Kind == Operator && n.Op.Key != nil }

func where(nodes []*Node, keep func(*Node) bool) []*Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *Node) bool { return !keep(n) })
}
