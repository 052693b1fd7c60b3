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

// NewLookup returns a table by the given columns that is only looked up. Open it with OpenRows.
func NewLookup(schema *columnar.Schema, key []int) *Latest {
	return newLatest(schema, key, nil, -1, -1)
}

// Locate looks up the keys of a batch, for Row. That is faster than one at a time.
func (l *Latest) Locate(b *columnar.Batch) {
	l.rows, l.sel = l.state.At(0), slices.AppendSeq(l.sel[:0], b.Selected())
	l.slots = slices.Grow(l.slots[:0], len(l.sel))[:len(l.sel)]
	l.rows.FindAll((*statestore.Keys)(b.Keys), l.sel, l.slots)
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
	l.rows = l.state.At(0)
	l.values.Of(b, l.others)
	for i := range b.Selected() {
		row := l.values.Key(i)
		retract := b.Back != nil && b.Back[i]
		if retract {
			at, ok := l.rows.Find(b.Keys.Partition[i], b.Keys.Key(i))
			if !ok || !bytes.Equal(l.rows.Blob(at, latestValues), row) {
				continue
			}
			if l.rows.Words()[at+currentCopies] == 0 {
				if err := l.rows.Remove(at); err != nil {
					return err
				}
				continue
			}
		}
		if err := l.rows.Upsert((*statestore.Keys)(b.Keys), []int32{i}, l.one[:]); err != nil {
			return err
		}
		switch words := l.rows.Words()[l.one[0]:]; {
		case retract:
			words[currentCopies]--
		case words[latestKind] == holdsRow && bytes.Equal(l.rows.Blob(l.one[0], latestValues), row):
			words[currentCopies]++
		default:
			words[latestKind], words[currentCopies] = holdsRow, 0
			if err := l.rows.SetBlob(l.one[0], latestValues, row); err != nil {
				return err
			}
		}
	}
	return nil
}
