package meta

import "iter"

// tree is a persistent ordered map: set and remove return a new tree that shares
// all but the changed path with the old one, which stays as it was. So an image of
// ten thousand partitions costs a few nodes per change, and is walked in key order,
// the same on every node. It is an AVL tree: heights of siblings differ by one at
// most. The zero value is empty; any number of goroutines may read.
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

func (t tree[K, V]) len() int { return t.count }

func (t tree[K, V]) get(key K) (V, bool) {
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

// set returns t with key at value.
func (t tree[K, V]) set(key K, value V) tree[K, V] {
	if _, old := t.get(key); !old {
		t.count++
	}
	t.root = t.insert(t.root, key, value)
	return t
}

// remove returns t without key.
func (t tree[K, V]) remove(key K) tree[K, V] {
	if _, exists := t.get(key); !exists {
		return t
	}
	t.count--
	t.root = t.delete(t.root, key)
	return t
}

// all walks the tree in key order.
func (t tree[K, V]) all() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { t.root.walk(yield) }
}

func (n *node[K, V]) walk(yield func(K, V) bool) bool {
	return n == nil || n.left.walk(yield) && yield(n.key, n.value) && n.right.walk(yield)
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
			case x.whole && (!y.whole || x.node.h() >= y.node.h()):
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

func (t tree[K, V]) insert(n *node[K, V], key K, value V) *node[K, V] {
	if n == nil {
		return &node[K, V]{key: key, value: value, height: 1}
	}
	c := t.compare(key, n.key)
	switch {
	case c < 0:
		return n.with(t.insert(n.left, key, value), n.right)
	case c > 0:
		return n.with(n.left, t.insert(n.right, key, value))
	}
	return &node[K, V]{key: key, value: value, left: n.left, right: n.right, height: n.height}
}

func (t tree[K, V]) delete(n *node[K, V], key K) *node[K, V] {
	c := t.compare(key, n.key)
	switch {
	case c < 0:
		return n.with(t.delete(n.left, key), n.right)
	case c > 0:
		return n.with(n.left, t.delete(n.right, key))
	case n.left == nil:
		return n.right
	case n.right == nil:
		return n.left
	}
	next := n.right
	for next.left != nil {
		next = next.left
	}
	return next.with(n.left, t.delete(n.right, next.key))
}

// with returns a rebalanced copy of n with new children.
func (n *node[K, V]) with(left, right *node[K, V]) *node[K, V] {
	switch d := left.h() - right.h(); {
	case d > 1:
		if left.left.h() < left.right.h() {
			left = left.right.join(left.join(left.left, left.right.left), left.right.right)
		}
		return left.join(left.left, n.join(left.right, right))
	case d < -1:
		if right.right.h() < right.left.h() {
			right = right.left.join(right.left.left, right.join(right.left.right, right.right))
		}
		return right.join(n.join(left, right.left), right.right)
	}
	return n.join(left, right)
}

// join returns a copy of n with new children whose heights are already balanced.
func (n *node[K, V]) join(left, right *node[K, V]) *node[K, V] {
	return &node[K, V]{key: n.key, value: n.value, left: left, right: right,
		height: 1 + max(left.h(), right.h())}
}

func (n *node[K, V]) h() int {
	if n == nil {
		return 0
	}
	return n.height
}
