package parquet

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/connectors/codec/internal/rows"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// groupBytes is the size of the columns in memory at which a row group is written.
const groupBytes = 32 << 20

// writer collects a row group in memory, and then encodes it column by column. Knowing all of a chunk's
// values, it can choose between a dictionary and PLAIN without a fallback in the middle.
type writer struct {
	schema  *columnar.Schema
	fields  []*field // by column
	row     *object
	leaves  []*leafBuffer
	encoder chunkEncoder
	meta    format.FileMetaData
	rows    int64 // in the open group
	slots   []slot
}

func newWriter(w io.Writer, schema *columnar.Schema, cfg spec.Config) (codec.FileWriter, error) {
	if zone := cfg.Values[zoneField.Name]; zone.Set {
		return nil, spec.Errorf(zone.Pos, "unknown-key", "zone applies to reading; times are written in UTC")
	}
	if len(schema.Columns) == 0 {
		return nil, spec.Errorf(cfg.Pos, "schema-missing", "a Parquet file needs a column")
	}
	out, err := startFile(w, schema, nil, cfg.Values[compressionField.Name].Text)
	if err != nil {
		return nil, spec.Errorf(cfg.Pos, "range", "%v", err)
	}
	return out, out.encoder.out.err
}

// startFile derives the file's schema from the columns, unless it is given.
func startFile(w io.Writer, schema *columnar.Schema, given Fields, compression string) (*writer, error) {
	out := &writer{schema: schema, fields: make([]*field, len(schema.Columns)), meta: format.FileMetaData{Version: 1, CreatedBy: "millrace version 1.0.0"}}
	out.encoder = chunkEncoder{out: &output{w: w}, compressor: cmp.Or(compressors[compression], compressors[compressionField.Default])}
	entries := schema.Entries()
	out.meta.Schema = append(out.meta.Schema, format.SchemaElement{Name: "schema", NumChildren: thrift.New(int32(len(entries)))})
	out.row = out.addMembers(schema, entries, out.fields, place{given: Field{Fields: given}})
	if _, _, err := parseSchema(out.meta.Schema); err != nil {
		return nil, err
	}
	out.encoder.out.write([]byte(magic))
	return out, nil
}

// place is where a field lies in the file's schema.
type place struct {
	path     []string
	def, rep uint8
	optional bool
	given    Field // zero if the schema is derived
}

// add appends an element to the schema, and returns the place of what it contains.
func (w *writer) add(at place, name string, repetition format.FieldRepetitionType, e format.SchemaElement) place {
	if given, ok := at.given.Fields[name]; ok {
		at.given = given
		name = given.Name
		e.FieldID = int32(given.ID)
		repetition = given.repetition()
	}
	at.optional = repetition == format.Optional
	e.Name, e.RepetitionType = name, thrift.New(repetition)
	w.meta.Schema = append(w.meta.Schema, e)
	at.path = append(at.path[:len(at.path):len(at.path)], name)
	if repetition != format.Required {
		at.def++
	}
	if repetition == format.Repeated {
		at.rep++
	}
	return at
}

func groupOf(members int) format.SchemaElement {
	return format.SchemaElement{NumChildren: thrift.New(int32(members))}
}

// addMembers declares entries in their order, and puts their fields into byColumn.
func (w *writer) addMembers(s *columnar.Schema, entries []columnar.Entry, byColumn []*field, at place) *object {
	o := &object{}
	for _, e := range entries {
		if e.Column < 0 {
			inner := w.addObject(e.Name, s, e.Entries, byColumn, at)
			o.inner, o.columns = append(o.inner, inner), append(o.columns, inner.columns...)
		} else {
			byColumn[e.Column] = w.addField(e.Name, s.Columns[e.Column].Type, at)
			o.own, o.columns = append(o.own, e.Column), append(o.columns, e.Column)
		}
	}
	return o
}

// addObject declares a group, which is optional if all its columns can be null.
func (w *writer) addObject(name string, s *columnar.Schema, entries []columnar.Entry, byColumn []*field, at place) *object {
	repetition := format.Required
	if rows.Nullable(s, columnar.Entry{Column: -1, Entries: entries}) {
		repetition = format.Optional
	}
	at = w.add(at, name, repetition, groupOf(len(entries)))
	o := w.addMembers(s, entries, byColumn, at)
	o.optional = at.optional
	return o
}

func (w *writer) addField(name string, t columnar.Type, at place) *field {
	if t.Map != nil {
		return w.addMap(name, t.Elem, at)
	}
	if t.Kind == columnar.List {
		return w.addList(name, t.Elem, at)
	}
	repetition, e := format.Required, at.given.Fields[name].element(t)
	if t.Nullable {
		repetition = format.Optional
	}
	leaf := &leafBuffer{place: w.add(at, name, repetition, e), physical: e.Type.V, values: columnar.NewBuffer(t, 0), extremes: columnar.NewBuffer(t, 0)}
	w.leaves = append(w.leaves, leaf)
	w.meta.ColumnOrders = append(w.meta.ColumnOrders, format.ColumnOrder{Value: &format.TypeDefinedOrder{}})
	return &field{optional: leaf.optional, leaf: leaf}
}

