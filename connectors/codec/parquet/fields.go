package parquet

import (
	"errors"
	"io"
	"time"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// WideDecimalBytes is the size of a decimal in a column of bytes, which has its units in big-endian two's complement.
const WideDecimalBytes = 16

// ErrNoFieldIDs is the error of Fields.Open for a file that was not written for a table format.
var ErrNoFieldIDs = errors.New("the Parquet file has no field IDs")

// Fields is the schema that a table format, such as Iceberg, prescribes for its files. It has a Field for each column
// and object of the rows, by name.
type Fields map[string]Field

// Field is how a file stores a column or an object.
type Field struct {
	ID       int
	Name     string // in the file
	Required bool
	Fields   Fields // an object's members, a list's "element", or a map's "key" and "value"

	// Width is 4 for numbers that are stored in 32 bits. For bytes it is their fixed size, if they have one.
	Width int
	// Digits and Scale are those of a decimal. Its column has decimals of that scale, or bytes; see WideDecimalBytes.
	Digits, Scale int
	Local         bool // timestamps have no zone
	UUID          bool // bytes are a UUID
}

func (f Field) repetition() format.FieldRepetitionType {
	if f.Required {
		return format.Required
	}
	return format.Optional
}

// element returns the type of a leaf. The zero Field leaves it to the column.
func (f Field) element(t columnar.Type) format.SchemaElement {
	e := leafElement(t)
	switch {
	case f.Digits > 0:
		e = leafElement(columnar.Type{Kind: columnar.Decimal})
		e.Precision.V, e.Scale.V = int32(f.Digits), int32(f.Scale)
		e.LogicalType.Value = &format.DecimalType{Precision: e.Precision.V, Scale: e.Scale.V}
	case f.Local:
		e.LogicalType.Value = &format.TimestampType{Unit: micros}
	case f.UUID:
		e.LogicalType.Value = &format.UUIDType{}
	}
	switch {
	case f.Width > 0 && t.Kind == columnar.Bytes:
		e.Type.V, e.TypeLength = format.FixedLenByteArray, thrift.New(int32(f.Width))
	case f.Width == 4 && t.Kind == columnar.Float64:
		e.Type.V = format.Float
	case f.Width == 4:
		e.Type.V = format.Int32
	}
	return e
}

// Open reads columns from the fields that have their IDs, whatever the file calls them. zone is that of dates and
// times without one.
func (fs Fields) Open(in codec.File, schema *columnar.Schema, zone *time.Location) (_ codec.FileReader, err error) {
	defer recoverTo(&err)
	f, err := openFile(in)
	if err != nil {
		return nil, err
	}
	if len(f.root.children) > 0 && f.root.children[0].id == 0 {
		return nil, ErrNoFieldIDs
	}
	names := map[int]string{}
	fs.addNames(names)
	f.root.rename(names)
	return readFile(f, schema, nil, spec.Config{Values: map[string]spec.Value{zoneField.Name: {Zone: zone}}})
}

func (fs Fields) addNames(byID map[int]string) {
	for name, f := range fs {
		byID[f.ID] = name
		f.Fields.addNames(byID)
	}
}

func (n *node) rename(byID map[int]string) {
	n.name, n.typ.unscaled = byID[n.id], n.typ.meaning == decimal
	for _, child := range n.children {
		child.rename(byID)
	}
}

// FieldWriter writes a file whose schema is given.
type FieldWriter struct{ file *writer }

// Summary describes a file, for the index of a table.
type Summary struct {
	Rows, Bytes int64
	Groups      []int64         // the offsets of the row groups
	Columns     []ColumnSummary // except those within lists and maps
}

// ColumnSummary describes the values of one field.
type ColumnSummary struct {
	Field
	Bytes, Nulls, NaNs int64
	// Low and High are encoded as in Parquet's statistics, and leave NaN out. They are nil for bools and plain bytes,
	// and without a value.
	Low, High []byte
}

// NewWriter begins a file. compression is a value of that option; any other stands for its default.
func (fs Fields) NewWriter(w io.Writer, schema *columnar.Schema, compression string) (FieldWriter, error) {
	file, err := startFile(w, schema, fs, compression)
	return FieldWriter{file}, err
}

// Write adds the selected rows. The caller has checked that each value fits its field, and that a required field is
// null only within an optional object whose columns are all null.
func (w FieldWriter) Write(b *columnar.Batch) error {
	w.file.slots = w.file.slots[:0]
	for row := range b.Selected() {
		w.file.slots = append(w.file.slots, slot{index: row})
	}
	return w.file.addRows(b)
}

// Size returns the bytes that were written, which lack the open row group.
func (w FieldWriter) Size() int64 { return w.file.encoder.out.size }

// Close completes the file. It does not close the io.Writer.
func (w FieldWriter) Close() (Summary, error) {
	err := w.file.Close()
	s := Summary{Rows: w.file.meta.NumRows, Bytes: w.Size()}
	for _, g := range w.file.meta.RowGroups {
		s.Groups = append(s.Groups, g.FileOffset)
	}
	for i, leaf := range w.file.leaves {
		if leaf.rep > 0 {
			continue
		}
		c := ColumnSummary{Field: leaf.given, NaNs: leaf.nans}
		c.Low, c.High, _ = leaf.bounds(leaf.extremes, columnar.NewBuffer(leaf.extremes.Type, 2))
		for _, g := range w.file.meta.RowGroups {
			c.Bytes += g.Columns[i].MetaData.TotalCompressedSize
			c.Nulls += g.Columns[i].MetaData.Statistics.NullCount
		}
		s.Columns = append(s.Columns, c)
	}
	return s, err
}
