package translate

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

var castTypes = map[string]Type{
	"boolean": booleanType, "bool": booleanType,
	"smallint": int2Type, "integer": int4Type, "int": int4Type, "int2": int2Type, "int4": int4Type,
	"bigint": bigintType, "int8": bigintType,
	"real": realType, "float": doubleType, "float4": realType, "float8": doubleType, "double": doubleType, "double precision": doubleType,
	"numeric": typeOf(columnar.Decimal), "decimal": typeOf(columnar.Decimal), "dec": typeOf(columnar.Decimal),
	"text": textType, "varchar": textType, "character varying": textType, "char varying": textType, "string": textType,
	"bytea": bytesType, "json": jsonType, "jsonb": jsonType, "date": dateType, "interval": intervalType,
	"timestamp": localType, "timestamp without time zone": localType, "timestamptz": timestampType, "timestamp with time zone": timestampType,
}

func (t *translator) cast(e *syntax.Expr) term {
	to, ok := castTypes[e.Type.Name]
	switch name := e.Type.Name; {
	case ok:
	case name == "uuid":
		return t.unsupported(t.at, "the type uuid", missing[name])
	case strings.Contains(name, "char"):
		return t.unsupported(t.at, "the type "+name, "write text or varchar(n), and rpad to fill it with spaces")
	default:
		return t.unsupported(t.at, "the type "+name, "the types are boolean, integer, numeric, double precision, text, bytea, date, timestamp, interval and json")
	}
	if e.Try { // it must not fail, as a value beyond a narrow type would
		to.narrow = notNarrow
	}
	one := func(x term) term { return t.castWith(x, to, e.Type) }
	all := one
	if e.Type.Array {
		all = func(x term) term { return t.castArray(x, one) }
	}
	x := t.expr(e.Args[0])
	if !e.Try || t.err != nil {
		return all(x)
	}
	return t.let(x, func(x term) term { // a failure of x itself is not caught
		out := all(x)
		if t.err != nil && x.fixed && (t.err.Rule == "always-fails" || t.err.Rule == "bad-argument") {
			t.err = nil
			t.derived = t.derived || x.Shown != ""
			return all(untyped(null(textType)))
		}
		if out.maySkip() { // a skipped time is valid, so it must not become null
			return t.local(localTime{t.build("try($1)", out.local.wall), t.build("try($1)", out.rough()), true})
		}
		return t.build("try($1)", out).like(out.Type)
	})
}

// unpadding lists the functions that read a char(n) as text, without its trailing spaces. Only their arguments can have that type.
var unpadding = strings.Fields("|| lpad rpad btrim ltrim rtrim lower upper left right substr substring replace length char_length to_date")

// unpadded returns a cast to char(n) as the text that those functions read, and any other expression as it is.
func unpadded(e *syntax.Expr) *syntax.Expr {
	if e.Kind != syntax.Cast || e.Type.Name != "char" && e.Type.Name != "character" || len(e.Type.Modifiers) != 1 || e.Type.Array {
		return e
	}
	cut := *e
	cut.Type.Name = "varchar"
	return &syntax.Expr{Span: e.Span, Kind: syntax.Call, Text: "rtrim", Args: []*syntax.Expr{&cut}}
}

func (t *translator) castArray(x term, element func(term) term) term {
	switch {
	case x.null:
		to := arrayOf(element(untyped(null(textType))).Type)
		infer(x, to)
		return null(to)
	case x.Untyped:
		x.items = t.readArray(x)
	case !x.IsArray():
		return t.unsupported(t.at, "a cast of "+x.SQL()+" to an array", "write ARRAY[x] or string_to_array(x, ',')")
	}
	return t.mapElements(x, element)
}

// castElements returns the elements of text that is cast to an array, as a driver's list is, or nil for another expression.
// It builds no array, which would have to be much shorter than a list after IN.
func (t *translator) castElements(e *syntax.Expr) (items []term) {
	to, known := castTypes[e.Type.Name]
	switch {
	case e.Kind != syntax.Cast || !e.Type.Array || e.Try || !known:
		return nil
	case e.Args[0].Kind == syntax.String:
		items = t.readArray(t.expr(e.Args[0]))
	default:
		items = t.castElements(e.Args[0])
	}
	if len(items) == 0 {
		return items
	}
	for i, item := range items {
		items[i] = t.castWith(item, to, e.Type)
	}
	return t.convertAll(t.unify(items...))
}

