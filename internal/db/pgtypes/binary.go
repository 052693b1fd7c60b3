package pgtypes

import (
	"bytes"
	"encoding/binary"
	"math"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

const (
	// epochDays is 2000-01-01, from which PostgreSQL counts, in days since 1970.
	epochDays = 10_957
	// jsonbVersion precedes the text of a jsonb.
	jsonbVersion = 1
)

// The signs of a numeric.
const (
	positive      = 0x0000
	negative      = 0x4000
	notANumber    = 0xC000
	infinity      = 0xD000
	minusInfinity = 0xF000
)

var wire = binary.BigEndian

// Binary is Text for the binary format.
func (t Type) Binary(values arrow.Array, zone *time.Location) Appender {
	switch {
	case t.Array:
		return t.arrayBinary(values.(*array.List), zone)
	case t.Base == Boolean:
		a := values.(*array.Boolean)
		return func(dst []byte, row int) []byte {
			if a.Value(row) {
				return append(dst, 1)
			}
			return append(dst, 0)
		}
	case t.Base == Real:
		a := values.(*array.Float64)
		return func(dst []byte, row int) []byte {
			return wire.AppendUint32(dst, math.Float32bits(float32(a.Value(row))))
		}
	case t.Base == Double:
		a := values.(*array.Float64)
		return func(dst []byte, row int) []byte { return wire.AppendUint64(dst, math.Float64bits(a.Value(row))) }
	case t.Base == Numeric:
		textOf := t.Text(values, zone)
		var text []byte
		return func(dst []byte, row int) []byte {
			text = textOf(text[:0], row)
			return appendNumeric(dst, text)
		}
	case t.Base == Text, t.Base == Bytea:
		return bytesAppender(values)
	case t.Base == JSONB:
		textOf := bytesAppender(values)
		return func(dst []byte, row int) []byte { return textOf(append(dst, jsonbVersion), row) }
	}
	numbers := columnar.Int64s(values)
	return func(dst []byte, row int) []byte { return t.appendCount(dst, numbers[row], zone) }
}

// appendCount appends a value that its column holds as an int64.
func (t Type) appendCount(dst []byte, n int64, zone *time.Location) []byte {
	switch t.OID {
	case Smallint.OID:
		return wire.AppendUint16(dst, uint16(n))
	case Integer.OID:
		return wire.AppendUint32(dst, uint32(n))
	case Date.OID:
		return wire.AppendUint32(dst, uint32(n/columnar.MillisPerDay-epochDays))
	case Timestamptz.OID:
		n -= epochDays * microsPerDay
	case Timestamp.OID:
		if t.InUTC {
			zone = time.UTC
		}
		_, offset := time.UnixMicro(n).In(zone).Zone()
		n += int64(offset)*1e6 - epochDays*microsPerDay
	case Interval.OID:
		const months = 0
		days, rest := t.splitInterval(n)
		dst = wire.AppendUint64(dst, uint64(rest))
		return wire.AppendUint32(wire.AppendUint32(dst, uint32(days)), months)
	}
	return wire.AppendUint64(dst, uint64(n))
}

// arrayBinary writes: the dimensions, whether an element is null, their type; for each dimension its length and first index; the elements.
func (t Type) arrayBinary(lists *array.List, zone *time.Location) Appender {
	elements := columnar.Elements(lists)[0]
	appendElement := t.element().Binary(elements, zone)
	return func(dst []byte, row int) []byte {
		from, to := lists.ValueOffsets(row)
		var hasNull uint32
		for i := from; i < to; i++ {
			if elements.IsNull(int(i)) {
				hasNull = 1
			}
		}
		for _, word := range [...]uint32{uint32(min(to-from, 1)), hasNull, t.OID} {
			dst = wire.AppendUint32(dst, word)
		}
		if from < to {
			dst = wire.AppendUint32(wire.AppendUint32(dst, uint32(to-from)), 1)
		}
		for i := from; i < to; i++ {
			dst = AppendValue(dst, elements, int(i), appendElement)
		}
		return dst
	}
}

// AppendValue appends a value behind its length, which is -1 for null.
func AppendValue(dst []byte, values arrow.Array, row int, appendTo Appender) []byte {
	dst = wire.AppendUint32(dst, math.MaxUint32)
	if values.IsNull(row) {
		return dst
	}
	start := len(dst)
	dst = appendTo(dst, row)
	wire.PutUint32(dst[start-4:], uint32(len(dst)-start))
	return dst
}

// appendNumeric converts the text of a numeric. Its words are: the number of digits, the power of the first, the sign,
// the scale, and then the digits, in base 10,000 and without zeros at either end.
func appendNumeric(dst, text []byte) []byte {
	const width = 4
	sign := uint16(positive)
	switch string(text) {
	case "NaN":
		sign, text = notANumber, nil
	case "Infinity":
		sign, text = infinity, nil
	case "-Infinity":
		sign, text = minusInfinity, nil
	}
	if unsigned, found := bytes.CutPrefix(text, []byte("-")); found {
		sign, text = negative, unsigned
	}
	whole, fraction, _ := bytes.Cut(text, []byte("."))
	decimalAt := func(place int) uint16 { // 0 is the first after the point
		switch {
		case place < -len(whole) || place >= len(fraction):
			return 0
		case place < 0:
			return uint16(whole[len(whole)+place] - '0')
		}
		return uint16(fraction[place] - '0')
	}
	digitAt := func(power int) uint16 {
		first := -(power + 1) * width
		return decimalAt(first)*1000 + decimalAt(first+1)*100 + decimalAt(first+2)*10 + decimalAt(first+3)
	}
	high, low := len(whole)/width, -len(fraction)/width-1
	for high >= low && digitAt(high) == 0 {
		high--
	}
	for low <= high && digitAt(low) == 0 {
		low++
	}
	if high < low { // zero
		high, low = 0, 1
	}
	for _, word := range [...]uint16{uint16(high - low + 1), uint16(high), sign, uint16(len(fraction))} {
		dst = wire.AppendUint16(dst, word)
	}
	for power := high; power >= low; power-- {
		dst = wire.AppendUint16(dst, digitAt(power))
	}
	return dst
}
