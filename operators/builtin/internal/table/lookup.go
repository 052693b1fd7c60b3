package table

import (
	"bytes"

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

// Begin must precede a series of calls to Find.
func (l *Latest) Begin() { l.rows = l.state.At(0) }

// Find returns the row of a key, without the key's columns. It is the same at any time.
func (l *Latest) Find(partition int32, key []byte, _ int64) ([]byte, bool) {
	at, ok := l.rows.Find(partition, key)
	if !ok || l.rows.Words()[at+latestKind] != holdsRow {
		return nil, false
	}
	return l.rows.Blob(at, latestValues), true
}

// ApplyComputed replaces Process for the changes of a table that the pipeline computes.
//
// Inserts and retractions can arrive from several tasks in any order, so a row is removed
// only when an identical row has been retracted as often as it was inserted.
func (l *Latest) ApplyComputed(b *columnar.Batch) error {
	l.Begin()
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
