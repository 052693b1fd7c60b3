package bind

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// Decimal is the exact number Units × 10^-Scale: 12.30 is Decimal{1230, 2}.
type Decimal struct {
	Units int64
	Scale uint8
}

// String returns the number with Scale places.
func (d Decimal) String() string {
	// A program can build one with more places than columnar knows.
	digits, sign := strconv.FormatInt(d.Units, 10), ""
	if d.Scale == 0 {
		return digits
	}
	if d.Units < 0 {
		digits, sign = digits[1:], "-"
	}
	digits = strings.Repeat("0", max(0, int(d.Scale)+1-len(digits))) + digits
	point := len(digits) - int(d.Scale)
	return sign + digits[:point] + "." + digits[point:]
}

// Float returns the nearest float64.
func (d Decimal) Float() float64 {
	if d.Scale > columnar.DecimalDigits {
		x, _ := strconv.ParseFloat(d.String(), 64)
		return x
	}
	return columnar.DecimalToFloat(d.Units, d.Scale)
}

// MarshalJSON writes a JSON number with Scale places.
func (d Decimal) MarshalJSON() ([]byte, error) { return []byte(d.String()), nil }

// unitsAt returns the units of d at another scale. It drops no digit.
func (d Decimal) unitsAt(scale uint8) (int64, error) {
	units, at := d.Units, d.Scale
	for ; at > scale && units%10 == 0; at-- {
		units /= 10
	}
	for ; at < scale && -columnar.MaxDecimal/10 <= units && units <= columnar.MaxDecimal/10; at++ {
		units *= 10
	}
	switch {
	case at > columnar.DecimalDigits || at < scale || !columnar.IsDecimal(units):
		return 0, fmt.Errorf("%s does not fit decimal(%d), which has at most %d digits", d, scale, columnar.DecimalDigits)
	case at > scale:
		return 0, fmt.Errorf("%s does not fit decimal(%d); round it, or put it in a field with a tag such as `millrace:\",scale=%d\"`", d, scale, at)
	}
	return units, nil
}
