package clickhouse

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/bits"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// The types of versionColumn and deletedColumn.
const (
	versionType = "UInt128"
	deletedType = "UInt8"
)

// maxFixedString is the server's limit on N in FixedString(N).
const maxFixedString = 1<<24 - 1

// maxDecimalDigits is the server's limit on P in Decimal(P, S).
const maxDecimalDigits = 76

// uuidText is the length of a UUID with hyphens.
const uuidText = 36

var (
	le = binary.LittleEndian

	integerType = regexp.MustCompile(`^(U?)Int(8|16|32|64|128|256)$`)
	plainNumber = regexp.MustCompile(`^(-?)(\d+)(?:\.(\d*?)0*)?$`)

	// What Date32 and DateTime64 hold in every version of the server, and in those since 2026.
	fewDays = days{calendar.DayNumber(1900, 1, 1), calendar.DayNumber(2300, 1, 1)}
	allDays = days{calendar.DayNumber(1, 1, 1), calendar.DayNumber(10000, 1, 1)}

	errNoUUID = errors.New("the text is not a UUID")
)

// scalar writes the values of a type that is neither Nullable nor an Array. The server checks none of them:
// it would take 300 for the UInt8 44.
type scalar struct {
	put  func(dst []byte, row int) ([]byte, error)
	zero []byte // a valid value
}

// days is the day numbers [first, end).
type days struct{ first, end int64 }

// dating is the zone of a sink's dates, and the days that its server can hold.
type dating struct {
	zone *time.Location
	days
}

// typeName returns the type of the column that is created for values.
func typeName(t columnar.Type) string {
	name := "String"
	switch t.Kind {
	case columnar.Bool:
		name = "Bool"
	case columnar.Int64:
		name = "Int64"
	case columnar.Float64:
		name = "Float64"
	case columnar.Decimal:
		name = fmt.Sprintf("Decimal(%d, %d)", columnar.DecimalDigits, t.Scale)
	case columnar.Timestamp:
		name = "DateTime64(6, 'UTC')"
	case columnar.Date:
		name = "Date32"
	case columnar.List:
		if t.Elem.Plain() {
			return "Array(" + typeName(t.Elem.Columns[0].Type) + ")"
		}
	}
	if t.Nullable {
		return "Nullable(" + name + ")"
	}
	return name
}

// scalarOf returns the zero scalar if the type takes no such values.
func scalarOf(v *flat.Values, name string, args []string, dates dating) scalar {
	switch v.Type.Kind {
	case columnar.Bool:
		if name == "Bool" || name == "UInt8" {
			return scalar{func(dst []byte, row int) ([]byte, error) { return appendBool(dst, v.Bool(row)), nil }, []byte{0}}
		}
	case columnar.Int64, columnar.Decimal, columnar.Float64:
		return numberScalar(v, name, args)
	case columnar.Timestamp:
		return timeScalar(v, name, args, dates)
	case columnar.Date:
		return dateScalar(v, name, args, dates)
	case columnar.String, columnar.Bytes, columnar.JSON:
		return textScalar(v, name, args)
	case columnar.List:
		if name == "String" {
			return jsonScalar(v)
		}
	}
	return scalar{}
}

// argument returns a type's i-th argument, if that is a number from 0 to limit, and otherwise -1.
func argument(args []string, i, limit int) int {
	if i < len(args) {
		if n, err := strconv.Atoi(args[i]); err == nil && 0 <= n && n <= limit {
			return n
		}
	}
	return -1
}

func numberScalar(v *flat.Values, name string, args []string) scalar {
	precision := argument(args, 0, maxDecimalDigits)
	scale := argument(args, 1, int(v.Type.Scale)+columnar.DecimalDigits)
	integer := integerType.FindStringSubmatch(name)
	switch {
	case name == "Float32":
		return floatScalar(v, 32)
	case name == "Float64":
		return floatScalar(v, 64)
	case v.Type.Kind == columnar.Float64:
	case integer != nil:
		width := argument(integer, 2, 256)
		lowest, highest := int64(math.MinInt64)>>max(64-width, 0), int64(math.MaxInt64)>>max(64-width, 0)
		if integer[1] == "U" {
			lowest, highest = 0, highest<<1&math.MaxInt64|1
		}
		return exactScalar(v, width/8, 0, lowest, highest)
	case name == "Decimal" && precision > 0 && scale >= 0:
		// Digits that scaling appends count towards the precision.
		highest, digits := int64(math.MaxInt64), precision-max(scale-int(v.Type.Scale), 0)
		if digits <= columnar.DecimalDigits {
			highest = columnar.PowersOfTen[max(digits, 0)] - 1
		}
		return exactScalar(v, decimalBytes(precision), scale, -highest, highest)
	}
	return scalar{}
}

