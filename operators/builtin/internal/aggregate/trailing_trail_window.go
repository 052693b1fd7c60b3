package aggregate

import (
	"math"

	"github.com/millrace/millrace/statestore"
)

// This file moves the start of a key's window in a trail, and merges the window's partials.

// expire removes a key's rows up to a time or row number from its window.
func (t *trail) expire(key statestore.Slot, upTo int64) error {
	k := t.keys.Words()[key:]
	for k[trailHead] != 0 && t.rows[k[trailHead]].at <= upTo {
		head := int32(k[trailHead])
		if k[trailSplit] == 0 {
			k[trailSplit] = k[trailTail]
			if err := t.states.release(statestore.Slot(k[trailRecent])); err != nil {
				return err
			}
			k[trailRecent] = 0
		}
		if k[trailSplit] == uint64(head) {
			k[trailSplit] = 0
		}
		for i, tracker := range t.trackers {
			if err := tracker.Leave(&k[trailWords+i], head); err != nil {
				return err
			}
		}
		if err := t.states.release(t.rows[head].state); err != nil {
			return err
		}
		k[trailHead] = uint64(t.rows[head].next)
		t.unused = append(t.unused, head)
	}
	return nil
}

// result returns the state of a key's window, which ends with its last row.
func (t *trail) result(key statestore.Slot) (statestore.Slot, error) {
	k := t.keys.Words()[key:]
	window := statestore.Slot(k[trailRecent])
	if k[trailSplit] != 0 {
		older, err := t.older(int32(k[trailHead]), int32(k[trailSplit]))
		if err != nil {
			return 0, err
		}
		if window == 0 { // rows have left, and none has entered since
			return older, nil
		}
		if err := t.states.release(t.merged); err != nil {
			return 0, err
		}
		if t.merged, err = t.states.copyOf(older); err != nil {
			return 0, err
		}
		if err := t.states.merge(t.merged, window); err != nil {
			return 0, err
		}
		window = t.merged
	}
	return window, nil
}

// fewRows is the largest number of rows with list-valued partials that older merges in full.
const fewRows = 32

// older returns the merged partial of the rows between from and split, inclusive. If there are many list-valued
// partials, it keeps the merge only at every sqrt(n)-th row, so that few long lists exist. The other rows are merged
// when the window reaches them.
func (t *trail) older(from, split int32) (statestore.Slot, error) {
	if t.rows[from].merged {
		return t.rows[from].state, nil
	}
	t.walk = t.walk[:0]
	behind, own := statestore.Slot(0), false // the partial of all later rows, and whether it is a temporary
	for row := from; ; row = t.rows[row].next {
		if t.rows[row].merged {
			behind = t.rows[row].state
			break
		}
		t.walk = append(t.walk, row)
		if row == split {
			break
		}
	}
	stride := 1
	if n := len(t.walk); n > fewRows && t.states.hasBlobs(t.rows[split].state) {
		stride = int(math.Sqrt(float64(n)))
	}
	for i := len(t.walk) - 1; i >= 0; i-- {
		r := &t.rows[t.walk[i]]
		if i%stride != 0 {
			if own {
				if err := t.states.merge(behind, r.state); err != nil {
					return 0, err
				}
				continue
			}
			sum, err := t.states.copyOf(r.state)
			if err != nil {
				return 0, err
			}
			if behind != 0 {
				if err := t.states.merge(sum, behind); err != nil {
					return 0, err
				}
			}
			behind, own = sum, true
			continue
		}
		if behind != 0 {
			if err := t.states.merge(r.state, behind); err != nil {
				return 0, err
			}
		}
		if own {
			if err := t.states.release(behind); err != nil {
				return 0, err
			}
		}
		behind = r.state
		own = false
		r.merged = true
	}
	return behind, nil
}

// evict drops the rows of idle keys up to an event time.
func (t *trail) evict(upTo int64) error {
	for ; len(t.visits) > 0 && t.visits[0].pane+t.paneLength <= upTo; t.visits = t.visits[1:] {
		// The slot may now belong to another key, whose rows of that time have expired too.
		key := t.visits[0].key
		if t.keys.Words()[key+trailHead] == 0 {
			continue
		}
		if err := t.expire(key, upTo); err != nil {
			return err
		}
		if t.keys.Words()[key+trailHead] == 0 {
			if err := t.keys.Remove(key); err != nil {
				return err
			}
		}
	}
	return nil
}
