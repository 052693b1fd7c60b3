package codec

import (
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
	"strconv"
	"unsafe"

	"github.com/millrace/millrace/operators/columnar"
)

// These functions write the same text as strconv, but eight digits at a time and straight into dst.
// They can overwrite spare capacity after their result.

// alias returns b as a string without copying. The string must not be retained.
func alias(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// errNaN is the row error for floats that text formats cannot represent.
var errNaN = errors.New("NaN and infinities have no notation in this format")

func appendInt(dst []byte, n int64) []byte {
	if n < 0 {
		return appendUint(append(dst, '-'), -uint64(n))
	}
	return appendUint(dst, uint64(n))
}

func appendUint(dst []byte, n uint64) []byte {
	if n >= 1e8 {
		return appendDigits(appendUint(dst, n/1e8), spread(n%1e8), 8)
	}
	x := spread(n)
	return appendDigits(dst, x, 8-bits.TrailingZeros64(x|1<<56)/8)
}

// appendPadded appends n as exactly count digits.
func appendPadded(dst []byte, n uint64, count int) []byte {
	if count > 8 {
		dst = appendPadded(dst, n/1e8, count-8)
		n = n % 1e8
		count = 8
	}
	return appendDigits(dst, spread(n), count)
}

// appendDigits appends the last count digits of a result of spread, at least one.
func appendDigits(dst []byte, x uint64, count int) []byte {
	return binary.LittleEndian.AppendUint64(dst, (x|asciiZeros)>>((64-8*count)&63))[:len(dst)+count]
}

const asciiZeros = 0x3030303030303030

// spread returns the eight digits of n < 1e8 as bytes, the first one lowest. It halves all groups
// of digits at once, with multiplications that divide by 100 and by 10.
func spread(n uint64) uint64 {
	high := uint64(uint32(n) / 1e4)
	x := high | (n-high*1e4)<<32
	high = x * 10486 >> 20 & 0x7f0000007f
	x = high | (x-high*100)<<16
	high = x * 103 >> 10 & 0x000f000f000f000f
	return high | (x-high*10)<<8
}

// appendUnits is columnar.AppendDecimal.
func appendUnits(dst []byte, units int64, scale uint8) []byte {
	if scale == 0 {
		return appendInt(dst, units)
	}
	n, one := uint64(units), uint64(columnar.PowersOfTen[scale])
	if units < 0 {
		dst, n = append(dst, '-'), -n
	}
	return appendPadded(append(appendUint(dst, n/one), '.'), n%one, int(scale))
}

// appendFraction appends a point and n > 0 as count digits, without the zeros at their end.
func appendFraction(dst []byte, n uint64, count int) []byte {
	dst = append(dst, '.')
	for count > 8 && n%1e8 == 0 {
		n, count = n/1e8, count-8
	}
	if count > 8 {
		dst = appendPadded(dst, n/1e8, count-8)
		n = n % 1e8
		count = 8
	}
	x := spread(n)
	dst = appendDigits(dst, x, count)
	return dst[:len(dst)-bits.LeadingZeros64(x)/8]
}

// appendFloat appends the shortest text that reads back as f, in JSON's notation.
func appendFloat(dst []byte, f float64) ([]byte, error) {
	a := math.Abs(f)
	if a < 1e15 {
		whole := uint64(int64(a))
		fraction := uint64(0)
		places := 0
		isWhole := float64(int64(a)) == a
		if !isWhole {
			fraction, places = shortestFraction(a)
		}
		if isWhole || places > 0 {
			if math.Signbit(f) {
				dst = append(dst, '-')
			}
			dst = appendUint(dst, whole)
			if isWhole {
				return dst, nil
			}
			return appendFraction(dst, fraction, places), nil
		}
	}
	switch {
	case math.IsNaN(f) || math.IsInf(f, 0):
		return dst, errNaN
	case a >= 1e-6 && a < 1e21:
		return strconv.AppendFloat(dst, f, 'f', -1, 64), nil
	}
	return strconv.AppendFloat(dst, f, 'e', -1, 64), nil
}

// appendAnyFloat is appendFloat with strings for the values that JSON has no number for.
func appendAnyFloat(dst []byte, f float64) ([]byte, error) {
	text, err := appendFloat(dst, f)
	if err != nil {
		return strconv.AppendQuote(dst, nonFiniteName(f)), nil
	}
	return text, nil
}

// nonFiniteName returns NaN or an infinity as PostgreSQL writes it.
func nonFiniteName(f float64) string {
	switch {
	case f > 0:
		return "Infinity"
	case f < 0:
		return "-Infinity"
	}
	return "NaN"
}

// shortestFraction returns the digits after the point in the shortest decimal that reads back as f,
// which is positive and not whole. They can end in zeros. places is 0 for the cases left to strconv.
//
// f is a multiple of 2^-shift, and every decimal within half of that reads back as f. With the
// fewest places that are finer than 2^-shift, this interval holds one to ten decimals. If one ends in
// a zero, it is the shortest; otherwise the nearest is taken. Above 2^-7 all this is exact in 128 bits.
func shortestFraction(f float64) (digits uint64, places int) {
	const hidden = 1 << 52
	mantissa, shift := math.Float64bits(f)%hidden|hidden, 1075-uint(math.Float64bits(f)>>52)
	if shift > 59 || mantissa == hidden { // the interval of a power of two is not symmetric
		return 0, 0
	}
	places = int(shift*1233>>12) + 1 // 1233/4096 is log10(2)
	scale := uint64(columnar.PowersOfTen[places])
	fraction, half := mantissa<<(64-shift), uint64(1)<<(63-shift) // in units of 2^-64
	low, _ := bits.Mul64(fraction-half, scale)
	high, _ := bits.Mul64(fraction+half, scale)
	if round := high / 10 * 10; round > low {
		return round, places
	}
	digits, rest := bits.Mul64(fraction, scale)
	if rest == 1<<63 { // two are equally near
		return 0, 0
	}
	return digits + rest>>63, places
}
