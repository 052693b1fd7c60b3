package ledger

import (
	"slices"

	"github.com/millrace/millrace/statestore"
)

// pass is how far a sweep over a ledger has come. It is not stored, so after a failure the sweep begins again.
type pass struct {
	cursor statestore.Cursor
	from   []byte // the least key that is left
	kept   bool   // the sweep has kept an entry so far
	done   bool
}

// sweepAction is what a sweep does with an entry.
type sweepAction uint8

const (
	keep    sweepAction = iota
	rewrite             // store the words that visit has changed in the page
	remove
)

// sweep continues the pass until it is done or the epoch is full. visit gets a copy of each entry. words
// is the length of an entry without its blobs.
func (e *entries) sweep(words int, visit func(page *statestore.Table, at statestore.Slot) (sweepAction, error)) (done bool, err error) {
	p, t := &e.pass, e.family.Lookup(e.ns)
	if p.done || t == nil {
		return true, nil
	}
	c := &p.cursor
	var changed []statestore.Slot
	var fates []sweepAction
	for c.Open(t, statestore.Span{Partition: statestore.AllPartitions, From: p.from}); c.Next(); {
		changed, fates = changed[:0], fates[:0]
		for _, at := range c.Slots {
			f, err := visit(c.Page, at)
			if err != nil {
				return false, err
			}
			p.kept = p.kept || f != remove
			if f != keep {
				changed, fates = append(changed, at), append(fates, f)
			}
		}
		if err := e.apply(t, words, c.Page, changed, fates); err != nil {
			return false, err
		}
		if !c.Last() && e.book.view.EpochFull() {
			p.from = slices.Clone(c.Rest())
			return false, nil
		}
	}
	if err := c.Err(); err != nil {
		return false, err
	}
	p.done = true
	if !p.kept {
		e.drop() // a table that has spilled does not know that it is empty
	}
	return true, nil
}

// apply rewrites or removes the entries of t that have the given slots in a page.
func (e *entries) apply(t *statestore.Table, words int, page *statestore.Table, slots []statestore.Slot, fates []sweepAction) error {
	e.slots = slices.Grow(e.slots[:0], len(slots))[:len(slots)]
	if err := t.UpsertFrom(page, slots, e.slots); err != nil {
		return err
	}
	for i, at := range e.slots {
		if fates[i] == rewrite {
			copy(t.Words()[at:], page.Words()[slots[i]:][:words])
		} else if err := t.Remove(at); err != nil {
			return err
		}
	}
	return nil
}

// drop deletes all entries.
func (e *entries) drop() {
	e.family.Drop(e.ns)
	e.inherited = false
}
