// Package pgtypes maps the types of columns to PostgreSQL's, and reads and writes values as its clients exchange them.
// The sink that creates tables in PostgreSQL and the server of its protocol share the mapping.
package pgtypes

import (
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/millrace/millrace/operators/columnar"
)

// Base is a type that is not an array.
type Base struct {
	OID, ArrayOID uint32
	Name          string // as a cast can write it
	Size          int16  // of a value in bytes, or -1 if that varies
}

// The types that values can have. Only an expression has the type Smallint, Integer or Real; see InRange.
var (
	Boolean     = Base{pgtype.BoolOID, pgtype.BoolArrayOID, "boolean", 1}
	Smallint    = Base{pgtype.Int2OID, pgtype.Int2ArrayOID, "smallint", 2}
	Integer     = Base{pgtype.Int4OID, pgtype.Int4ArrayOID, "integer", 4}
	Bigint      = Base{pgtype.Int8OID, pgtype.Int8ArrayOID, "bigint", 8}
	Real        = Base{pgtype.Float4OID, pgtype.Float4ArrayOID, "real", 4}
	Double      = Base{pgtype.Float8OID, pgtype.Float8ArrayOID, "double precision", 8}
	Numeric     = Base{pgtype.NumericOID, pgtype.NumericArrayOID, "numeric", -1}
	Text        = Base{pgtype.TextOID, pgtype.TextArrayOID, "text", -1}
	Bytea       = Base{pgtype.ByteaOID, pgtype.ByteaArrayOID, "bytea", -1}
	Date        = Base{pgtype.DateOID, pgtype.DateArrayOID, "date", 4}
	Timestamp   = Base{pgtype.TimestampOID, pgtype.TimestampArrayOID, "timestamp", 8}
	Timestamptz = Base{pgtype.TimestamptzOID, pgtype.TimestamptzArrayOID, "timestamptz", 8}
	Interval    = Base{pgtype.IntervalOID, pgtype.IntervalArrayOID, "interval", 16}
	JSONB       = Base{pgtype.JSONBOID, pgtype.JSONBArrayOID, "jsonb", -1}
)

var byKind = [...]Base{
	columnar.Bool: Boolean, columnar.Int64: Bigint, columnar.Float64: Double, columnar.Decimal: Numeric, columnar.String: Text,
	columnar.Bytes: Bytea, columnar.Date: Date, columnar.Timestamp: Timestamptz, columnar.JSON: JSONB, columnar.List: JSONB,
}

// Type is the type of a column or a parameter.
type Type struct {
	Base
	Array bool
	// A numeric has these if its Precision is not 0.
	Precision, Scale uint8
	// Hours is set for an interval that has no days, however long it is.
	Hours bool
	// InUTC is set for a timestamp without time zone whose values have that time in UTC, and not in the session's zone.
	InUTC bool
}

// Of returns the type of a column. Maps, and lists of objects or lists, are jsonb.
func Of(t columnar.Type) Type {
	switch {
	case t.Kind == columnar.Decimal:
		return Type{Base: Numeric, Precision: columnar.DecimalDigits, Scale: t.Scale}
	case t.Kind == columnar.List && t.Elem.Plain() && t.Elem.Columns[0].Type.Kind != columnar.List:
		list := Of(t.Elem.Columns[0].Type)
		list.Array = true
		return list
	}
	return Type{Base: byKind[t.Kind]}
}

// String returns the type as CREATE TABLE writes it.
func (t Type) String() string {
	name := t.Name
	if t.Precision > 0 {
		name += fmt.Sprintf("(%d,%d)", t.Precision, t.Scale)
	}
	if t.Array {
		name += "[]"
	}
	return name
}

// ID returns the type's OID.
func (t Type) ID() uint32 {
	if t.Array {
		return t.ArrayOID
	}
	return t.OID
}

// Length returns the size of a value in bytes, or -1 if that varies.
func (t Type) Length() int16 {
	if t.Array {
		return -1
	}
	return t.Size
}

// Modifier returns PostgreSQL's typmod: the precision and scale of a numeric, or -1.
func (t Type) Modifier() int32 {
	const header = 4 // of a value with a length, which a typmod counts
	if t.Precision == 0 {
		return -1
	}
	return int32(t.Precision)<<16 + int32(t.Scale) + header
}

// parameterTypes are those that a client can give to a parameter. The others among them are read as their Name.
var parameterTypes = []Base{
	Boolean, Smallint, Integer, Bigint, Real, Double, Numeric, Text, Bytea, Date, Timestamp, Timestamptz, Interval, JSONB,
	{pgtype.OIDOID, pgtype.OIDArrayOID, "bigint", 4},
	{pgtype.VarcharOID, pgtype.VarcharArrayOID, "text", -1},
	{pgtype.BPCharOID, pgtype.BPCharArrayOID, "text", -1},
	{pgtype.NameOID, pgtype.NameArrayOID, "text", 64},
	{pgtype.UUIDOID, pgtype.UUIDArrayOID, "text", 16},
	{pgtype.JSONOID, pgtype.JSONArrayOID, "jsonb", -1},
}

// OfParameter returns the type that a client names by an OID. It is the zero Type if the client leaves that open.
func OfParameter(oid uint32) (_ Type, supported bool) {
	if oid == 0 || oid == pgtype.UnknownOID {
		return Type{}, true
	}
	i := slices.IndexFunc(parameterTypes, func(b Base) bool { return oid == b.OID || oid == b.ArrayOID })
	if i < 0 {
		return Type{}, false
	}
	return Type{Base: parameterTypes[i], Array: oid == parameterTypes[i].ArrayOID}, true
}
