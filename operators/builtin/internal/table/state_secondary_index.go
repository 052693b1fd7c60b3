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
	// Shortlist, if it is set before Open, spares Each the entries that cannot match.
	Shortlist Shortlist

	rows     *Latest
	versions *Versioned // nil for a Latest
	entries  *statestore.Tables

	key, indexed, rest []int // indexes of columns; rest lists the columns that are not indexed
	fields             Fields

	keys, values Encoded
	others       Encoded // of the columns rest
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

// Shortlist knows more about the rows that a lookup wants than their indexed values. The slices that its methods get
// are valid during the call.
type Shortlist interface {
	Open(v *statestore.View)
	// Added gets each version that may have been stored, before the next lookup. rest is like a match of Index.Each.
	Added(indexed, key, rest []byte) error
	// Removed is called for each version that an epoch has removed.
	Removed()
	// Begin precedes the calls of Keys for the rows of b.
	Begin(b *columnar.Batch) error
	// Keys returns, ascending, the table's keys that can match a row. If ok is false, all with the indexed values can.
	Keys(row int32, indexed []byte) (keys [][]byte, ok bool)
	// Scanned gets the number of those keys. If it returns true, Begin is called again.
	Scanned(keys int) bool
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
	if x.Shortlist != nil {
		x.Shortlist.Open(v)
	}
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
	if x.Shortlist != nil {
		x.others.Of(b, x.rest)
	}
	x.pending.Reset()
	for i := range b.Selected() {
		if b.Back != nil && b.Back[i] {
			continue
		}
		x.pending.Add(keys.Partition[i], x.values.Key(i), keys.Key(i))
		if x.Shortlist == nil {
			continue
		}
		if err := x.Shortlist.Added(x.values.Key(i), keys.Key(i), x.others.Key(i)); err != nil {
			return err
		}
	}
	_, err := x.pending.Upsert(x.entries.At(0))
	return err
}

// Refresh indexes all rows that the epoch has stored. Call it after a snapshot has taken effect.
func (x *Index) Refresh() error {
	if _, err := x.upsertChanged(); err != nil || x.Shortlist == nil {
		return err
	}
	return x.eachTable(func(t *statestore.Table, skip int) error {
		_, x.changed = t.Changed(x.changed[:0])
		for _, c := range x.changed {
			if !c.IsLive {
				continue
			}
			if err := x.visit(t, c.Is, skip, x.Shortlist.Added); err != nil {
				return err
			}
		}
		return nil
	})
}

// Len returns about the number of entries.
func (x *Index) Len() int { return x.entries.At(0).Estimate() }

// EachVersion calls fn, like Shortlist.Added, with each stored version.
func (x *Index) EachVersion(fn func(indexed, key, rest []byte) error) error {
	return x.eachTable(func(t *statestore.Table, skip int) error {
		return EachPage(t, AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
			for _, s := range slots {
				if err := x.visit(page, s, skip, fn); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// eachTable calls fn with the tables that hold versions: the rows of a Latest, and the pending changes, whose keys have
// a prefix of skip bytes. Both have the kind in their first word and the values in their first blob.
func (x *Index) eachTable(fn func(t *statestore.Table, skip int) error) error {
	if err := fn(x.rows.state.At(0), 0); err != nil || x.versions == nil {
		return err
	}
	return fn(x.versions.state.At(0), changeOrder)
}

// visit calls fn with the version in a slot, unless that is a delete.
func (x *Index) visit(t *statestore.Table, s statestore.Slot, skip int, fn func(indexed, key, rest []byte) error) error {
	if t.Words()[s] != holdsRow {
		return nil
	}
	x.stored = t.Key(x.stored[:0], s)
	indexed := len(x.split(x.stored[skip:], t.Blob(s, 0)))
	x.data = x.fields.Append(x.data, x.rest)
	return fn(x.data[:indexed], x.stored[skip:], x.data[indexed:])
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
		if x.Shortlist != nil && x.deltas[i] < 0 {
			x.Shortlist.Removed()
		}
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
	_ = x.eachTable(func(t *statestore.Table, skip int) error {
		x.listChanged(t, skip)
		return nil
	})
	return x.pending.Upsert(x.entries.At(0))
}

// listChanged adds to x.pending the entries for the versions that the epoch has changed in t; see eachTable.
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
	begin := x.Shortlist != nil
	for i := range b.Selected() {
		if begin {
			if err := x.Shortlist.Begin(b); err != nil {
				return err
			}
		}
		scanned, err := x.nominateFor(b, i, fn)
		if err != nil {
			return err
		}
		begin = x.Shortlist != nil && x.Shortlist.Scanned(scanned)
	}
	return x.resolve(fn)
}

// nominateFor nominates the keys that can match a row of b. It returns the number of entries that it has read.
func (x *Index) nominateFor(b *columnar.Batch, i int32, fn func(row int32, match []byte) error) (scanned int, err error) {
	values := x.values.Key(i)
	if x.Shortlist != nil {
		if keys, ok := x.Shortlist.Keys(i, values); ok {
			for n := 0; n < len(keys) && err == nil; n++ {
				err = x.nominate(b, i, keys[n], fn)
			}
			return 0, err
		}
	}
	err = x.reader.Each(x.entries.At(0), b.Keys.Partition[i], values, 0, func(entry []byte, _ *statestore.Table, _ statestore.Slot) error {
		scanned++
		return x.nominate(b, i, entry[len(values):], fn)
	})
	return scanned, err
}

// nominate adds a key for a row of b, and resolves the keys once they fill a page.
func (x *Index) nominate(b *columnar.Batch, i int32, key []byte, fn func(row int32, match []byte) error) error {
	x.nominated.Add(b.Keys.Partition[i], key, nil)
	x.owners = append(x.owners, i)
	if x.versions != nil {
		x.times = append(x.times, b.EventTime[i])
	}
	if len(x.owners) < pageRows {
		return nil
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
