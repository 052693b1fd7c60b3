package translate

import (
	"github.com/millrace/millrace/internal/pgtypes"
	"github.com/millrace/millrace/operators/columnar"
)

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
	case out.Base == pgtypes.Timestamptz && t.Local:
		out.Base = pgtypes.Timestamp
	}
	return out
}

// infer records the type that a parameter has to have, if x is one that is being described.
func infer(x term, to Type) {
	if p := x.parameter; p != nil && x.Untyped && p.Inferred.OID == 0 && to.Kind != columnar.Invalid {
		p.Inferred = to.Postgres()
	}
}
