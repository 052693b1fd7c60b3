package aggfunc

import (
	"bytes"
	"encoding/binary"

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
	under  []statestore.Slot
	gone   map[statestore.Slot][]uint64 // per group, the keys whose last row left in this epoch
	from   []byte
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
	k.gone = map[statestore.Slot][]uint64{}
	err := k.Changes(g, func(group statestore.Slot, value []byte, was, is uint64) error {
		if was == is || !hasBuckets(group) {
			return nil
		}
		key := binary.BigEndian.Uint64(value)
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
		if !hasBuckets(group) {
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
	t, elements := g.Table, g.Elements[k.location.Element]
	b, err := t.MutBlob(group, k.list.blob)
	if err != nil {
		return err
	}
	list, partition := packed(b[:8*t.Words()[group+k.list.used]]), t.Partition(group)
	shift := list.at(0) >> widestShift
	k.group = t.Key(k.group[:0], group)
	if shift > 0 && list.len() <= histogramHeader+2*maxBuckets && k.fitsShift(elements, partition, shift-1) {
		return k.relist(g, group)
	}
	for _, key := range gone {
		if at, found := findBucket(list, key); found && list.at(at) == key {
			least, _ := k.firstFrom(elements, partition, key>>shift<<shift)
			list.set(at, least)
		}
	}
	if last, found := elements.LastUnder(partition, k.group); found {
		list.set(1, k.keyOf(elements, last))
	}
	return nil
}

// fitsShift reports whether the values of k.group fill at most maxBuckets at a shift.
func (k *tablePercentile) fitsShift(elements *statestore.Table, partition int32, shift uint64) bool {
	from := uint64(0)
	for range maxBuckets + 1 {
		key, found := k.firstFrom(elements, partition, from)
		if !found {
			return true
		}
		from = (key>>shift + 1) << shift // not even NaN is in the last possible bucket
	}
	return false
}

// firstFrom returns the least key of k.group that is not below from.
func (k *tablePercentile) firstFrom(elements *statestore.Table, partition int32, from uint64) (uint64, bool) {
	k.from = binary.BigEndian.AppendUint64(append(k.from[:0], k.group...), from)
	slot, found := elements.FirstFrom(partition, k.from)
	if !found {
		return 0, false
	}
	key := k.keyOf(elements, slot)
	return key, bytes.HasPrefix(k.from, k.group)
}

// keyOf returns an element's sort key, and leaves the whole element in k.from.
func (k *tablePercentile) keyOf(elements *statestore.Table, slot statestore.Slot) uint64 {
	k.from = elements.Key(k.from[:0], slot)
	return binary.BigEndian.Uint64(k.from[len(k.from)-8:])
}

// relist rebuilds a group's list from its multiset.
func (k *tablePercentile) relist(g *Groups, group statestore.Slot) error {
	t, elements := g.Table, g.Elements[k.location.Element]
	k.group = t.Key(k.group[:0], group)
	k.under = elements.Under(t.Partition(group), k.group, k.under[:0])
	if t.Words()[group+k.tally.word] > exactValues {
		k.sum.reset()
		for _, e := range k.under {
			k.sum.push(bucket{k.keyOf(elements, e), elements.Words()[e]})
			k.sum.coarsen()
		}
		return k.store(t, group, &k.sum)
	}
	t.Words()[group+k.list.used] = 0
	for _, e := range k.under {
		for range elements.Words()[e] {
			if err := k.list.add(t, group, k.keyOf(elements, e)); err != nil {
				return err
			}
		}
	}
	return nil
}
