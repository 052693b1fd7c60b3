package pgcatalog

import (
	"slices"

	"github.com/millrace/millrace/internal/db/pgtypes"
)

// The values in this file are PostgreSQL's, for the columns of pg_type, pg_attribute and information_schema.columns.

func (t dataType) is(shortNames ...string) bool {
	return !t.Array && slices.Contains(shortNames, t.short)
}

func (t dataType) isInteger() bool { return t.is("int2", "int4", "int8") }

func (t dataType) isNumber() bool { return t.isInteger() || t.is("float4", "float8", "numeric") }

func typeCategory(o *object) string {
	switch t := o.typ; {
	case t.Array:
		return "A"
	case t.is("bool"):
		return "B"
	case t.isNumber():
		return "N"
	case t.is("text"):
		return "S"
	case t.is("date", "timestamp", "timestamptz"):
		return "D"
	case t.is("interval"):
		return "T"
	}
	return "U"
}

func typeIsPreferred(o *object) bool {
	return o.typ.is("bool", "text", "float8", "timestamptz", "interval")
}

func typeByValue(o *object) bool { return typeLength(o) > 0 && typeLength(o) <= 8 }

func typeAlignment(o *object) string {
	switch {
	case o.typ.is("bool"):
		return "c"
	case o.typ.is("int2"):
		return "s"
	}
	return either(pgtypes.Type{Base: o.typ.Base}.Length() >= 8, "d", "i")
}

func typeStorage(o *object) string {
	if o.typ.is("numeric") {
		return "m"
	}
	return either(typeLength(o) > 0, "p", "x")
}

// typeFunction returns the name of the function that converts a type, such as int8in or array_recv.
func typeFunction(suffix string) func(*object) string {
	return func(o *object) string {
		if o.typ.isInteger() || o.typ.is("bool", "bytea", "text", "float4", "float8") {
			return o.typ.short + suffix
		}
		return either(o.typ.Array, "array", o.typ.short) + "_" + suffix
	}
}

// digits undoes pgtypes.Type.Modifier. A numeric can have no precision.
func (t dataType) digits() (precision, scale int64, has bool) {
	modifier := int64(t.Modifier()) - 4
	return modifier >> 16, modifier & 0xffff, t.is("numeric") && modifier >= 0
}

func (t dataType) precision() (int64, bool) {
	switch {
	case t.isInteger():
		return 8 * int64(t.Length()), true
	case t.is("float4"):
		return 24, true
	case t.is("float8"):
		return 53, true
	}
	precision, _, has := t.digits()
	return precision, has
}

func (t dataType) radix() (int64, bool) {
	return either[int64](t.is("numeric"), 10, 2), t.isNumber()
}

func (t dataType) scale() (int64, bool) {
	if _, scale, has := t.digits(); has {
		return scale, true
	}
	return 0, t.isInteger()
}

func (t dataType) secondDigits() (int64, bool) {
	return either[int64](t.is("date"), 0, 6), t.is("date", "timestamp", "timestamptz", "interval")
}

func (t dataType) maxBytes() (int64, bool) { return 1 << 30, t.is("text") }
