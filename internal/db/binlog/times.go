package binlog

import "time"

// A time is packed into bits: year*13 + month (17), day (5), hour (5), minute (6), second (6) and microsecond (24).
// A TIME has a sign, and more bits for its hours instead of a date. A column stores only the bytes that its fraction needs.
// The functions that append one return nil if a field is out of range.
const (
	maxFraction  = 6
	fractionBits = 24
)

func printYear(b, value []byte) []byte {
	if value[0] == 0 {
		return append(b, "0000"...)
	}
	return appendDigits(b, 1900+uint64(value[0]), 4)
}

func printDate(b, value []byte) []byte {
	n := littleEndian(value)
	return appendDate(b, n>>9, n>>5&15, n&31)
}

func (c *column) printTime(b, value []byte) []byte { return appendTime(b, c.packTime(value), c.Scale) }

func (c *column) printDateTime(b, value []byte) []byte {
	return appendDateTime(b, c.packTime(value), c.Scale)
}

func (c *column) printTimestamp(b, value []byte) []byte {
	seconds, packed := int64(bigEndian(value[:4])), microseconds(int64(bigEndian(value[4:])), len(value)-4)
	if seconds != 0 || packed != 0 { // or it is the zero date
		t := time.Unix(seconds, 0).UTC()
		year, month, day := t.Date()
		hour, minute, second := t.Clock()
		packed |= (int64(year*13+int(month))<<22 | int64(day<<17|hour<<12|minute<<6|second)) << fractionBits
	}
	return appendDateTime(b, packed, c.Scale)
}

// packTime reads a big-endian number to which half its range was added, and widens its fraction.
func (c *column) packTime(value []byte) int64 {
	n := int64(bigEndian(value) - 1<<(8*len(value)-1))
	sign := int64(1)
	width := (c.Scale + 1) / 2
	if n < 0 {
		n, sign = -n, -1
	}
	return sign * (n>>(8*width)<<fractionBits | microseconds(n&(1<<(8*width)-1), width))
}

// microseconds scales a fraction that has two digits for each byte of its width.
func microseconds(fraction int64, width int) int64 {
	return fraction * int64(powersOfTen[maxFraction-2*width])
}

func appendDate(b []byte, year, month, day uint64) []byte {
	if year > 9999 || month > 12 {
		return nil
	}
	return appendPair(appendPair(appendDigits(b, year, 4), '-', month), '-', day)
}

func appendPair(b []byte, separator byte, n uint64) []byte {
	return append(b, separator, '0'+byte(n/10), '0'+byte(n%10))
}

func appendPackedDate(b []byte, packed int64) []byte {
	months := uint64(packed) >> (fractionBits + 22)
	return appendDate(b, months/13, months%13, uint64(packed)>>(fractionBits+17)&31)
}

func appendDateTime(b []byte, packed int64, scale int) []byte {
	clock := packed & (1<<(fractionBits+17) - 1)
	if b = appendPackedDate(b, packed); b == nil || clock>>(fractionBits+12) > 23 {
		return nil
	}
	return appendTime(append(b, ' '), clock, scale)
}

func appendTime(b []byte, packed int64, scale int) []byte {
	if packed < 0 {
		b, packed = append(b, '-'), -packed
	}
	clock := uint64(packed) >> fractionBits
	fraction := uint64(packed) & (1<<fractionBits - 1)
	hourDigits := 2
	if clock>>12 > 838 || clock>>6&63 > 59 || clock&63 > 59 || fraction >= 1e6 {
		return nil
	}
	if clock>>12 >= 100 {
		hourDigits = 3
	}
	b = appendPair(appendPair(appendDigits(b, clock>>12, hourDigits), ':', clock>>6&63), ':', clock&63)
	if scale > 0 {
		b = appendDigits(append(b, '.'), fraction/powersOfTen[maxFraction-scale], scale)
	}
	return b
}
