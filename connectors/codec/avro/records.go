package avro

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/internal/schemas/avroschema"
)

// Record holds a record's values by the attribute field-id of its fields, as Iceberg's manifests need them. A value is
// nil, or a bool, int64, string, []byte, []any or Record. An array of int keys and their values is a Record too.
// Fields without an ID or of another type are not read.
type Record map[int]any

// ReadRecords calls do for each record of a container file, and stops at its first error.
func ReadRecords(file []byte, do func(Record) error) error {
	c, err := openContainer(codec.File{ReaderAt: bytes.NewReader(file), Size: int64(len(file))})
	if err != nil {
		return err
	}
	for at := c.first; at < c.file.Size; {
		b, err := c.blockAt(at)
		if err != nil {
			return err
		}
		if err := c.readRecords(b, do); err != nil {
			return err
		}
		at = b.end()
	}
	return nil
}

func (c *container) readRecords(b block, do func(Record) error) error {
	data, err := c.data(b)
	if err == nil {
		data, err = c.decompress(nil, data)
	}
	in := cursor{buf: data}
	for row := int64(0); row < b.rows && err == nil; row++ {
		r := in.record(c.root)
		if err = in.err; err == nil {
			err = do(r)
		}
	}
	return cmp.Or(err, in.end())
}

func (c *cursor) value(t *avroschema.Type) any {
	switch t.Kind {
	case avroschema.Boolean:
		return c.boolean()
	case avroschema.Int, avroschema.Long:
		return c.long()
	case avroschema.String:
		return string(c.sized())
	case avroschema.Bytes, avroschema.Fixed:
		return bytes.Clone(c.bytes(t))
	case avroschema.Union:
		return c.value(c.branch(t))
	case avroschema.Record:
		return c.record(t)
	case avroschema.Array:
		return c.array(t)
	}
	c.skip(t)
	return nil
}

func (c *cursor) record(t *avroschema.Type) Record {
	if !c.spend(1+len(t.Fields)) || !c.enter() {
		return nil
	}
	defer c.leave()
	r := make(Record, len(t.Fields))
	for _, f := range t.Fields {
		if id, v := fieldID(f), c.value(f.Type); id >= 0 && v != nil {
			r[id] = v
		}
	}
	return r
}

func (c *cursor) array(t *avroschema.Type) any {
	if !c.enter() {
		return nil
	}
	defer c.leave()
	if value := pairValue(t); value != nil {
		pairs := Record{}
		for left := int64(0); c.item(&left); {
			key := c.long()
			pairs[int(key)] = c.value(value)
		}
		return pairs
	}
	var items []any
	for left := int64(0); c.item(&left); {
		items = append(items, c.value(t.Elem))
	}
	return items
}

// fieldID returns -1 if the field has none.
func fieldID(f *avroschema.Field) int {
	number, _ := f.Attribute("field-id").(json.Number)
	if id, err := number.Int64(); err == nil {
		return int(id)
	}
	return -1
}

// pairValue returns the type of the values in an array of int keys and values, and otherwise nil.
func pairValue(t *avroschema.Type) *avroschema.Type {
	if t.Kind == avroschema.Array {
		if f := t.Elem.Fields; len(f) == 2 && f[0].Name == "key" && f[0].Type.Kind == avroschema.Int {
			return f[1].Type
		}
	}
	return nil
}

// RecordWriter writes a container file of Records.
type RecordWriter struct {
	blocks *blockWriter
	root   *avroschema.Type
}

// NewRecordWriter begins a file. Each union of the schema must be null and then one other type. meta has further keys
// and values of the header, in turn.
func NewRecordWriter(out io.Writer, schema string, meta ...string) (*RecordWriter, error) {
	root, err := parse(&codec.Schema{Text: schema})
	if err != nil {
		return nil, err
	}
	blocks, err := newBlockWriter(out, schema, compressionField.Default, meta...)
	return &RecordWriter{blocks, root}, err
}

// Write adds a record, without the values for which the schema has no field.
func (w *RecordWriter) Write(r Record) error {
	e := recordEncoder{out: w.blocks.block}
	e.value("the record", w.root, r)
	if e.err != nil {
		return e.err
	}
	return w.blocks.grow(e.out)
}

// Close completes the file. It does not close the io.Writer.
func (w *RecordWriter) Close() error { return w.blocks.flush() }

// recordEncoder keeps its first error.
type recordEncoder struct {
	out []byte
	err error
}

func (e *recordEncoder) value(name string, t *avroschema.Type, v any) {
	if t.Kind == avroschema.Union {
		if v == nil {
			e.out = appendLong(e.out, 0)
			return
		}
		e.out, t = appendLong(e.out, 1), t.Branches[1]
	}
	if !e.fits(name, t, v) && e.err == nil {
		e.err = fmt.Errorf("%s needs %s, not %T", name, t, v)
	}
}

// fits appends v, and reports whether it has the type.
func (e *recordEncoder) fits(name string, t *avroschema.Type, v any) bool {
	switch v := v.(type) {
	case bool:
		e.out = append(e.out, 0)
		if v {
			e.out[len(e.out)-1] = 1
		}
		return t.Kind == avroschema.Boolean
	case int64:
		e.out = binary.AppendVarint(e.out, v)
		return t.Kind == avroschema.Long || t.Kind == avroschema.Int && v == int64(int32(v))
	case string:
		e.out = appendSized(e.out, []byte(v))
		return t.Kind == avroschema.String
	case []byte:
		if t.Kind == avroschema.Fixed {
			e.out = append(e.out, v...)
			return len(v) == t.Size
		}
		e.out = appendSized(e.out, v)
		return t.Kind == avroschema.Bytes
	case []any:
		if t.Kind == avroschema.Array {
			e.items(len(v), func(i int) { e.value(name, t.Elem, v[i]) })
		}
		return t.Kind == avroschema.Array
	case Record:
		if value := pairValue(t); value != nil {
			keys := slices.Sorted(maps.Keys(v))
			e.items(len(keys), func(i int) {
				e.out = appendLong(e.out, keys[i])
				e.value(name, value, v[keys[i]])
			})
			return true
		}
		for _, f := range t.Fields {
			e.value(f.Name, f.Type, v[fieldID(f)])
		}
		return t.Kind == avroschema.Record
	}
	return false
}

func (e *recordEncoder) items(n int, item func(i int)) {
	if n > 0 {
		e.out = appendLong(e.out, n)
	}
	for i := range n {
		item(i)
	}
	e.out = appendLong(e.out, 0)
}
