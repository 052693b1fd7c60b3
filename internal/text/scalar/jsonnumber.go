package scalar

import (
	"errors"
	"math"
	"strconv"

	"github.com/millrace/millrace/internal/text/jsonscan"
	"github.com/millrace/millrace/operators/columnar"
)

// The errors of this package complete a sentence that begins with the text and "is".
var (
	ErrNotNumber = errors.New("not a number")
	ErrFraction  = errors.New("not a whole number")
	ErrRange     = errors.New("out of range")
)

// Number is a number as it is written: Mantissa x 10^Exp. It is exact as long as the digits fit;
// longer ones go to strconv.
type Number struct {
	Mantissa uint64
	Exp      int
	Negative bool
	Plain    bool // digits only, no fraction and no exponent
	long     bool // more than 19 digits: Mantissa is truncated
}

// Scan reads a JSON number at p. end is the index after it, or 0 if there is none. The text
// after the number is not checked.
func Scan(v []byte, p int) (d Number, end int) {
	if p < len(v) && v[p] == '-' {
		d.Negative = true
		p++
	}
	start := p
	for p < len(v) && v[p]-'0' <= 9 {
		if p-start < 19 {
			d.Mantissa = d.Mantissa*10 + uint64(v[p]-'0')
		} else {
			d.long = true
		}
		p++
	}
	if p == start || v[start] == '0' && p-start > 1 {
		return d, 0
	}
	if p == len(v) || v[p] != '.' && v[p]|0x20 != 'e' {
		d.Plain = true
		return d, p
	}
	return d.rest(v, start, p)
}

// rest reads fraction and exponent.
func (d Number) rest(v []byte, start, p int) (Number, int) {
	digits := p - start
	if v[p] == '.' {
		p++
		first := p
		if n, end := jsonscan.ShortDigits(v, p); n > 0 && digits+end-p <= 19 { // most fractions, eight digits at a time
			d.Mantissa = d.Mantissa*uint64(columnar.PowersOfTen[end-p]) + uint64(n)
			d.Exp, p = p-end, end
		}
		for p < len(v) && v[p]-'0' <= 9 {
			if digits < 19 {
				d.Mantissa = d.Mantissa*10 + uint64(v[p]-'0')
				d.Exp--
				if d.Mantissa > 0 {
					digits++
				}
			} else if v[p] != '0' {
				d.long = true
			}
			p++
		}
		if p == first {
			return d, 0
		}
	}
	if p < len(v) && v[p]|0x20 == 'e' {
		p++
		minus := false
		if p < len(v) && (v[p] == '-' || v[p] == '+') {
			minus = v[p] == '-'
			p++
		}
		first, e := p, 0
		for p < len(v) && v[p]-'0' <= 9 {
			e = min(e*10+int(v[p]-'0'), 1<<20)
			p++
		}
		if p == first {
			return d, 0
		}
		if minus {
			e = -e
		}
		d.Exp += e
	}
	return d, p
}

// Scaled returns the number x 10^shift. A fraction is rounded down if floor is set, else an error.
func (d Number) Scaled(shift int, floor bool) (int64, error) {
	m, exp := d.Mantissa, d.Exp+shift
	if d.long {
		if d.Plain || exp >= 0 {
			return 0, ErrRange
		}
		return 0, ErrFraction
	}
	cut := false
	for ; exp < 0 && m > 0; exp++ {
		cut = cut || m%10 != 0
		m /= 10
	}
	for ; exp > 0 && m > 0; exp-- {
		if m > math.MaxUint64/10 {
			return 0, ErrRange
		}
		m *= 10
	}
	if cut && !floor {
		return 0, ErrFraction
	}
	if d.Negative {
		if cut {
			m++
		}
		if m > 1<<63 {
			return 0, ErrRange
		}
		return -int64(m), nil
	}
	if m > math.MaxInt64 {
		return 0, ErrRange
	}
	return int64(m), nil
}

// powers are the powers of ten that a float64 holds exactly.
var powers = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22}

// Float returns the correctly rounded float64. text is the original notation.
func (d Number) Float(text []byte) (float64, error) {
	if d.Mantissa <= 1<<53 && !d.long && d.Exp >= -22 && d.Exp <= 22 {
		f := float64(d.Mantissa)
		if d.Exp < 0 {
			f /= powers[-d.Exp]
		} else {
			f *= powers[d.Exp]
		}
		if d.Negative {
			f = -f
		}
		return f, nil
	}
	if 0 < d.Mantissa && d.Mantissa <= math.MaxInt64 && !d.long && -columnar.DecimalDigits <= d.Exp && d.Exp < 0 {
		units := int64(d.Mantissa)
		if d.Negative {
			units = -units
		}
		return columnar.DecimalToFloat(units, uint8(-d.Exp)), nil
	}
	f, err := strconv.ParseFloat(alias(text), 64)
	if err != nil {
		return 0, ErrRange
	}
	return f, nil
}
