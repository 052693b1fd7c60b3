package expr

import (
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/millrace/millrace/operators/columnar"
)

var msgDecimalOverflow = fmt.Sprintf("more than the %d digits of a decimal", columnar.DecimalDigits)

var errDecimalOverflow = errors.New(msgDecimalOverflow)

// numeral is a number as it is written.
type numeral struct {
	digits   string // without sign and exponent; may have a point
	whole    int    // number of digits before the point
	exponent int
	negative bool
}

// readNumeral reads a decimal number such as -1.50, .5 or 1e3.
func readNumeral(s string) (n numeral, ok bool) {
	if len(s) > 0 && (s[0] == '-' || s[0] == '+') {
		n.negative, s = s[0] == '-', s[1:]
	}
	end, count := 0, 0
	n.whole = -1
	for ; end < len(s); end++ {
		if s[end] == '.' && n.whole < 0 {
			n.whole = count
		} else if s[end]-'0' <= 9 {
			count++
		} else {
			break
		}
	}
	if n.whole < 0 {
		n.whole = count
	}
	n.digits = s[:end]
	if end == len(s) {
		return n, count > 0
	}
	exponent, err := strconv.Atoi(s[end+1:])
	n.exponent = max(min(exponent, 1<<20), -1<<20)
	return n, count > 0 && s[end]|0x20 == 'e' && (err == nil || errors.Is(err, strconv.ErrRange))
}

// units returns the number in units of a decimal, halves rounded away from zero. For that
// the first digit that is dropped is enough.
func (n numeral) units(scale uint8) (int64, error) {
	keep := n.whole + n.exponent + int(scale)
	units := int64(0)
	for i := range len(n.digits) {
		c := n.digits[i]
		if c == '.' {
			continue
		}
		if keep <= 0 {
			if keep == 0 && c >= '5' {
				units++
			}
			keep = 0
			break
		}
		if units > columnar.MaxDecimal/10 {
			return 0, errDecimalOverflow
		}
		units = units*10 + int64(c-'0')
		keep--
	}
	for ; keep > 0 && units > 0; keep-- {
		if units > columnar.MaxDecimal/10 {
			return 0, errDecimalOverflow
		}
		units *= 10
	}
	if units > columnar.MaxDecimal {
		return 0, errDecimalOverflow
	}
	if n.negative {
		units = -units
	}
	return units, nil
}

// fractionDigits returns the number of decimal places that n needs.
func (n numeral) fractionDigits() int {
	last, i := 0, 0
	for _, c := range []byte(n.digits) {
		if c == '.' {
			continue
		}
		i++
		if c != '0' {
			last = i
		}
	}
	return max(0, last-n.whole-n.exponent)
}

// floatToUnits converts a float to an unscaled decimal. It rounds the printed value, so
// 2.675 becomes 2.68 even though the binary value is slightly less.
func floatToUnits(x float64, scale uint8) (int64, error) {
	if x != x || math.IsInf(x, 0) {
		return 0, errNotFinite
	}
	// Both the product and the number as written are within 2^-52 of x, so only close to a half
	// can the text round differently.
	y := math.Abs(x) * float64(columnar.PowersOfTen[scale])
	if y < 1<<51 {
		whole := math.Floor(y)
		if beyond := y - whole - 0.5; math.Abs(beyond) > y*(1.0/(1<<51)) {
			units := int64(whole) + int64(b2i(beyond > 0))
			if x < 0 {
				units = -units
			}
			return units, nil
		}
	}
	var buf [32]byte
	text := strconv.AppendFloat(buf[:0], x, 'e', -1, 64)
	n, _ := readNumeral(view(text, 0, int32(len(text))))
	return n.units(scale)
}

// roundUnits divides by a power of ten, halves away from zero.
func roundUnits(units, power int64) int64 {
	whole, rest := units/power, units%power
	switch {
	case 2*rest >= power:
		whole++
	case 2*rest <= -power:
		whole--
	}
	return whole
}

// rescale returns the function from units of one scale to those of another.
func rescale(from, to uint8) func(int64) (int64, error) {
	if to < from {
		power := columnar.PowersOfTen[from-to]
		return func(x int64) (int64, error) { return roundUnits(x, power), nil }
	}
	power := columnar.PowersOfTen[to-from]
	return func(x int64) (int64, error) {
		units, over := mulInt(x, power)
		if over != 0 || !columnar.IsDecimal(units) {
			return 0, errDecimalOverflow
		}
		return units, nil
	}
}
