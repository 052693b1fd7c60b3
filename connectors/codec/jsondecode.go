package codec

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/jsonscan"
	"github.com/millrace/millrace/internal/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// jsonDecoder reads objects into columns.
//
// Building a tree or map per row costs 0.4 to 3 microseconds for 200 bytes. This decoder instead
// parses values straight into columns and skips unwanted fields. A topic's rows usually come from
// one program, so it also remembers the previous row's layout (the text between the values) and
// matches it in bulk. On a mismatch, the slow path parses the row and learns its layout.
//
//  1. Both paths share the function that reads a value, so they agree on every row.
//  2. If the fast path fails, the slow path rereads the row. Only the slow path reports errors.
//  3. The first occurrence of a duplicate field wins, and the layout skips the others.
type jsonDecoder struct {
	columns
	fields  []jsonField
	objects []jsonObject // the row itself, then the objects in it that have wanted columns
	layout  layout

	row     uint64   // counts rows, to tell what was seen in this one
	seen    []uint64 // by field: the row in which it was last seen
	scratch []byte

	times          timeReader
	numbers        scalar.Numbers
	unscaled       unscaled
	base64Decimals bool // see decimalsField
	connect        bool // values are as Debezium writes them; see debeziumvalue.go

	omits   bool               // a value can be a placeholder; see debeziumtoast.go
	omitted []*columnar.Buffer // the columns in which one was read as null

	compared int    // the number of known keys when mismatch was computed
	mismatch string // a warning about a column that no row has
}

// jsonField is a wanted column.
type jsonField struct {
	name   string
	key    string // within its object
	object int
	typ    columnar.Type
	col    *columnar.Buffer
	unit   plausibleRange // of a timestamp
	elems  *jsonDecoder   // of a list; nil before the first one
	wire   wireType       // in a feed of changes
	inKey  bool           // of the table in a feed of changes
	extra  bool           // internal field; never reported as missing
}

// jsonObject is an object whose members are columns.
type jsonObject struct {
	name   string         // "" for the row itself
	key    string         // within its parent
	parent int            // the object that it is in
	byName map[string]int // by key: a field, ^i for object i, or skipped
	order  []orderedKey   // keys in order of first appearance
	turn   int            // which of them is expected next
	seen   uint64         // the row in which it was last seen
}

// skipped is the field index of an unwanted or duplicate key. Lower values denote objects.
const skipped = -1

func newJSONDecoder(schema *columnar.Schema, want []string, times timeReader) *jsonDecoder {
	return (&jsonDecoder{times: times}).over(*newColumns(schema, want))
}

// over returns a new decoder with d's options that appends to c.
func (d *jsonDecoder) over(c columns) *jsonDecoder {
	d = &jsonDecoder{columns: c, times: d.times, base64Decimals: d.base64Decimals, connect: d.connect}
	d.addObject("", 0, c.schema.Entries())
	d.seen = make([]uint64, len(d.fields))
	return d
}

// addObject adds an object, with its fields and the objects in it.
func (d *jsonDecoder) addObject(key string, parent int, entries []columnar.Entry) {
	index := len(d.objects)
	byName := map[string]int{}
	o := jsonObject{name: key, key: key, parent: parent, byName: byName}
	if parent > 0 {
		o.name = d.objects[parent].name + "." + key
	}
	d.objects = append(d.objects, o)
	for _, e := range entries {
		switch {
		case !d.wants(e):
			byName[e.Name] = skipped
		case e.Column < 0:
			byName[e.Name] = ^len(d.objects)
			d.addObject(e.Name, index, e.Entries)
		default:
			byName[e.Name] = len(d.fields)
			c := d.schema.Columns[e.Column]
			d.fields = append(d.fields, jsonField{name: c.Name, key: e.Name, object: index, typ: c.Type, col: d.cols[e.Column], unit: plausible[c.Type.Unit]})
		}
	}
}

// wants reports whether a part of the row has a wanted column.
func (d *jsonDecoder) wants(e columnar.Entry) bool {
	return e.Column >= 0 && d.cols[e.Column] != nil || slices.ContainsFunc(e.Entries, d.wants)
}

// Decode implements Decoder.
func (d *jsonDecoder) Decode(value []byte) error {
	d.begin()
	if d.layout.known && d.fastPath(value, 0) == len(value) {
		d.rows++
		d.layout.misses = 0
		return nil
	}
	d.rollback()
	d.row++
	d.layout.forget()
	if err := d.walk(value); err != nil {
		d.rollback()
		d.layout.forget()
		return err
	}
	d.rows++
	return nil
}

// walk is the slow path: it reads an object of any layout and learns that layout.
func (d *jsonDecoder) walk(v []byte) error {
	p := jsonscan.SkipSpace(v, 0)
	if p == len(v) {
		return errors.New("the value is empty, not a JSON object")
	}
	if v[p] == '[' {
		return errArray
	}
	if v[p] != '{' {
		return at(p, fmt.Errorf("not a JSON object but %s", quoted(v[p:])))
	}
	p, between, err := d.object(0, v, p, 0)
	if err != nil {
		return err
	}
	if err := onlySpace(v, p); err != nil {
		return err
	}
	d.layout.finish(v[between:])
	return d.absent()
}

