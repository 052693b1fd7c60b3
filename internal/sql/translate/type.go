package translate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// A Type is a column's type, with what PostgreSQL's type says beyond it. Of a list, Class, Interval, Days and Local describe the elements.
type Type struct {
	columnar.Type
	Object   bool // Type is then that of a list of such objects
	Untyped  bool // NULL or a literal in quotes, which is text unless it meets another type
	Interval bool // an int64 of microseconds
	Local    bool // a timestamp without time zone, held as the instant at which the pipeline's zone has that time
	InUTC    bool // of a Local timestamp: it is held as the instant at which UTC has that time; see Env.Held
	Class    Class
	Days     Days

	narrow  narrow
	members *map[string]Type // of an input's objects; a pointer keeps Type comparable
}

// A Class is PostgreSQL's type of an int64 or a float64, which decides how it is divided, summed and rounded.
type Class uint8

// The classes, from narrow to wide.
const (
	plain  Class = iota // integer or double precision
	bigint              // its sum is numeric
	numeric
)

// A narrow is PostgreSQL's type of a number of the class plain, if that type is known to have fewer than 64 bits.
// It only describes answers to clients, and must not affect the generated code.
type narrow uint8

// The integers are in the order from wide to narrow.
const (
	notNarrow narrow = iota
	int4
	int2
	float4
)

// Days tells how much of an interval PostgreSQL counts as days, and not as hours.
type Days uint8

const (
	unknownDays Days = iota
	noDays
	onlyDays
	fullDays // every 24 hours, as in the difference of two timestamps
)

var (
	booleanType   = typeOf(columnar.Bool)
	integerType   = typeOf(columnar.Int64)
	doubleType    = typeOf(columnar.Float64)
	textType      = typeOf(columnar.String)
	bytesType     = typeOf(columnar.Bytes)
	dateType      = typeOf(columnar.Date)
	timestampType = typeOf(columnar.Timestamp)
	jsonType      = typeOf(columnar.JSON)
	int2Type      = Type{Type: integerType.Type, narrow: int2}
	int4Type      = Type{Type: integerType.Type, narrow: int4}
	realType      = Type{Type: doubleType.Type, narrow: float4}
	bigintType    = Type{Type: integerType.Type, Class: bigint}
	intervalType  = Type{Type: integerType.Type, Interval: true}
	localType     = Type{Type: timestampType.Type, Local: true}
)

func typeOf(k columnar.Kind) Type { return Type{Type: columnar.Type{Kind: k}} }

func (t Type) isInterval() bool { return t.Kind == columnar.Int64 && t.Interval }
func (t Type) isWhole() bool    { return t.Kind == columnar.Int64 && !t.Interval }
func (t Type) isInteger() bool  { return t.isWhole() && t.Class != numeric }
func (t Type) isFloat() bool    { return t.Kind == columnar.Float64 }
func (t Type) isDouble() bool   { return t.isFloat() && t.Class != numeric }
func (t Type) isNumber() bool   { return t.isWhole() || t.isFloat() || t.Kind == columnar.Decimal }
func (t Type) isNumeric() bool  { return t.isNumber() && !t.isInteger() && !t.isDouble() }
func (t Type) isTime() bool     { return t.Kind == columnar.Date || t.Kind == columnar.Timestamp }

// IsArray reports whether the type is a list that is neither an object nor a map.
func (t Type) IsArray() bool { return t.Kind == columnar.List && !t.Object && t.Map == nil }

// Element returns the type of an array's elements.
func (t Type) Element() Type {
	switch {
	case t.Elem == nil:
		return Type{}
	case t.Elem.Plain():
		t.Type = t.Elem.Columns[0].Type
	default:
		t.Object = true
	}
	return t
}

func arrayOf(element Type) Type {
	if !element.Object {
		values, _ := columnar.NewSchema(columnar.Column{Type: element.Type}) // one name cannot repeat
		element.Type = columnar.ListOf(values)
	}
	element.Object, element.Untyped = false, false
	return element
}

var typeNames = map[columnar.Kind]string{
	columnar.Bool: "boolean", columnar.Int64: "integer", columnar.Float64: "double precision", columnar.String: "text",
	columnar.Bytes: "bytea", columnar.Date: "date", columnar.Timestamp: "timestamp", columnar.JSON: "json", columnar.List: "map",
}

// SQL returns the type as SQL writes it.
func (t Type) SQL() string {
	switch {
	case t.Object:
		return "object"
	case t.IsArray():
		return t.Element().SQL() + "[]"
	case t.Interval:
		return "interval"
	case t.isNumeric():
		return "numeric"
	}
	return typeNames[t.Kind]
}

// Common returns the type to which UNION, VALUES and comparisons convert values of these types.
func Common(at syntax.Span, types ...Type) (Type, error) {
	out, err := common(at, types)
	if err != nil {
		return Type{}, err
	}
	return out, nil
}

