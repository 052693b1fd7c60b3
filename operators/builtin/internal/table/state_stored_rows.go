package table

import (
	"cmp"
	"strings"

	"github.com/millrace/millrace/internal/contract/operator"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// This file lists the rows in a table's state, so that an edited pipeline can be filled from them; see operator.Lister.

// ofTablePrefix begins the layout of a table whose input is a table.
const ofTablePrefix = "rows of a "

// storedTable is the layout of a table operator, parsed.
type storedTable struct {
	schema *columnar.Schema
	key    []int
	order  string // the rest of the layout after the schema, which describes `order`
}

// parseTable parses the state layout of a table operator, and returns nil for any other layout. present is the schema
// that the operator's input has now.
func parseTable(layout string, present *columnar.Schema) *storedTable {
	groups := operator.LayoutGroups(layout)
	if !strings.HasPrefix(layout, "table by ") || len(groups) < 2 {
		return nil
	}
	t := &storedTable{schema: operator.GroupSchema(groups[1], present)}
	if t.schema == nil {
		return nil
	}
	var ok bool
	if t.key, ok = operator.GroupColumns(groups[0], t.schema); !ok {
		return nil
	}
	_, t.order, _ = strings.Cut(layout, " of "+groups[1])
	return t
}

// StoredRows implements operator.Lister. State has only the latest rows, so `key` and `order` must be unchanged. The
// listed rows keep their event times. Tombstones and the times at which keys expire are not listed, so StoredRows
// returns nil for a table with `expire`, or with both `order` and `delete`.
func (l *Latest) StoredRows(layout statestore.StateLayout, _ int) *operator.StoredRows {
	t := parseTable(layout.Text, l.out.schema)
	if t == nil || layout.Version != tableStateVersion || l.expires.after > 0 || l.order >= 0 && l.remove >= 0 ||
		strings.Replace(layout.Text, " of "+t.schema.String(), " of "+l.out.schema.String(), 1) != l.layout {
		return nil
	}
	return &operator.StoredRows{Kind: operator.WinningRows, Schema: t.schema, List: func(v *statestore.View, out operators.Output) error {
		was := NewLookup(t.schema, t.key)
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
func (r *rekeyed) StoredRows(layout statestore.StateLayout, _ int) *operator.StoredRows {
	text, ofTable := strings.CutPrefix(layout.Text, ofTablePrefix)
	t := parseTable(text, r.out.schema)
	if t == nil || !ofTable || layout.Version != tableStateVersion {
		return nil
	}
	was := newRekeyed(t.schema, t.key, nil, -1, -1)
	if at := strings.LastIndex(t.order, ": "); at >= 0 {
		name, _, _ := strings.Cut(t.order[at+2:], " in ")
		order, err := columnar.ParseType(name)
		if err != nil {
			return nil
		}
		was.ranked = []columnar.Kind{order.Kind}
	}
	return &operator.StoredRows{Kind: operator.TableRows, Schema: t.schema, List: was.listElements}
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
