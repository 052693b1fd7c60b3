package pgtypes

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/operators/columnar"
)

const microsPerDay = 86_400_000_000

// An Appender appends the value of a row that is not null.
type Appender func(dst []byte, row int) []byte

// Text returns the appender of a column's values as text, in the style ISO and in a zone. A column of the type jsonb must hold JSON.
func (t Type) Text(values arrow.Array, zone *time.Location) Appender {
	if t.Array {
		return t.arrayText(values.(*array.List), zone)
	}
	switch a := values.(type) {
	case *array.Boolean:
		return func(dst []byte, row int) []byte { return append(dst, strconv.FormatBool(a.Value(row))[0]) }
	case *array.Float64:
		return func(dst []byte, row int) []byte { return t.appendFloat(dst, a.Value(row)) }
	case *array.Decimal64:
		scale := columnar.ScaleOf(a)
		return func(dst []byte, row int) []byte { return columnar.AppendDecimal(dst, int64(a.Value(row)), scale) }
	case *array.String, *array.Binary:
		bytesOf := bytesAppender(a)
		if t.Base != Bytea {
			return bytesOf
		}
		var raw []byte
		return func(dst []byte, row int) []byte {
			raw = bytesOf(raw[:0], row)
			return hex.AppendEncode(append(dst, `\x`...), raw)
		}
	}
	numbers := columnar.Int64s(values)
	switch t.Base {
	case Date:
		return func(dst []byte, row int) []byte { return columnar.AppendDate(dst, numbers[row]) }
	case Timestamp, Timestamptz:
		if t.InUTC {
			zone = time.UTC
		}
		return func(dst []byte, row int) []byte {
			return appendTime(dst, time.UnixMicro(numbers[row]).In(zone), t.Base == Timestamptz)
		}
	case Interval:
		return func(dst []byte, row int) []byte { return t.appendInterval(dst, numbers[row]) }
	}
	return func(dst []byte, row int) []byte { return strconv.AppendInt(dst, numbers[row], 10) }
}

func bytesAppender(values arrow.Array) Appender {
	if a, ok := values.(*array.Binary); ok {
		return func(dst []byte, row int) []byte { return append(dst, a.Value(row)...) }
	}
	a := values.(*array.String)
	// PostgreSQL's text has no NUL, so psql would silently end the value there.
	return func(dst []byte, row int) []byte {
		return append(dst, strings.ReplaceAll(a.Value(row), "\x00", "\uFFFD")...)
	}
}

func (t Type) element() Type {
	t.Array = false
	return t
}

func (t Type) arrayText(lists *array.List, zone *time.Location) Appender {
	elements := columnar.Elements(lists)[0]
	appendElement := t.element().Text(elements, zone)
	var element []byte
	return func(dst []byte, row int) []byte {
		from, to := lists.ValueOffsets(row)
		dst = append(dst, '{')
		for i := int(from); i < int(to); i++ {
			if i > int(from) {
				dst = append(dst, ',')
			}
			if elements.IsNull(i) {
				dst = append(dst, "NULL"...)
				continue
			}
			element = appendElement(element[:0], i)
			dst = appendQuoted(dst, element)
		}
		return append(dst, '}')
	}
}

// appendQuoted appends an element of an array, in quotes if it could be taken for anything else.
func appendQuoted(dst, element []byte) []byte {
	if len(element) > 0 && !bytes.ContainsAny(element, "{},\"\\ \t\n\r\v\f") && !bytes.EqualFold(element, []byte("null")) {
		return append(dst, element...)
	}
	dst = append(dst, '"')
	for _, c := range element {
		if c == '"' || c == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, c)
	}
	return append(dst, '"')
}

// appendFloat appends the fewest digits that identify f. A numeric has no exponent.
func (t Type) appendFloat(dst []byte, f float64) []byte {
	numeric := t.Base == Numeric
	bits := 64
	small, large := 1e-4, 1e15 // the sizes between these need no exponent
	if t.Base == Real {
		f, bits = float64(float32(f)), 32
		small, large = float64(float32(small)), 1e6
	}
	switch size := math.Abs(f); {
	case math.IsInf(f, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(f, -1):
		return append(dst, "-Infinity"...)
	case numeric && f == 0: // it has no sign
		return append(dst, '0')
	case !numeric && f != 0 && (size < small || size >= large):
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

func appendTime(dst []byte, t time.Time, withOffset bool) []byte {
	year := t.Year()
	if year > 0 {
		dst = t.AppendFormat(dst, "2006")
	} else { // there is no year 0
		dst = fmt.Appendf(dst, "%04d", 1-year)
	}
	dst = t.AppendFormat(dst, "-01-02 15:04:05.999999")
	switch _, offset := t.Zone(); {
	case !withOffset:
	case offset%3600 == 0:
		dst = t.AppendFormat(dst, "-07")
	case offset%60 == 0:
		dst = t.AppendFormat(dst, "-07:00")
	default:
		dst = t.AppendFormat(dst, "-07:00:00")
	}
	if year <= 0 {
		dst = append(dst, " BC"...)
	}
	return dst
}

// splitInterval returns the days of an interval, and the rest in microseconds.
func (t Type) splitInterval(micros int64) (days, rest int64) {
	if t.Hours {
		return 0, micros
	}
	return micros / microsPerDay, micros % microsPerDay
}

func (t Type) appendInterval(dst []byte, micros int64) []byte {
	days, rest := t.splitInterval(micros)
	if days != 0 {
		dst = append(strconv.AppendInt(dst, days, 10), " day"...)
		if days != 1 {
			dst = append(dst, 's')
		}
		if rest == 0 {
			return dst
		}
		dst = append(dst, ' ')
	}
	size := uint64(rest)
	if rest < 0 {
		dst, size = append(dst, '-'), -size
	}
	const microsPerHour = 3_600_000_000
	if size < 10*microsPerHour {
		dst = append(dst, '0')
	}
	dst = strconv.AppendUint(dst, size/microsPerHour, 10)
	return time.UnixMicro(int64(size%microsPerHour)).UTC().AppendFormat(dst, ":04:05.999999")
}
