package protobuf

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// writeScalar returns the write of column c's values as the content of f, or nil if their types do not match.
func writeScalar(f *field, t columnar.Type, c int) write {
	switch {
	case t.Kind == columnar.Bool && f.kind == protoreflect.BoolKind:
		return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) {
			return append(dst, byte(protowire.EncodeBool(cols[c].(*array.Boolean).Value(row)))), nil
		}
	case t.Kind == columnar.Float64 && f.isFloat():
		return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) {
			return f.appendFloat(dst, cols[c].(*array.Float64).Value(row))
		}
	case (t.Kind == columnar.String || t.Kind == columnar.JSON) && f.takesText():
		return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) {
			return f.appendText(dst, cols[c].(*array.String).Value(row))
		}
	case t.Kind == columnar.Bytes && f.isText():
		return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) {
			return f.appendText(dst, cols[c].(*array.Binary).ValueString(row))
		}
	}
	content := fromInt64(f, t)
	if content == nil {
		return nil
	}
	return func(dst []byte, cols []arrow.Array, row int) ([]byte, error) {
		return content(dst, columnar.Int64s(cols[c])[row])
	}
}

// fromInt64 is writeScalar for the columns that hold integers: int64, decimal, date and timestamp.
func fromInt64(f *field, t columnar.Type) func(dst []byte, n int64) ([]byte, error) {
	switch {
	case t.Kind == columnar.Int64 && f.isInteger():
		return f.appendInt
	case t.Kind == columnar.Int64 && f.isFloat():
		return func(dst []byte, n int64) ([]byte, error) {
			x, err := fit.ExactFloat(n)
			if err != nil {
				return dst, err
			}
			return f.appendFloat(dst, x)
		}
	case (t.Kind == columnar.Int64 || t.Kind == columnar.Decimal) && f.means(decimal):
		var unscaled []byte
		return func(dst []byte, units int64) ([]byte, error) {
			unscaled = fit.AppendUnscaled(unscaled[:0], units)
			return appendDecimal(dst, unscaled, digits(units), int(t.Scale)), nil
		}
	case t.Kind == columnar.Decimal && f.kind == protoreflect.StringKind:
		return func(dst []byte, units int64) ([]byte, error) { return columnar.AppendDecimal(dst, units, t.Scale), nil }
	case t.Kind == columnar.Date && f.isDate():
		return appendDate
	case t.Kind == columnar.Date && f.kind == protoreflect.StringKind:
		return func(dst []byte, date int64) ([]byte, error) { return columnar.AppendDate(dst, date), nil }
	case t.Kind == columnar.Timestamp && f.means(timestamp):
		return appendMicros
	case t.Kind == columnar.Timestamp && f.isInteger():
		return func(dst []byte, micros int64) ([]byte, error) {
			n, err := fit.InUnit(micros, t.Unit)
			if err != nil {
				return dst, err
			}
			return f.appendInt(dst, n)
		}
	}
	return nil
}

func appendMicros(dst []byte, micros int64) ([]byte, error) {
	seconds := calendar.FloorDiv(micros, 1e6)
	return appendTimestamp(dst, seconds, (micros-seconds*1e6)*1e3)
}

func digits(n int64) int {
	count := 1
	for n /= 10; n != 0; n /= 10 {
		count++
	}
	return count
}
