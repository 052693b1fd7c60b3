package table

import (
	"bytes"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/statekey"
	"github.com/millrace/millrace/statestore"
)

// Index finds the rows of a Latest or a Versioned by columns other than their key. It is a table of
//
//	indexed values, key -> the count of stored versions of that key with those values
//
// Which version is valid depends on the time of a lookup. So an entry only nominates a key as a possible match: Each
// looks the key up, and compares its row's values. Invariants:
//
//  1. Each stored version has an entry at all times.
//  2. The counts are right between epochs, when no count is 0. They are taken from the undo logs, so
//     it does not matter how a version came or went.
type Index struct {
	rows     *Latest
	versions *Versioned // nil for a Latest
	entries  *statestore.Tables

	key, indexed, rest []int // indexes of columns; rest lists the columns that are not indexed
	fields             Fields

	keys, values Encoded
	batch        columnar.Batch
	pending      statekey.Builder // entries to upsert
	deltas       []int64          // parallel to pending: the change of each entry's count
	changed      []statestore.Changed
	reader       PrefixReader

	nominated    statekey.Builder
	times        []int64 // parallel to nominated: the time of the lookup
	owners       []int32 // parallel to nominated: the row of the batch that is looked up
	stored, data []byte
}

// indexSpace is the state space of an Index. The lower spaces belong to the table and its join.
const indexSpace = 5

// Index returns an index of the table, which has the given key, by other columns.
func (l *Latest) Index(key, indexed []int) *Index {
	x := &Index{rows: l, key: key, indexed: indexed, fields: NewFields(l.out.schema.Columns)}
	for c := range l.out.schema.Columns {
		if !slices.Contains(indexed, c) {
			x.rest = append(x.rest, c)
		}
	}
	return x
}

// Index is like Latest.Index, and finds rows as of any time.
func (p *Versioned) Index(key, indexed []int) *Index {
	x := p.rows.Index(key, indexed)
	x.versions = p
	return x
}

// Open opens the index.
func (x *Index) Open(v *statestore.View) (err error) {
	x.entries, err = v.Paged(indexSpace, statestore.Layout{Words: 1})
	return err
}

// Apply passes changes to apply, which must store them in the table, and indexes them. b can be
// partitioned by other columns than the key; apply gets it with the table's keys.
func (x *Index) Apply(b *columnar.Batch, apply func(*columnar.Batch) error) error {
	keys := x.keys.KeysOf(b, x.key)
	x.batch = *b
	x.batch.Keys = &keys
	switch err := apply(&x.batch); {
	case err != nil || b.Pos != nil && b.Pos.Reading != 0: // a snapshot takes effect later
		return err
	case len(b.Unchanged) > 0: // only the table has all values
		return x.Refresh()
	}
	x.values.Of(b, x.indexed)
	x.pending.Reset()
	for i := range b.Selected() {
		if b.Back == nil || !b.Back[i] {
			x.pending.Add(keys.Partition[i], x.values.Key(i), keys.Key(i))
		}
	}
	_, err := x.pending.Upsert(x.entries.At(0))
	return err
}

// Refresh indexes all rows that the epoch has stored. Call it after a snapshot has taken effect.
func (x *Index) Refresh() error {
	_, err := x.upsertChanged()
	return err
}

// Flush updates the entries' counts, and removes the entries whose count is 0. Call it at the end of each epoch, after
// the table's last change.
func (x *Index) Flush() error {
	slots, err := x.upsertChanged()
	if err != nil {
		return err
	}
	entries := x.entries.At(0)
	for i, s := range slots {
		entries.Words()[s] += uint64(x.deltas[i])
	}
	_, x.changed = entries.Changed(x.changed[:0])
	for _, c := range x.changed {
		if c.IsLive && entries.Words()[c.Is] == 0 {
			if err := entries.Remove(c.Is); err != nil {
				return err
			}
		}
	}
	return nil
}

