package meta

import "iter"

// tree is a persistent ordered map: treeSet and treeRemove return a new tree that shares
// all but the changed path with the old one, which stays as it was. So an image of
// ten thousand partitions costs a few nodes per change, and is walked in key order,
// the same on every node. It is an AVL tree: heights of siblings differ by one at
// most. The zero value is empty; any number of goroutines may read.
//
// A tree and its nodes have no methods, which every package that sees an Image would compile again (ADR 30).
type tree[K, V any] struct {
	root    *node[K, V]
	count   int
	compare func(a, b K) int
}

type node[K, V any] struct {
	key         K
	value       V
	left, right *node[K, V]
	height      int
}

func newTree[K, V any](compare func(a, b K) int) tree[K, V] {
	return tree[K, V]{compare: compare}
}

func treeGet[K, V any](t tree[K, V], key K) (V, bool) {
	for n := t.root; n != nil; {
		c := t.compare(key, n.key)
		switch {
		case c == 0:
			return n.value, true
		case c < 0:
			n = n.left
		default:
			n = n.right
		}
	}
	var none V
	return none, false
}

// treeSet returns t with key at value.
func treeSet[K, V any](t tree[K, V], key K, value V) tree[K, V] {
	if _, old := treeGet(t, key); !old {
		t.count++
	}
	t.root = insertNode(t, t.root, key, value)
	return t
}

// treeRemove returns t without key.
func treeRemove[K, V any](t tree[K, V], key K) tree[K, V] {
	if _, exists := treeGet(t, key); !exists {
		return t
	}
	t.count--
	t.root = deleteNode(t, t.root, key)
	return t
}

// treeAll walks the tree in key order.
func treeAll[K, V any](t tree[K, V]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { walk(t.root, yield) }
}

func walk[K, V any](n *node[K, V], yield func(K, V) bool) bool {
	return n == nil || walk(n.left, yield) && yield(n.key, n.value) && walk(n.right, yield)
}

// difference yields each key that differs between from and to, with its old and new value. It
// skips shared subtrees, so its cost depends on the changes, not on the size of the trees.
func difference[K any, V comparable](from, to tree[K, V]) iter.Seq2[K, change[V]] {
	return func(yield func(K, change[V]) bool) {
		a, b := newCursor(from.root), newCursor(to.root)
		for len(a) > 0 || len(b) > 0 {
			x, y := a.top(), b.top()
			switch {
			case x.whole && y.whole && x.node == y.node:
				a.pop()
				b.pop()
				continue
			case x.whole && (!y.whole || heightOf(x.node) >= heightOf(y.node)):
				a.open()
				continue
			case y.whole:
				b.open()
				continue
			}
			order := 0 // compares the next two keys
			switch {
			case x.node == nil:
				order = 1
			case y.node == nil:
				order = -1
			default:
				order = to.compare(x.node.key, y.node.key)
			}
			var key K
			var c change[V]
			if order <= 0 {
				key = x.node.key
				c.old = x.node.value
				c.had = true
				a.pop()
			}
			if order >= 0 {
				key = y.node.key
				c.new = y.node.value
				c.has = true
				b.pop()
			}
			if (c.had != c.has || c.old != c.new) && !yield(key, c) {
				return
			}
		}
	}
}

// change holds a key's old value (if had) and its new value (if has).
type change[V any] struct {
	old, new V
	had, has bool
}

// cursor walks a tree in key order and can skip subtrees. It is a stack of unvisited parts.
type cursor[K, V any] []pending[K, V]

// pending is a whole subtree, or its root alone.
type pending[K, V any] struct {
	node  *node[K, V]
	whole bool
}

func newCursor[K, V any](root *node[K, V]) cursor[K, V] {
	var c cursor[K, V]
	c.push(root)
	return c
}

func (c *cursor[K, V]) push(n *node[K, V]) {
	if n != nil {
		*c = append(*c, pending[K, V]{n, true})
	}
}

// top returns the next item, or zero at the end.
func (c cursor[K, V]) top() (next pending[K, V]) {
	if len(c) > 0 {
		next = c[len(c)-1]
	}
	return next
}

func (c *cursor[K, V]) pop() { *c = (*c)[:len(*c)-1] }

// open replaces the top subtree with its children and root.
func (c *cursor[K, V]) open() {
	n := c.top().node
	c.pop()
	c.push(n.right)
	*c = append(*c, pending[K, V]{n, false})
	c.push(n.left)
}

func insertNode[K, V any](t tree[K, V], n *node[K, V], key K, value V) *node[K, V] {
	if n == nil {
		return &node[K, V]{key: key, value: value, height: 1}
	}
	c := t.compare(key, n.key)
	switch {
	case c < 0:
		return rebalanced(n, insertNode(t, n.left, key, value), n.right)
	case c > 0:
		return rebalanced(n, n.left, insertNode(t, n.right, key, value))
	}
	return &node[K, V]{key: key, value: value, left: n.left, right: n.right, height: n.height}
}

func deleteNode[K, V any](t tree[K, V], n *node[K, V], key K) *node[K, V] {
	c := t.compare(key, n.key)
	switch {
	case c < 0:
		return rebalanced(n, deleteNode(t, n.left, key), n.right)
	case c > 0:
		return rebalanced(n, n.left, deleteNode(t, n.right, key))
	case n.left == nil:
		return n.right
	case n.right == nil:
		return n.left
	}
	next := n.right
	for next.left != nil {
		next = next.left
	}
	return rebalanced(next, n.left, deleteNode(t, n.right, next.key))
}

// rebalanced returns a rebalanced copy of n with new children.
func rebalanced[K, V any](n *node[K, V], left, right *node[K, V]) *node[K, V] {
	switch d := heightOf(left) - heightOf(right); {
	case d > 1:
		if heightOf(left.left) < heightOf(left.right) {
			left = joined(left.right, joined(left, left.left, left.right.left), left.right.right)
		}
		return joined(left, left.left, joined(n, left.right, right))
	case d < -1:
		if heightOf(right.right) < heightOf(right.left) {
			right = joined(right.left, right.left.left, joined(right, right.left.right, right.right))
		}
		return joined(right, joined(n, left, right.left), right.right)
	}
	return joined(n, left, right)
}

// joined returns a copy of n with new children whose heights are already balanced.
func joined[K, V any](n *node[K, V], left, right *node[K, V]) *node[K, V] {
	return &node[K, V]{key: n.key, value: n.value, left: left, right: right,
		height: 1 + max(heightOf(left), heightOf(right))}
}

func heightOf[K, V any](n *node[K, V]) int {
	if n == nil {
		return 0
	}
	return n.height
}
