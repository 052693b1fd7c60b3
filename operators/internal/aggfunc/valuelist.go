package aggfunc

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/statestore"
)

// maxCollected limits the size of a list's entries. State values can have up to 16 MiB, and
// topics accept 1 MiB records by default.
const maxCollected = 8 << 20

// overflowed stands for the size of a list that is known only to exceed maxCollected.
const overflowed = math.MaxUint64

var errLongList = fmt.Errorf("the values take more than the %d MiB that a list is limited to; add a condition or use smaller groups", maxCollected>>20)

// listForm describes the list that a function makes of its argument.
type listForm struct {
	boxed  bool // see Argument.Object
	result columnar.Type
}

func newListForm(arg columnar.Type, boxed bool) listForm {
	if boxed {
		return listForm{boxed: true, result: columnar.ListOf(arg.Elem)}
	}
	arg.Nullable = arg.Kind == columnar.List                  // as every list is
	elem, _ := columnar.NewSchema(columnar.Column{Type: arg}) // one name cannot repeat
	return listForm{result: columnar.ListOf(elem)}
}

// valueList is a group's values, one after the other in a blob, and a word with their size. A value is
// encoded as a key, which for an object consists of its members.
type valueList struct {
	size   uint32 // index of the word
	blob   int
	kinds  []columnar.Kind // of a value's columns
	values encodedValues   // of the argument
	parts  [][]byte
}

func (f listForm) at(p Location) valueList {
	l := valueList{size: p.Word, blob: p.Blob, values: encodedValues{schema: f.result.Elem, boxed: f.boxed}}
	for _, c := range f.result.Elem.Columns {
		l.kinds = append(l.kinds, c.Type.Kind)
	}
	return l
}

// split returns the entries of a blob, each a value after a header of a fixed size. The result is valid
// until the next call.
func (l *valueList) split(entries []byte, header int) [][]byte {
	l.parts = l.parts[:0]
	for len(entries) > 0 {
		n := header + columnar.KeyLen(entries[header:], l.kinds)
		l.parts, entries = append(l.parts, entries[:n]), entries[n:]
	}
	return l.parts
}

// distinct is like split for values without headers, but sorts them and drops the duplicates.
func (l *valueList) distinct(values []byte) [][]byte {
	sorted := l.split(values, 0)
	slices.SortFunc(sorted, bytes.Compare)
	return slices.CompactFunc(sorted, bytes.Equal)
}

// set replaces a group's entries.
func (l *valueList) set(t *statestore.Table, s statestore.Slot, entries []byte) error {
	t.Words()[s+l.size] = uint64(len(entries))
	return t.SetBlob(s, l.blob, entries)
}

func (l *valueList) overflow(t *statestore.Table, s statestore.Slot) error {
	t.Words()[s+l.size] = overflowed
	return t.SetBlob(s, l.blob, nil)
}

// emit is Accumulator.Emit. values returns the values in a blob, in their order.
func (l *valueList) emit(t *statestore.Table, slots []statestore.Slot, out *columnar.Buffer, fail func(int, error), values func(blob []byte) [][]byte) {
	for j, s := range slots {
		blob, size := t.Blob(s, l.blob), t.Words()[s+l.size]
		err := errLongList
		if size <= uint64(len(blob)) { // else it was dropped
			err = appendList(out, values(blob[:size]))
		}
		if err != nil {
			out.AppendNull()
			fail(j, err)
		}
	}
}

// appendList appends a list of encoded values, or nothing if it fails.
func appendList(out *columnar.Buffer, values [][]byte) (err error) {
	before, size := out.Elems[0].Len(), 0
	for i := 0; i < len(values) && err == nil; i++ {
		if size += len(values[i]); size > maxCollected {
			err = errLongList
		} else {
			err = columnar.DecodeKey(values[i], out.Elems)
		}
	}
	if err == nil {
		out.AppendList()
		return nil
	}
	for _, column := range out.Elems {
		column.Truncate(before)
	}
	return err
}