// upsertChanged upserts the entries of the versions that the epoch has added or removed, and sets x.deltas.
func (x *Index) upsertChanged() ([]statestore.Slot, error) {
	x.pending.Reset()
	x.deltas = x.deltas[:0]
	x.listChanged(x.rows.state.At(0), 0)
	if x.versions != nil {
		x.listChanged(x.versions.state.At(0), changeOrder)
	}
	return x.pending.Upsert(x.entries.At(0))
}

// listChanged adds to x.pending the entries for the versions that the epoch has changed in t. t holds either the rows
// of a Latest or pending changes, whose keys have a prefix of skip bytes. Both have the kind in their first word and
// the values in their first blob.
func (x *Index) listChanged(t *statestore.Table, skip int) {
	var was *statestore.Table
	was, x.changed = t.Changed(x.changed[:0])
	for _, c := range x.changed {
		x.stored = t.Key(x.stored[:0], c.Is)
		if c.WasLive && was.Words()[c.Was] == holdsRow {
			x.list(t.Partition(c.Is), x.stored[skip:], was.Blob(c.Was, 0), -1)
		}
		if c.IsLive && t.Words()[c.Is] == holdsRow {
			x.list(t.Partition(c.Is), x.stored[skip:], t.Blob(c.Is, 0), 1)
		}
	}
}

func (x *Index) list(partition int32, key, values []byte, delta int64) {
	x.pending.Add(partition, x.split(key, values), key)
	x.deltas = append(x.deltas, delta)
}

// split sets x.fields to a row. It returns its indexed values, which are valid until x.data is next written.
func (x *Index) split(key, values []byte) []byte {
	x.fields.Split(key, x.key)
	x.fields.Split(values, x.rows.valueColumns)
	x.data = x.fields.Append(x.data[:0], x.indexed)
	return x.data
}

// Each finds, for each row of b, the table's rows whose indexed values equal that row's columns on, as of the row's
// event time. It calls fn with the matches in the order of b's rows, and then of the table's keys. A match lacks the
// indexed columns, and is valid during the call.
func (x *Index) Each(b *columnar.Batch, on []int, fn func(row int32, match []byte) error) error {
	x.values.Of(b, on)
	x.resetNominated()
	for i := range b.Selected() {
		partition, values := b.Keys.Partition[i], x.values.Key(i)
		err := x.reader.Each(x.entries.At(0), partition, values, 0, func(entry []byte, _ *statestore.Table, _ statestore.Slot) error {
			x.nominated.Add(partition, entry[len(values):], nil)
			x.owners = append(x.owners, i)
			if x.versions != nil {
				x.times = append(x.times, b.EventTime[i])
			}
			if len(x.owners) < pageRows {
				return nil
			}
			return x.resolve(fn)
		})
		if err != nil {
			return err
		}
	}
	return x.resolve(fn)
}

func (x *Index) resetNominated() {
	x.nominated.Reset()
	x.owners, x.times = x.owners[:0], x.times[:0]
}

// resolve looks up the nominated keys, and calls fn with the rows that have the right values.
func (x *Index) resolve(fn func(row int32, match []byte) error) error {
	if len(x.owners) == 0 {
		return nil
	}
	defer x.resetNominated()
	locate, row := x.rows.Locate, x.rows.Row
	if x.versions != nil {
		locate, row = x.versions.Locate, x.versions.Row
	}
	keys, _, _ := x.nominated.Args()
	x.batch = columnar.Batch{Rows: len(x.owners), Keys: (*columnar.Keys)(keys), EventTime: x.times}
	if err := locate(&x.batch); err != nil {
		return err
	}
	for n, owner := range x.owners {
		values, ok := row(n)
		if !ok || !bytes.Equal(x.split(x.nominated.Key(int32(n)), values), x.values.Key(owner)) {
			continue
		}
		x.data = x.fields.Append(x.data[:0], x.rest)
		if err := fn(owner, x.data); err != nil {
			return err
		}
	}
	return nil
}