func (w *writer) addList(name string, element *columnar.Schema, at place) *field {
	list := groupOf(1)
	list.LogicalType.Value, list.ConvertedType = &format.ListType{}, thrift.New(deprecated.List)
	outer := w.add(at, name, format.Optional, list)
	at = w.add(outer, "list", format.Repeated, groupOf(1))
	f := &field{optional: outer.optional, rep: at.rep, elements: make([]*field, len(element.Columns))}
	entries := element.Entries()
	if element.Plain() {
		f.elements[0], f.element = w.addField("element", element.Columns[0].Type, at), &object{own: []int{0}}
	} else {
		f.element = w.addObject("element", element, entries, f.elements, at)
	}
	return f
}

func (w *writer) addMap(name string, entry *columnar.Schema, at place) *field {
	group := groupOf(1)
	group.LogicalType.Value, group.ConvertedType = &format.MapType{}, thrift.New(deprecated.Map)
	outer := w.add(at, name, format.Optional, group)
	at = w.add(outer, "key_value", format.Repeated, groupOf(2))
	f := &field{optional: outer.optional, rep: at.rep, elements: make([]*field, len(entry.Columns))}
	f.element = w.addMembers(entry, entry.Entries(), f.elements, at)
	return f
}

// leafElement returns the type of a leaf, annotated in the current way and in the older one.
func leafElement(t columnar.Type) format.SchemaElement {
	annotated := func(physical format.Type, logical format.LogicalTypeValue, converted deprecated.ConvertedType) format.SchemaElement {
		return format.SchemaElement{Type: thrift.New(physical), LogicalType: format.LogicalType{Value: logical}, ConvertedType: thrift.New(converted)}
	}
	switch t.Kind {
	case columnar.Bool:
		return format.SchemaElement{Type: thrift.New(format.Boolean)}
	case columnar.Int64:
		return format.SchemaElement{Type: thrift.New(format.Int64)}
	case columnar.Float64:
		return format.SchemaElement{Type: thrift.New(format.Double)}
	case columnar.String:
		return annotated(format.ByteArray, &format.StringType{}, deprecated.UTF8)
	case columnar.JSON:
		return annotated(format.ByteArray, &format.JsonType{}, deprecated.Json)
	case columnar.Timestamp:
		return annotated(format.Int64, &format.TimestampType{IsAdjustedToUTC: true, Unit: micros}, deprecated.TimestampMicros)
	case columnar.Date:
		return annotated(format.Int32, &format.DateType{}, deprecated.Date)
	case columnar.Decimal:
		e := annotated(format.Int64, &format.DecimalType{Scale: int32(t.Scale), Precision: columnar.DecimalDigits}, deprecated.Decimal)
		e.Scale, e.Precision = thrift.New(int32(t.Scale)), thrift.New(int32(columnar.DecimalDigits))
		return e
	}
	return format.SchemaElement{Type: thrift.New(format.ByteArray)}
}

// Write implements codec.FileWriter.
func (w *writer) Write(b *columnar.Batch, rowError func(row int32, err error)) error {
	var doubtful []int
	for i, f := range w.fields {
		if f.mayRefuse(b.Cols[i]) {
			doubtful = append(doubtful, i)
		}
	}
	w.slots = w.slots[:0]
	for row := range b.Selected() {
		if err := w.check(b.Cols, doubtful, int(row)); err != nil {
			rowError(row, err)
		} else {
			w.slots = append(w.slots, slot{index: row})
		}
	}
	return w.addRows(b)
}

// addRows adds the rows that slots names.
func (w *writer) addRows(b *columnar.Batch) error {
	w.row.add(w.fields, b.Cols, w.slots)
	w.rows += int64(len(w.slots))
	size := 0
	for _, leaf := range w.leaves {
		size += leaf.values.Bytes() + len(leaf.defs) + len(leaf.reps)
	}
	if size >= groupBytes {
		w.flush()
	}
	return w.encoder.out.err
}

func (w *writer) check(cols []arrow.Array, doubtful []int, row int) error {
	for _, i := range doubtful {
		if w.fields[i].refuses(cols[i], row) {
			return fmt.Errorf("column %s has a null that its type %s does not allow", w.schema.Columns[i].Name, w.schema.Columns[i].Type)
		}
	}
	return nil
}

func (w *writer) flush() {
	if w.rows == 0 {
		return
	}
	g := format.RowGroup{NumRows: w.rows, FileOffset: w.encoder.out.size, Ordinal: int16(len(w.meta.RowGroups))}
	for _, leaf := range w.leaves {
		meta := w.encoder.write(leaf)
		g.Columns = append(g.Columns, format.ColumnChunk{MetaData: meta})
		g.TotalByteSize += meta.TotalUncompressedSize
		g.TotalCompressedSize += meta.TotalCompressedSize
		leaf.reset()
	}
	w.meta.RowGroups = append(w.meta.RowGroups, g)
	w.meta.NumRows += w.rows
	w.rows = 0
}

// Close implements codec.FileWriter.
func (w *writer) Close() error {
	w.flush()
	footer, err := thrift.Marshal(compact, &w.meta)
	if err != nil {
		return err
	}
	w.encoder.out.write(append(binary.LittleEndian.AppendUint32(footer, uint32(len(footer))), magic...))
	return w.encoder.out.err
}

// output counts what is written, and keeps the first error.
type output struct {
	w    io.Writer
	size int64
	err  error
}

func (o *output) write(p []byte) {
	o.size += int64(len(p))
	if o.err == nil {
		_, o.err = o.w.Write(p)
	}
}