func common(at syntax.Span, types []Type) (Type, *syntax.Error) {
	out := textType
	typed := false
	for _, next := range types {
		if next.Untyped {
			continue
		}
		if !typed {
			out, typed = next, true
		}
		both, ok := wider(out, next)
		if !ok {
			return Type{}, syntax.Errorf(at, "type-mismatch", "the types %s and %s do not match", out.SQL(), next.SQL()).
				WithHint("convert one of the values with CAST(... AS type)")
		}
		out = both
	}
	for _, t := range types {
		out.Nullable = out.Nullable || t.Nullable
		if t.Untyped && !t.Nullable {
			out.Days = unknownDays
		}
	}
	return out, nil
}

// wider returns the type that holds the values of two others.
func wider(a, b Type) (_ Type, ok bool) {
	out := a
	switch {
	case a.isNumber() && b.isNumber():
		out = widerNumber(a, b)
	case a.isTime() && b.isTime():
		if a.Kind == columnar.Date {
			out = b
		} else if b.Kind != columnar.Date {
			out.Local = a.Local && b.Local
		}
	case a.Kind != b.Kind || a.Interval != b.Interval || a.Object != b.Object || a.IsArray() != b.IsArray():
		return a, false
	case a.IsArray():
		out, ok = wider(a.Element(), b.Element())
		return arrayOf(out), ok
	case a.Kind == columnar.List:
		return a, slices.EqualFunc(a.Elem.Columns, b.Elem.Columns, func(x, y columnar.Column) bool {
			return x.Name == y.Name && x.Type.SameValues(y.Type)
		})
	case min(a.Days, b.Days) >= onlyDays:
		out.Days = max(a.Days, b.Days)
	case a.Days != b.Days:
		out.Days = unknownDays
	}
	out.Nullable = a.Nullable || b.Nullable
	return out, true
}

func widerNumber(a, b Type) Type {
	switch {
	case a.isDouble() && b.isDouble():
		return Type{Type: doubleType.Type, narrow: min(a.narrow, b.narrow)}
	case a.isDouble() || b.isDouble():
		return doubleType
	case a.isFloat() || b.isFloat():
		return Type{Type: doubleType.Type, Class: numeric}
	case a.isWhole() && b.isWhole():
		return Type{Type: integerType.Type, Class: max(a.Class, b.Class), narrow: min(a.narrow, b.narrow)}
	}
	return Type{Type: columnar.Type{Kind: columnar.Decimal, Scale: max(a.Scale, b.Scale)}, Class: numeric}
}

// constants has a value and null for each kind without parameters.
var constants = map[columnar.Kind]struct{ zero, null string }{
	columnar.Bool:      {"false", "bool(nil)"},
	columnar.Int64:     {"0", "int(nil)"},
	columnar.Float64:   {"0.0", "float(nil)"},
	columnar.String:    {`""`, "string(nil)"},
	columnar.Bytes:     {`bytes("")`, "bytes(nil)"},
	columnar.Date:      {`date("1970-01-01")`, "date(nil)"},
	columnar.Timestamp: {`from_unix(0, "s")`, "timestamp(nil)"},
	columnar.JSON:      {`fromJSON("0")`, "fromJSON(string(nil))"},
}

// Zero returns the code of a constant of the type that is not null. There is none for the types that cannot be keys.
func Zero(t Type) (code string, ok bool) {
	if t.Nested() || t.Object || t.Kind == columnar.Invalid {
		return "", false
	}
	return sample(t.Type), true
}

// sample returns the code of some value of a type.
func sample(t columnar.Type) string {
	switch {
	case t.Kind == columnar.Decimal:
		return fmt.Sprintf("decimal(0, %d)", t.Scale)
	case t.Map != nil:
		return `to_map([{key: "", value: ` + sampleOf(t.Map, t.Map.Entries()) + "}])"
	case t.Kind == columnar.List:
		return "[" + sampleOf(t.Elem, t.Elem.Entries()) + "]"
	}
	return constants[t.Kind].zero
}

// sampleOf returns the code of an element or an object, whose parts allow null where the schema does.
func sampleOf(s *columnar.Schema, entries []columnar.Entry) string {
	var members []string
	for _, e := range entries {
		var code string
		switch {
		case e.Column < 0:
			code = sampleOf(s, e.Entries)
		case s.Columns[e.Column].Type.Nullable:
			code = null(Type{Type: s.Columns[e.Column].Type}).Code
		default:
			code = sample(s.Columns[e.Column].Type)
		}
		if s.Plain() {
			return code
		}
		members = append(members, quote(e.Name)+": "+code)
	}
	return "{" + strings.Join(members, ", ") + "}"
}

// null returns the null of a type.
func null(t Type) term {
	code := constants[t.Kind].null
	switch {
	case t.Kind == columnar.Decimal:
		code = fmt.Sprintf("decimal(int(nil), %d)", t.Scale)
	case t.Object && t.Elem != nil:
		code = "(false ? " + sampleOf(t.Elem, t.Elem.Entries()) + " : nil)"
	case t.Kind == columnar.List:
		code = "(false ? " + sample(t.Type) + " : nil)"
	}
	x := constantTerm(code, t)
	x.Nullable, x.null = true, true
	return x
}
