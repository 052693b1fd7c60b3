package codec

import (
	"bytes"
	stdjson "encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/millrace/millrace/operators/columnar"
)

// wrapped locates the parts of {"schema": …, "payload": …}. payload is 0 for other values.
type wrapped struct {
	schema, payload, end int  // end of the payload
	last                 bool // the payload is the last member
}

func unwrap(v []byte) (wrapped, error) {
	w := wrapped{}
	m := members{v: v, p: skipSpace(v, 0)}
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
		if m.p, err = skipValue(v, from); err != nil {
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

// payload strips any schema envelope from value. The payload is v[p:].
func (d *debeziumDecoder) payload(value []byte) (v []byte, p int, err error) {
	value = bytes.TrimRight(value, " \t\r\n")
	if last := len(value) - 1; len(d.head) > 0 && last > len(d.head) && value[last] == '}' && bytes.HasPrefix(value, d.head) {
		return bytes.TrimRight(value[:last], " \t\r\n"), len(d.head), nil
	}
	w, err := unwrap(value)
	if err != nil {
		return nil, 0, err
	}
	if w.payload == 0 {
		if p = skipSpace(value, 0); p == len(value) {
			return nil, 0, errors.New("the value is empty, not a JSON object")
		}
		if d.learned {
			d.learn(nil)
		}
		return value, p, nil
	}
	d.head = d.head[:0]
	if w.last {
		d.head = append(d.head, value[:w.payload]...)
	}
	d.learn(value[w.schema:])
	return value[:w.end], w.payload, nil
}

// connectSchema is a node of a Kafka Connect schema.
type connectSchema struct {
	Field      string
	Type       string
	Name       string // the logical type
	Fields     []connectSchema
	Parameters map[string]string
}

// learn takes value encodings from the schema at the start of text. nil restores the declared ones.
func (d *debeziumDecoder) learn(text []byte) {
	d.learned = text != nil
	var s connectSchema
	_ = stdjson.NewDecoder(bytes.NewReader(text)).Decode(&s) // a null or malformed schema has no fields
	for _, part := range []*jsonDecoder{d.flat, d.flatDeletedKey} {
		part.learn(s.Fields)
	}
	var row []connectSchema
	for _, f := range s.Fields {
		if f.Field == "after" {
			row = f.Fields
		}
	}
	for _, part := range []*jsonDecoder{d.row, d.deletedKey} {
		part.learn(row)
	}
}

func (d *jsonDecoder) learn(fields []connectSchema) {
	d.layout.known = false
	for i := range d.fields {
		f := &d.fields[i]
		f.typ.Unit, f.wire = f.col.Type.Unit, nil
		for _, s := range fields {
			if f.object == 0 && s.Field == f.key {
				f.learn(s)
			}
		}
		f.unit = plausible[f.typ.Unit]
	}
}

func (f *jsonField) learn(s connectSchema) {
	switch s.Name {
	case "io.debezium.time.Timestamp", "org.apache.kafka.connect.data.Timestamp":
		f.typ.Unit = columnar.Millisecond
	case "io.debezium.time.MicroTimestamp":
		f.typ.Unit = columnar.Microsecond
	case "io.debezium.time.NanoTimestamp":
		f.typ.Unit = columnar.Nanosecond
	case "org.apache.kafka.connect.data.Decimal":
		if scale, err := strconv.ParseUint(s.Parameters["scale"], 10, 8); err == nil {
			f.wire = &wireDecimal{base64: true, scale: uint8(scale)}
		}
	case "":
		if s.Type == "string" {
			f.wire = &wireDecimal{}
		}
	}
}

// members iterates over the object at p. After next, p is at the member's value, and the caller
// must advance it past the value. At the end, p is the index after the object.
type members struct {
	v      []byte
	p      int
	key    []byte // still escaped
	inside bool
	err    error
}

func (m *members) next() bool {
	v := m.v
	if !m.inside {
		m.inside = true
		m.p = skipSpace(v, m.p+1)
		if m.p < len(v) && v[m.p] == '}' {
			m.p++
			return false
		}
	} else {
		m.p = skipSpace(v, m.p)
		switch {
		case m.p == len(v):
			return m.fail(errEnd)
		case v[m.p] == '}':
			m.p++
			return false
		case v[m.p] != ',':
			return m.fail(fmt.Errorf("expected , or } after a value, found %s", quoted(v[m.p:])))
		}
		m.p = skipSpace(v, m.p+1)
	}
	if m.p == len(v) {
		return m.fail(errEnd)
	}
	if v[m.p] != '"' {
		return m.fail(fmt.Errorf("expected a quoted key, found %s", quoted(v[m.p:])))
	}
	end := skipString(v, m.p+1)
	if end == 0 {
		return m.fail(errUnclosed)
	}
	m.key = v[m.p+1 : end-1]
	if m.p = skipSpace(v, end); m.p == len(v) || v[m.p] != ':' {
		return m.fail(fmt.Errorf("expected a colon after the key %s", quoted(m.key)))
	}
	if m.p = skipSpace(v, m.p+1); m.p == len(v) {
		return m.fail(errEnd)
	}
	return true
}

func (m *members) fail(err error) bool {
	m.err = at(m.p, err)
	return false
}

// onlySpace returns an error if anything but whitespace follows p.
func onlySpace(v []byte, p int) error {
	if p = skipSpace(v, p); p != len(v) {
		return at(p, fmt.Errorf("unexpected text after the object: %s", quoted(v[p:])))
	}
	return nil
}
