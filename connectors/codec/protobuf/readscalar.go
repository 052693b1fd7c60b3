package protobuf

import (
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/operators/columnar"
)

// scalar returns the read of one value into a column, or nil if their types do not match.
func (r *reader) scalar(f *field, col *columnar.Buffer) read {
	kind := col.Type.Kind
	numeric := kind == columnar.Int64 || kind == columnar.Float64 || kind == columnar.Decimal
	switch {
	case f.kind == protoreflect.Int64Kind && kind == columnar.Int64:
		return func(slot []value) error { col.AppendInt64(int64(slot[0])); return nil }
	case f.kind == protoreflect.BoolKind && kind == columnar.Bool:
		return func(slot []value) error { col.AppendBool(slot[0] != 0); return nil }
	case f.isText() && (kind == columnar.String || kind == columnar.Bytes || kind == columnar.JSON || kind == columnar.Date):
		return func(slot []value) error { return fit.Text(col, r.bytes(slot[0])) }
	case f.isFloat() && numeric:
		return func(slot []value) error {
			x, bits := f.float(slot[0])
			return r.fit.Float(col, x, bits)
		}
	case f.enum != nil && kind == columnar.String:
		return r.enumName(f, col)
	case f.isInteger() && (numeric || kind == columnar.String || kind == columnar.Timestamp || kind == columnar.Date):
		return r.integer(f, col)
	case f.means(timestamp) && kind == columnar.Timestamp:
		return func(parts []value) error {
			seconds, nanos, err := r.timestamp(f.message, parts)
			col.AppendInt64(seconds*1e6 + nanos/1e3)
			return err
		}
	case f.isDate() && kind == columnar.Date:
		return func(parts []value) error {
			date, err := r.date(f.message, parts)
			col.AppendInt64(date)
			return err
		}
	case f.means(decimal) && (numeric || kind == columnar.String):
		return func(parts []value) error {
			unscaled, scale, err := r.decimal(f.message, parts)
			if err != nil {
				return err
			}
			return r.fit.Decimal(col, unscaled, scale)
		}
	}
	return nil
}

func (r *reader) integer(f *field, col *columnar.Buffer) read {
	if f.isUint64() {
		return func(slot []value) error { return r.fit.Uint(col, slot[0]) }
	}
	return func(slot []value) error {
		n, err := f.integer(slot[0])
		if err != nil {
			return err
		}
		return r.fit.Int(col, n)
	}
}

// enumName reads the name of an enum's value, or the digits of a number that has none.
func (r *reader) enumName(f *field, col *columnar.Buffer) read {
	return func(slot []value) error {
		if name, ok := f.enum[int64(slot[0])]; ok {
			col.AppendString(name)
			return nil
		}
		r.text = strconv.AppendInt(r.text[:0], int64(slot[0]), 10)
		col.AppendBytes(r.text)
		return f.holds(int64(slot[0]))
	}
}
