package codec

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/schemas/connectschema"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// wrapped locates the parts of {"schema": …, "payload": …}. payload is 0 for other values.
type wrapped struct {
	schema, payload, end int  // end of the payload
	last                 bool // the payload is the last member
}

func unwrap(v []byte) (wrapped, error) {
	w := wrapped{}
	m := members{v: v, p: jsonscan.SkipSpace(v, 0)}
	if m.p == len(v) || v[m.p] != '{' {
		return w, nil
	}
	for m.next() {
		from := m.p
		switch {
		case string(m.key) == "schema" && w.schema == 0:
			w.schema, w.last = from, false
		case string(m.key) == "payload" && w.payload == 0:
			w.payload, w.last = from, true
		default:
			return wrapped{}, nil
		}
		var err error
		if m.p, err = jsonscan.SkipValue(v, from); err != nil {
			return w, at(m.p, err)
		}
		if w.last {
			w.end = m.p
		}
	}
	if m.err == nil {
		m.err = onlySpace(v, m.p)
	}
	if w.schema == 0 || w.payload == 0 {
		return wrapped{}, m.err
	}
	return w, m.err
}

// unwrapper strips the schemas from a feed's keys or values. A schema is most of the text, so it is
// only compared with the previous one.
type unwrapper struct {
	head   []byte // the previous text before its payload, if that came last
	text   []byte // of the schema
	schema connectschema.Node
}

// payload returns the payload as v[p:], and whether the schema has changed.
func (u *unwrapper) payload(text []byte) (v []byte, p int, changed bool, err error) {
	text = trimTrailingSpace(text)
	if last := len(text) - 1; len(u.head) > 0 && last > len(u.head) && text[last] == '}' && bytes.HasPrefix(text, u.head) {
		if v = trimTrailingSpace(text[:last]); len(v) > len(u.head) {
			return v, jsonscan.SkipSpace(v, len(u.head)), false, nil
		}
	}
	w, err := unwrap(text)
	if err != nil {
		return nil, 0, false, err
	}
	u.forget()
	if w.payload == 0 {
		if p = jsonscan.SkipSpace(text, 0); p == len(text) {
			return nil, 0, false, errors.New("the value is empty, not a JSON object")
		}
		return text, p, u.adopt(nil), nil
	}
	if w.last {
		u.head = append(u.head, text[:w.payload]...)
	}
	return text[:w.end], w.payload, u.adopt(valueAt(text, w.schema)), nil
}

// forget makes the next call parse the whole text, since a prefix can match by accident. It reports
// whether that makes a difference.
func (u *unwrapper) forget() bool {
	had := len(u.head) > 0
	u.head = u.head[:0]
	return had
}

func (u *unwrapper) adopt(schema []byte) (changed bool) {
	if bytes.Equal(schema, u.text) {
		return false
	}
	u.text, u.schema = append(u.text[:0], schema...), connectschema.Parse(schema)
	return true
}

func trimTrailingSpace(text []byte) []byte {
	if len(text) > 0 && text[len(text)-1] > ' ' {
		return text
	}
	return bytes.TrimRight(text, " \t\r\n")
}

// learn sets the encodings of all columns from the current schemas.
func (d *debeziumDecoder) learn() {
	flat, row := d.value.schema, d.value.schema.Member("after")
	d.learnFields(d.flat, flat)
	d.learnFields(d.flatDeletedKey, flat)
	d.learnFields(d.row, row)
	d.learnFields(d.beforeKey, row)
	for _, column := range d.recordKey.columns {
		name, key := column.fields[0].key, d.recordKey.schema
		if key.Type != "struct" { // a bare value
			key.Field = name
			key = connectschema.Node{Fields: []connectschema.Node{key}}
		}
		// Keys and values have their own converters, and often only values have schemas.
		for _, s := range []connectschema.Node{key, row, flat} {
			d.learnFields(column, s)
			if s.Member(name).Type != "" {
				break
			}
		}
	}
}

func (d *debeziumDecoder) learnFields(part *jsonDecoder, object connectschema.Node) {
	for i := range part.fields {
		if f := &part.fields[i]; f.object == 0 {
			part.learn(f, object.Member(f.key), d.undeclared(f.key))
		}
	}
}

// undeclared returns a column's encoding in a feed without a schema.
func (d *debeziumDecoder) undeclared(column string) wireType {
	switch {
	case slices.Contains(d.dates, column):
		return wireType{encoding: wireDays, wall: true}
	case eventPath(column) != nil:
		return wireType{}
	}
	return wireType{wall: true, mayBeDay: d.dates == nil && !d.row.times.numbers.Trusted}
}

// learn sets the encoding of a field, and of its elements, by s or else to undeclared.
func (d *jsonDecoder) learn(f *jsonField, s connectschema.Node, undeclared wireType) {
	if f.typ.Kind == columnar.List && f.typ.Elem.Plain() {
		if f.elems == nil {
			f.elems = d.over(columns{Schema: f.typ.Elem, Cols: f.col.Elems})
		}
		f.elems.learn(&f.elems.fields[0], *cmp.Or(s.Items, &connectschema.Node{}), undeclared)
		return
	}
	unit, isTime := timeUnits[s.Name]
	scale, err := strconv.Atoi(s.Parameters["scale"])
	switch {
	case isTime:
		f.wire = wireType{encoding: wireTime, unit: unit, wall: true}
	case s.Name == "io.debezium.time.Date", s.Name == "org.apache.kafka.connect.data.Date":
		f.wire = wireType{encoding: wireDays, wall: true}
	case s.Name == "io.debezium.time.IsoDate", s.Name == "io.debezium.time.IsoTimestamp":
		f.wire = wireType{encoding: wirePlain, wall: true}
	case s.Name == "org.apache.kafka.connect.data.Decimal" && err == nil:
		f.wire = wireType{encoding: wireUnscaled, scale: scale}
	case s.Type != "" && s.Type != "bytes":
		f.wire = wireType{encoding: wirePlain}
	default:
		f.wire = undeclared
	}
	switch { // the numbers that the layout's fast path can take as they are
	case f.wire.encoding == wireDays, f.wire.wall && d.times.zoned:
		f.unit = plausibleRange{}
	case isTime:
		f.unit = plausible[unit]
	default:
		f.unit = plausible[f.typ.Unit]
	}
}
