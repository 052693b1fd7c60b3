package aggfunc

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/statestore"
)

// tablePercentile is percentile over a table. A group's summary is the same as over a stream of
// its current values. When a value leaves, the multiset supplies what the histogram has lost.
type tablePercentile struct {
	percentile
	Multiset
	listed uint32 // the word with the number of values that the list was made of
	value  [8]byte
	gone   map[statestore.Slot][]uint64 // per group, the keys whose last row left in this epoch
}

func (k *tablePercentile) Add(p *Input, arg arrow.Array) error {
	sortKey, err := orderedFloat(arg)
	if err != nil {
		return err
	}
	k.tally.add(p, arg)
	k.Reset()
	for j, row := range p.Rows {
		if arg.IsValid(int(row)) {
			binary.BigEndian.PutUint64(k.value[:], sortKey(row))
			k.Stage(p, j, k.value[:])
		}
	}
	return k.Multiset.Apply(p)
}

func (k *tablePercentile) Finalize(g *Groups) error {
	t := g.Table
	hasBuckets := func(group statestore.Slot) bool {
		return t.Words()[group+k.tally.word] > exactValues && t.Words()[group+k.listed] > exactValues && !isEarlier(k.list.words(t, group))
	}
	staysExact := func(group statestore.Slot) bool {
		return max(t.Words()[group+k.tally.word], t.Words()[group+k.listed]) <= exactValues
	}
	k.gone = map[statestore.Slot][]uint64{}
	err := k.Changes(g, func(group statestore.Slot, value []byte, was, is uint64) error {
		key := binary.BigEndian.Uint64(value)
		if staysExact(group) {
			return k.updateExact(t, group, key, int64(is-was))
		}
		if was == is || !hasBuckets(group) {
			return nil
		}
		if is == 0 {
			k.gone[group] = append(k.gone[group], key)
		}
		if is > was {
			return k.percentile.count(t, group, key, is-was)
		}
		return k.uncount(t, group, key, was-is)
	})
	if err != nil {
		return err
	}
	for _, group := range k.Touched {
		if !hasBuckets(group) && !staysExact(group) {
			err = k.relist(g, group)
		} else if gone := k.gone[group]; gone != nil {
			err = k.repair(g, group, gone)
		}
		if err != nil {
			return err
		}
		t.Words()[group+k.listed] = t.Words()[group+k.tally.word]
	}
	return nil
}

// updateExact adds a key so many times to a list of exact values, or removes it if more is negative.
func (k *tablePercentile) updateExact(t *statestore.Table, group statestore.Slot, key uint64, more int64) error {
	for ; more > 0; more-- {
		if err := k.list.add(t, group, key); err != nil {
			return err
		}
	}
	if more == 0 {
		return nil
	}
	b, err := t.MutBlob(group, k.list.blob)
	if err != nil {
		return err
	}
	for at := k.list.words(t, group).len() - 1; at >= 0 && more < 0; at-- {
		if packed(b).at(at) == key {
			k.list.remove(t, group, b, at, 1)
			more++
		}
	}
	return nil
}

// uncount takes values out of a key's bucket.
func (k *tablePercentile) uncount(t *statestore.Table, group statestore.Slot, key, by uint64) error {
	at, found := findBucket(k.list.words(t, group), key)
	if !found {
		return nil
	}
	b, err := t.MutBlob(group, k.list.blob)
	if err != nil {
		return err
	}
	if count := packed(b).at(at + 1); count > by {
		packed(b).set(at+1, count-by)
	} else {
		k.list.remove(t, group, b, at, 2)
	}
	return nil
}

