package protobuf

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

// A value is written in three parts: open, its content, and close. The append methods of a field write
// only the content, which is all that an element of a packed list has.

// open appends a tag and, if a length follows, one byte for it.
func (f *field) open(dst []byte, wire protowire.Type) []byte {
	if tag := protowire.EncodeTag(f.number, wire); tag < 0x80 {
		dst = append(dst, byte(tag))
	} else {
		dst = protowire.AppendVarint(dst, tag)
	}
	if wire == protowire.BytesType {
		dst = append(dst, 0)
	}
	return dst
}

// close ends the value whose content is dst[start:].
func (f *field) close(dst []byte, wire protowire.Type, start int) []byte {
	switch size := uint64(len(dst) - start); {
	case wire == protowire.StartGroupType:
		return protowire.AppendTag(dst, f.number, protowire.EndGroupType)
	case wire == protowire.BytesType && size < 0x80:
		dst[start-1] = byte(size)
	case wire == protowire.BytesType:
		var buf [binary.MaxVarintLen64]byte
		return slices.Replace(dst, start-1, start, protowire.AppendVarint(buf[:0], size)...)
	}
	return dst
}

// omits reports whether a singular field is left out when it has this content. Libraries omit the zero
// of a field without presence, and keys must have the same bytes as theirs.
func (f *field) omits(content []byte) bool {
	if f.presence || f.repeated {
		return false
	}
	return len(content) == 0 || f.wire != protowire.BytesType && !slices.ContainsFunc(content, func(b byte) bool { return b != 0 })
}

// bits is the inverse of integer.
func (f *field) bits(n int64) value {
	if f.kind == protoreflect.Sint32Kind || f.kind == protoreflect.Sint64Kind {
		return protowire.EncodeZigZag(n)
	}
	return value(n)
}

func (f *field) appendBits(dst []byte, v value) []byte {
	switch f.wire {
	case protowire.Fixed32Type:
		return binary.LittleEndian.AppendUint32(dst, uint32(v))
	case protowire.Fixed64Type:
		return binary.LittleEndian.AppendUint64(dst, v)
	}
	return protowire.AppendVarint(dst, v)
}

// appendInt appends to an integer or enum.
func (f *field) appendInt(dst []byte, n int64) ([]byte, error) {
	if f.enum != nil && f.enum[n] == "" && f.Enum().IsClosed() { // readers would drop it
		return dst, fmt.Errorf("%s has no value %d", f.typeName(), n)
	}
	return f.appendBits(dst, f.bits(n)), f.holds(n)
}

// appendFloat appends to a double or float.
func (f *field) appendFloat(dst []byte, x float64) ([]byte, error) {
	if f.kind == protoreflect.DoubleKind {
		return f.appendBits(dst, math.Float64bits(x)), nil
	}
	narrow, err := fit.Float32(x)
	return f.appendBits(dst, value(math.Float32bits(narrow))), err
}

// takesText reports whether appendText can succeed.
func (f *field) takesText() bool { return f.isText() || f.isInteger() || f.means(decimal) }

// appendText appends a string, the name of an enum's value, or the digits of an integer or Decimal.
func (f *field) appendText(dst []byte, text string) ([]byte, error) {
	switch {
	case f.kind == protoreflect.StringKind && !utf8.ValidString(text):
		return dst, errUTF8
	case f.isText():
		return append(dst, text...), nil
	case f.means(decimal):
		return appendDecimalText(dst, text)
	case f.enum != nil:
		if v := f.Enum().Values().ByName(protoreflect.Name(text)); v != nil {
			return f.appendInt(dst, int64(v.Number()))
		}
	case f.isUint64():
		if n, err := strconv.ParseUint(text, 10, 64); err == nil {
			return f.appendBits(dst, n), nil
		}
	}
	if number, end := scalar.Scan(scalar.Text(text), 0); end > 0 && end == len(text) && f.isInteger() {
		if n, err := number.Scaled(0, false); err == nil {
			return f.appendInt(dst, n)
		}
	}
	return dst, fmt.Errorf("%.40q is no value of %s", text, f.typeName())
}

// appendNumberField appends a varint of a Timestamp or Decimal, unless it is zero.
func appendNumberField(dst []byte, index int, n int64) []byte {
	if n == 0 {
		return dst
	}
	return binary.AppendUvarint(append(dst, byte(index+1)<<3), uint64(n))
}

func appendTimestamp(dst []byte, seconds, nanos int64) ([]byte, error) {
	if seconds < minSeconds || seconds > maxSeconds {
		return dst, errTimeRange
	}
	return appendNumberField(appendNumberField(dst, secondsField, seconds), nanosField, nanos), nil
}

// appendDecimal appends a Decimal. Java's reader rounds the value to its precision, so that must not be
// less than the number of digits.
func appendDecimal(dst, unscaled []byte, digits, scale int) []byte {
	dst = protowire.AppendBytes(protowire.AppendTag(dst, unscaledField+1, protowire.BytesType), unscaled)
	return appendNumberField(appendNumberField(dst, precisionField, int64(digits)), scaleField, int64(scale))
}

// appendDecimalText appends a Decimal of any width, written as a JSON number.
func appendDecimalText(dst []byte, text string) ([]byte, error) {
	number, end := scalar.Scan(scalar.Text(text), 0)
	if end == 0 || end != len(text) {
		return dst, fmt.Errorf("%.40q is not a number", text)
	}
	if end > columnar.DecimalDigits || number.Exp < -maxDecimalScale || number.Exp > maxDecimalScale {
		return appendWideDecimal(dst, text)
	}
	units, _ := number.Scaled(-number.Exp, false) // so few digits fit
	var scratch [8]byte
	return appendDecimal(dst, fit.AppendUnscaled(scratch[:0], units), digits(units), -number.Exp), nil
}

// appendWideDecimal is appendDecimalText for a valid number whose digits may not fit an int64.
func appendWideDecimal(dst []byte, text string) ([]byte, error) {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(text), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	shift, _ := strconv.ParseInt(exponent, 10, 16) // 0 if there is none, and the nearest if it is too large
	scale := len(fraction) - int(shift)
	if len(mantissa) > 3*maxDecimalBytes || scale < -maxDecimalScale || scale > maxDecimalScale {
		return dst, errDecimalSize
	}
	n, _ := new(big.Int).SetString(whole+fraction, 10)
	unscaled := fit.TwosComplement(n)
	if len(unscaled) > maxDecimalBytes {
		return dst, errDecimalSize
	}
	return appendDecimal(dst, unscaled, len(n.Abs(n).String()), scale), nil
}
