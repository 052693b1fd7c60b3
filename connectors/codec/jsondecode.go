package codec

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/query/notation"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// jsonDecoder reads objects into columns.
//
// Building a tree or map per row costs 0.4 to 3 microseconds for 200 bytes. This decoder instead
// parses values straight into columns and skips unwanted fields. It also remembers the text between
// the values and matches it in bulk (see layout), and it has shortcuts for the usual notations.
//
//  1. Text that the layout lacks is parsed, and a value that no shortcut takes is read by value.
//     Only these two report errors, so a row's outcome does not depend on the rows before it.
//  2. The first occurrence of a duplicate field wins.
type jsonDecoder struct {
	columns
	fields  []jsonField
	objects []jsonObject // the row itself, then the objects in it that have wanted columns

	row     uint64 // counts rows, to tell what was seen in this one
	found   int    // the number of fields seen in it
	scratch []byte

	root    *jsonDecoder // of the row, if this one reads the elements of a list
	absents int          // members that the elements within the row's current list lack; see maxAbsent

	times          timeReader
	numbers        scalar.Numbers
	unscaled       unscaled
	base64Decimals bool // see decimalsField
	connect        bool // values are as Debezium writes them; see debeziumvalue.go
	literalsAsText bool // a string column takes the text of a number or boolean

	omits   bool               // a value can be a placeholder; see debeziumtoast.go
	omitted []*columnar.Buffer // the columns in which one was read as null

	respellings  []*respelling
	respelled    uint64   // the last row that had one
	letters      []byte   // scratch for respellingOf
	alsoDeclared []string // members of the row that the source declares, if the schema has only some

	compared int    // the number of known keys when mismatch was computed
	mismatch string // a warning about a column that no row has

	watch     notation.Watch
	unsampled []string         // fields without a column
	wholeRow  *columnar.Buffer // of watch.Row, or nil
}

// jsonField is a wanted column.
type jsonField struct {
	col      *columnar.Buffer
	seen     uint64         // the row in which it was last seen
	shortcut columnar.Kind  // which shortcut reads it; noShortcut for none
	unit     plausibleRange // of a timestamp
	zoned    bool           // a time with a zone means what it says, which Debezium's need not
	unseen   notation.Set   // see notation.Watch

	name   string
	key    string // within its object
	object int
	typ    columnar.Type
	elems  *jsonDecoder // of a list; nil before the first one
	wire   wireType     // in a feed of changes
	inKey  bool         // of the table in a feed of changes
	extra  bool         // internal field; never reported as missing
	kept   *keptMembers // nil unless the column is "*"
}

// jsonObject is an object whose members are columns.
type jsonObject struct {
	name   string         // "" for the row itself
	key    string         // within its parent
	parent int            // the object that it is in
	byName map[string]int // by key: a field, ^i for object i, or skipped
	keys   []string       // in order of first appearance, up to maxKeys
	layout layout
	seen   uint64 // the row in which it was last seen
	null   uint64 // the row in which it was last null

	respellings map[string]*respelling // by their letters

	presence   *jsonPresence // usually nil
	undeclared int           // the field that keeps the other members, or skipped
}

// maxKeys limits how many keys of an object are kept for hints.
const maxKeys = 64

// skipped is the field index of an unwanted key. Lower values denote objects.
const skipped = -1

func newJSONDecoder(schema *columnar.Schema, want []string, times timeReader) *jsonDecoder {
	return (&jsonDecoder{times: times}).over(*newColumns(schema, want))
}

// over returns a new decoder with d's options that appends to c.
func (d *jsonDecoder) over(c columns) *jsonDecoder {
	d = &jsonDecoder{columns: c, times: d.times, base64Decimals: d.base64Decimals, connect: d.connect, literalsAsText: d.literalsAsText}
	d.addObject("", 0, c.Schema.Entries())
	return d
}