// repair replaces keys that are gone where the histogram names them, and refines it if it can.
func (k *tablePercentile) repair(g *Groups, group statestore.Slot, gone []uint64) error {
	t := g.Table
	b, err := t.MutBlob(group, k.list.blob)
	if err != nil {
		return err
	}
	list := packed(b[:8*t.Words()[group+k.list.used]])
	shift := list.at(0) >> widestShift
	if shift > 0 && list.len() <= histogramHeader+2*maxBuckets {
		if fits, err := k.fitsShift(g, group, gone, shift-1); err != nil {
			return err
		} else if fits {
			return k.relist(g, group)
		}
	}
	for _, key := range gone {
		if at, found := findBucket(list, key); found && list.at(at) == key {
			least, _, err := k.firstFrom(g, group, key>>shift<<shift)
			if err != nil {
				return err
			}
			list.set(at, least)
		}
	}
	if !slices.Contains(gone, list.at(1)) {
		return nil
	}
	greatest, err := k.last(g, group)
	if greatest != nil {
		list.set(1, binary.BigEndian.Uint64(greatest))
	}
	return err
}

// scanValues is the size up to which reading a group from disk costs less than a seek per bucket.
const scanValues = 64 * maxBuckets

// fitsShift reports whether the values of a group fill at most maxBuckets at a shift, at which
// they filled more before some keys were gone.
func (k *tablePercentile) fitsShift(g *Groups, group statestore.Slot, gone []uint64, shift uint64) (bool, error) {
	if emptied, err := k.mayHaveEmptied(g, group, gone, shift); err != nil || !emptied {
		return false, err
	}
	buckets, from := 0, uint64(0)
	pass := func(key uint64) {
		buckets, from = buckets+1, (key>>shift+1)<<shift // not even NaN is in the last possible bucket
	}
	if g.Elements[k.location.Element].Partial() && g.Table.Words()[group+k.tally.word] <= scanValues {
		err := k.Each(g, group, 0, func(value []byte, _ uint64) bool {
			if key := binary.BigEndian.Uint64(value); key >= from {
				pass(key)
			}
			return buckets <= maxBuckets
		})
		return buckets <= maxBuckets, err
	}
	for buckets <= maxBuckets {
		key, found, err := k.firstFrom(g, group, from)
		if err != nil || !found {
			return true, err
		}
		pass(key)
	}
	return false, nil
}

// mayHaveEmptied reports whether a key that is gone may have been the last of its bucket at a shift.
func (k *tablePercentile) mayHaveEmptied(g *Groups, group statestore.Slot, gone []uint64, shift uint64) (bool, error) {
	if len(gone) > maxBuckets {
		return true, nil // counting the buckets costs less
	}
	for _, key := range gone {
		next, found, err := k.firstFrom(g, group, key>>shift<<shift)
		if err != nil || !found || next>>shift != key>>shift {
			return true, err
		}
	}
	return false, nil
}

// firstFrom returns the least key of a group that is not below from.
func (k *tablePercentile) firstFrom(g *Groups, group statestore.Slot, from uint64) (key uint64, found bool, err error) {
	binary.BigEndian.PutUint64(k.value[:], from)
	value, err := k.first(g, group, k.value[:])
	if value == nil {
		return 0, false, err
	}
	return binary.BigEndian.Uint64(value), true, nil
}

// relist rebuilds a group's list from its multiset.
func (k *tablePercentile) relist(g *Groups, group statestore.Slot) error {
	t := g.Table
	if t.Words()[group+k.tally.word] > exactValues {
		k.sum.reset()
		err := k.Each(g, group, 0, func(value []byte, rows uint64) bool {
			k.sum.push(bucket{binary.BigEndian.Uint64(value), rows})
			k.sum.coarsen()
			return true
		})
		if err != nil {
			return err
		}
		return k.store(t, group, &k.sum)
	}
	t.Words()[group+k.list.used] = 0
	var failed error
	err := k.Each(g, group, 0, func(value []byte, rows uint64) bool {
		failed = k.updateExact(t, group, binary.BigEndian.Uint64(value), int64(rows))
		return failed == nil
	})
	return cmp.Or(err, failed)
}
