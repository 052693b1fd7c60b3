package ledger

import (
	"errors"
	"slices"

	"github.com/millrace/millrace/engine/internal/tablerows"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// The words of an entry in a table's ledger. The entry's key is the table's key. Its blob is the base: the key's row in
// committed state, or nil if the key has no row there.
const (
	written   = iota // rowHash of what the sink holds, or noRow
	changedIn        // the number of an end-of-input flush that has changed the key, or 0
	tableWords
)

// noRow is the hash of a key without a row. No row has it.
const noRow = 0

func rowHash(row []byte) uint64 {
	if row == nil {
		return noRow
	}
	return columnar.HashKey(row) | 1
}

// Table is the ledger of a table's sink: the keys whose rows an end-of-input flush has replaced.
type Table struct {
	entries
	schema     *columnar.Schema
	key        []int
	keys, rows tablerows.Encoder
}

// Table returns the ledger of a table's sink. key lists the key columns in schema.
func (b *Book) Table(name string, schema *columnar.Schema, key []int) *Table {
	return &Table{entries: b.entries(tableSpace, name), schema: schema, key: key}
}

// Filter returns upserts without the changes that the sink already has. upserts is changes without
// the retractions that the next row replaces.
func (l *Table) Filter(changes, upserts *columnar.Batch) (*columnar.Batch, error) {
	if !l.inherited && l.book.endFlush == 0 {
		return upserts, nil
	}
	l.book.mu.Lock()
	defer l.book.mu.Unlock()
	l.keys.Columns(changes, l.key, l.book.partitions)
	l.rows.Rows(changes)
	t := l.family.At(l.ns)
	if l.book.endFlush != 0 {
		if err := l.keepBases(t, changes); err != nil {
			return nil, err
		}
	}
	l.selectRows(upserts)
	if err := t.Fetch((*statestore.Keys)(&l.keys.Keys), l.sel, l.slots); err != nil {
		return nil, err
	}
	write := make([]int32, 0, upserts.Len())
	for j, i := range l.sel {
		at, found := l.slots[j], l.slots[j] != 0
		if found && l.book.endFlush == 0 { // an earlier row of the batch may have removed it
			at, found = t.Find(l.keys.Partition[i], l.keys.Key(i))
		}
		now := rowHash(l.row(upserts, i, false))
		if !found || t.Words()[at+written] != now {
			write = append(write, i)
		}
		if l.book.endFlush != 0 {
			t.Words()[at+written] = now
		} else if found {
			if err := t.Remove(at); err != nil {
				return nil, err
			}
		}
	}
	return upserts.Select(write), nil
}

// Hold replaces Filter for a sink that is empty and gets no rows before Reconcile. It keeps each key's latest row as the
// key's base.
func (l *Table) Hold(upserts *columnar.Batch) error {
	l.book.mu.Lock()
	defer l.book.mu.Unlock()
	l.keys.Columns(upserts, l.key, l.book.partitions)
	l.rows.Rows(upserts)
	l.selectRows(upserts)
	t := l.family.At(l.ns)
	if err := t.Upsert((*statestore.Keys)(&l.keys.Keys), l.sel, l.slots); err != nil {
		return err
	}
	for j, i := range l.sel {
		if err := t.SetBlob(l.slots[j], 0, l.row(upserts, i, false)); err != nil {
			return err
		}
	}
	deleted := slices.DeleteFunc(l.slots, func(at statestore.Slot) bool { return t.Blob(at, 0) != nil })
	slices.Sort(deleted)
	for _, at := range slices.Compact(deleted) {
		if err := t.Remove(at); err != nil {
			return err
		}
	}
	return nil
}

// selectRows sets sel to the rows of b, and makes room for their slots.
func (l *Table) selectRows(b *columnar.Batch) {
	l.sel = slices.AppendSeq(l.sel[:0], b.Selected())
	l.slots = slices.Grow(l.slots[:0], len(l.sel))[:len(l.sel)]
}

// row returns the encoding of row i if retracted matches whether the row is a retraction, and otherwise nil.
func (l *Table) row(b *columnar.Batch, i int32, retracted bool) []byte {
	if retracted != (b.Back != nil && b.Back[i]) {
		return nil
	}
	return l.rows.Key(i)
}

// keepBases creates the entries of an end-of-input flush's changes. A key's base is what the flush first retracts.
func (l *Table) keepBases(t *statestore.Table, changes *columnar.Batch) error {
	l.selectRows(changes)
	fresh, err := t.UpsertNew((*statestore.Keys)(&l.keys.Keys), l.sel, l.slots, nil)
	if err != nil {
		return err
	}
	for _, j := range fresh { // an older entry has the same base, or an ordinary epoch would have removed it
		base := l.row(changes, l.sel[j], true)
		t.Words()[l.slots[j]+written] = rowHash(base)
		if err := t.SetBlob(l.slots[j], 0, base); err != nil {
			return err
		}
	}
	for _, at := range l.slots {
		t.Words()[at+changedIn] = l.book.endFlush
	}
	return nil
}

// Reconcile writes the base of each key that the open end-of-input flush has not changed, and forgets the key. After
// a flush, the sink then holds what a single run would have written. After an ordinary epoch, it holds
// the committed table. Reconcile stops when the epoch is full, and must be called in the following epochs
// until it is done.
func (l *Table) Reconcile(write func(*columnar.Batch) error) (done bool, err error) {
	out := tablerows.NewBuilder(l.schema, l.key, write)
	var key []byte
	done, err = l.sweep(tableWords, func(page *statestore.Table, at statestore.Slot) (sweepAction, error) {
		entry, base := page.Words()[at:], page.Blob(at, 0)
		changed := l.book.endFlush != 0 && entry[changedIn] == l.book.endFlush
		switch {
		case entry[written] == rowHash(base):
			return remove, nil
		case changed && l.book.keepTags:
			return keep, nil
		case changed:
			entry[changedIn] = 0
			return rewrite, nil
		case base == nil:
			key = page.Key(key[:0], at)
			return remove, out.Delete(key)
		}
		return remove, out.Set(base)
	})
	if err != nil {
		return false, err
	}
	return done, out.Flush()
}

// Withdraw empties the ledger of a sink that is about to receive the whole table again, with other columns or rows. It
// deletes from the sink the keys that only an end-of-input flush has written, since the table's state does not have these
// keys. write may commit the epoch.
func (l *Table) Withdraw(write func(*columnar.Batch) error) error {
	t := l.family.Lookup(l.ns)
	if t == nil {
		return nil
	}
	out := tablerows.NewBuilder(l.schema, l.key, write)
	var c statestore.Cursor
	var key []byte
	for c.Open(t, statestore.Span{Partition: statestore.AllPartitions}); c.Next(); {
		for _, at := range c.Slots {
			if c.Page.Blob(at, 0) != nil {
				continue
			}
			key = c.Page.Key(key[:0], at)
			if err := out.Delete(key); err != nil {
				return err
			}
		}
	}
	if err := errors.Join(c.Err(), out.Flush()); err != nil {
		return err
	}
	l.Forget()
	return nil
}

// Forget empties the ledger.
func (l *Table) Forget() { l.drop() }
