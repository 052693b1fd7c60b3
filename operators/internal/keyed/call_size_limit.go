package keyed

import (
	"errors"
	"fmt"
)

// To find that a row takes a state beyond MaxStateBytes, all of that state must be decoded and encoded. A backlog for
// such a key would hold up the pipeline for minutes. So once triedSingly rows of a nearly full key have failed in an
// epoch, the key's next rows are tried together. If the state ends up too large, they are all refused: they become
// error rows without further calls. A row that shrinks the state enough still succeeds.

const (
	nearlyFull  = MaxStateBytes / 8 * 7
	triedSingly = 4 // rows of a key in an epoch
)

var errFull = fmt.Errorf("the state of this key is at its limit of %d MiB, which this row and its neighbours would exceed", MaxStateBytes>>20)

// tooLarge is the failure of a call that leaves too large a state. Its value is that state's size in bytes.
type tooLarge int

func (n tooLarge) Error() string {
	return fmt.Sprintf("the state of this key would have %d bytes, and the limit is %d MiB", int(n), MaxStateBytes>>20)
}

func checkSize(state []byte) error {
	if len(state) > MaxStateBytes {
		return tooLarge(len(state))
	}
	return nil
}

// refuseIfFull is called after the row of an item has failed outside a run. If the key's state is full, it may refuse
// the key's next rows.
func (o *operator) refuseIfFull(failed int, failure error) error {
	a, e := &o.agenda, o.agenda.entry(failed)
	if _, is := errors.AsType[tooLarge](failure); !is || o.run.cache == nil || len(e.state()) < nearlyFull {
		return nil
	}
	o.overflows[e.slot]++
	if o.overflows[e.slot] < triedSingly {
		return nil
	}
	var items []int // limited to a multiple of the rows that have failed, since each row may add much state
	for i := failed + 1; i < len(a.slots) && a.timeOf(i) < o.due(e) && len(items) < 8*o.overflows[e.slot]; i++ {
		if a.slots[i] == e.slot {
			items = append(items, i)
		}
	}
	items, err := o.exceedingPrefix(items)
	if err != nil {
		return err
	}
	if a.refused == nil {
		a.refused = make([]bool, len(a.slots))
	}
	for _, item := range items {
		a.refused[item] = true
	}
	o.overflows[e.slot] += len(items)
	return nil
}

// exceedingPrefix returns, by binary search, the longest prefix of items for which wouldExceed is true. The prefix ends
// before a row that shrinks the state or fails for another reason. Usually it is all of items.
func (o *operator) exceedingPrefix(items []int) ([]int, error) {
	least, most := 0, len(items)
	for n := most; least < most; n = (least + most + 1) / 2 {
		switch exceeds, err := o.wouldExceed(items[:n]); {
		case err != nil:
			return nil, err
		case exceeds:
			least = n
		default:
			most = n - 1
		}
	}
	return items[:least], nil
}

// wouldExceed reports whether the rows of some items would all succeed, and leave too large a state.
func (o *operator) wouldExceed(items []int) (bool, error) {
	if err := o.openRun(); err != nil {
		return false, err
	}
	defer o.undoRun()
	for _, item := range items {
		if err := o.callRow(item); err != nil || o.run.failed {
			return false, err
		}
	}
	return !o.run.encode(), nil
}

// reportRefused fails the refused rows among the items that are done.
func (o *operator) reportRefused(done int) {
	a := &o.agenda
	for item := 0; a.refused != nil && item < done; item++ {
		if a.refused[item] {
			o.out.RowError(&a.batches[a.inputOf(item)], a.rows[item], errFull)
		}
	}
}
