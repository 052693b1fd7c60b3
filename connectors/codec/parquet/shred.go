package parquet

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/operators/columnar"
)

// object takes the columns of a row, a list's element or an object in them apart.
type object struct {
	optional bool  // it is null where all its columns are, as in Avro
	columns  []int // all of them, also those of inner
	own      []int
	inner    []*object
	slots    []slot
}

func (o *object) add(fields []*field, cols []arrow.Array, in []slot) {
	if o.optional {
		o.slots = append(o.slots[:0], in...)
		for i, s := range in {
			if s.index != noValue && !rows.AllNull(cols, o.columns, int(s.index)) {
				o.slots[i].def++
			} else {
				o.slots[i].index = noValue
			}
		}
		in = o.slots
	}
	for _, i := range o.own {
		fields[i].add(cols[i], in)
	}
	for _, inner := range o.inner {
		inner.add(fields, cols, in)
	}
}

// field takes a column apart into the slots of its leaves; see node.
type field struct {
	optional bool
	leaf     *leafBuffer // nil in a list

	rep      uint8    // of a list's further elements
	elements []*field // by column of the elements
	element  *object
	slots    []slot
}

// slot is a value of an array, and its levels above that array.
type slot struct {
	index    int32 // noValue within a null object, or a null or empty list
	def, rep uint8
}

const noValue = -1

// leafBuffer is a leaf's part of the open row group.
type leafBuffer struct {
	place
	physical   format.Type
	values     *columnar.Buffer // without nulls
	defs, reps []uint8          // by slot; empty if the highest is 0
	picks      []int32

	// Of the row groups that are written:
	extremes *columnar.Buffer // the lowest and highest value of each
	nans     int64
}

func (l *leafBuffer) reset() {
	l.values.Reset(l.values.Type)
	l.defs, l.reps = l.defs[:0], l.reps[:0]
}

// mayRefuse reports whether refuses can be true for any row.
func (f *field) mayRefuse(col arrow.Array) bool {
	if f.leaf != nil {
		return !f.optional && col.NullN() > 0
	}
	for i, elements := range columnar.Elements(col.(*array.List)) {
		if f.elements[i].mayRefuse(elements) {
			return true
		}
	}
	return false
}

// refuses reports whether a row has a null where the file's schema allows none.
func (f *field) refuses(col arrow.Array, row int) bool {
	if f.leaf != nil || col.IsNull(row) {
		return !f.optional && col.IsNull(row)
	}
	lists := col.(*array.List)
	from, to := lists.ValueOffsets(row)
	for i, elements := range columnar.Elements(lists) {
		for e := from; e < to; e++ {
			if f.elements[i].refuses(elements, int(e)) {
				return true
			}
		}
	}
	return false
}

func (f *field) add(col arrow.Array, in []slot) {
	if f.leaf != nil {
		f.leaf.add(col, in)
		return
	}
	lists := col.(*array.List)
	f.slots = f.slots[:0]
	for _, s := range in {
		f.expand(lists, s)
	}
	f.element.add(f.elements, columnar.Elements(lists), f.slots)
}

// expand appends the slots of one list.
func (f *field) expand(lists *array.List, s slot) {
	if s.index == noValue || lists.IsNull(int(s.index)) {
		f.slots = append(f.slots, slot{noValue, s.def, s.rep})
		return
	}
	from, to := lists.ValueOffsets(int(s.index))
	if f.optional {
		s.def++
	}
	if from == to {
		f.slots = append(f.slots, slot{noValue, s.def, s.rep})
	}
	for rep := s.rep; from < to; from, rep = from+1, f.rep {
		f.slots = append(f.slots, slot{int32(from), s.def + 1, rep})
	}
}

func (l *leafBuffer) add(col arrow.Array, in []slot) {
	l.picks = slices.Grow(l.picks[:0], len(in))
	hasNulls := l.optional && col.NullN() > 0
	for _, s := range in {
		if s.index != noValue && !(hasNulls && col.IsNull(int(s.index))) {
			l.picks, s.def = append(l.picks, s.index), l.def
		}
		if l.def > 0 {
			l.defs = append(l.defs, s.def)
		}
		if l.rep > 0 {
			l.reps = append(l.reps, s.rep)
		}
	}
	if len(l.picks) > 0 {
		l.values.Gather(col, l.picks)
	}
}
