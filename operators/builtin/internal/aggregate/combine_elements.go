package aggregate

import (
	"bytes"
	"encoding/binary"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/internal/aggfunc"
	"github.com/millrace/millrace/statestore"
)

// elementWriter encodes the elements of a combiner's window for the partials of their groups. An element is
//
//	set (1)  the index of its table
//	calls    uvarint; see aggfunc.Element
//	value    its length as a uvarint, and its bytes
//
// A table holds the elements of all groups in no order, so the elements of one group form a linked list of runs.
type elementWriter struct {
	encoded []byte
	runs    []elementRun
	last    map[statestore.Slot]int // by group: its last run, counted from 1

	slots      []statestore.Slot
	key, group []byte
}

// elementRun is a part of elementWriter.encoded that belongs to one group.
type elementRun struct {
	from, to int
	previous int // the group's previous run, counted from 1; 0 for none
}

// encode encodes the elements of a window. It overwrites the previous window's encoding.
func (w *elementWriter) encode(c *computation, tables *windowTables, label int64) {
	w.encoded, w.runs = w.encoded[:0], w.runs[:0]
	clear(w.last)
	for set, family := range tables.elements {
		t, shared := family.At(label), set >= c.elements-c.sharedSets
		w.slots = t.Slots(w.slots[:0])
		for _, s := range w.slots {
			if w.key = t.Key(w.key[:0], s); len(w.runs) == 0 || !bytes.HasPrefix(w.key, w.group) { // no key is the prefix of another
				w.group = append(w.group[:0], w.key[:columnar.KeyLen(w.key, c.key)]...)
				group, _ := tables.rows.At(label).Find(t.Partition(s), w.group)
				w.beginRun(group)
			}
			var calls uint64
			if shared {
				calls = t.Words()[s]
			}
			w.add(set, calls, w.key[len(w.group):])
		}
	}
}

func (w *elementWriter) beginRun(group statestore.Slot) {
	if w.last == nil {
		w.last = map[statestore.Slot]int{}
	}
	w.runs = append(w.runs, elementRun{from: len(w.encoded), previous: w.last[group]})
	w.last[group] = len(w.runs)
}

// add appends an element to the last run.
func (w *elementWriter) add(set int, calls uint64, value []byte) {
	dst := binary.AppendUvarint(append(w.encoded, byte(set)), calls)
	w.encoded = append(binary.AppendUvarint(dst, uint64(len(value))), value...)
	w.runs[len(w.runs)-1].to = len(w.encoded)
}

// append appends the elements of a group to dst.
func (w *elementWriter) append(dst []byte, group statestore.Slot) []byte {
	for n := w.last[group]; n > 0; {
		run := w.runs[n-1]
		dst, n = append(dst, w.encoded[run.from:run.to]...), run.previous
	}
	return dst
}

// elementLists holds the elements of some partials, by set.
type elementLists [][]aggfunc.Element

func (l *elementLists) reset(sets int) {
	if *l == nil {
		*l = make(elementLists, sets)
	}
	for set, list := range *l {
		(*l)[set] = list[:0]
	}
}

// decode adds the elements of the partial with the given index in Input.Rows. Their values point into src.
func (l elementLists) decode(src []byte, row int) error {
	for len(src) > 0 {
		set := int(src[0])
		calls, n := binary.Uvarint(src[1:])
		if n <= 0 || set >= len(l) {
			return errPartial
		}
		src = src[1+n:]
		size, n := binary.Uvarint(src)
		if n <= 0 || size > uint64(len(src)-n) {
			return errPartial
		}
		l[set], src = append(l[set], aggfunc.Element{Row: row, Value: src[n:][:size], Calls: calls}), src[n:][size:]
	}
	return nil
}
