package table

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// currentCopies is the word that counts how often a row was added beyond the first time.
// Rows of a computed table have no offset, so that word is free.
const currentCopies = latestOffset

// NewLookup returns a table that a join looks rows up in, keyed by the given columns. It emits no changes. Open it with
// OpenRows.
func NewLookup(schema *columnar.Schema, key []int) *Latest {
	l := newLatest(schema, key, nil, -1, -1)
	l.dropsTombstones = true
	return l
}

// Locate looks up all keys of a batch, which is faster than one key at a time. Row then returns the matches.
func (l *Latest) Locate(b *columnar.Batch) error {
	l.rows, l.sel = l.state.At(0), slices.AppendSeq(l.sel[:0], b.Selected())
	l.slots = slices.Grow(l.slots[:0], len(l.sel))[:len(l.sel)]
	return l.rows.Fetch((*statestore.Keys)(b.Keys), l.sel, l.slots)
}

// Row returns the match of the n-th selected row of the located batch, without the key's columns.
func (l *Latest) Row(n int) ([]byte, bool) { return l.row(l.slots[n]) }

// row returns the row in a slot, which is 0 for a missing key.
func (l *Latest) row(at statestore.Slot) ([]byte, bool) {
	if at == 0 || l.rows.Words()[at+latestKind] != holdsRow {
		return nil, false
	}
	return l.rows.Blob(at, latestValues), true
}

// ApplyComputed replaces Process for the changes of a table that the pipeline computes.
//
// Inserts and retractions can arrive from several tasks in any order, so a row is removed
// only when an identical row has been retracted as often as it was inserted.
func (l *Latest) ApplyComputed(b *columnar.Batch) error {
	l.rows, l.sel = l.state.At(0), slices.AppendSeq(l.sel[:0], b.Selected())
	l.slots = slices.Grow(l.slots[:0], len(l.sel))[:len(l.sel)]
	if err := l.rows.Upsert((*statestore.Keys)(b.Keys), l.sel, l.slots); err != nil {
		return err
	}
	l.values.Of(b, l.valueColumns)
	words := l.rows.Words()
	for j, i := range l.sel {
		s, row := l.slots[j], l.values.Key(i)
		have, ok := l.row(s)
		same, retract := ok && bytes.Equal(have, row), b.Back != nil && b.Back[i]
		switch {
		case same && !retract:
			words[s+currentCopies]++
		case same && words[s+currentCopies] > 0:
			words[s+currentCopies]--
		case same:
			words[s+latestKind] = isDeleted
		case !retract:
			words[s+latestKind], words[s+currentCopies] = holdsRow, 0
			if err := l.rows.SetBlob(s, latestValues, row); err != nil {
				return err
			}
		}
	}
	return removeAll(l.rows, slices.DeleteFunc(l.slots, func(s statestore.Slot) bool { return words[s+latestKind] == holdsRow }))
}
