package avro

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/schemas/avroschema"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// This file encodes single values, for columns and for JSON. A value that its type cannot hold exactly
// is an error.

// maxDigits bounds the notation, the exponent and the scale of a decimal that is written.
const maxDigits = 4096

func appendLong(dst []byte, n int) []byte { return binary.AppendVarint(dst, int64(n)) }

func appendSized(dst, data []byte) []byte { return append(appendLong(dst, len(data)), data...) }

func appendBoolean(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func cannotHold(t *avroschema.Type, value any) error {
	return fmt.Errorf("the Avro type %s cannot hold %v", t, value)
}

// appendInteger encodes n as any type of number.
func appendInteger(dst []byte, t *avroschema.Type, n int64) ([]byte, error) {
	switch {
	case t.Kind == avroschema.Long, t.Kind == avroschema.Int && n == int64(int32(n)):
		return binary.AppendVarint(dst, n), nil
	case isDecimal(t):
		return appendUnits(dst, t, n, 0)
	case t.Kind == avroschema.Float || t.Kind == avroschema.Double:
		if x, err := fit.ExactFloat(n); err == nil {
			return appendReal(dst, t, x)
		}
	}
	return dst, cannotHold(t, n)
}

// appendReal encodes x as a double or float.
func appendReal(dst []byte, t *avroschema.Type, x float64) ([]byte, error) {
	if t.Kind == avroschema.Double {
		return binary.LittleEndian.AppendUint64(dst, math.Float64bits(x)), nil
	}
	narrow, err := fit.Float32(x)
	return binary.LittleEndian.AppendUint32(dst, math.Float32bits(narrow)), err
}

// appendUnits encodes units × 10^-scale as a decimal.
func appendUnits(dst []byte, t *avroschema.Type, units int64, scale uint8) ([]byte, error) {
	if n, err := fit.Rescale(units, int(scale), t.Scale); err == nil {
		if out, ok := appendNarrow(dst, t, n); ok {
			return out, nil
		}
	}
	var scratch [24]byte
	return appendWide(dst, t, string(columnar.AppendDecimal(scratch[:0], units, scale)))
}

// appendDigits encodes a number in JSON's notation as a decimal.
func appendDigits(dst []byte, t *avroschema.Type, text string) ([]byte, error) {
	const maxNarrow = 20 // characters: 18 digits, a sign and a point
	number, end := scalar.Scan(scalar.Text(text), 0)
	if end > 0 && end == len(text) && end <= maxNarrow && -maxDigits < number.Exp && number.Exp <= 0 && t.Scale <= maxDigits {
		if n, err := number.Scaled(t.Scale, false); err == nil {
			if out, ok := appendNarrow(dst, t, n); ok {
				return out, nil
			}
		}
	}
	return appendWide(dst, t, text)
}

// appendNarrow encodes a decimal of up to 18 digits, which has t's scale. If ok is false, appendWide must decide.
func appendNarrow(dst []byte, t *avroschema.Type, unscaled int64) (_ []byte, ok bool) {
	limit := columnar.PowersOfTen[min(t.Precision, columnar.DecimalDigits)]
	if t.Logical != avroschema.Decimal || unscaled <= -limit || unscaled >= limit {
		return dst, false
	}
	var scratch [8]byte
	return appendUnscaled(dst, t, fit.AppendUnscaled(scratch[:0], unscaled))
}

// appendWide encodes a number in JSON's notation as a decimal of any width.
func appendWide(dst []byte, t *avroschema.Type, text string) ([]byte, error) {
	x, ok := rational(text)
	scale := t.Scale
	if ok && t.Logical == avroschema.BigDecimal {
		scale, _ = x.FloatPrec()
	}
	if ok && scale <= maxDigits {
		x.Mul(x, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)))
		unscaled := fit.TwosComplement(x.Num())
		switch {
		case t.Logical == avroschema.BigDecimal:
			return appendSized(dst, appendLong(appendSized(nil, unscaled), scale)), nil
		case x.IsInt() && len(new(big.Int).Abs(x.Num()).String()) <= t.Precision:
			if out, ok := appendUnscaled(dst, t, unscaled); ok {
				return out, nil
			}
		}
	}
	return dst, fmt.Errorf("the Avro type decimal(%d,%d) cannot hold %s", t.Precision, t.Scale, fit.Short([]byte(text)))
}

