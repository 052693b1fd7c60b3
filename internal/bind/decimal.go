package bind

import (
	"fmt"

	"github.com/millrace/millrace/operators/columnar"
)

// Decimal is the exact number Units × 10^-Scale: 12.30 is Decimal{1230, 2}.
type Decimal struct {
	Units int64
	Scale uint8
}

// String returns the number with Scale places.
func (d Decimal) String() string { return string(columnar.AppendDecimal(nil, d.Units, d.Scale)) }

// Float returns the nearest float64.
func (d Decimal) Float() float64 { return columnar.DecimalToFloat(d.Units, d.Scale) }

// MarshalJSON writes a JSON number with Scale places.
func (d Decimal) MarshalJSON() ([]byte, error) {
	return columnar.AppendDecimal(nil, d.Units, d.Scale), nil
}

// unitsAt returns the units of d at another scale. It drops no digit.
func (d Decimal) unitsAt(scale uint8) (int64, error) {
	units, at := d.Units, d.Scale
	for ; at > scale && units%10 == 0; at-- {
		units /= 10
	}
	for ; at < scale && -columnar.MaxDecimal/10 <= units && units <= columnar.MaxDecimal/10; at++ {
		units *= 10
	}
	if at != scale || !columnar.IsDecimal(units) {
		return 0, fmt.Errorf("%de-%d does not fit decimal(%d)", d.Units, d.Scale, scale)
	}
	return units, nil
}