func decimalBytes(precision int) int {
	switch {
	case precision <= 9:
		return 4
	case precision <= 18:
		return 8
	case precision <= 38:
		return 16
	}
	return 32
}

// exactScalar writes integers of size bytes that count units of 10^-scale. The bounds apply after zeros
// have been dropped, and before any are appended.
func exactScalar(v *flat.Values, size, scale int, lowest, highest int64) scalar {
	divisor, factor := columnar.PowersOfTen[max(int(v.Type.Scale)-scale, 0)], columnar.PowersOfTen[max(scale-int(v.Type.Scale), 0)]
	return scalar{zero: make([]byte, size), put: func(dst []byte, row int) ([]byte, error) {
		n := v.Ints[row]
		if divisor > 1 {
			if n%divisor != 0 {
				return dst, fmt.Errorf("%s would be rounded", v.AppendNumber(nil, row))
			}
			n /= divisor
		}
		if n < lowest || n > highest {
			return dst, fmt.Errorf("%s is out of range", v.AppendNumber(nil, row))
		}
		return appendProduct(dst, n, factor, size), nil
	}}
}

// appendProduct appends the low size bytes of n times a positive factor, in two's complement.
func appendProduct(dst []byte, n, factor int64, size int) []byte {
	end, sign := len(dst)+size, uint64(n>>63)
	high, low := bits.Mul64(uint64(n), uint64(factor))
	dst = le.AppendUint64(dst, low)
	if size > 8 {
		dst = le.AppendUint64(le.AppendUint64(le.AppendUint64(dst, high-sign&uint64(factor)), sign), sign)
	}
	return dst[:end]
}

func floatScalar(v *flat.Values, width int) scalar {
	return scalar{zero: make([]byte, width/8), put: func(dst []byte, row int) ([]byte, error) {
		switch f, ok := v.AsFloat(row, width); {
		case !ok:
			return dst, fmt.Errorf("%s would be rounded", v.AppendNumber(nil, row))
		case width == 32:
			return le.AppendUint32(dst, math.Float32bits(float32(f))), nil
		default:
			return le.AppendUint64(dst, math.Float64bits(f)), nil
		}
	}}
}

// dateScalar writes dates, or to a column of times their midnights in the zone.
func dateScalar(v *flat.Values, name string, args []string, dates dating) scalar {
	if name == "Date" || name == "Date32" {
		dates.zone = time.UTC
	}
	clock, midnight := calendar.NewClock(dates.zone), &flat.Values{Ints: make([]int64, 1)}
	times := timeScalar(midnight, name, args, dates)
	if times.put == nil {
		return scalar{}
	}
	return scalar{zero: times.zero, put: func(dst []byte, row int) (_ []byte, err error) {
		midnight.Ints[0] = clock.Instant(v.Ints[row] / columnar.MillisPerDay * calendar.Day)
		if dst, err = times.put(dst, 0); err != nil { // no midnight is rounded
			err = fmt.Errorf("%s is out of range", columnar.AppendDate(nil, v.Ints[row]))
		}
		return dst, err
	}}
}

func timeScalar(v *flat.Values, name string, args []string, dates dating) scalar {
	switch digits := argument(args, 0, 9); {
	case name == "Date":
		return tickScalar(v, dates.zone, 2, calendar.Day, 1, 0, math.MaxUint16+1)
	case name == "Date32":
		return tickScalar(v, dates.zone, 4, calendar.Day, 1, dates.first, dates.end)
	case name == "DateTime":
		return tickScalar(v, time.UTC, 4, calendar.Second, 1, 0, math.MaxUint32+1)
	case name == "DateTime64" && digits >= 0:
		tick, factor := columnar.PowersOfTen[max(6-digits, 0)], columnar.PowersOfTen[max(digits-6, 0)]
		return tickScalar(v, time.UTC, 8, tick, factor, max(dates.first*calendar.Day/tick, math.MinInt64/factor), min(dates.end*calendar.Day/tick, math.MaxInt64/factor))
	}
	return scalar{}
}