// castWith casts to a type that can have a length, a scale or a unit.
func (t *translator) castWith(x term, to Type, written syntax.Type) term {
	mods := written.Modifiers
	switch {
	case to.Kind == columnar.Decimal && len(mods) == 0:
		return t.toNumeric(x)
	case to.Kind == columnar.Decimal:
		scale := int64(append(slices.Clone(mods), 0)[1])
		if (x.Kind == columnar.String || x.Kind == columnar.JSON) && scale >= 0 && scale <= maxScale {
			return t.toDecimal(x, scale)
		}
		return t.round([]term{t.toNumeric(x), integer(scale)})
	case to.Interval && x.Untyped && !x.null && (len(mods) == 0 || written.Unit != "" && written.Unit != "second"):
		return t.readInterval(x, written.Unit)
	case to.Interval && (written.Unit != "" || len(mods) > 0):
		return t.unsupported(t.at, "this cast to an interval with a unit or a precision", "multiply, as in n * INTERVAL '1 day'")
	}
	x = t.castTo(x, to)
	switch {
	case len(mods) > 0 && to.Kind == columnar.String:
		return t.build("substr($1, 0, $2)", x, integer(int64(mods[0])))
	case len(mods) > 0 && to.Kind == columnar.Timestamp && mods[0] >= 0 && mods[0] < 6:
		step := columnar.PowersOfTen[6-mods[0]] // PostgreSQL rounds halves away from the year 2000
		const rounded = "truncate($1 + duration($2 - int(year($1) < 2000)), duration($3))"
		if to.Local && t.needsWall() {
			return t.skippable(t.build("int("+rounded+")", t.wallInUTC(x), integer(step/2), integer(step)))
		}
		return t.build(rounded, x, integer(step/2), integer(step)).like(to)
	}
	return x
}

// casts has the templates of the casts that need no more, by the kinds from and to.
var casts = map[[2]columnar.Kind]string{
	{columnar.String, columnar.Bool}:      "bool($1)",
	{columnar.JSON, columnar.Bool}:        "bool($1)",
	{columnar.Int64, columnar.Bool}:       "$1 != 0",
	{columnar.Bool, columnar.Int64}:       "int($1)",
	{columnar.String, columnar.Int64}:     "int($1)",
	{columnar.JSON, columnar.Int64}:       "try(int($1)) ?? int(decimal($1, 0))",
	{columnar.String, columnar.Float64}:   "float($1)",
	{columnar.JSON, columnar.Float64}:     "float($1)",
	{columnar.String, columnar.Bytes}:     `$1 startsWith "\\x" ? try(from_hex(substr($1, 2))) ?? fail("invalid hexadecimal digits") : bytes($1)`,
	{columnar.String, columnar.JSON}:      "fromJSON($1)",
	{columnar.List, columnar.JSON}:        "json($1)",
	{columnar.String, columnar.Date}:      `date(len($1) <= 10 ? $1 : regex_replace($1, "[ T][0-9]+:.*", ""))`,
	{columnar.Timestamp, columnar.Date}:   "date($1)",
	{columnar.String, columnar.Timestamp}: "timestamp($1)",
	{columnar.Date, columnar.Timestamp}:   "timestamp($1)",
}

// castTo applies an explicit conversion to any type but numeric and arrays.
func (t *translator) castTo(x term, to Type) term {
	switch template := casts[[2]columnar.Kind{x.Kind, to.Kind}]; {
	case x.Untyped:
		return t.convert(x, to)
	case to.Kind == columnar.String:
		return t.toText(x)
	case x.isInterval() && to.Interval:
		return x
	case x.Kind == columnar.String && to.Interval:
		return t.textToInterval(x)
	case x.Interval || to.Interval:
		return t.refuse(t.at, "type-mismatch", "write extract(epoch FROM x), or n * INTERVAL '1 second'", "%s cannot be cast to %s", x.SQL(), to.SQL())
	case x.isTime() && !x.Local && to.Local:
		return t.withoutZone(x)
	case x.local != nil && to.Kind == columnar.Date:
		return t.build("date($1)", t.forDate(x))
	case x.Kind == to.Kind && !to.Local:
		return x.rough().like(to)
	case x.Kind == to.Kind:
		return x.like(to)
	case x.isNumber() && to.isWhole():
		return t.toInteger(x).like(to)
	case x.isNumber() && to.isFloat():
		return t.toFloat(x).like(to)
	case x.Kind == columnar.String && to.Local:
		return t.textToLocal(x)
	case template != "":
		return t.build(template, x).like(to)
	}
	return t.refuse(t.at, "type-mismatch", "cast it to text first, or see extract, to_timestamp and to_json", "%s cannot be cast to %s", x.SQL(), to.SQL())
}

