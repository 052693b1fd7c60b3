package fit

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/bits"

	"github.com/millrace/millrace/operators/columnar"
)

// Limits of a decimal.
const (
	maxUnscaled = 6 << 10 // bytes: some 14 000 digits
	maxScale    = 16383   // PostgreSQL's
)

var errDecimalSize = fmt.Errorf("a decimal must have 1 to %d bytes and at most %d places", maxUnscaled, maxScale)

// CheckDecimal refuses a decimal that is empty, or too long to be spelled.
func CheckDecimal(unscaled []byte, scale int) error {
	if len(unscaled) == 0 || len(unscaled) > maxUnscaled || scale < -maxScale || scale > maxScale {
		return errDecimalSize
	}
	return nil
}

// Decimal appends unscaled × 10^-scale to a column of numbers, strings or JSON. unscaled is big-endian
// two's complement.
func (f *Fitter) Decimal(col *columnar.Buffer, unscaled []byte, scale int) error {
	if err := CheckDecimal(unscaled, scale); err != nil {
		return err
	}
	if len(unscaled) > 8 {
		unscaled = TrimSigned(unscaled)
	}
	if col.Type.Kind == columnar.Decimal && len(unscaled) <= 8 {
		units := int64(int8(unscaled[0]))
		for _, b := range unscaled[1:] {
			units = units<<8 | int64(b)
		}
		if units, err := Rescale(units, scale, int(col.Type.Scale)); err == nil && columnar.IsDecimal(units) {
			col.AppendInt64(units)
			return nil
		}
	}
	return number(col, f.Spell(unscaled, scale))
}

var (
	errPlaces = errors.New("the number has too many digits after the point")
	errDigits = errors.New("the number has too many digits")
)

// Rescale converts units of 10^-from to units of 10^-to.
func Rescale(units int64, from, to int) (int64, error) {
	switch shift := to - from; {
	case shift == 0 || units == 0:
		return units, nil
	case shift < 0:
		if -shift > columnar.DecimalDigits || units%columnar.PowersOfTen[-shift] != 0 {
			return 0, errPlaces
		}
		return units / columnar.PowersOfTen[-shift], nil
	case shift <= columnar.DecimalDigits:
		if factor := columnar.PowersOfTen[shift]; units <= math.MaxInt64/factor && units >= math.MinInt64/factor {
			return units * factor, nil
		}
	}
	return 0, errDigits
}

// AppendUnscaled appends an integer as big-endian two's complement, in as few bytes as possible.
func AppendUnscaled(dst []byte, units int64) []byte {
	for i := bits.Len64(uint64(units^units>>63)) / 8; i >= 0; i-- {
		dst = append(dst, byte(units>>(8*i)))
	}
	return dst
}

// TwosComplement returns n in as few big-endian bytes as hold it with its sign.
func TwosComplement(n *big.Int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, n.BitLen()/8+1))
	}
	b := TwosComplement(new(big.Int).Not(n))
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}
