package table

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/millrace/millrace/statestore"
)

// NetChanges consolidates an epoch's changes to a table.
//
// A key's changes can come from several tasks in any order: an insert can precede the
// retraction of the row it replaces, and the two can be equal. Only each row's sum counts:
// +1 is an insert, -1 a retraction. At the end of an epoch a key has at most one of each.
type NetChanges struct {
	Keys    statestore.Keys
	Prefix  []int // by key: a prefix length that the caller supplied
	rows    byteStrings
	retract []bool
	order   []int32
}

// Add records a copy of a change.
func (n *NetChanges) Add(partition int32, hash uint64, key []byte, prefix int, row []byte, retract bool) {
	if len(n.Keys.Off) == 0 {
		n.Keys.Off = append(n.Keys.Off, 0)
	}
	n.Keys.Data = append(n.Keys.Data, key...)
	n.Keys.Off = append(n.Keys.Off, int32(len(n.Keys.Data)))
	n.Keys.Hash = append(n.Keys.Hash, hash)
	n.Keys.Partition = append(n.Keys.Partition, partition)
	n.Prefix = append(n.Prefix, prefix)
	n.rows.add(row)
	n.retract = append(n.retract, retract)
}

// Row returns the encoded row of a change.
func (n *NetChanges) Row(i int32) []byte { return n.rows.get(int(i)) }

// Key returns the key of a change.
func (n *NetChanges) Key(i int32) []byte { return n.Keys.Data[n.Keys.Off[i]:n.Keys.Off[i+1]] }

// Each calls do for each changed key in key order, with the indexes of its net retraction
// and insert, or -1. It then resets n.
func (n *NetChanges) Each(do func(old, now int32) error) error {
	n.order = n.order[:0]
	for i := range n.retract {
		n.order = append(n.order, int32(i))
	}
	slices.SortFunc(n.order, func(a, b int32) int {
		return cmp.Or(bytes.Compare(n.Key(a), n.Key(b)), bytes.Compare(n.Row(a), n.Row(b)), cmp.Compare(a, b))
	})
	for rest := n.order; len(rest) > 0; {
		key, old, now := n.Key(rest[0]), int32(-1), int32(-1)
		for len(rest) > 0 && bytes.Equal(n.Key(rest[0]), key) {
			first, sum := rest[0], 0
			for len(rest) > 0 && bytes.Equal(n.Key(rest[0]), key) && bytes.Equal(n.Row(rest[0]), n.Row(first)) {
				if sum++; n.retract[rest[0]] {
					sum -= 2
				}
				rest = rest[1:]
			}
			if sum > 0 {
				now = first
			} else if sum < 0 {
				old = first
			}
		}
		if old < 0 && now < 0 {
			continue
		}
		if err := do(old, now); err != nil {
			return err
		}
	}
	n.Keys.Off, n.Keys.Data, n.Keys.Hash, n.Keys.Partition = n.Keys.Off[:0], n.Keys.Data[:0], n.Keys.Hash[:0], n.Keys.Partition[:0]
	n.rows.ends, n.rows.data, n.retract, n.Prefix = n.rows.ends[:0], n.rows.data[:0], n.retract[:0], n.Prefix[:0]
	return nil
}