// object reads the members of the object at p and returns the index after it. between is
// where the text since the last value begins.
func (d *jsonDecoder) object(object int, v []byte, p, between int) (next, from int, err error) {
	o := &d.objects[object]
	o.turn = 0
	p = jsonscan.SkipSpace(v, p+1)
	for first := true; ; first = false {
		if p < len(v) && v[p] == '}' && first {
			break
		}
		field, next, err := d.key(o, v, p)
		if err != nil {
			return 0, 0, at(next, err)
		}
		p = next
		if p == len(v) {
			return 0, 0, at(p, jsonscan.ErrEnd)
		}
		if field < skipped {
			p, between, err = d.member(^field, v, p, between)
			if err != nil {
				return 0, 0, err
			}
		} else {
			d.layout.add(v[between:p], field, d.opOf(field, v[p]))
			if p, err = d.value(field, v, p); err != nil {
				return 0, 0, d.fieldError(field, p, err)
			}
			between = p
		}
		p = jsonscan.SkipSpace(v, p)
		if p == len(v) {
			return 0, 0, at(p, jsonscan.ErrEnd)
		}
		if v[p] == '}' {
			break
		}
		if v[p] != ',' {
			return 0, 0, at(p, fmt.Errorf("expected , or } after a value, found %s", quoted(v[p:])))
		}
		p = jsonscan.SkipSpace(v, p+1)
	}
	return p + 1, between, nil
}

// member reads a nested object that has columns. A null counts as an empty object. The layout
// treats it as literal text, so a later row with members does not match.
func (d *jsonDecoder) member(object int, v []byte, p, between int) (next, from int, err error) {
	if v[p] == '{' {
		return d.object(object, v, p, between)
	}
	if end := literal(v, p, "null"); end > 0 {
		return end, between, nil
	}
	return 0, 0, fmt.Errorf("field %s: %s is not an object", d.objects[object].name, quoted(valueAt(v, p)))
}

var errArray = errors.New("an array, not a JSON object: one row is one object, so write each element by itself (jq -c '.[]' does it)")

// key reads a key with its colon and finds its field. next is the value's index.
func (d *jsonDecoder) key(o *jsonObject, v []byte, p int) (field, next int, err error) {
	if p >= len(v) {
		return 0, p, jsonscan.ErrEnd
	}
	if v[p] != '"' {
		return 0, p, fmt.Errorf("expected a quoted key, found %s", quoted(v[p:]))
	}
	var name []byte
	if end, ok := jsonscan.PlainString(v, p+1); ok {
		name, p = v[p+1:end], end+1
	} else {
		d.scratch, p, err = jsonscan.Unescape(d.scratch[:0], v, p+1)
		if err != nil {
			return 0, p, err
		}
		name = d.scratch
	}
	field = o.lookUp(name)
	if field >= 0 {
		if d.seen[field] == d.row {
			field = skipped
		} else {
			d.seen[field] = d.row
		}
	} else if field < skipped {
		if seen := &d.objects[^field].seen; *seen == d.row {
			field = skipped
		} else {
			*seen = d.row
		}
	}
	if p = jsonscan.SkipSpace(v, p); p == len(v) || v[p] != ':' {
		return 0, p, fmt.Errorf("expected a colon after the key %s", quoted(name))
	}
	return field, jsonscan.SkipSpace(v, p+1), nil
}

// lookUp returns a key's field. Most rows have their keys in the same order with few omissions, so
// it tries the next few expected keys before the map.
func (o *jsonObject) lookUp(name []byte) int {
	for i := o.turn; i < min(o.turn+3, len(o.order)); i++ {
		if o.order[i].name == string(name) {
			o.turn = i + 1
			return o.order[i].field
		}
	}
	field, ok := o.byName[string(name)]
	if !ok {
		field = skipped
	}
	if o.turn == len(o.order) && len(o.order) < maxOrder {
		o.order = append(o.order, orderedKey{string(name), field})
		o.turn++
	}
	return field
}

// maxOrder limits how many keys jsonObject.order remembers.
const maxOrder = 64

// orderedKey is a key of the rows and its field, skipped if it is not wanted.
type orderedKey struct {
	name  string
	field int
}

// absent fills in the fields that the row does not have.
func (d *jsonDecoder) absent() error {
	for i := range d.fields {
		f := &d.fields[i]
		if d.seen[i] == d.row {
			continue
		}
		if !f.typ.Nullable {
			return d.missing(f)
		}
		f.col.AppendNull()
		d.layout.missing = append(d.layout.missing, i)
	}
	return nil
}

// fieldError adds the field's name to err.
func (d *jsonDecoder) fieldError(field, p int, err error) error {
	if field == skipped {
		return at(p, err)
	}
	f := &d.fields[field]
	switch {
	case errors.Is(err, scalar.ErrRange):
		err = fmt.Errorf("the number is out of range for %s", f.typ)
	case errors.Is(err, scalar.ErrFraction):
		err = errors.New("the number has a fraction, but the column is an int64")
	}
	return fmt.Errorf("field %s: %w", f.name, err)
}

// at adds a byte offset to err.
func at(p int, err error) error { return fmt.Errorf("byte %d: %w", p, err) }

// quoted quotes the start of b for a message.
func quoted(b []byte) string {
	const most = 30
	if len(b) > most {
		return fmt.Sprintf("%q…", b[:most])
	}
	return fmt.Sprintf("%q", b)
}
