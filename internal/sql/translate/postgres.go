package translate

import (
	"github.com/millrace/millrace/internal/db/pgtypes"
	"github.com/millrace/millrace/operators/columnar"
)

// narrowResults has the functions whose result has a narrow type, whatever their arguments are.
var narrowResults = map[string]narrow{
	"array_length": int4, "array_lower": int4, "array_position": int4, "array_upper": int4, "ascii": int4, "bit_length": int4,
	"cardinality": int4, "char_length": int4, "character_length": int4, "generate_subscripts": int4, "json_array_length": int4,
	"jsonb_array_length": int4, "length": int4, "ntile": int4, "num_nonnulls": int4, "num_nulls": int4, "octet_length": int4,
	"regexp_count": int4, "strpos": int4, "width_bucket": int4, "int4": int4, "int2": int2, "float4": float4,
}

// Postgres returns the type that a client of PostgreSQL sees.
func (t Type) Postgres() pgtypes.Type {
	if t.Object {
		return pgtypes.Type{Base: pgtypes.JSONB}
	}
	out := pgtypes.Of(t.Type)
	switch {
	case out.Base == pgtypes.Bigint && t.Interval:
		out.Base, out.Hours = pgtypes.Interval, t.Days == noDays
	case (out.Base == pgtypes.Bigint || out.Base == pgtypes.Double) && t.Class == numeric:
		out.Base = pgtypes.Numeric
	case out.Base == pgtypes.Bigint && t.Class == plain && t.narrow == int4:
		out.Base = pgtypes.Integer
	case out.Base == pgtypes.Bigint && t.Class == plain && t.narrow == int2:
		out.Base = pgtypes.Smallint
	case out.Base == pgtypes.Double && t.narrow == float4:
		out.Base = pgtypes.Real
	case out.Base == pgtypes.Timestamptz && t.Local:
		out.Base, out.InUTC = pgtypes.Timestamp, t.InUTC
	}
	return out
}

// infer records the type that a parameter has to have, if x is one that is being described.
func infer(x term, to Type) {
	if p := x.parameter; p != nil && x.Untyped && p.Inferred.OID == 0 && to.Kind != columnar.Invalid {
		p.Inferred = to.Postgres()
	}
}
