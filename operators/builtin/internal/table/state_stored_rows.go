package table

import (
	"cmp"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/internal/contract/statelayout"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// This file lists the rows in a table's state, so that an edited pipeline can be filled from them; see operator.Lister.

// storedTable returns the schema of a stored table operator, and the indexes of its key. The schema is nil for any other
// layout. present is the schema that the operator's input has now.
func storedTable(layout statelayout.Stored, present *columnar.Schema) (*columnar.Schema, []int) {
	schema := layout.Input(0).Schema(present)
	if layout.Kind != statelayout.Table || layout.Version != tableStateVersion || schema == nil {
		return nil, nil
	}
	key, ok := statelayout.Indexes(layout.Input(0).TableKey, schema)
	if !ok {
		return nil, nil
	}
	return schema, key
}

// StoredRows implements operator.Lister. State has only the latest rows, so `key` and `order` must be unchanged. The
// listed rows keep their event times. Tombstones and the times at which keys expire are not listed, so StoredRows
// returns nil for a table with `expire`, or with both `order` and `delete`.
func (l *Latest) StoredRows(layout statelayout.Stored, _ int) *operator.StoredRows {
	schema, key := storedTable(layout, l.out.schema)
	if schema == nil || l.expires.after > 0 || l.order >= 0 && l.remove >= 0 || !layout.EqualButRows(l.layout) {
		return nil
	}
	return &operator.StoredRows{Kind: operator.WinningRows, Schema: schema, List: func(v *statestore.View, out operators.Output) error {
		was := NewLookup(schema, key)
		if err := was.OpenRows(v); err != nil {
			return err
		}
		return was.scanTimed(&timedOutput{Output: out})
	}}
}

// scanTimed emits all rows, with their times.
func (l *Latest) scanTimed(out *timedOutput) error {
	return EachPage(l.state.At(0), AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			if page.Words()[s+latestKind] == holdsRow {
				out.times = append(out.times, columnar.FromOrderedInt64(page.Words()[s+latestTime]))
			}
		}
		return l.emitRows(page, slots, out)
	})
}

// timedOutput sets the event times of the rows that it emits, and consumes times in order.
type timedOutput struct {
	operators.Output
	times []int64
}

func (o *timedOutput) Emit(b *columnar.Batch) error {
	timed := *b
	timed.EventTime, o.times = o.times[:b.Rows], o.times[b.Rows:]
	return o.Output.Emit(&timed)
}

// StoredRows implements operator.Lister.
func (r *rekeyed) StoredRows(layout statelayout.Stored, _ int) *operator.StoredRows {
	schema, key := storedTable(layout, r.out.schema)
	if schema == nil || !layout.Input(0).Table {
		return nil
	}
	was := newRekeyed(schema, key, nil, -1, -1)
	if len(layout.Order) > 0 {
		order, err := columnar.ParseType(layout.Order[0].Type)
		if err != nil {
			return nil
		}
		was.ranked = []columnar.Kind{order.Kind}
	}
	return &operator.StoredRows{Kind: operator.TableRows, Schema: schema, List: was.listElements}
}

func (r *rekeyed) listElements(v *statestore.View, out operators.Output) error {
	elements, err := v.Paged(elementsSpace, statestore.Layout{Words: elementWords})
	if err != nil {
		return err
	}
	return r.out.ListCounted(elements.At(0), out, func(element []byte) error {
		n := columnar.KeyLen(element, r.kinds)
		row := append(r.value[:0], element[n:]...)
		r.value = row
		invert(row)
		return cmp.Or(columnar.DecodeKey(element[:n], r.keyBuffers), columnar.DecodeKey(row[columnar.KeyLen(row, r.ranked):], r.valueBuffers))
	})
}

// ListCounted emits the rows of a table whose keys are encoded rows, and whose first word counts their copies. decode
// appends a key's row to c.Cols.
func (c *Changes) ListCounted(t *statestore.Table, out operators.Output, decode func(key []byte) error) error {
	var key []byte
	return EachPage(t, AllKeys, func(page *statestore.Table, slots []statestore.Slot) error {
		for _, s := range slots {
			key = page.Key(key[:0], s)
			for range int64(page.Words()[s]) {
				if err := cmp.Or(c.Insert(len(key), out), decode(key)); err != nil {
					return err
				}
			}
		}
		return c.Flush(out)
	})
}

// Insert makes room for a row of about size bytes, and begins it.
func (c *Changes) Insert(size int, out operators.Output) error {
	err := c.Reserve(1, out)
	c.Begin(false)
	c.Bytes += size
	return err
}

// ListJoined emits each key's newest row from the state of a stream-table join, whether that holds a Latest or a
// Versioned. key lists the table's key columns.
func ListJoined(v *statestore.View, schema *columnar.Schema, key []int, out operators.Output) error {
	p := NewVersioned(schema, key, 0)
	if err := p.Open(v); err != nil {
		return err
	}
	if p.state.Lookup(0) == nil { // no change is pending
		return p.rows.ScanTable(out)
	}
	reader := p.Reader()
	for _, partition := range v.Partitions() {
		if err := operator.ReadAllKeys(reader, partition, out); err != nil {
			return err
		}
	}
	return nil
}
