package codec

import (
	"cmp"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// List elements are decoded as rows, by a nested decoder with its own layout.

// list reads an array into a column of lists, or an object into one of maps.
func (d *jsonDecoder) list(f *jsonField, v []byte, p int) (end int, err error) {
	opening, elems := byte('['), columns{Schema: f.typ.Elem, Cols: f.col.Elems}
	if f.typ.Map != nil {
		opening, elems = '{', columns{Schema: f.typ.Map, Cols: f.col.Elems[1:]}
	}
	if v[p] != opening {
		return d.null(f, v, p)
	}
	if f.elems == nil {
		f.elems = d.over(elems)
		f.elems.root = cmp.Or(d.root, d)
	}
	d.absents = 0 // only the root's count
	e := f.elems
	before := f.col.Elems[0].Len()
	e.N = before
	if f.typ.Map != nil {
		end, err = e.entries(f.col.Elems[0], v, p)
	} else {
		end, err = e.array(v, p)
	}
	if err != nil {
		e.N = before
		e.Rollback()
		f.col.Elems[0].Truncate(before)
		return end, err
	}
	if f.typ.Map != nil {
		f.col.AppendObject()
	} else {
		f.col.AppendList()
	}
	return end, nil
}

// array reads the elements of the array at p and returns the index after it.
func (d *jsonDecoder) array(v []byte, p int) (int, error) {
	if p = jsonscan.SkipSpace(v, p+1); p < len(v) && v[p] == ']' {
		return p + 1, nil
	}
	for n := 1; ; n++ {
		end, err := d.element(v, p)
		if err != nil {
			return p, fmt.Errorf("element %d: %w", n, err)
		}
		d.N++
		if p = jsonscan.SkipSpace(v, end); p == len(v) {
			return p, jsonscan.ErrEnd
		}
		if v[p] == ']' {
			return p + 1, nil
		}
		if v[p] != ',' {
			return p, fmt.Errorf("expected , or ] after an element, found %s", quoted(v[p:]))
		}
		p = jsonscan.SkipSpace(v, p+1)
	}
}

// element reads one element. In a list of objects, null counts as an empty object.
func (d *jsonDecoder) element(v []byte, p int) (int, error) {
	if p == len(v) {
		return p, jsonscan.ErrEnd
	}
	if d.Schema.Plain() {
		if end := d.fields[0].read(v, p); end > 0 {
			return end, nil
		}
		return d.value(&d.fields[0], v, p)
	}
	d.row, d.found = d.row+1, 0
	if v[p] != '{' {
		if end := jsonscan.Literal(v, p, "null"); end > 0 {
			return end, d.absentMembers()
		}
		return p, fmt.Errorf("%s is not an object", shown(valueAt(v, p)))
	}
	end, err := d.object(&d.objects[0], v, p)
	if err == nil && d.found < len(d.fields) {
		err = d.absentMembers()
	}
	return end, err
}

// maxAbsent bounds the members that the objects in one list lack. Each takes memory, though it has no text: a
// megabyte of {} would take gigabytes.
const maxAbsent = 4_000_000

var errAbsent = fmt.Errorf("the objects in the list lack more than %d members in all; declare fewer members, or the list as json", maxAbsent)

// absentMembers is absent for an element.
func (d *jsonDecoder) absentMembers() error {
	if d.root != nil { // Debezium's row is read as an element too
		if d.root.absents += len(d.fields) - d.found; d.root.absents > maxAbsent {
			return errAbsent
		}
	}
	return d.absent()
}

// textList appends a list that is written as JSON text, as in a field of csv.
func (r *textValues) textList(col *columnar.Buffer, text []byte) error {
	if r.lists == nil {
		r.lists, r.json = map[*columnar.Buffer]*jsonField{}, &jsonDecoder{times: r.times}
	}
	f := r.lists[col]
	if f == nil {
		f = &jsonField{typ: col.Type, col: col}
		r.lists[col] = f
	}
	end, err := r.json.list(f, text, 0)
	if err == nil && end != len(text) {
		return fmt.Errorf("unexpected text after the list: %s", quoted(text[end:]))
	}
	return err
}

// listWriter writes the lists of a column.
type listWriter struct {
	elems *jsonEncoder
	lists *array.List
	batch columnar.Batch // the elements, or the values of a map
	keys  *valueWriter   // of a map
}

func newListWriter(t columnar.Type) *listWriter {
	if t.Map == nil {
		return &listWriter{elems: newJSONEncoder(t.Elem)}
	}
	keys := newValueWriter(t.Elem.Columns[0].Type)
	return &listWriter{elems: newJSONEncoder(t.Map), keys: &keys}
}

func (w *listWriter) bind(lists *array.List) {
	w.lists, w.batch.Cols = lists, columnar.Elements(lists)
	if w.keys != nil {
		w.keys.bind(w.batch.Cols[0])
		w.batch.Cols = w.batch.Cols[1:]
	}
}

// json appends the list of a row as a JSON array, or its map as an object.
func (w *listWriter) json(dst []byte, row int) ([]byte, error) {
	begin, brackets := len(dst), "[]"
	if w.keys != nil {
		brackets = "{}"
	}
	dst = append(dst, brackets[0])
	from, to := w.lists.ValueOffsets(row)
	for i := from; i < to; i++ {
		if i > from {
			dst = append(dst, ',')
		}
		if w.keys != nil {
			dst = append(w.keys.string(dst, int(i)), ':')
		}
		var err error
		if w.elems.plain {
			c := &w.elems.cols[0]
			c.bind(w.batch.Cols[0])
			dst, err = c.json(dst, int(i))
		} else {
			dst, err = w.elems.Encode(dst, &w.batch, int32(i))
		}
		if err != nil {
			return dst[:begin], fmt.Errorf("element %d: %w", i-from+1, err)
		}
	}
	return append(dst, brackets[1]), nil
}
