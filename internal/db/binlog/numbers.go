package binlog

import (
	"math"
	"strconv"
)

// A decimal is stored in big-endian groups of nine digits, counted from the point. The outer groups can be shorter.
// The first bit is inverted, and so is all of a negative number.
const (
	groupDigits = 9
	maxDigits   = 81 // of a computed value within JSON; a column has at most 65
)

var (
	groupWidths = [groupDigits + 1]int{0, 1, 1, 2, 2, 3, 3, 4, 4, 4}
	powersOfTen = [groupDigits + 1]uint64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9}
)

func printUnsigned(b, value []byte) []byte { return strconv.AppendUint(b, littleEndian(value), 10) }

func printBits(b, value []byte) []byte { return strconv.AppendUint(b, bigEndian(value), 10) }

func printSigned(b, value []byte) []byte {
	unused := 64 - 8*len(value)
	return strconv.AppendInt(b, int64(littleEndian(value))<<unused>>unused, 10)
}

func printFloat(b, value []byte) []byte {
	return strconv.AppendFloat(b, float64(math.Float32frombits(uint32(littleEndian(value)))), 'g', -1, 64)
}

func printDouble(b, value []byte) []byte {
	return strconv.AppendFloat(b, math.Float64frombits(littleEndian(value)), 'g', -1, 64)
}

// decimalWidth returns -1 for a type that cannot be.
func decimalWidth(digits, scale int) int {
	if digits == 0 || digits > maxDigits || scale > digits {
		return -1
	}
	width := func(n int) int { return n/groupDigits*4 + groupWidths[n%groupDigits] }
	return width(digits-scale) + width(scale)
}

func appendDecimal(b, value []byte, digits, scale int) []byte {
	if len(value) != decimalWidth(digits, scale) {
		return nil
	}
	var plain [maxDigits]byte
	copy(plain[:], value)
	if plain[0] ^= 0x80; plain[0] >= 0x80 {
		b = append(b, '-')
		for i := range value {
			plain[i] ^= 0xff
		}
	}
	c, text := cursor{rest: plain[:]}, append(make([]byte, 0, maxDigits+1), '0')
	for left := digits; left > 0; {
		n := min(left, groupDigits)
		if left > scale {
			n = (left-scale-1)%groupDigits + 1
		}
		group := bigEndian(c.take(groupWidths[n]))
		if group >= powersOfTen[n] {
			return nil
		}
		text, left = appendDigits(text, group, n), left-n
	}
	for len(text) > scale+1 && text[0] == '0' {
		text = text[1:]
	}
	b = append(b, text[:len(text)-scale]...)
	if scale > 0 {
		b = append(append(b, '.'), text[len(text)-scale:]...)
	}
	return b
}

// appendDigits appends the last digits of a number, at most nine.
func appendDigits(b []byte, number uint64, digits int) []byte {
	b = append(b, "000000000"[:digits]...)
	for i := len(b) - 1; i >= len(b)-digits; i, number = i-1, number/10 {
		b[i] += byte(number % 10)
	}
	return b
}
