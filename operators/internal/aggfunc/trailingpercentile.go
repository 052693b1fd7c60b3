package aggfunc

import (
	"math/bits"
	"math/rand/v2"

	"github.com/millrace/millrace/operators/columnar"
)

// trailingPercentile keeps the values of each key's window in a search tree that knows the size of
// every subtree, so that a row and a rank cost log n. The tree is a treap, and a key's state its root.
type trailingPercentile struct {
	TrackerMemory
	of    *percentile
	nodes []rankNode // by row; 0 is the empty tree
}

// rankNode is a row's value. Nodes are ordered by sort key, then by row.
type rankNode struct {
	sortKey  uint64
	children [2]int32
	size     uint32 // of the subtree; 0 if the row has no value
	priority uint32 // no child has a higher one
}

const rankNodeBytes = 24

// Track implements Tracked.
func (c *percentile) Track(m TrackerMemory) Tracker {
	return &trailingPercentile{TrackerMemory: m, of: c}
}

func (c *trailingPercentile) Take(row int32, r *TrackedRow) error {
	sortKey, found, err := c.of.list.takeOnly(r.Table, r.Partial)
	if err == nil {
		err = growTo(&c.nodes, row, rankNodeBytes, c.View)
	}
	if err != nil {
		return err
	}
	r.Table.Words()[r.Partial+c.of.tally.word] = 0
	c.nodes[row] = rankNode{}
	if found {
		c.nodes[row] = rankNode{sortKey: sortKey, size: 1, priority: rand.Uint32()}
	}
	return nil
}

// side returns 1 if row is ordered after other, else 0.
func (c *trailingPercentile) side(row, other int32) uint64 {
	_, borrow := bits.Sub64(uint64(other), uint64(row), 0)
	_, borrow = bits.Sub64(c.nodes[other].sortKey, c.nodes[row].sortKey, borrow)
	return borrow & 1
}

func (c *trailingPercentile) Enter(state *uint64, row int32) {
	n, root := &c.nodes[row], int32(*state)
	if n.size == 0 {
		return
	}
	link := &root
	for *link != 0 && c.nodes[*link].priority > n.priority {
		parent := &c.nodes[*link]
		parent.size++
		link = &parent.children[c.side(row, *link)]
	}
	n.size += c.nodes[*link].size
	n.children = c.split(*link, row)
	*link = row
	*state = uint64(root)
}

// split divides a tree into the nodes before and after a row.
func (c *trailingPercentile) split(tree, row int32) (halves [2]int32) {
	if tree == 0 {
		return halves
	}
	n, side := &c.nodes[tree], c.side(row, tree)
	halves = c.split(n.children[side], row)
	n.children[side], halves[side^1] = halves[side^1], tree
	n.size -= c.nodes[halves[side]].size
	return halves
}

func (c *trailingPercentile) Leave(state *uint64, row int32) error {
	n, root := &c.nodes[row], int32(*state)
	if n.size == 0 {
		return nil
	}
	link := &root
	for *link != row {
		parent := &c.nodes[*link]
		parent.size--
		link = &parent.children[c.side(row, *link)]
	}
	*link = c.join(n.children[0], n.children[1])
	*state = uint64(root)
	return nil
}

// join reverses split.
func (c *trailingPercentile) join(before, after int32) int32 {
	if before == 0 || after == 0 {
		return before + after
	}
	a, b := &c.nodes[before], &c.nodes[after]
	if a.priority > b.priority {
		a.size += b.size
		a.children[1] = c.join(a.children[1], after)
		return before
	}
	b.size += a.size
	b.children[0] = c.join(before, b.children[0])
	return after
}

func (c *trailingPercentile) Emit(acc Accumulator, state uint64, out *columnar.Buffer) {
	of, ok := acc.(*percentile)
	if !ok {
		of = &acc.(*listedPercentile).percentile
	}
	of.emit(uint64(c.nodes[state].size), func(i uint64) uint64 { return c.at(int32(state), uint32(i)) }, out)
}

// at returns the i-th smallest sort key of a tree.
func (c *trailingPercentile) at(tree int32, i uint32) uint64 {
	for {
		n := &c.nodes[tree]
		switch before := c.nodes[n.children[0]].size; {
		case i == before:
			return n.sortKey
		case i < before:
			tree = n.children[0]
		default:
			tree, i = n.children[1], i-before-1
		}
	}
}
