package builtin

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/millrace/millrace/statestore"
)

// netChanges consolidates an epoch's changes to a table.
//
// A key's changes can come from several tasks in any order: an insert can precede the
// retraction of the row it replaces, and the two can be equal. Only each row's sum counts:
// +1 is an insert, -1 a retraction. At the end of an epoch a key has at most one of each.
type netChanges struct {
	keys    statestore.Keys
	prefix  []int // by key: a prefix length that the caller supplied
	rows    byteStrings
	retract []bool
	order   []int32
}

// add records a copy of a change.
func (n *netChanges) add(partition int32, hash uint64, key []byte, prefix int, row []byte, retract bool) {
	if len(n.keys.Off) == 0 {
		n.keys.Off = append(n.keys.Off, 0)
	}
	n.keys.Data = append(n.keys.Data, key...)
	n.keys.Off = append(n.keys.Off, int32(len(n.keys.Data)))
	n.keys.Hash = append(n.keys.Hash, hash)
	n.keys.Partition = append(n.keys.Partition, partition)
	n.prefix = append(n.prefix, prefix)
	n.rows.add(row)
	n.retract = append(n.retract, retract)
}

// row returns the encoded row of a change.
func (n *netChanges) row(i int32) []byte { return n.rows.get(int(i)) }

// key returns the key of a change.
func (n *netChanges) key(i int32) []byte { return n.keys.Data[n.keys.Off[i]:n.keys.Off[i+1]] }

// each calls do for each changed key in key order, with the indexes of its net retraction
// and insert, or -1. It then resets n.
func (n *netChanges) each(do func(old, now int32) error) error {
	n.order = n.order[:0]
	for i := range n.retract {
		n.order = append(n.order, int32(i))
	}
	slices.SortFunc(n.order, func(a, b int32) int {
		return cmp.Or(bytes.Compare(n.key(a), n.key(b)), bytes.Compare(n.row(a), n.row(b)), cmp.Compare(a, b))
	})
	for rest := n.order; len(rest) > 0; {
		key, old, now := n.key(rest[0]), int32(-1), int32(-1)
		for len(rest) > 0 && bytes.Equal(n.key(rest[0]), key) {
			first, sum := rest[0], 0
			for len(rest) > 0 && bytes.Equal(n.key(rest[0]), key) && bytes.Equal(n.row(rest[0]), n.row(first)) {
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
	n.keys.Off, n.keys.Data, n.keys.Hash, n.keys.Partition = n.keys.Off[:0], n.keys.Data[:0], n.keys.Hash[:0], n.keys.Partition[:0]
	n.rows.ends, n.rows.data, n.retract, n.prefix = n.rows.ends[:0], n.rows.data[:0], n.retract[:0], n.prefix[:0]
	return nil
}
