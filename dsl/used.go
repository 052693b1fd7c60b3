package dsl

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators/columnar"
)

// markFollowers lets the sources with `from` follow migrations, and tells them which columns results depend on.
func (r *reader) markFollowers() {
	var used map[*Node]map[string]bool
	for _, d := range r.drafts {
		if d.tableOf == nil || d.Source == nil {
			continue
		}
		follower, ok := d.Source.Origin.(dbcopy.Follower)
		if !ok {
			continue
		}
		if used == nil {
			used = usedColumns(r.graph)
		}
		follower.Follow(slices.Collect(maps.Keys(withEventTime(d.Node, used[d.Node]))))
	}
}

// usedColumns returns the columns of each node that results depend on. It walks upstream like prune, but leaves out
// what operators only store.
func usedColumns(g *Graph) map[*Node]map[string]bool {
	used, late := map[*Node]map[string]bool{}, map[*Node]map[string]bool{}
	for _, n := range slices.Backward(g.Nodes) {
		if used[n] == nil && n.Kind == Operator { // it is there to be read by key
			used[n] = setOf(n.Schema.Names())
		}
		for i, edges := range n.Inputs {
			for _, e := range edges {
				if e.From == nil || e.Port == errorsPort {
					continue
				}
				into := used
				if e.From.IsLate(e.Port) {
					into = late
				}
				more := uses(n, i, e.Schema(), used[n], late[n])
				maps.Copy(more, into[e.From])
				into[e.From] = more
			}
		}
	}
	return used
}

// uses is reads, without the columns that the node only stores.
func uses(n *Node, input int, in *columnar.Schema, wanted, late map[string]bool) map[string]bool {
	if isKeyed(n) && n.Op.Columns == nil {
		n = new(*n)
		n.Op = new(*n.Op)
		n.Op.Columns = make([][]string, len(n.Inputs))
		switch op, _ := n.Op.New(); op := op.(type) { // one that fails counts as using all
		case operator.ColumnUser:
			n.Op.Columns[input] = slices.Concat(n.Op.Key[input], op.Used(input))
		case operator.Narrower:
			n.Op.Columns[input] = op.Reads(input)
		}
	}
	return reads(n, input, in, wanted, late)
}
