package expr

import (
	"sort"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/presence"
	"github.com/millrace/millrace/operators/columnar"
)

// A map is an object whose names are not known before a row is seen. Only its shape differs: it has
// elem in place of fields.

func mapOf(values *shape) *shape {
	return &shape{typ: typ{kind: kObject}, elem: values, parts: values.parts + 1}
}

func (s *shape) isMap() bool { return s.kind == kObject && s.elem != nil }

// anyMember returns the shape that holds every value of a map or an object.
func (s *shape) anyMember() *shape {
	if s.isMap() {
		return s.elem
	}
	out := plain(kNull)
	for _, f := range s.fields {
		if f.name != presence.Member {
			out = common(out, f.shape)
		}
	}
	return out
}

// readMap is readPart for a map that is not null.
func (e *Eval) readMap(maps *array.List, s *shape, row int) (_ value, err error) {
	from, to := maps.ValueOffsets(row)
	columns := e.elementsOf(maps)
	names, values := fromSlab(&e.names, int(to-from)), fromSlab(&e.values, int(to-from))
	for i := range names {
		names[i] = cellAt(columns[0], int(from)+i).s
		if values[i], err = e.readElement(columns[1:], s.elem, int(from)+i); err != nil {
			return nullValue, err
		}
	}
	return e.compositeValue(kObject, names, values), nil
}

func (w *listWriter) writeMap(to *columnar.Buffer, s *shape, v *value) error {
	var err error
	x := w.memory.flattened(v.x)
	for i, name := range x.names {
		if err == nil && !x.hides(i) {
			to.Elems[0].AppendString(name)
			w.left -= len(name)
			err = w.writeElements(to.Elems[1:], s.elem, x.values[i:i+1])
		}
	}
	to.AppendList()
	return err
}

// mapLookup is labels[key] or key in labels, for a column. It searches the keys where they are, and so
// spares the row interpreter reading the whole map.
type mapLookup struct {
	base
	column int
	key    node
	test   bool // the result is whether the key exists
}

// newMapLookup returns nil unless m is a map column, and the result a scalar of a known kind.
func newMapLookup(m, key node, test bool, at span) node {
	c, ok := m.(*column)
	if !ok || !c.shape.isMap() {
		return nil
	}
	k := c.shape.elem.kind
	if test {
		k = kBool
	} else if k.nested() || k == kAny {
		return nil
	}
	n := &mapLookup{base: newBase(typ{k, true}, at.from, at.to, costCall, m, key), column: c.index, key: key, test: test}
	n.opaque = key.info().opaque
	return n
}

func (n *mapLookup) entries(e *Eval) (maps *array.List, entries *array.Struct) {
	maps = e.b.Cols[n.column].(*array.List)
	return maps, maps.ListValues().(*array.Struct)
}

// find returns the position of a key among the entries of all rows, or absent.
func (n *mapLookup) find(e *Eval, row int32, key string) int32 {
	maps, entries := n.entries(e)
	from, to := maps.ValueOffsets(int(row))
	keys := entries.Field(0).(*array.String)
	i := int(from) + sort.Search(int(to-from), func(i int) bool { return keys.Value(int(from)+i) >= key })
	if i == int(to) || keys.Value(i) != key {
		return absent
	}
	return int32(i)
}

func (n *mapLookup) row(e *Eval, i int32) (value, *Fault) {
	maps, entries := n.entries(e)
	key, fault := n.key.row(e, i)
	if fault != nil || key.null || maps.IsNull(int(i)) {
		return nullValue, fault
	}
	switch at := n.find(e, i, key.s); {
	case n.test:
		return boolValue(at != absent), nil
	case at != absent:
		return cellAt(entries.Field(1), int(at)), nil
	}
	return nullValue, nil
}

// The answers of a test, by position.
var answers = vec{mask: -1, tri: []uint8{triFalse, triTrue}}

func (n *mapLookup) columns(e *Eval, sel []int32) vec {
	maps, entries := n.entries(e)
	key, at := e.hold(n.key.columns(e, sel)), e.positions(e.n)
	for _, i := range e.rows(sel) {
		at[i] = absent
		if key.isNull(i) || maps.IsNull(int(i)) {
			continue
		}
		at[i] = n.find(e, i, key.str(i))
		if n.test {
			at[i] = int32(b2i(at[i] != absent))
		}
	}
	values, rows := answers, e.n
	if !n.test {
		e.n = entries.Len()
		values = e.hold(e.load(entries.Field(1)))
		e.n = rows
	}
	return e.take(&values, n.t.kind, at, sel)
}
