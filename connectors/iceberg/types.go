package iceberg

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/google/uuid"

	"github.com/millrace/millrace/connectors/codec/parquet"
	"github.com/millrace/millrace/connectors/iceberg/internal/table"
	"github.com/millrace/millrace/connectors/internal/fit"
	"github.com/millrace/millrace/connectors/internal/flat"
	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// maxMicros is about 73 000 years. Such a time can be read back, and its hour fits an int.
const maxMicros = 1 << 61

// Why a value does not fit.
var (
	errRange    = errors.New("it is out of range")
	errInexact  = errors.New("it would lose digits")
	errNumber   = errors.New("it is no number such as -12.5")
	errUUID     = errors.New("it is no UUID of 36 characters")
	errLength   = errors.New("it has another length")
	errMidnight = errors.New("it is not the start of a day in the sink's zone")
	errCase     = errors.New("a key must be in lower case, or two could become one")
	errRepeated = errors.New("its hour repeats in the sink's zone, so two keys could become one")
)

var plainNumber = regexp.MustCompile(`^([-+]?)(\d+)(?:\.(\d*))?$`)

var storedKinds = map[table.Kind]columnar.Kind{
	table.Boolean: columnar.Bool, table.Int: columnar.Int64, table.Long: columnar.Int64, table.Float: columnar.Float64, table.Double: columnar.Float64,
	table.Date: columnar.Date, table.Timestamp: columnar.Timestamp, table.TimestampTZ: columnar.Timestamp,
	table.String: columnar.String, table.UUID: columnar.Bytes, table.Fixed: columnar.Bytes, table.Binary: columnar.Bytes,
}

// storage returns how a field's values are held in memory, and in a file.
func storage(f table.Field) (columnar.Type, parquet.Field) {
	t := f.Type
	typ := columnar.Type{Kind: storedKinds[t.Kind]}
	stored := parquet.Field{ID: f.ID, Name: table.FileName(f.Name), Required: f.Required, Width: t.Length,
		Digits: t.Digits, Scale: t.Scale, Local: t.Kind == table.Timestamp, UUID: t.Kind == table.UUID}
	switch {
	case t.Kind == table.Int, t.Kind == table.Float:
		stored.Width = 4
	case t.Kind == table.UUID:
		stored.Width = len(uuid.UUID{})
	case t.Digits > columnar.DecimalDigits:
		typ.Kind, stored.Width = columnar.Bytes, t.DecimalBytes()
	case t.Digits > 0:
		typ = columnar.Type{Kind: columnar.Decimal, Scale: uint8(t.Scale)}
		if t.DecimalBytes() <= 4 {
			stored.Width = 4
		}
	}
	return typ, stored
}

// conversion returns nil if the field cannot hold values of a type.
func (c *column) conversion(from columnar.Type, zone *time.Location) conversion {
	to, kind := c.field.Type, from.Kind
	exact := kind == columnar.Int64 || kind == columnar.Decimal
	switch {
	case kind == columnar.Timestamp && (to.Kind == table.TimestampTZ || to.Kind == table.Timestamp && zone == time.UTC):
		return c.within(-maxMicros, maxMicros)
	case kind == columnar.Timestamp && (to.Kind == table.Timestamp || to.Kind == table.Date):
		return c.each(from, c.toLocal(calendar.NewClock(zone)))
	case kind != columnar.Decimal && to.Kind == naturalKinds[kind]:
		return func(values arrow.Array, _ func(int, error)) arrow.Array { return values }
	case kind == columnar.Int64 && to.Kind == table.Int:
		return c.within(math.MinInt32, math.MaxInt32)
	case kind == columnar.Decimal && from.SameValues(c.stored):
		return c.within(1-columnar.PowersOfTen[to.Digits], columnar.PowersOfTen[to.Digits]-1)
	case (exact || kind == columnar.String) && to.Digits > 0:
		return c.each(from, toDecimal(to))
	case (exact || kind == columnar.Float64) && to.Kind == table.Float && !c.key:
		return c.each(from, toFloat(32))
	case exact && to.Kind == table.Double:
		return c.each(from, toFloat(64))
	case kind == columnar.String && to.Kind == table.UUID:
		return c.each(from, c.toUUID)
	case kind == columnar.Bytes && to.Length > 0:
		return c.each(from, c.toFixed)
	}
	return nil
}

