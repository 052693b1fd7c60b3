package dsl

import "slices"

// withCopiedNodes returns a graph whose columns can be pruned anew. Unlike parsing the file again, it keeps what a
// program has changed in g.
func (g *Graph) withCopiedNodes() (*Graph, nodeCopies) {
	copies := nodeCopies{}
	for _, n := range g.Nodes {
		copies[n] = new(*n)
	}
	for _, n := range copies {
		copies.relink(n)
	}
	c := *g
	c.Nodes = copies.of(g.Nodes)
	c.Tests = slices.Clone(g.Tests)
	for i, test := range c.Tests {
		if test.TestBody != nil {
			c.Tests[i].TestBody = &TestBody{Script: copies.script(test.Script), Faults: test.Faults}
		}
	}
	return &c, copies
}

// nodeCopies maps the nodes of a graph to those of its copy.
type nodeCopies map[*Node]*Node

func (c nodeCopies) of(nodes []*Node) (copies []*Node) {
	for _, n := range nodes {
		copies = append(copies, c[n])
	}
	return copies
}

// relink makes a copy refer to the other copies, and share nothing that prune writes.
func (c nodeCopies) relink(n *Node) {
	n.Inputs = slices.Clone(n.Inputs)
	for i, edges := range n.Inputs {
		n.Inputs[i] = nil
		for _, e := range edges {
			n.Inputs[i] = append(n.Inputs[i], Edge{c[e.From], e.Port})
		}
	}
	n.Dating.Windows, n.Dating.Holder = c.of(n.Dating.Windows), c[n.Dating.Holder]
	if n.ByWindow != nil {
		n.ByWindow = new(*n.ByWindow)
		n.ByWindow.Windows = c.of(n.ByWindow.Windows)
	}
	if n.Record != nil {
		n.Record = new(*n.Record)
		n.Record.Want = nil
	}
}

func (c nodeCopies) script(steps []Step) []Step {
	steps = slices.Clone(steps)
	for i := range steps {
		s := &steps[i]
		s.In, s.Expect = c.rows(s.In), c.rows(s.Expect)
		s.Advance = slices.Clone(s.Advance)
		for j, a := range s.Advance {
			s.Advance[j].Source = c[a.Source]
		}
	}
	return steps
}

func (c nodeCopies) rows(all []Rows) []Rows {
	all = slices.Clone(all)
	for i, rows := range all {
		all[i].Node = c[rows.Node]
	}
	return all
}