// tickScalar writes times as their number of ticks on a zone's clock, times a factor. That number must be in [first, end).
func tickScalar(v *flat.Values, zone *time.Location, size int, tickMicros, factor, first, end int64) scalar {
	clock := calendar.NewClock(zone)
	return scalar{zero: make([]byte, size), put: func(dst []byte, row int) ([]byte, error) {
		wall := clock.Read(min(max(v.Ints[row], (allDays.first-2)*calendar.Day), (allDays.end+1)*calendar.Day))
		ticks, why := wall/tickMicros, ""
		switch {
		case ticks < first || ticks >= end:
			why = "is out of range"
		case ticks*tickMicros != wall, tickMicros == calendar.Day && clock.Instant(wall) != v.Ints[row]: // some zones show a midnight twice
			why = "would be rounded"
		default:
			return appendProduct(dst, ticks, factor, size), nil
		}
		return dst, fmt.Errorf("%s %s", time.UnixMicro(v.Ints[row]).In(zone).Format(time.RFC3339Nano), why)
	}}
}

func textScalar(v *flat.Values, name string, args []string) scalar {
	switch length := argument(args, 0, maxFixedString); {
	case name == "String":
		return scalar{func(dst []byte, row int) ([]byte, error) { return appendText(dst, v.Bytes(row)), nil }, []byte{0}}
	case name == "FixedString" && length > 0:
		return scalar{zero: make([]byte, length), put: func(dst []byte, row int) ([]byte, error) {
			if text := v.Bytes(row); len(text) != length {
				return dst, fmt.Errorf("the value has %d bytes", len(text))
			}
			return append(dst, v.Bytes(row)...), nil
		}}
	case v.Type.Kind != columnar.String:
	case name == "Decimal" && argument(args, 0, maxDecimalDigits) > 0 && argument(args, 1, length) >= 0:
		return decimalTextScalar(v, length, argument(args, 1, length))
	case name == "UUID":
		return scalar{zero: make([]byte, 16), put: func(dst []byte, row int) ([]byte, error) {
			id, err := uuid.ParseBytes(v.Bytes(row))
			if err != nil || len(v.Bytes(row)) > uuidText { // the library would skip any brackets
				return dst, errNoUUID
			}
			return le.AppendUint64(le.AppendUint64(dst, binary.BigEndian.Uint64(id[:8])), binary.BigEndian.Uint64(id[8:])), nil
		}}
	case name == "Enum8":
		return enumScalar(v, 1, args)
	case name == "Enum16":
		return enumScalar(v, 2, args)
	}
	return scalar{}
}

// decimalTextScalar writes numbers such as -12.5, which can have more digits than a decimal of the pipeline.
func decimalTextScalar(v *flat.Values, precision, scale int) scalar {
	size := decimalBytes(precision)
	var units big.Int
	return scalar{zero: make([]byte, size), put: func(dst []byte, row int) ([]byte, error) {
		parts := plainNumber.FindSubmatch(v.Bytes(row))
		switch {
		case parts == nil:
			return dst, fmt.Errorf("%.40q is no number such as -12.5", v.Bytes(row))
		case len(bytes.TrimLeft(parts[2], "0")) > precision-scale:
			return dst, fmt.Errorf("%.80s is out of range", v.Bytes(row))
		case len(parts[3]) > scale:
			return dst, fmt.Errorf("%.80s would be rounded", v.Bytes(row))
		}
		units.SetString(string(slices.Concat(parts[1:]...))+strings.Repeat("0", scale-len(parts[3])), 10)
		dst = fit.AppendSigned(dst, fit.TrimSigned(fit.TwosComplement(&units)), size)
		slices.Reverse(dst[len(dst)-size:])
		return dst, nil
	}}
}

// enumScalar takes members such as 'red' = 1.
func enumScalar(v *flat.Values, size int, members []string) (s scalar) {
	numbers := map[string]int64{}
	for _, member := range members {
		equals := strings.LastIndex(member, " = ")
		if equals < 0 {
			return scalar{}
		}
		n, err := strconv.ParseInt(member[equals+len(" = "):], 10, 8*size)
		if err != nil {
			return scalar{}
		}
		numbers[unquote(member[:equals])], s.zero = n, appendProduct(nil, n, 1, size)
	}
	s.put = func(dst []byte, row int) ([]byte, error) {
		n, ok := numbers[string(v.Bytes(row))]
		if !ok {
			return dst, fmt.Errorf("%.40q is not one of its values", v.Bytes(row))
		}
		return appendProduct(dst, n, 1, size), nil
	}
	return s
}

func jsonScalar(v *flat.Values) scalar {
	var text []byte
	return scalar{zero: []byte{0}, put: func(dst []byte, row int) (_ []byte, err error) {
		text, err = v.AppendJSON(text[:0], row)
		return appendText(dst, text), err
	}}
}

func appendText(dst, text []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}