// addObject adds an object, with its fields and the objects in it.
func (d *jsonDecoder) addObject(key string, parent int, entries []columnar.Entry) {
	index := len(d.objects)
	byName := map[string]int{}
	o := jsonObject{name: key, key: key, parent: parent, byName: byName, respellings: map[string]*respelling{}, undeclared: skipped}
	if parent > 0 {
		o.name = d.objects[parent].name + "." + key
	}
	o.layout.reset()
	d.objects = append(d.objects, o)
	for _, e := range entries {
		switch {
		case undeclared.IsEntry(d.Schema, e):
			d.addUndeclared(index, e)
		case !d.wants(e) && !d.watchesMembers(o.name, e):
			byName[e.Name] = skipped
		case e.Column < 0:
			byName[e.Name] = ^len(d.objects)
			d.addRespelling(index, e.Name)
			d.addObject(e.Name, index, e.Entries)
		default:
			byName[e.Name] = len(d.fields)
			d.addRespelling(index, e.Name)
			c := d.Schema.Columns[e.Column]
			d.fields = append(d.fields, jsonField{name: c.Name, key: e.Name, object: index, typ: c.Type, col: d.Cols[e.Column],
				shortcut: d.shortcutFor(c.Type.Kind), unit: plausible[c.Type.Unit], zoned: !d.connect})
		}
	}
	d.trackPresence(index, entries)
}

// wants reports whether a part of the row has a wanted column.
func (d *jsonDecoder) wants(e columnar.Entry) bool {
	return e.Column >= 0 && d.Cols[e.Column] != nil && d.Cols[e.Column] != d.wholeRow || slices.ContainsFunc(e.Entries, d.wants)
}

// Decode implements Decoder.
func (d *jsonDecoder) Decode(value []byte) error {
	d.Begin()
	if err := d.document(value); err != nil {
		d.Rollback()
		return err
	}
	d.N++
	return nil
}

// document reads an object that only spaces may surround.
func (d *jsonDecoder) document(v []byte) error {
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
	d.row, d.found = d.row+1, 0
	p, err := d.object(&d.objects[0], v, p)
	if err == nil && p < len(v) {
		err = onlySpace(v, p)
	}
	if err == nil && d.found < len(d.fields) {
		err = d.absent()
	}
	if err == nil && d.wholeRow != nil {
		err = d.keepRow(v)
	}
	return err
}

// object reads the members of the object at p and returns the index after it. Most of a pipeline's
// time can go into this loop, so it avoids calls for what is most common.
func (d *jsonDecoder) object(o *jsonObject, v []byte, p int) (_ int, err error) {
	for part := &o.layout.start; ; {
		if next := part.next; next.endsAt(v, p) && next.middleAt(v, p) {
			part, p = next, p+next.size
		} else if p < len(v) && v[p] == '}' {
			return p + 1, nil
		} else if next = o.layout.find(part, v, p); next != nil {
			part, p = next, p+next.size
		} else if part, p, err = d.parsePart(o, part, v, p); part == nil {
			return p, err
		}

		end := 0
		if f := part.field; f == nil {
			if part.ignored {
				end = jsonscan.SkipPlain(v, p)
			}
		} else if f.seen != d.row {
			if f.shortcut != columnar.Int64 {
				if end = f.read(v, p); f.unseen != 0 && end > 0 && f.isUnseen(v[p:end]) {
					return 0, f.badValue(v[p:end], unseenError(v[p:end]))
				}
			} else if n, after := jsonscan.ShortDigits(v, p); endsNumber(v, after) { // as read does
				f.col.AppendInt64(n)
				end = after
			}
			if end > 0 {
				f.seen, d.found = d.row, d.found+1
			}
		}
		if end == 0 {
			if end, err = d.member(part, v, p); err != nil {
				return 0, err
			}
		}
		p = end
	}
}

// parsePart parses the text from the object's brace, or the end of the value of before, up to the next
// value, and returns that value's index. If the object ends instead, it returns nil and the index after it.
func (d *jsonDecoder) parsePart(o *jsonObject, before *layoutPart, v []byte, from int) (*layoutPart, int, error) {
	p := from
	if before == &o.layout.start {
		if p = jsonscan.SkipSpace(v, p+1); p < len(v) && v[p] == '}' {
			return nil, p + 1, nil
		}
	} else {
		switch p = jsonscan.SkipSpace(v, p); {
		case p == len(v):
			return nil, 0, at(p, jsonscan.ErrEnd)
		case v[p] == '}':
			return nil, p + 1, nil
		case v[p] != ',':
			return nil, 0, at(p, fmt.Errorf("expected , or } after a value, found %s", quoted(v[p:])))
		}
		p = jsonscan.SkipSpace(v, p+1)
	}
	name, p, err := d.key(v, p)
	if err != nil {
		return nil, 0, at(p, err)
	}
	if len(o.keys) < maxKeys && !slices.Contains(o.keys, alias(name)) {
		o.keys = append(o.keys, string(name))
	}
	if p == len(v) {
		return nil, 0, at(p, jsonscan.ErrEnd)
	}
	var field *jsonField
	var object *jsonObject
	var respelled *respelling
	i, ok := o.byName[string(name)]
	if !ok {
		respelled = d.respellingOf(o, name)
	}
	if ok && i > skipped {
		field = &d.fields[i]
	} else if i < skipped {
		object = &d.objects[^i]
	} else if !ok && o.undeclared != skipped {
		field = &d.fields[o.undeclared]
	} else if !ok && d.isUnseenMember(o, name) {
		return nil, 0, fmt.Errorf("it has the field %s, %w", clipped(strings.TrimPrefix(o.name+"."+string(name), "."), 200), notation.ErrUnseen)
	} else if !ok && d.watch.NewFields && len(d.unsampled) < maxUnsampled {
		d.noteUnsampled(o, name)
	}
	part := o.layout.learn(before, v[from:p], field, object)
	part.respelling, part.ignored = respelled, object == nil && respelled == nil
	return part, p, nil
}

