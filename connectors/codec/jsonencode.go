package codec

import (
	"bytes"
	"encoding/base64"
	stdjson "encoding/json"
	"fmt"
	"slices"
	"strconv"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// jsonEncoder writes objects. The text between the values is precomputed.
type jsonEncoder struct {
	cols  []jsonColumn
	tail  []byte
	plain bool // encodes scalar list elements
}

type jsonColumn struct {
	name    string
	at      int              // in the batch
	before  []byte           // `{"ad":`, `,"ad":`, or with the brackets of nested objects `},"ad":{"id":`
	objects []nullableObject // that begin with this column, outermost first
	valueWriter

	undeclared *undeclared.Filter // nil unless the column is "*"
}

// nullableObject is an object that is written as null if all its members are null.
type nullableObject struct {
	open   int // the position of its bracket in the text before its first column
	end    int // the index after its last column
	closes int // how many of the brackets after that column are its own
}

func newJSONEncoder(schema *columnar.Schema) *jsonEncoder {
	e := &jsonEncoder{plain: schema.Plain()}
	e.object(schema, schema.Entries())
	e.tail = slices.Grow(e.tail, shortText)
	return e
}

// object adds the columns of an object. tail is the text since the last value.
func (e *jsonEncoder) object(schema *columnar.Schema, entries []columnar.Entry) {
	entries, kept := splitUndeclared(schema, entries)
	e.tail = append(e.tail, '{')
	for i, entry := range entries {
		if i > 0 {
			e.tail = append(e.tail, ',')
		}
		e.tail = append(jsonscan.AppendString(e.tail, []byte(entry.Name)), ':')
		if entry.Column < 0 {
			e.nested(schema, entry.Entries)
			continue
		}
		e.column(schema, entry.Column, nil)
	}
	if kept >= 0 { // last, since only a row tells whether it needs a comma
		e.column(schema, kept, undeclared.NewFilter(undeclared.Beside(schema, kept)))
	}
	e.tail = append(e.tail, '}')
}

// column adds a column, which follows tail.
func (e *jsonEncoder) column(schema *columnar.Schema, at int, filter *undeclared.Filter) {
	c := schema.Columns[at]
	e.cols = append(e.cols, jsonColumn{name: c.Name, at: at, before: slices.Grow(e.tail, shortText), valueWriter: newValueWriter(c.Type), undeclared: filter})
	e.tail = nil
}

// nested adds the columns of an object within the row.
func (e *jsonEncoder) nested(schema *columnar.Schema, entries []columnar.Entry) {
	first, open := len(e.cols), len(e.tail)
	e.object(schema, entries)
	if !slices.ContainsFunc(e.cols[first:], func(c jsonColumn) bool { return !c.typ.Nullable }) {
		c := &e.cols[first]
		c.objects = slices.Insert(c.objects, 0, nullableObject{open: open, end: len(e.cols), closes: len(e.tail)})
	}
}

// Encode implements Encoder.
func (e *jsonEncoder) Encode(dst []byte, b *columnar.Batch, row int32) ([]byte, error) {
	begin, closed := len(dst), 0
	for i := 0; i < len(e.cols); i++ {
		c := &e.cols[i]
		if c.objects != nil {
			if o := e.nullObject(i, b, int(row)); o != nil {
				dst = append(append(dst, c.before[closed:o.open]...), "null"...)
				i, closed = o.end-1, o.closes
				continue
			}
		}
		c.bind(b.Cols[c.at])
		dst, closed = appendPart(dst, c.before[:cap(c.before)], closed, len(c.before)), 0
		var err error
		switch { // the first two cases save a call
		case c.only == columnar.Int64 && c.i64[row] >= 0:
			dst = appendUint(dst, uint64(c.i64[row]))
		case c.only == columnar.String:
			dst = c.string(dst, int(row))
		case c.undeclared != nil:
			dst, err = c.inline(dst, int(row))
		default:
			dst, err = c.json(dst, int(row))
		}
		if err != nil {
			return dst[:begin], fmt.Errorf("column %s: %w", c.name, err)
		}
	}
	return appendPart(dst, e.tail[:cap(e.tail)], closed, len(e.tail)), nil
}

// nullObject returns the outermost null object that begins with column i, or nil.
func (e *jsonEncoder) nullObject(i int, b *columnar.Batch, row int) *nullableObject {
	objects, end := e.cols[i].objects, i
	for end < objects[0].end && b.Cols[e.cols[end].at].IsNull(row) {
		end++
	}
	for k := range objects {
		if objects[k].end <= end {
			return &objects[k]
		}
	}
	return nil
}

// Header implements Encoder.
func (*jsonEncoder) Header() []byte { return nil }

// QuoteNonFinite makes NaN and the infinities strings, as PostgreSQL's to_json does. It is for the copy of a
// database and the answer to a query, which have no error rows.
func (e *jsonEncoder) QuoteNonFinite() {
	for i := range e.cols {
		e.cols[i].quoteNonFinite()
	}
}

func (w *valueWriter) quoteNonFinite() {
	w.quotesNonFinite = true
	if w.list != nil {
		w.list.elems.QuoteNonFinite()
	}
}

// writeUnixTimes makes times numbers, each in the unit of its column.
func (e *jsonEncoder) writeUnixTimes() {
	for i := range e.cols {
		c := &e.cols[i]
		c.unixTimes = true
		if c.list != nil {
			c.list.elems.writeUnixTimes()
		}
	}
}

// AppendJSON appends one value as JSON. To write many rows, use an Encoder.
func AppendJSON(dst []byte, t columnar.Type, col arrow.Array, row int) ([]byte, error) {
	if !col.IsNull(row) { // the usual keys need no writer
		switch a := col.(type) {
		case *array.Int64:
			return appendInt(dst, a.Value(row)), nil
		case *array.String:
			if t.Kind == columnar.String {
				return jsonscan.AppendString(dst, scalar.Text(a.Value(row))), nil
			}
		}
	}
	w := newValueWriter(t)
	w.bind(col)
	return w.json(dst, row)
}

// valueWriter writes one column's values as text. Arrays are immutable, so it caches the slices of
// the current one.
type valueWriter struct {
	typ  columnar.Type
	time timeWriter

	col   arrow.Array
	only  columnar.Kind // of all values; Invalid if some are null
	i64   []int64
	f64   []float64
	off   []int32
	data  []byte
	bools *array.Boolean
	list  *listWriter

	plainFrom, plainTo int // this part of data needs no escapes

	quotesNonFinite bool
	unixTimes       bool
}

func newValueWriter(t columnar.Type) valueWriter {
	w := valueWriter{typ: t, time: newTimeWriter()}
	if t.Kind == columnar.List {
		w.list = newListWriter(t)
	}
	return w
}

func (w *valueWriter) bind(col arrow.Array) {
	type words = [2]uintptr // arrays are pointers, and comparing interfaces is a call
	if *(*words)(unsafe.Pointer(&w.col)) != *(*words)(unsafe.Pointer(&col)) {
		w.rebind(col)
	}
}

func (w *valueWriter) rebind(col arrow.Array) {
	w.col = col
	w.only = w.typ.Kind
	w.plainTo = 0
	if col.NullN() > 0 {
		w.only = columnar.Invalid
	}
	switch a := col.(type) {
	case *array.Int64, *array.Timestamp, *array.Date64, *array.Decimal64:
		w.i64 = columnar.Int64s(a)
	case *array.Float64:
		w.f64 = a.Float64Values()
	case *array.Boolean:
		w.bools = a
	case *array.String:
		w.off, w.data = a.ValueOffsets(), bytesOf(a.Data())
	case *array.Binary:
		w.off, w.data = a.ValueOffsets(), bytesOf(a.Data())
	case *array.List:
		w.list.bind(a)
	default:
		panic(fmt.Sprintf("codec: no column of %s", col.DataType()))
	}
}

// bytesOf returns the buffer that offsets of a text column point into.
func bytesOf(d arrow.ArrayData) []byte {
	if b := d.Buffers()[2]; b != nil {
		return b.Bytes()
	}
	return nil
}

func (w *valueWriter) null(row int) bool { return w.only == columnar.Invalid && w.col.IsNull(row) }

func (w *valueWriter) bytes(row int) []byte { return w.data[w.off[row]:w.off[row+1]] }

// json appends a row's value as JSON.
func (w *valueWriter) json(dst []byte, row int) ([]byte, error) {
	if w.null(row) {
		return append(dst, "null"...), nil
	}
	switch w.typ.Kind {
	case columnar.Int64:
		return appendInt(dst, w.i64[row]), nil
	case columnar.Float64:
		if w.quotesNonFinite {
			return appendAnyFloat(dst, w.f64[row])
		}
		return appendFloat(dst, w.f64[row])
	case columnar.Decimal:
		return appendUnits(dst, w.i64[row], w.typ.Scale), nil
	case columnar.Bool:
		return strconv.AppendBool(dst, w.bools.Value(row)), nil
	case columnar.Timestamp:
		if w.unixTimes {
			return appendUnixTime(dst, w.i64[row], w.typ.Unit), nil
		}
		dst = append(dst, '"')
		dst, err := w.time.append(dst, w.i64[row])
		return append(dst, '"'), err
	case columnar.Date:
		return append(columnar.AppendDate(append(dst, '"'), w.i64[row]), '"'), nil
	case columnar.String:
		return w.string(dst, row), nil
	case columnar.Bytes:
		dst = append(dst, '"')
		dst = base64.StdEncoding.AppendEncode(dst, w.bytes(row))
		return append(dst, '"'), nil
	case columnar.JSON:
		return appendRaw(dst, w.bytes(row)), nil
	case columnar.List:
		return w.list.json(dst, row)
	}
	panic("codec: no notation for " + w.typ.String())
}

// string appends a row's value as a JSON string. A column's strings are adjacent, so one search for
// escapes serves the next rows too.
func (w *valueWriter) string(dst []byte, row int) []byte {
	const ahead = 512 // bytes; wasted if the next rows are not written
	from, to := int(w.off[row]), int(w.off[row+1])
	if from < w.plainFrom || to > w.plainTo {
		w.plainFrom, w.plainTo = from, jsonscan.PlainEnd(w.data[:min(to+ahead, len(w.data))], from)
		if to > w.plainTo {
			return jsonscan.AppendString(dst, w.data[from:to])
		}
	}
	return append(appendPart(append(dst, '"'), w.data, from, to), '"')
}

// shortText is the length up to which appendPart needs no call.
const shortText = 16

// appendPart appends text[from:to]. It can overwrite spare capacity after its result.
func appendPart(dst, text []byte, from, to int) []byte {
	n := len(dst)
	if to-from > shortText || from+shortText > len(text) || n+shortText > cap(dst) {
		return append(dst, text[from:to]...)
	}
	*(*[shortText]byte)(dst[n : n+shortText]) = [shortText]byte(text[from : from+shortText])
	return dst[:n+to-from]
}

// appendRaw appends the text of a JSON column, on one line.
func appendRaw(dst, raw []byte) []byte {
	if bytes.IndexByte(raw, '\n') < 0 {
		return append(dst, raw...)
	}
	var line bytes.Buffer
	if stdjson.Compact(&line, raw) != nil {
		return jsonscan.AppendString(dst, raw) // an operator produced invalid JSON
	}
	return append(dst, line.Bytes()...)
}