// within is for integers that are stored as they are.
func (c *column) within(lowest, highest int64) conversion {
	return func(values arrow.Array, fail func(int, error)) arrow.Array {
		for row, n := range columnar.Int64s(values) {
			if (n < lowest || n > highest) && values.IsValid(row) {
				fail(row, c.misfit(errRange))
			}
		}
		return values
	}
}

// An appender appends the stored form of a value that is not null, unless it fails.
type appender func(out *columnar.Buffer, v *flat.Values, row int) error

func (c *column) each(from columnar.Type, add appender) conversion {
	v, out := flat.NewValues(from), &columnar.Buffer{}
	return func(values arrow.Array, fail func(int, error)) arrow.Array {
		v.Bind(values)
		out.Reset(c.stored)
		for row := range values.Len() {
			if v.Null(row) {
				out.AppendNull()
			} else if err := add(out, v, row); err != nil {
				out.AppendNull()
				fail(row, c.misfit(err))
			}
		}
		return out.Array()
	}
}

func (c *column) misfit(why error) error {
	return fmt.Errorf("column %s: the table's %s cannot hold the value: %w", c.name, c.field.Type, why)
}

func (c *column) toLocal(clock calendar.Clock) appender {
	return func(out *columnar.Buffer, v *flat.Values, row int) (err error) {
		instant := v.Ints[row]
		if instant < -maxMicros || instant > maxMicros {
			return errRange
		}
		local := clock.Read(instant)
		switch day := calendar.FloorDiv(local, calendar.Day); {
		case c.stored.Kind == columnar.Date && clock.Reach(day*calendar.Day) != instant:
			err = errMidnight
		case c.stored.Kind == columnar.Date:
			local, err = columnar.DateOf(day)
		case c.key && clock.Instant(local) != instant:
			err = errRepeated
		}
		if err == nil {
			out.AppendInt64(local)
		}
		return err
	}
}

func toFloat(bits int) appender {
	return func(out *columnar.Buffer, v *flat.Values, row int) error {
		f, ok := v.AsFloat(row, bits)
		if !ok {
			return errInexact
		}
		out.AppendFloat64(f)
		return nil
	}
}

func toDecimal(to table.Type) appender {
	limit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(to.Digits)), nil)
	var units big.Int
	var wide []byte
	return func(out *columnar.Buffer, v *flat.Values, row int) error {
		switch err := setUnits(&units, v, row, to); {
		case err != nil:
			return err
		case units.CmpAbs(limit) >= 0:
			return errRange
		case out.Type.Kind == columnar.Decimal:
			out.AppendInt64(units.Int64())
		default:
			wide = fit.AppendSigned(wide[:0], fit.TwosComplement(&units), parquet.WideDecimalBytes)
			out.AppendBytes(wide)
		}
		return nil
	}
}

// setUnits sets units to a value at the scale of a decimal.
func setUnits(units *big.Int, v *flat.Values, row int, to table.Type) error {
	var text []byte
	if v.Type.Kind == columnar.String {
		text = v.Bytes(row)
	} else if n, err := fit.Rescale(v.Ints[row], int(v.Type.Scale), to.Scale); err == nil {
		units.SetInt64(n)
		return nil
	} else {
		text = v.AppendNumber(nil, row)
	}
	parts := plainNumber.FindSubmatch(text)
	if parts == nil {
		return errNumber
	}
	sign := parts[1]
	whole := bytes.TrimLeft(parts[2], "0")
	fraction := bytes.TrimRight(parts[3], "0")
	switch {
	case len(whole) > to.Digits:
		return errRange
	case len(fraction) > to.Scale:
		return errInexact
	}
	units.SetString(fmt.Sprintf("%s0%s%s%s", sign, whole, fraction, bytes.Repeat([]byte("0"), to.Scale-len(fraction))), 10)
	return nil
}

func (c *column) toUUID(out *columnar.Buffer, v *flat.Values, row int) error {
	text := v.Bytes(row)
	id, err := uuid.ParseBytes(text)
	switch {
	case err != nil || len(text) != 36:
		return errUUID
	case c.key && bytes.ContainsAny(text, "ABCDEF"):
		return errCase
	}
	out.AppendBytes(id[:])
	return nil
}

func (c *column) toFixed(out *columnar.Buffer, v *flat.Values, row int) error {
	if len(v.Bytes(row)) != c.field.Type.Length {
		return errLength
	}
	out.AppendBytes(v.Bytes(row))
	return nil
}
