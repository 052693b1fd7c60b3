package flat

import (
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/connectors/codec"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Values reads one column, batch after batch, without allocating. It is not safe for concurrent use.
type Values struct {
	Type   columnar.Type
	Ints   []int64   // of int64, timestamp, date and decimal
	Floats []float64 // of float64
	Elem   *Values   // of a list whose elements are not objects

	array   arrow.Array
	nulls   bool
	offsets []int32 // into data or Elem
	data    []byte

	json  codec.Encoder // of a list
	batch columnar.Batch
}

// NewValues returns a reader of columns of a type.
func NewValues(t columnar.Type) *Values {
	v := &Values{Type: t}
	if t.Kind != columnar.List {
		return v
	}
	if t.Elem.Plain() {
		v.Elem = NewValues(t.Elem.Columns[0].Type)
	}
	v.batch = columnar.Batch{Schema: &columnar.Schema{Columns: []columnar.Column{{Name: "v", Type: t}}}, Cols: make([]arrow.Array, 1)}
	json, _ := codec.Lookup("json")
	v.json, _ = json.NewEncoder(v.batch.Schema, spec.Config{}) // only an option can be invalid
	return v
}

// Bind selects the column that the other methods read.
func (v *Values) Bind(column arrow.Array) {
	v.array, v.nulls = column, column.NullN() > 0
	switch a := column.(type) {
	case *array.Int64, *array.Timestamp, *array.Date64, *array.Decimal64:
		v.Ints = columnar.Int64s(a)
	case *array.Float64:
		v.Floats = a.Float64Values()
	case *array.String:
		v.offsets, v.data = a.ValueOffsets(), a.ValueBytes()
	case *array.Binary:
		v.offsets, v.data = a.ValueOffsets(), a.ValueBytes()
	case *array.List:
		v.batch.Cols[0], v.batch.Rows = a, a.Len()
		if v.Elem != nil {
			v.Elem.Bind(columnar.Elements(a)[0])
		}
	}
}

// Null reports whether a row has no value.
func (v *Values) Null(row int) bool { return v.nulls && v.array.IsNull(row) }

// Bool returns a value of bool.
func (v *Values) Bool(row int) bool { return v.array.(*array.Boolean).Value(row) }

// Bytes returns a value of string, bytes or json.
func (v *Values) Bytes(row int) []byte {
	return v.data[v.offsets[row]-v.offsets[0] : v.offsets[row+1]-v.offsets[0]]
}

// Range returns the rows of Elem that a list consists of.
func (v *Values) Range(row int) (from, to int) {
	first, end := v.array.(*array.List).ValueOffsets(row)
	return int(first), int(end)
}

// AppendJSON appends a list as JSON.
func (v *Values) AppendJSON(dst []byte, row int) ([]byte, error) {
	object, err := v.json.Encode(dst, &v.batch, int32(row))
	if err != nil {
		return dst, err
	}
	return slices.Delete(object[:len(object)-len("}")], len(dst), len(dst)+len(`{"v":`)), nil
}

// AppendNumber appends an int64, decimal or float64 without an exponent, in the fewest digits that identify it.
func (v *Values) AppendNumber(dst []byte, row int) []byte {
	if v.Type.Kind == columnar.Float64 {
		return strconv.AppendFloat(dst, v.Floats[row], 'f', -1, 64)
	}
	units, scale := v.Ints[row], v.Type.Scale
	for ; scale > 0 && units%10 == 0; scale-- {
		units /= 10
	}
	return columnar.AppendDecimal(dst, units, scale)
}

// AsFloat returns a number as a float of 32 or 64 bits. ok is false unless the float is the same number or
// prints like it: 0.1 fits 32 bits, and 16777217 does not.
func (v *Values) AsFloat(row, bits int) (f float64, ok bool) {
	if v.Type.Kind == columnar.Float64 && (bits == 64 || float64(float32(v.Floats[row])) == v.Floats[row]) {
		return v.Floats[row], true
	}
	var given, kept [32]byte
	text := v.AppendNumber(given[:0], row)
	f, _ = strconv.ParseFloat(string(text), bits) // an overflow prints differently
	return f, string(strconv.AppendFloat(kept[:0], f, 'f', -1, bits)) == string(text)
}
