package expr

import "github.com/millrace/millrace/operators/columnar"

// kind is the static family of an expression. It is columnar.Kind with four more that exist only
// inside expressions: the literal nil, durations, objects and untyped values. Each decimal scale is a
// separate kind (see decimalOf).
type kind uint8

const (
	kNull kind = iota // the literal nil, before it meets a type
	kBool
	kInt
	kFloat
	kString
	kBytes
	kTime     // microseconds since the epoch
	kDate     // as in a column; see columnar.MillisPerDay
	kDuration // microseconds; leaves the expression as int64
	kJSON     // raw text of a JSON value
	kAny      // a part of decoded JSON, or one of several kinds: its value is tagged
	kList     // see shape
	kObject
	kDecimal // any decimal, as the parameter of a function; the kinds of decimals follow it
)

// decimalOf returns the kind of decimals with the given scale.
func decimalOf(scale uint8) kind { return kDecimal + 1 + kind(scale) }

func (k kind) isDecimal() bool { return k > kDecimal }

// scale returns a decimal's number of decimal places.
func (k kind) scale() uint8 { return uint8(k - kDecimal - 1) }

var kindNames = [...]string{"nil", "bool", "int64", "float64", "string", "bytes", "timestamp", "date", "duration", "json", "untyped", "list", "object", "decimal"}

func (k kind) String() string {
	if k.isDecimal() {
		return columnar.Type{Kind: columnar.Decimal, Scale: k.scale()}.Values()
	}
	return kindNames[k]
}

// typ is the static type of a node.
type typ struct {
	kind kind
	null bool // a null may appear
}

func (t typ) String() string {
	if t.null && t.kind != kNull {
		return t.kind.String() + "|null"
	}
	return t.kind.String()
}

// orNull returns t, nullable if null.
func (t typ) orNull(null bool) typ {
	t.null = t.null || null
	return t
}

var fromColumnar = map[columnar.Kind]kind{
	columnar.Bool: kBool, columnar.Int64: kInt, columnar.Float64: kFloat, columnar.String: kString,
	columnar.Bytes: kBytes, columnar.Timestamp: kTime, columnar.Date: kDate, columnar.JSON: kJSON, columnar.List: kList,
}

// typeOf returns a column's type in an expression.
func typeOf(t columnar.Type) typ {
	if t.Kind == columnar.Decimal {
		return typ{decimalOf(t.Scale), t.Nullable}
	}
	return typ{fromColumnar[t.Kind], t.Nullable}
}

// columnar returns the type as the rest of the system sees it.
func (t typ) columnar() columnar.Type {
	out := columnar.Type{Nullable: t.null}
	switch t.kind {
	case kBool:
		out.Kind = columnar.Bool
	case kInt, kDuration:
		out.Kind = columnar.Int64
	case kFloat:
		out.Kind = columnar.Float64
	case kString:
		out.Kind = columnar.String
	case kBytes:
		out.Kind = columnar.Bytes
	case kTime:
		out.Kind = columnar.Timestamp
	case kDate:
		out.Kind = columnar.Date
	case kJSON:
		out.Kind = columnar.JSON
	default:
		if t.kind.isDecimal() {
			out.Kind, out.Scale = columnar.Decimal, t.kind.scale()
		}
	}
	return out
}

// lane identifies the slice of a vec that holds a kind's values.
type lane uint8

const (
	laneInt    lane = iota // int64: integers, timestamps, dates, durations, decimals
	laneFloat              // float64
	laneTri                // 0 false, 1 true, 2 null
	laneText               // strings, bytes, JSON
	laneTagged             // untyped values; see untyped_columns.go
)

// lane returns the lane for k, which must be neither a list nor an object.
func (k kind) lane() lane {
	switch k {
	case kFloat:
		return laneFloat
	case kBool:
		return laneTri
	case kString, kBytes, kJSON:
		return laneText
	case kAny:
		return laneTagged
	}
	return laneInt
}

// tag returns the kind that values of k have as parts of lists and objects.
func (k kind) tag() kind {
	if k == kDuration {
		return kInt
	}
	return k
}

func (k kind) numeric() bool { return k == kFloat || k.exact() }
func (k kind) exact() bool   { return k == kInt || k.isDecimal() }
func (k kind) nested() bool  { return k == kList || k == kObject }

func (k kind) withArticle() string {
	if k == kInt || k == kObject {
		return "an " + k.String()
	}
	return "a " + k.String()
}
