package join

import (
	"bytes"
	"math/bits"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// matchIndex finds the rows of a join's many side by their `on` values, with which their keys begin.
//
// Table.Under does that too, but keeps the table sorted, which costs a binary search through cold memory for each
// insert and delete. A matchIndex is a hash table of doubly linked chains, in memory only. It is built when a lookup
// needs it and dropped when the table outgrows it, so it costs nothing while the other side does not change. It serves
// only a table that is all in memory.
type matchIndex struct {
	view      *statestore.View
	family    *statestore.Tables
	evictions uint64            // family's count of evictions at the last check
	heads     []statestore.Slot // by hash; nil if the index is not built
	links     []matchLink       // by row number; as long as heads
	key       []byte
}

// matchLink holds a row's neighbours in its chain; 0 is none.
type matchLink struct{ previous, next statestore.Slot }

// matchIndexBytes is the size of one element of heads plus one element of links.
const matchIndexBytes = 12

// check drops the index if an eviction has invalidated its slots. Call it first in each epoch.
func (x *matchIndex) check() {
	if n := x.family.Evictions(); n != x.evictions {
		x.evictions = n
		x.drop()
	}
}

func (x *matchIndex) drop() {
	_ = x.view.Charge(int64(-matchIndexBytes * len(x.heads))) // a negative charge cannot fail
	x.heads, x.links = nil, nil
}

// find appends to dst the slots of the rows that have the given `on` values. It builds the index if necessary.
func (x *matchIndex) find(dst []statestore.Slot, t *statestore.Table, on []byte) ([]statestore.Slot, error) {
	if x.heads == nil {
		if err := x.build(t); err != nil {
			return nil, err
		}
	}
	for s := *x.head(on); s != 0; s = x.links[t.Number(s)].next {
		if bytes.Equal(x.on(t, s), on) {
			dst = append(dst, s)
		}
	}
	return dst, nil
}

func (x *matchIndex) build(t *statestore.Table) error {
	slots, size := t.Slots(nil), 64
	for _, s := range slots {
		size = max(size, 1<<bits.Len(uint(t.Number(s)+t.Number(s)/4)))
	}
	x.heads, x.links = make([]statestore.Slot, size), make([]matchLink, size)
	for _, s := range slots {
		x.add(t, s, x.on(t, s))
	}
	return x.view.Charge(int64(matchIndexBytes * size))
}

// update adds the row in slot s to the index if it is new, and removes it if it is deleted. Call it before the change
// is stored.
func (x *matchIndex) update(t *statestore.Table, s statestore.Slot, on []byte, row rowUpdate) {
	switch {
	case row.was == nil && row.is != nil:
		x.add(t, s, on)
	case row.was != nil && row.is == nil:
		x.remove(t, s, on)
	}
}

// add links a new row into its chain. If the row's number does not fit, it drops the index instead.
func (x *matchIndex) add(t *statestore.Table, s statestore.Slot, on []byte) {
	if t.Number(s) >= len(x.links) {
		if x.heads != nil {
			x.drop()
		}
		return
	}
	head := x.head(on)
	x.links[t.Number(s)] = matchLink{next: *head}
	if *head != 0 {
		x.links[t.Number(*head)].previous = s
	}
	*head = s
}

// remove unlinks a row from its chain.
func (x *matchIndex) remove(t *statestore.Table, s statestore.Slot, on []byte) {
	if x.heads == nil {
		return
	}
	l := x.links[t.Number(s)]
	if l.previous != 0 {
		x.links[t.Number(l.previous)].next = l.next
	} else {
		*x.head(on) = l.next
	}
	if l.next != 0 {
		x.links[t.Number(l.next)].previous = l.previous
	}
}

func (x *matchIndex) head(on []byte) *statestore.Slot {
	return &x.heads[columnar.HashKey(on)&uint64(len(x.heads)-1)]
}

// on returns the `on` values of a row. They are valid until the next call.
func (x *matchIndex) on(t *statestore.Table, s statestore.Slot) []byte {
	x.key = t.Key(x.key[:0], s)
	return x.key[:t.Words()[s]]
}
