package pgcatalog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/db/pgtypes"
)

// A dataType is a type with its names in the catalog.
type dataType struct {
	pgtypes.Type
	short, standard string // of its Base
}

// baseTypes are those that the columns of an answer can have.
var baseTypes = []dataType{
	base(pgtypes.Boolean, "bool", "boolean"),
	base(pgtypes.Bytea, "bytea", "bytea"),
	base(pgtypes.Bigint, "int8", "bigint"),
	base(pgtypes.Smallint, "int2", "smallint"),
	base(pgtypes.Integer, "int4", "integer"),
	base(pgtypes.Text, "text", "text"),
	base(pgtypes.Real, "float4", "real"),
	base(pgtypes.Double, "float8", "double precision"),
	base(pgtypes.Date, "date", "date"),
	base(pgtypes.Timestamp, "timestamp", "timestamp without time zone"),
	base(pgtypes.Timestamptz, "timestamptz", "timestamp with time zone"),
	base(pgtypes.Interval, "interval", "interval"),
	base(pgtypes.Numeric, "numeric", "numeric"),
	base(pgtypes.JSONB, "jsonb", "jsonb"),
}

func base(b pgtypes.Base, short, standard string) dataType {
	return dataType{pgtypes.Type{Base: b}, short, standard}
}

func named(t pgtypes.Type) dataType {
	found := baseTypes[slices.IndexFunc(baseTypes, func(b dataType) bool { return b.Base == t.Base })]
	found.Type = t
	return found
}

// allTypes returns the base types and their arrays.
func allTypes() (all []dataType) {
	for _, t := range baseTypes {
		array := t
		array.Array = true
		all = append(all, t, array)
	}
	return all
}

// typeNamed returns the OID of a type, or 0.
func typeNamed(name string) int64 {
	name = strings.TrimPrefix(strings.ToLower(strings.TrimSpace(name)), systemSchema+".")
	for _, t := range allTypes() {
		if name == t.typname() || name == t.short+t.brackets() || name == t.standard+t.brackets() {
			return int64(t.ID())
		}
	}
	return 0
}

func (t dataType) typname() string { return either(t.Array, "_", "") + t.short }

func (t dataType) brackets() string { return either(t.Array, "[]", "") }

// formatType is the template of format_type. It undoes pgtypes.Type.Modifier.
func formatType() string {
	const digits = `CASE WHEN b >= 4 THEN '(' || div(b - 4, 65536)::bigint || ',' || (b - 4) % 65536 || ')' ELSE '' END`
	var branches strings.Builder
	for _, t := range allTypes() {
		name := "'" + t.standard + t.brackets() + "'"
		if t.Base == pgtypes.Numeric {
			name = "'numeric' || " + digits + " || '" + t.brackets() + "'"
		}
		fmt.Fprintf(&branches, " WHEN %d THEN %s", t.ID(), name)
	}
	return "CASE a::bigint" + branches.String() + " ELSE CASE WHEN a IS NOT NULL THEN '???' END END"
}

func either[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}
