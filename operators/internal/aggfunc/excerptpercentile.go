package aggfunc

import (
	"bytes"

	"github.com/millrace/millrace/statestore"
)

// percentilePicker picks a discrete percentile of values of any type. Like pivotPercentile, it starts at the last result.
// excerptRows counts the group's values, and excerptBelow those below the picked one.
type percentilePicker struct {
	*excerpted
	of    percentile
	desc  bool
	pivot []byte
}

func (k *percentilePicker) change(g *Groups, group statestore.Slot, value []byte, was, is int64) error {
	w := k.words(g.Table, group)
	w[excerptRows] += uint64(is - was)
	if bytes.Compare(value, k.picked(g.Table, group)) < 0 {
		w[excerptBelow] += uint64(is - was)
	}
	return nil
}

func (k *percentilePicker) settle(g *Groups, groups []statestore.Slot) (err error) {
	for i := 0; i < len(groups) && err == nil; i++ {
		err = k.move(g, groups[i])
	}
	return err
}

func (k *percentilePicker) move(g *Groups, group statestore.Slot) error {
	w := k.words(g.Table, group)
	if int64(w[excerptRows]) <= 0 {
		w[excerptBelow] = 0
		return k.pick(g.Table, group, nil)
	}
	rank := uint64(k.of.rank(w[excerptRows]))
	if k.desc {
		rank = w[excerptRows] - 1 - rank
	}
	k.pivot = append(k.pivot[:0], k.picked(g.Table, group)...)
	if err := k.movePivot(g, group, &k.pivot, &w[excerptBelow], rank, nil); err != nil {
		return err
	}
	return k.pick(g.Table, group, k.pivot)
}
