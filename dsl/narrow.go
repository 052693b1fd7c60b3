package dsl

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
)

// WithNarrowJoins returns the same pipeline, in which the named joins of tables store only the columns that are
// read, and all others whole rows. The whole result of a sql operator counts as read, unless that operator is named too.
// The engine calls it for the parts of queries, since the choice depends on the state in the log.
func (g *Graph) WithNarrowJoins(names []string) *Graph {
	needs := narrowNeeds(g, names)
	differs := func(n *Node) bool {
		if !isKeyed(n) {
			return false
		}
		return !n.Op.StateLayout.Equal(n.Op.StateLayout.Narrow(needs[n]))
	}
	if !slices.ContainsFunc(g.Nodes, differs) {
		return g
	}
	c, _ := g.withCopiedNodes()
	for _, n := range c.Nodes {
		if isKeyed(n) {
			n.Op = new(*n.Op)
			n.Op.StateLayout = n.Op.StateLayout.Whole()
		}
	}
	prune(c)
	c.variant.narrow = &names
	narrowJoins(c, names)
	return c
}

// narrowJoins applies the rule of WithNarrowJoins to a new graph.
func narrowJoins(g *Graph, names []string) {
	for n, needs := range narrowNeeds(g, names) {
		n.Needs = needs
		n.Op.StateLayout = n.Op.StateLayout.Narrow(needs)
	}
}

// narrowNeeds returns the Needs of the named joins that can go without a column. It walks upstream like prune, but
// every other operator keeps its columns: an edit gets them back from there.
func narrowNeeds(g *Graph, names []string) map[*Node][][]string {
	all, wanted := map[*Node][][]string{}, map[*Node]map[string]bool{}
	for _, n := range slices.Backward(g.Nodes) {
		// A table without a reader is there to be read by key, and an error row shows all columns.
		whole := wanted[n] == nil || n.Kind == Operator && n.Op.MayFail && n.OnError.Action == Route
		if !whole && n.PartOf == n.Name && !slices.Contains(names, n.Name) { // it can be read by key
			wanted[n] = setOf(n.Schema.Names())
		}
		join := narrowerOf(n)
		for i, edges := range n.Inputs {
			in := edges[0].Schema()
			var needs []string
			switch {
			case join == nil && isKeyed(n):
				needs = n.Needs[i]
			case whole:
			case join == nil:
				needs = inOrder(in, reads(n, i, in, wanted[n], nil))
			case slices.Contains(names, n.Name) && n.ByWindow == nil && canRefill(edges):
				needs = inOrder(in, joinReads(n, join, i, wanted[n]))
			}
			if needs == nil {
				needs = in.Names()
			} else if join != nil {
				if all[n] == nil {
					all[n] = make([][]string, len(n.Inputs))
				}
				all[n][i] = needs
			}
			addWanted(wanted, edges, needs)
		}
	}
	return all
}

func addWanted(wanted map[*Node]map[string]bool, edges []Edge, columns []string) {
	for _, e := range edges {
		if e.From != nil && e.Port != errorsPort && !e.From.IsLate(e.Port) {
			more := setOf(columns)
			maps.Copy(more, wanted[e.From])
			wanted[e.From] = more
		}
	}
}

// joinReads returns the columns of an input that a join needs, given those needed from its output.
func joinReads(n *Node, join operator.Narrower, input int, wanted map[string]bool) map[string]bool {
	need := setOf(join.Reads(input))
	for out, name := range n.Op.Through[input] {
		need[name] = need[name] || wanted[out]
	}
	return need
}

func setOf(names []string) map[string]bool {
	set := map[string]bool{}
	for _, name := range names {
		set[name] = true
	}
	return set
}

// narrowerOf returns a node's operator if that can store fewer columns, or nil. It must be able to list the inputs that it
// stores whole, since a refill copies those.
func narrowerOf(n *Node) operator.Narrower {
	if !isKeyed(n) || n.Table == nil || len(n.Inputs) < 2 {
		return nil
	}
	op, err := n.Op.New()
	join, ok := op.(operator.Narrower)
	if err != nil || !ok {
		return nil
	}
	layout := statelayout.Stored{Version: n.Op.StateVersion, Layout: n.Op.StateLayout.Whole()}
	for i := range n.Inputs {
		if join.StoredRows(layout, i) == nil {
			return nil
		}
	}
	return join
}

// canRefill reports whether some edges carry tables whose rows can all be computed again from state.
func canRefill(edges []Edge) bool {
	return !slices.ContainsFunc(edges, func(e Edge) bool {
		switch n := e.From; {
		case n == nil || n.Kind != Operator || n.Table == nil || e.Port == errorsPort || n.IsLate(e.Port):
			return true
		case !isKeyed(n) || n.Op.Regroups:
			return n.Op.Calls > 0 || !canRefill(slices.Concat(n.Inputs...))
		}
		op, err := e.From.Op.New()
		_, scans := op.(operators.TableScanner)
		return err != nil || !scans || e.Port != "" || e.From.ByWindow != nil
	})
}