// rational parses a number in JSON's notation.
func rational(text string) (*big.Rat, bool) {
	if _, end := scalar.Scan(scalar.Text(text), 0); end != len(text) || end > maxDigits {
		return nil, false
	}
	rough, _, err := big.ParseFloat(text, 10, 64, big.ToZero) // cheap also for a vast exponent
	if err != nil || rough.IsInf() || max(rough.MantExp(nil), -rough.MantExp(nil)) > 4*maxDigits {
		return nil, false
	}
	return new(big.Rat).SetString(text)
}

// appendUnscaled encodes the bytes of a decimal, unless they are too many for a fixed.
func appendUnscaled(dst []byte, t *avroschema.Type, unscaled []byte) (_ []byte, ok bool) {
	if t.Kind == avroschema.Bytes {
		return appendSized(dst, unscaled), true
	}
	if t.Size < len(unscaled) || t.Size > maxDigits {
		return dst, false
	}
	for range t.Size - len(unscaled) {
		dst = append(dst, byte(int8(unscaled[0])>>7))
	}
	return append(dst, unscaled...), true
}

// appendText encodes a string as a string, enum, decimal, UUID or bytes.
func appendText(dst []byte, t *avroschema.Type, text string) ([]byte, error) {
	switch {
	case isDecimal(t):
		return appendDigits(dst, t, text)
	case t.Logical == avroschema.UUID:
		if id, err := uuid.Parse(text); err == nil && t.Kind == avroschema.Fixed {
			return append(dst, id[:]...), nil
		} else if err == nil {
			return appendSized(dst, scalar.Text(text)), nil
		}
	case t.Kind == avroschema.Enum:
		if i := slices.Index(t.Symbols, text); i >= 0 {
			return appendLong(dst, i), nil
		}
	case t.Kind != avroschema.String:
		return appendBytes(dst, t, scalar.Text(text))
	case utf8.ValidString(text):
		return appendSized(dst, scalar.Text(text)), nil
	default:
		return dst, errUTF8
	}
	return dst, cannotHold(t, fmt.Sprintf("%q", fit.Short([]byte(text))))
}

// appendBytes encodes bytes or a fixed.
func appendBytes(dst []byte, t *avroschema.Type, data []byte) ([]byte, error) {
	switch {
	case t.Kind == avroschema.Bytes:
		return appendSized(dst, data), nil
	case len(data) != t.Size:
		return dst, fmt.Errorf("%s has %d bytes, not %d", t, t.Size, len(data))
	}
	return append(dst, data...), nil
}

// appendDate encodes a date as text, as the timestamp of its midnight, or as days since 1970.
func appendDate(dst []byte, t *avroschema.Type, date int64, clock *calendar.Clock) ([]byte, error) {
	if t.Kind == avroschema.String {
		var text [len(time.DateOnly)]byte
		return appendSized(dst, columnar.AppendDate(text[:0], date)), nil
	}
	if unit, _, ok := timeUnit(t); ok {
		return appendTime(dst, t, clock.Instant(scalar.Midnight(date)), unit, clock)
	}
	return appendInteger(dst, t, date/columnar.MillisPerDay)
}

// appendTime encodes a time as a date, as a timestamp, or as a plain number of the unit declared.
func appendTime(dst []byte, t *avroschema.Type, micros int64, declared columnar.Unit, clock *calendar.Clock) ([]byte, error) {
	if t.Logical == avroschema.Date {
		day := calendar.FloorDiv(clock.Read(micros), calendar.Day)
		if clock.Instant(day*calendar.Day) != micros {
			return dst, fmt.Errorf("%w, which is not midnight in the zone", cannotHold(t, time.UnixMicro(micros).UTC().Format(time.RFC3339Nano)))
		}
		return appendInteger(dst, t, day)
	}
	unit, local, ok := timeUnit(t)
	if !ok {
		unit = declared
	} else if local {
		micros = clock.Read(micros)
	}
	n, err := fit.InUnit(micros, unit)
	if err != nil {
		return dst, err
	}
	return appendInteger(dst, t, n)
}
