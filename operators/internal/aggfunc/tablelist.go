package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

func planTableList(form listForm, distinct bool) *Plan {
	return &Plan{Result: form.result, Words: 1, Blobs: 1, Elements: true, MayFail: true, New: func(p Location) Accumulator {
		return &tableList{Multiset: NewMultiset(p), list: form.at(p), distinct: distinct}
	}}
}

// tableList is collect and collect_distinct over a table. Its rows have no order, so the values are sorted.
// At the end of an epoch it copies them from the multiset to each group that has changed.
type tableList struct {
	Multiset
	list     valueList
	distinct bool
	copied   []byte
}

func (k *tableList) Add(p *Input, arg arrow.Array) error {
	k.list.values.of(p, arg)
	k.Reset()
	for j, row := range p.Rows {
		if arg.IsValid(int(row)) {
			k.Stage(p, j, k.list.values.value(row))
		}
	}
	return k.Apply(p)
}

func (k *tableList) Finalize(g *Groups) error {
	err := k.Changes(g, func(statestore.Slot, []byte, uint64, uint64) error { return nil })
	for i := 0; i < len(k.Touched) && err == nil; i++ {
		err = k.copyTo(g, k.Touched[i])
	}
	return err
}

func (k *tableList) copyTo(g *Groups, group statestore.Slot) error {
	k.copied = k.copied[:0]
	err := k.Each(g, group, 0, func(value []byte, rows uint64) bool {
		n := int64(rows)
		if k.distinct {
			n = min(n, 1)
		}
		for ; n > 0 && len(k.copied) <= maxCollected; n-- {
			k.copied = append(k.copied, value...)
		}
		return len(k.copied) <= maxCollected
	})
	switch {
	case err != nil:
		return err
	case len(k.copied) > maxCollected:
		return k.list.overflow(g.Table, group)
	}
	return k.list.set(g.Table, group, k.copied)
}

func (k *tableList) Emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error)) {
	k.list.emit(t, slots, out, fail, func(values []byte) [][]byte { return k.list.split(values, 0) })
}