// textToLocal casts to a timestamp without time zone, which ignores an offset. A number since 1970 is an instant.
func (t *translator) textToLocal(x term) term {
	const local = `len($1) <= 16 ? $1 : regex_extract($1, "^[^:]*[0-9:.]*(?: ?[AaPp][Mm])?")`
	rough := t.build("timestamp("+local+")", x).like(localType)
	if !t.needsWall() {
		return rough
	}
	wall := t.build(`$1 matches "^[0-9.]{9,}$" ? $2 : int(timestamp(`+local+`, "UTC"))`, x, t.wall(rough))
	return t.local(localTime{wall, rough, true})
}

// casting returns the translation of a function that is a cast.
func casting(to Type) translation {
	return func(t *translator, args []term) term { return t.castTo(args[0], to) }
}

func (t *translator) toInteger(x term) term {
	if !x.isWhole() {
		x = t.round([]term{x})
	}
	if x.isWhole() {
		return x.withClass(plain)
	}
	return t.build("int($1)", x)
}

// toFloat returns a number as a float64.
func (t *translator) toFloat(x term) term {
	switch {
	case x.isFloat():
		return x
	case x.digits != nil:
		out := constantTerm(x.digits.Code, doubleType)
		out.Text = *x.digits
		return out
	}
	return t.build("float($1)", x)
}

func (t *translator) toDecimal(x term, scale int64) term {
	if x.Kind == columnar.Decimal && int64(x.Scale) == scale {
		return x
	}
	return t.build("decimal($1, $2)", x, integer(scale)).withClass(numeric)
}

// toNumeric casts to numeric without a scale, which keeps a number's digits.
func (t *translator) toNumeric(x term) term {
	infer(x, typeOf(columnar.Decimal))
	s, _ := x.value.(string)
	switch s = strings.TrimSpace(s); {
	case x.null:
		x = null(integerType)
	case s != "" && numeral.MatchString(s):
		x = t.number(Text{Code: s, Shown: strings.Trim(x.Shown, `"`)})
	case !x.isNumber():
		x = t.castTo(x, doubleType)
	}
	return x.withClass(numeric)
}

// floatText writes a float64 as PostgreSQL does, which has an exponent of two or more digits below 1e-4 and from 1e15.
const floatText = `$1 == 0 or abs($1) >= 1e-4 and abs($1) < 1e15 or is_nan($1 - $1) ? string($1) : ` +
	`regex_replace(float(format("%.14e", $1)) == $1 ? format("%.14e", $1) : float(format("%.15e", $1)) == $1 ? format("%.15e", $1) : format("%.16e", $1), "[.]?0*e", "e")`

func (t *translator) toText(x term) term {
	const wall = `trimSuffix(trim(format_time($1, ">%F %T.%f"), "0"), ".")` // the > keeps the zeros of a year
	switch {
	case x.Kind == columnar.String:
		return x.like(textType)
	case x.IsArray() && x.Element().Nested():
		return t.unsupported(t.at, "the text of a value of the type "+x.SQL(), "write to_json(x)::text")
	case x.IsArray():
		return t.arrayText(x)
	case x.Nested():
		return t.let(t.castTo(x, jsonType), func(x term) term {
			return t.build(`$1 == nil ? nil : $2 startsWith "\"" ? $2 : (string($1) ?? $2)`, x, t.encoded(x))
		})
	case x.Interval:
		return t.intervalText(x)
	case x.isDouble():
		return t.build(floatText, x)
	case x.isFloat():
		return t.unsupported(x.at, "the text of "+t.source(x)+", whose decimal places are not fixed,", "write round(..., 2), or cast it to integer or double precision")
	case x.Kind == columnar.Bytes:
		return t.build(`"\\x" + hex($1)`, x)
	case x.Kind == columnar.Timestamp && x.Local:
		return t.onClock("substr("+wall+", 1)", t.forClock(x))
	case x.Kind == columnar.Timestamp:
		return t.build("substr("+wall+`, 1) + trimSuffix(`+offset+`, ":00")`, x)
	}
	return t.build("string($1)", x)
}

// output returns a value as concat and format write it. Unlike a cast, they abbreviate booleans.
func (t *translator) output(x term) term {
	if x.Kind == columnar.Bool {
		return t.build("substr(string($1), 0, 1)", x)
	}
	return t.toText(x)
}
