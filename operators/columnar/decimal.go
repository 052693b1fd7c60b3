package columnar

import (
	"fmt"
	"math"
	"math/bits"
	"strconv"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// A decimal(n) is an int64 of units of 10^-n: 12.30 as decimal(2) is 1230. It has up to
// 18 digits, so that the sum of two of them fits into an int64 and can be checked after
// the addition.
const (
	DecimalDigits       = 18
	MaxDecimal    int64 = 1e18 - 1 // the largest unscaled magnitude
)

// PowersOfTen are 10^0 to 10^18.
var PowersOfTen = [DecimalDigits + 1]int64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18}

// IsDecimal reports whether a number of units has at most DecimalDigits digits.
func IsDecimal(units int64) bool { return -MaxDecimal <= units && units <= MaxDecimal }

// AppendDecimal appends a decimal with all its digits: 12.30, -0.05.
func AppendDecimal(dst []byte, units int64, scale uint8) []byte {
	if scale == 0 {
		return strconv.AppendInt(dst, units, 10)
	}
	magnitude, one := uint64(units), uint64(PowersOfTen[scale])
	if units < 0 {
		dst, magnitude = append(dst, '-'), -magnitude
	}
	dst = strconv.AppendUint(dst, magnitude/one, 10)
	point := len(dst)
	dst = strconv.AppendUint(dst, one+magnitude%one, 10) // the leading 1 preserves leading zeros
	dst[point] = '.'
	return dst
}

// DecimalToFloat returns the float64 nearest to a decimal.
func DecimalToFloat(units int64, scale uint8) float64 {
	if -1<<53 <= units && units <= 1<<53 {
		return float64(units) / float64(PowersOfTen[scale]) // both are exact, so it is rounded once
	}
	magnitude := min(uint64(units), -uint64(units))
	// With the top bits of both set, the quotient has 63 or 64 bits. A remainder sets the lowest, so that a value just
	// above a tie is not rounded as one.
	divisor := uint64(PowersOfTen[scale])
	up, down := bits.LeadingZeros64(magnitude), bits.LeadingZeros64(divisor)
	quotient, remainder := bits.Div64(magnitude<<up>>1, magnitude<<up<<63, divisor<<down)
	half := int64(quotient>>1 | quotient&1 | min(remainder, 1)) // a signed integer converts without a branch
	const signBit, bias = 1 << 63, 1023
	return float64(half) * math.Float64frombits(uint64(units)&signBit|uint64(bias+down-up-62)<<52)
}

// decimalTypes holds the Arrow type for each scale. Decimal64 is new in Arrow, so files for
// other programs should use Decimal128.
var decimalTypes = func() (types [DecimalDigits + 1]arrow.DataType) {
	for scale := range types {
		types[scale] = &arrow.Decimal64Type{Precision: DecimalDigits, Scale: int32(scale)}
	}
	return types
}()

// ScaleOf returns the number of decimal places of a Decimal column.
func ScaleOf(a *array.Decimal64) uint8 { return uint8(a.DataType().(*arrow.Decimal64Type).Scale) }

// Int64s returns the values of an Int64, Timestamp, Date or Decimal column without copying.
func Int64s(a arrow.Array) []int64 {
	switch a := a.(type) {
	case *array.Int64:
		return a.Int64Values()
	case *array.Timestamp:
		return asInt64s(a.TimestampValues())
	case *array.Date64:
		return asInt64s(a.Date64Values())
	case *array.Decimal64:
		return asInt64s(a.Values())
	}
	panic(fmt.Sprintf("columnar: no integers in a column of %s", a.DataType()))
}

func asInt64s[T ~int64](values []T) []int64 {
	return unsafe.Slice((*int64)(unsafe.Pointer(unsafe.SliceData(values))), len(values))
}
