package table

import (
	"slices"

	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// This file deletes many keys of a Latest or a Versioned at once: when a source's table is truncated, read again or swept.

// truncationStep is the most rows that one epoch deletes. Their retractions are emitted only at the end of the epoch,
// so the size of the transaction cannot be what ends the step.
const truncationStep = 16 * pageRows

// keyWalk is a pass over the keys of a table that can take several epochs.
type keyWalk struct {
	cursor statestore.Cursor
	from   []byte
}

// step calls fn with the next pages of t, up to the key to, or to the end if to is nil. If it returns
// operators.ErrUnfinished, the next call continues where it stopped.
func (w *keyWalk) step(v *statestore.View, t *statestore.Table, to []byte, fn func(page *statestore.Table, slots []statestore.Slot) error) error {
	c, rows := &w.cursor, 0
	for c.Open(t, statestore.Span{Partition: statestore.AllPartitions, From: w.from, To: to}); c.Next(); {
		if err := fn(c.Page, c.Slots); err != nil {
			return err
		}
		if rows += len(c.Slots); rows >= truncationStep || v.EpochFull() {
			w.from = slices.Clone(c.Rest())
			return operators.ErrUnfinished
		}
	}
	w.from = nil
	return c.Err()
}

// Truncate implements operator.Truncater.
func (l *Latest) Truncate(at int64) error {
	if l.rows = l.state.At(0); !l.rows.Partial() && l.rows.Len() <= truncationStep {
		l.truncating.from = nil
		return l.removeAt(at, l.rows.Slots(nil))
	}
	return l.removeWhere(at, nil)
}

// Reread implements operator.Rereader. When the reread ends, it deletes the rows that the source has not sent again.
// With `order` it deletes the old rows when the reread begins.
func (l *Latest) Reread(at int64, step *reread.Step, inSource func(string) string) error {
	filter, err := l.filter(step, inSource)
	due := step.Ends
	if l.order >= 0 { // a row that is sent again could lose against the stored row
		due = step.Begins
	}
	if err != nil || !due && step.Sweep == nil {
		return err
	}
	return l.removeWhere(at, func(key []byte, origin, offset uint64) bool {
		return offset < uint64(step.Before) && filter.has(key, origin, offset)
	})
}

// KeyFilter selects rows by their encoded key, and by the position at which they were read. nil selects all.
type KeyFilter func(key []byte, origin, offset uint64) bool

func (f KeyFilter) has(key []byte, origin, offset uint64) bool {
	return f == nil || f(key, origin, offset)
}

// hasChange is has for a pending change, given its key in state.
func (f KeyFilter) hasChange(key []byte) bool {
	c := decodeChange(key, 0)
	return f.has(key[changeOrder:], c.origin, c.offset)
}

// filter selects the rows that a step concerns.
func (l *Latest) filter(step *reread.Step, inSource func(string) string) (KeyFilter, error) {
	var key []columnar.Column
	for _, i := range l.keyIndexes {
		c := l.out.schema.Columns[i]
		key = append(key, columnar.Column{Name: inSource(c.Name), Type: c.Type})
	}
	switch {
	case step.Sweep != nil:
		return step.Sweep.Filter(key, step.Before), nil
	case step.Span == nil:
		return nil, nil
	}
	has, err := step.Span.Filter(key)
	return func(key []byte, _, _ uint64) bool { return has(key) }, err
}

// removeWhere removes the rows that filter selects. It can return operators.ErrUnfinished.
func (l *Latest) removeWhere(at int64, filter KeyFilter) (err error) {
	l.rows = l.state.At(0)
	var old []statestore.Slot
	return l.truncating.step(l.view, l.rows, nil, func(page *statestore.Table, slots []statestore.Slot) error {
		old = slices.DeleteFunc(append(old[:0], slots...), func(s statestore.Slot) bool {
			l.key = page.Key(l.key[:0], s)
			return !filter.has(l.key, page.Words()[s+latestOrigin], page.Words()[s+latestOffset])
		})
		if l.slots, err = upsertFrom(l.rows, page, old, l.slots); err != nil {
			return err
		}
		return l.removeAt(at, l.slots)
	})
}

// removeAt removes the rows in some slots, as of an event time.
func (l *Latest) removeAt(at int64, slots []statestore.Slot) error {
	if l.everyVersion {
		if err := l.emitDeletes(slots, func(rowTime int64) int64 { return max(rowTime, at) }); err != nil {
			return err
		}
	}
	return removeAll(l.rows, slots)
}

// Reread implements operator.Rereader for a join, which passes its own way to call Truncate. It deletes the rows when
// the reread begins. A lookup waits until the table has passed that time, and so sees the new rows.
func (p *Versioned) Reread(step *reread.Step, inSource func(string) string, truncate func(KeyFilter) error) error {
	filter, err := p.rows.filter(step, inSource)
	if err != nil || !step.Begins && step.Sweep == nil {
		return err
	}
	return truncate(filter)
}

// Truncate deletes keys as of a time that is later than all changes so far. Lookups for earlier
// times still find their rows. It can return operators.ErrUnfinished.
func (p *Versioned) Truncate(at int64, filter KeyFilter) error {
	if at < p.horizon {
		if err := p.truncateBacklog(filter); err != nil {
			return err
		}
		if filter == nil {
			return p.rows.Truncate(at)
		}
		return p.rows.removeWhere(at, filter)
	}
	if err := p.begin(); err != nil {
		return err
	}
	if !p.pendingTruncated {
		if err := p.truncating.step(p.view, p.pending, timeKey(at), p.deleteAt(at, changeOrder, filter)); err != nil {
			return err
		}
		p.pendingTruncated = true
	}
	if err := p.truncating.step(p.view, p.rows.rows, nil, p.deleteAt(at, 0, filter)); err != nil {
		return err
	}
	p.pendingTruncated = false
	return nil
}

// Void turns the pending changes at or after the time at into deletes. Truncate, which needs a time later than all
// changes, can then be called with at. Void can return operators.ErrUnfinished.
func (p *Versioned) Void(at int64, filter KeyFilter) (err error) {
	if err := p.begin(); err != nil {
		return err
	}
	if p.truncating.from == nil {
		p.truncating.from = timeKey(at)
	}
	return p.truncating.step(p.view, p.pending, nil, func(page *statestore.Table, slots []statestore.Slot) error {
		if p.due, err = upsertFrom(p.pending, page, slots, p.due); err != nil {
			return err
		}
		for _, slot := range p.due {
			if c, key := p.decodePending(slot); filter.has(key, c.origin, c.offset) {
				p.pending.Words()[slot] = isDeleted
			}
		}
		return nil
	})
}

// deleteAt returns a function that adds a pending delete at the time at for each key of a page that filter selects. The
// page's keys have a prefix of skip bytes if it holds pending changes. The delete precedes all other changes of the same time.
func (p *Versioned) deleteAt(at int64, skip int, filter KeyFilter) func(*statestore.Table, []statestore.Slot) error {
	order := change{time: at}.order()
	return func(page *statestore.Table, slots []statestore.Slot) error {
		p.keys.Reset()
		for _, s := range slots {
			p.key = page.Key(p.key[:0], s)
			if skip > 0 && filter.hasChange(p.key) || skip == 0 && filter.has(p.key, page.Words()[s+latestOrigin], page.Words()[s+latestOffset]) {
				p.keys.Add(page.Partition(s), order[:], p.key[skip:])
			}
		}
		deletes, err := p.keys.Upsert(p.pending)
		if err != nil {
			return err
		}
		for _, slot := range deletes {
			if kind := &p.pending.Words()[slot]; *kind == 0 {
				*kind = isDeleted
				if p.indexed {
					p.index.add(p.decodePending(slot))
				}
			}
		}
		p.scan.floor = nil
		return p.index.account(p.view)
	}
}
