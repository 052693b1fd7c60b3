package codec

import (
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// appendDecimal appends a number to a column of decimals. Excess digits are an error and are never
// rounded. text is the original notation, for messages.
func appendDecimal(col *columnar.Buffer, n scalar.Number, text []byte) error {
	units, err := n.Scaled(int(col.Type.Scale), false)
	switch {
	case errors.Is(err, scalar.ErrFraction):
		return fmt.Errorf("%s has more than %s after the decimal point", quoted(text), count(int(col.Type.Scale), "digit"))
	case err != nil || !columnar.IsDecimal(units):
		return fmt.Errorf("%s has more than %d digits, including the type's decimal places", quoted(text), columnar.DecimalDigits)
	}
	col.AppendInt64(units)
	return nil
}

// decimalsField supports Kafka Connect's JSON, which encodes decimals in Base64 by default. Base64
// can consist of digits only, so the encoding cannot be detected.
var decimalsField = spec.Field{Name: "decimals", Type: spec.Enum, Values: []string{"number", "base64"}, Default: "number",
	Doc: "how text in a column of decimals is read: as a number, or with `base64` as Debezium and Kafka Connect write decimals, " +
		"unscaled, so the type needs the same scale as in the database. Numbers without quotes are read either way"}

// Limits of a decimal in Base64. Finding its digits takes quadratic time.
const (
	maxUnscaledText = 8 << 10 // some 14 000 digits
	maxScale        = 16383   // PostgreSQL's
)

var errNotUnscaled = errors.New("not a decimal in Base64")

// unscaled reads Kafka Connect's decimals: the unscaled value as a big-endian two's complement
// integer of any width, in Base64. It reuses its memory.
type unscaled struct {
	bytes []byte
	fit.Speller
}

// appendTo appends the decimal to a column of numbers, or its digits to a column of strings.
func (u *unscaled) appendTo(f *jsonField, text []byte, scale int) (err error) {
	if len(text) == 0 || len(text) > maxUnscaledText || scale < -maxScale || scale > maxScale {
		return errNotUnscaled
	}
	if u.bytes, err = base64.StdEncoding.AppendDecode(u.bytes[:0], text); err != nil || len(u.bytes) == 0 {
		return errNotUnscaled
	}
	if f.typ.Kind == columnar.Decimal && int(f.typ.Scale) == scale && len(u.bytes) < 8 { // under 18 digits
		units := int64(int8(u.bytes[0]))
		for _, b := range u.bytes[1:] {
			units = units<<8 | int64(b)
		}
		f.col.AppendInt64(units)
		return nil
	}
	digits := u.Spell(u.bytes, scale)
	n, _ := scalar.Scan(digits, 0)
	switch f.typ.Kind {
	case columnar.Int64:
		return f.appendInt(n)
	case columnar.Float64:
		return f.appendFloat(n, digits)
	case columnar.Decimal:
		return appendDecimal(f.col, n, digits)
	}
	f.col.AppendBytes(digits)
	return nil
}
