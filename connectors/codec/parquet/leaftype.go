package parquet

import (
	"cmp"
	"fmt"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/millrace/millrace/operators/columnar"
)

// meaning is what the values of a leaf stand for.
type meaning uint8

const (
	boolean meaning = iota
	signed
	unsigned
	floating
	half // a float of 16 bits
	decimal
	timestamp
	int96 // nanoseconds of the day, and a Julian day
	date
	timeOfDay
	text
	jsonText
	uuidBytes
	rawBytes
	alwaysNull
)

// maxScale is that of the widest decimals, which have 256 bits.
const maxScale = 76

// leafType is a physical type and its annotation.
type leafType struct {
	physical format.Type
	width    int // in bytes; 0 for BYTE_ARRAY and BOOLEAN
	meaning  meaning
	scale    int           // of a decimal
	digits   int           // of a decimal
	unscaled bool          // a decimal can be read as bytes; see Field.Digits
	unit     columnar.Unit // of a timestamp or time of day
	local    bool          // a timestamp has no zone
	label    string        // the annotation, if any
}

func (t leafType) String() string {
	return cmp.Or(t.label, t.physical.String())
}

// plainTypes is indexed by physical type.
var plainTypes = [...]leafType{
	format.Boolean:           {meaning: boolean},
	format.Int32:             {meaning: signed, width: 4},
	format.Int64:             {meaning: signed, width: 8},
	format.Int96:             {meaning: int96, width: 12},
	format.Float:             {meaning: floating, width: 4},
	format.Double:            {meaning: floating, width: 8},
	format.ByteArray:         {meaning: rawBytes},
	format.FixedLenByteArray: {meaning: rawBytes},
}

func leafTypeOf(e *format.SchemaElement) (leafType, error) {
	physical := e.Type.V
	if physical < 0 || int(physical) >= len(plainTypes) || physical == format.FixedLenByteArray && e.TypeLength.V <= 0 {
		return leafType{}, damaged("column %s has no valid type", e.Name)
	}
	t := plainTypes[physical]
	t.physical = physical
	if physical == format.FixedLenByteArray {
		t.width = int(e.TypeLength.V)
	}
	annotation := e.LogicalType.Value
	if annotation == nil && e.ConvertedType.Valid {
		annotation = fromConverted(e)
	}
	if annotation != nil {
		t.label = annotation.String()
		if !t.annotate(annotation) {
			t.meaning, t.label = plainTypes[physical].meaning, fmt.Sprintf("%s (%s)", physical, t.label)
		}
	}
	return t, nil
}

// annotate applies an annotation, and reports whether it is known and suits the physical type. The
// format wants any other to be ignored.
func (t *leafType) annotate(annotation format.LogicalTypeValue) bool {
	integer, bytes := t.meaning == signed, t.meaning == rawBytes
	switch a := annotation.(type) {
	case *format.StringType, *format.EnumType:
		t.meaning = text
		return bytes
	case *format.JsonType:
		t.meaning = jsonText
		return bytes
	case *format.UUIDType:
		t.meaning = uuidBytes
		return t.width == 16
	case *format.Float16Type:
		t.meaning = half
		return t.width == 2
	case *format.IntType:
		if !a.IsSigned {
			t.meaning = unsigned
		}
		return integer
	case *format.DecimalType:
		t.meaning = decimal
		t.scale = int(a.Scale)
		t.digits = int(a.Precision)
		return (integer || bytes) && 0 <= a.Scale && a.Scale <= maxScale
	case *format.DateType:
		t.meaning = date
		return integer
	case *format.TimestampType:
		t.meaning, t.local = timestamp, !a.IsAdjustedToUTC
		return integer && t.setUnit(a.Unit)
	case *format.TimeType:
		t.meaning = timeOfDay
		return integer && t.setUnit(a.Unit)
	case *format.NullType:
		t.meaning = alwaysNull
		return true
	}
	return false
}

func (t *leafType) setUnit(u format.TimeUnit) bool {
	switch u.Value.(type) {
	case *format.MilliSeconds:
		t.unit = columnar.Millisecond
	case *format.MicroSeconds:
		t.unit = columnar.Microsecond
	case *format.NanoSeconds:
		t.unit = columnar.Nanosecond
	default:
		return false
	}
	return true
}

var (
	millis = format.TimeUnit{Value: &format.MilliSeconds{}}
	micros = format.TimeUnit{Value: &format.MicroSeconds{}}
)

// fromConverted returns the annotation that an older writer means, or nil.
func fromConverted(e *format.SchemaElement) format.LogicalTypeValue {
	switch c := e.ConvertedType.V; c {
	case deprecated.UTF8, deprecated.Enum:
		return &format.StringType{}
	case deprecated.Json:
		return &format.JsonType{}
	case deprecated.Decimal:
		return &format.DecimalType{Scale: e.Scale.V, Precision: e.Precision.V}
	case deprecated.Date:
		return &format.DateType{}
	case deprecated.TimeMillis:
		return &format.TimeType{IsAdjustedToUTC: true, Unit: millis}
	case deprecated.TimeMicros:
		return &format.TimeType{IsAdjustedToUTC: true, Unit: micros}
	case deprecated.TimestampMillis:
		return &format.TimestampType{IsAdjustedToUTC: true, Unit: millis}
	case deprecated.TimestampMicros:
		return &format.TimestampType{IsAdjustedToUTC: true, Unit: micros}
	case deprecated.Uint8, deprecated.Uint16, deprecated.Uint32, deprecated.Uint64:
		return &format.IntType{BitWidth: 8 << (c - deprecated.Uint8)}
	}
	return nil
}

// natural returns the type of a column that holds the values best.
func (t leafType) natural() columnar.Type {
	switch t.meaning {
	case boolean:
		return columnar.Type{Kind: columnar.Bool}
	case signed, unsigned:
		return columnar.Type{Kind: columnar.Int64, Narrow: t.physical == format.Int32 && t.meaning == signed}
	case floating, half:
		return columnar.Type{Kind: columnar.Float64}
	case decimal:
		if t.scale < columnar.DecimalDigits && (t.digits <= columnar.DecimalDigits || t.scale <= 9) {
			return columnar.Type{Kind: columnar.Decimal, Scale: uint8(t.scale)}
		}
	case date:
		return columnar.Type{Kind: columnar.Date}
	case timestamp, int96:
		return columnar.Type{Kind: columnar.Timestamp}
	case jsonText:
		return columnar.Type{Kind: columnar.JSON}
	case rawBytes:
		return columnar.Type{Kind: columnar.Bytes}
	}
	return columnar.Type{Kind: columnar.String}
}

// stored returns the type of the buffer that holds the values as the file has them.
func (t leafType) stored() columnar.Type {
	switch t.physical {
	case format.Boolean, format.Int32, format.Int64:
		return columnar.Type{Kind: columnar.Int64}
	case format.Float, format.Double:
		return columnar.Type{Kind: columnar.Float64}
	}
	return columnar.Type{Kind: columnar.Bytes}
}