// member reads the value of a part, in any notation. A null counts as an empty object.
func (d *jsonDecoder) member(part *layoutPart, v []byte, p int) (end int, err error) {
	if p = jsonscan.SkipSpace(v, p); p == len(v) { // the part can be from a row with fewer spaces
		return 0, at(p, jsonscan.ErrEnd)
	}
	if part.respelling != nil {
		d.noteRespelling(part, v, p)
	}
	if f := part.field; f != nil && f.seen != d.row {
		if f.kept != nil {
			return d.keepMember(part, v, p)
		}
		f.seen = d.row
		d.found++
		if end, err = d.value(f, v, p); err != nil {
			return 0, f.badValue(valueAt(v, p), err)
		}
		if f.unseen != 0 && f.isUnseen(v[p:end]) {
			return 0, f.badValue(v[p:end], unseenError(v[p:end]))
		}
		return end, nil
	}
	if o := part.object; o != nil && o.seen != d.row {
		o.seen = d.row
		if v[p] == '{' && o.presence != nil {
			return d.objectWithPresence(o, v, p)
		}
		if v[p] == '{' {
			return d.object(o, v, p)
		}
		if end := jsonscan.Literal(v, p, "null"); end > 0 {
			o.null = d.row
			return end, nil
		}
		value := valueAt(v, p)
		return 0, &diagnosis.BadValue{Column: o.name, Text: string(value), Cause: fmt.Errorf("%s is not an object", shown(value))}
	}
	if end, err = jsonscan.SkipValue(v, p); err != nil {
		return 0, at(end, err)
	}
	return end, nil
}

var errArray = errors.New("an array, not a JSON object: if the record is a list of rows, set format: {json: {rows: \".\"}}")

// key reads a key with its colon. next is the value's index. The name is valid until the next call.
func (d *jsonDecoder) key(v []byte, p int) (name []byte, next int, err error) {
	if p >= len(v) {
		return nil, p, jsonscan.ErrEnd
	}
	if v[p] != '"' {
		return nil, p, fmt.Errorf("expected a quoted key, found %s", quoted(v[p:]))
	}
	if end, ok := jsonscan.PlainString(v, p+1); ok {
		name, p = v[p+1:end], end+1
	} else {
		d.scratch, p, err = jsonscan.Unescape(d.scratch[:0], v, p+1)
		if err != nil {
			return nil, p, err
		}
		name = d.scratch
	}
	if p = jsonscan.SkipSpace(v, p); p == len(v) || v[p] != ':' {
		return nil, p, fmt.Errorf("expected a colon after the key %s", quoted(name))
	}
	return name, jsonscan.SkipSpace(v, p+1), nil
}

// absent fills in the fields that the row does not have.
func (d *jsonDecoder) absent() error {
	if d.respelled == d.row {
		if err := d.checkRespellings(); err != nil {
			return err
		}
	}
	for i := range d.fields {
		f := &d.fields[i]
		if f.seen == d.row {
			continue
		}
		if f.kept != nil {
			d.endUndeclared(f)
			continue
		}
		if !f.typ.Nullable {
			return d.missing(f)
		}
		f.col.AppendNull()
	}
	return nil
}

// badValue adds the field's name and value to err.
func (f *jsonField) badValue(value []byte, err error) error {
	switch {
	case errors.Is(err, scalar.ErrRange):
		err = fmt.Errorf("the number is out of range for %s", f.typ)
	case errors.Is(err, scalar.ErrFraction):
		err = errors.New("the number has a fraction, but the column is an int64")
	}
	return &diagnosis.BadValue{Column: f.name, Text: string(value), Cause: err}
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
