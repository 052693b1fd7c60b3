package codec

import (
	"errors"
	"math"
	"strconv"
	"unsafe"
)

// alias returns b as a string without copying. The string must not be retained.
func alias(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// errNaN is the row error for floats that text formats cannot represent.
var errNaN = errors.New("NaN and infinities have no notation in this format")

// appendFloat appends the shortest text that reads back as f, in JSON's notation.
func appendFloat(dst []byte, f float64) ([]byte, error) {
	if f == math.Trunc(f) && math.Abs(f) < 1e15 {
		if f == 0 && math.Signbit(f) {
			return append(dst, "-0"...), nil
		}
		return strconv.AppendInt(dst, int64(f), 10), nil
	}
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return dst, errNaN
	}
	if a := math.Abs(f); a >= 1e-6 && a < 1e21 {
		return strconv.AppendFloat(dst, f, 'f', -1, 64), nil
	}
	return strconv.AppendFloat(dst, f, 'e', -1, 64), nil
}
