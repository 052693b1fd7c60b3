package codec

import (
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// units returns the number as an unscaled decimal(scale). Excess digits are an error and are never
// rounded. text is the original notation, for messages.
func (d decimal) units(scale uint8, text []byte) (int64, error) {
	units, err := d.scaled(int(scale), false)
	switch {
	case errors.Is(err, errNotInt):
		return 0, fmt.Errorf("%s has more than %s after the decimal point", quoted(text), count(int(scale), "digit"))
	case err != nil || !columnar.IsDecimal(units):
		return 0, errDigits(text)
	}
	return units, nil
}

func errDigits(text []byte) error {
	return fmt.Errorf("%s has more than %d digits, including the type's decimal places", quoted(text), columnar.DecimalDigits)
}

// appendDecimal appends a number to a column of decimals.
func appendDecimal(col *columnar.Buffer, d decimal, text []byte) error {
	units, err := d.units(col.Type.Scale, text)
	if err == nil {
		col.AppendInt64(units)
	}
	return err
}

// decimalsField supports Kafka Connect's JSON, which encodes decimals in Base64 by default. Base64
// can consist of digits only, so the encoding cannot be detected.
var decimalsField = spec.Field{Name: "decimals", Type: spec.Enum, Values: []string{"number", "base64"}, Default: "number",
	Doc: "how text in a column of decimals is read: as a number, or with `base64` as Debezium and Kafka Connect write decimals, " +
		"unscaled, so the type needs the same scale as in the database. Numbers without quotes are read either way"}

// appendBase64Decimal appends a decimal whose unscaled value is a big-endian two's complement
// integer in Base64. ok is false if text is not Base64.
func appendBase64Decimal(col *columnar.Buffer, text []byte, scale uint8) (ok bool, err error) {
	var buf [16]byte
	if base64.StdEncoding.DecodedLen(len(text)) > len(buf) {
		return false, nil
	}
	n, err := base64.StdEncoding.Decode(buf[:], text)
	if err != nil || n == 0 {
		return false, nil
	}
	units := int64(int8(buf[0]))
	for _, b := range buf[1:n] {
		if units != units<<8>>8 {
			return true, errDigits(text)
		}
		units = units<<8 | int64(b)
	}
	if scale != col.Type.Scale {
		n := decimal{mantissa: uint64(units), exp: -int(scale), negative: units < 0}
		if n.negative {
			n.mantissa = -n.mantissa
		}
		value, err := n.units(col.Type.Scale, text)
		if err != nil {
			_, err = n.units(col.Type.Scale, columnar.AppendDecimal(nil, units, scale)) // show the decoded number
			return true, err
		}
		col.AppendInt64(value)
		return true, nil
	}
	if !columnar.IsDecimal(units) {
		return true, errDigits(text)
	}
	col.AppendInt64(units)
	return true, nil
}
