package translate

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// maxScale is the most decimal places of a literal or a computed decimal. More would leave so few of its 18 digits
// before the point that everyday values overflow, so such a number is a float64.
const maxScale = 9

// maxPaddedScale is the scale up to which a product keeps the trailing zeros of its literals.
const maxPaddedScale = 6

// guardDigits is how far beyond its last place a numeric float64 is rounded first. That restores a half which binary
// fractions have missed: 100 times a mean of 0.145 is 14.499999999999998.
const guardDigits = 9

// Parts of templates.
const (
	noLogarithm = ` ? fail("only a positive number has a logarithm") : `
	badShift    = `$2 < 0 or $2 > 62 ? fail("a shift is by 0 to 62 bits") : `
)

func (t *translator) arithmetic(op string, a, b term) term {
	if a.isTime() || b.isTime() || a.isInterval() || b.isInterval() {
		return t.timeArithmetic(op, a, b)
	}
	if a.null && a.Untyped && b.Untyped {
		a = null(integerType)
	}
	if !a.isNumber() && !a.Untyped || !b.isNumber() && !b.Untyped || a.Untyped && b.Untyped {
		return t.noOperator(op, a, b)
	}
	both, typ := t.adapt(a, b)
	return t.withExactForm(t.calculate(op, both[0], both[1], typ), op, both[0], both[1])
}

// calculate applies an operator to two numbers, whose common type is typ.
func (t *translator) calculate(op string, a, b term, typ Type) term {
	if op == "*" && typ.isFloat() && typ.isNumeric() {
		if out, ok := t.divideLast(a, b); ok {
			return out.like(typ)
		}
	}
	if op == "/" || op == "*" && a.Scale+b.Scale > maxPaddedScale {
		a, b = a.withoutZeros(), b.withoutZeros()
	}
	if typ.isFloat() || op == "*" && isWideProduct(a, b) {
		a, b = t.floatOperand(a), t.floatOperand(b)
	}
	if op == "/" || op == "%" {
		b = t.divisor(b)
	}
	if op != "/" || !typ.isInteger() {
		out := t.infix(op, a, b).like(typ)
		if op == "/" {
			out.divided = []term{a, b}
		}
		if op == "*" && (a.trimmed != nil || b.trimmed != nil) {
			out.trimmed = new(t.infix(op, a.withoutZeros(), b.withoutZeros()).like(typ))
			out.trimmed.Text = out.trimmed.from(t.at)
		}
		return out
	}
	if t.Note != nil && t.err == nil {
		t.Note(syntax.Errorf(t.at, "sql-division", "%s divides integers, so it drops the fraction", t.Quote(t.at)).
			WithHint("to keep it, cast one side to numeric; to drop it without this note, write div(a, b)"))
	}
	return t.build("idiv($1, $2)", a, b).like(typ)
}

// divideLast multiplies a numeric float64 by a literal so that only a final division rounds. Otherwise 29.0 / 100 * 100 would be
// below 29, and 0.1 times a mean of 3 above 0.3.
func (t *translator) divideLast(x, by term) (_ term, ok bool) {
	if !x.isFloat() {
		x, by = by, x
	}
	by = by.withoutZeros()
	switch n, _ := known[int64](t, by); {
	case n > 0 && n <= 100 && x.divided != nil:
		dividend := x.divided[0]
		if dividend.isWhole() { // a float64 cannot overflow
			dividend = t.toFloat(dividend)
		}
		return t.infix("/", t.infix("*", dividend, by), x.divided[1]), true
	case by.digits != nil && by.Scale > 0 && by.Shown == "":
		power := columnar.PowersOfTen[by.Scale]
		f, _ := known[float64](t, by)
		return t.infix("/", t.infix("*", x, integer(int64(math.Round(f*float64(power))))), integer(power)), true
	}
	return term{}, false
}

// withoutZeros drops the trailing zeros of literals, as in 100.00 * x, which take up a decimal's digits.
func (x term) withoutZeros() term {
	if x.trimmed == nil {
		return x
	}
	return *x.trimmed
}

// floatOperand converts a decimal, beside which expressions would take a float literal for a decimal too.
func (t *translator) floatOperand(x term) term {
	if x.Kind == columnar.Decimal {
		return t.toFloat(x)
	}
	return x
}

// divisor returns null in the place of zero. A table passes through states that its final result does not have, and
// those must fail no row.
func (t *translator) divisor(x term) term {
	n, _ := known[int64](t, x)
	if f, _ := known[float64](t, x); n != 0 || f != 0 {
		return x
	}
	return t.build("$1 == 0 ? nil : $1", x)
}

func (t *translator) noOperator(op string, a, b term) term {
	hint := "convert a side with CAST(... AS type)"
	switch {
	case op == "+" && a.Kind == columnar.String && b.Kind == columnar.String:
		hint = "join text with ||"
	case a.isTime() && b.isNumber():
		hint = "write n * INTERVAL '1 day'"
	}
	return t.refuse(t.at, "type-mismatch", hint, "%s: there is no operator %s %s %s", t.Quote(t.at), a.SQL(), op, b.SQL())
}

func (t *translator) quotient(args []term) term {
	if args[0].isWhole() && args[1].isWhole() {
		return t.build("idiv($1, $2)", args[0], t.divisor(args[1])).withClass(numeric)
	}
	return t.build("int($1)", t.arithmetic("/", args[0], args[1]).forRounding()).withClass(numeric)
}

func (t *translator) sign(args []term) term {
	out := t.build("int($1 > 0) - int($1 < 0)", args...)
	if args[0].isNumeric() {
		return out.withClass(numeric)
	}
	return t.toFloat(out)
}

func (t *translator) remainder(args []term) term { return t.arithmetic("%", args[0], args[1]) }

// whole returns the translation of a function that rounds to a whole number, from its templates for numeric and double precision.
func whole(ofNumeric, ofDouble string) translation {
	return func(t *translator, args []term) term {
		switch x := args[0]; {
		case x.isInteger(): // PostgreSQL has these functions only for the other two
			return t.toFloat(x)
		case x.isWhole():
			return x
		case x.isDouble():
			return t.build(ofDouble, x)
		}
		return t.build(ofNumeric, args[0].forRounding()).withClass(numeric)
	}
}

func (t *translator) round(args []term) term {
	x := args[0]
	if len(args) == 1 {
		return whole("int(round($1))", "abs($1 % 1) == 0.5 ? 2 * round($1 / 2) : round($1)")(t, []term{t.guarded(x, 0)})
	}
	x.Class = numeric // PostgreSQL takes no other type here
	if !args[1].fixed || args[1].Nullable {
		return t.build("round(round($1 * 10 ^ $2, 9)) / 10 ^ $2", t.toFloat(x), args[1]).withClass(numeric)
	}
	switch places := required[int64](t, args[1]); {
	case places < 0:
		return t.toTens(x, places, "idiv(int($1) + ($1 < 0 ? -1 : 1) * idiv($2, 2), $2) * $2")
	case places > maxScale && places > int64(x.Scale):
		return t.build("round($1, $2)", t.toFloat(x), integer(min(places, columnar.DecimalDigits))).withClass(numeric)
	case x.isWhole() && places == 0:
		return x.withClass(numeric)
	default:
		return t.toDecimal(t.guarded(x, places).forRounding(), places)
	}
}

// guarded prepares a numeric float64 for rounding; see guardDigits.
func (t *translator) guarded(x term, places int64) term {
	if !x.isFloat() || x.isDouble() || x.roundsExactly() {
		return x
	}
	return t.build("round($1, $2)", x, integer(min(places+guardDigits, columnar.DecimalDigits))).like(x.Type)
}

// toTens rounds to a negative number of places. The template gets the number and a power of ten.
func (t *translator) toTens(x term, places int64, template string) term {
	if places < -columnar.DecimalDigits {
		return t.unsupported(t.at, "rounding away more than 18 digits", "divide first")
	}
	if x.roundsExactly() { // its fraction cannot change the result
		x = t.build("int($1)", x.forRounding())
	}
	return t.build(template, x, integer(columnar.PowersOfTen[-places])).withClass(numeric)
}

func (t *translator) truncateNumber(args []term) term {
	x, places := args[0], required[int64](t, args[1])
	switch {
	case places < 0:
		return t.toTens(x, places, "idiv(int($1), $2) * $2")
	case places > maxScale:
		return t.unsupported(args[1].at, "trunc to more than 9 places", "write round")
	}
	step := t.number(Text{Code: fmt.Sprint("1e-", places)})
	if x.roundsExactly() {
		return t.build("int($1 * $2) * $3", x.forRounding(), integer(columnar.PowersOfTen[places]), step).withClass(numeric)
	}
	return t.let(t.guarded(x.withClass(numeric), places), func(x term) term {
		return t.build("abs($2) <= abs($1) ? $2 : $1 < 0 ? $2 + $3 : $2 - $3", x, t.toDecimal(x, places), step).withClass(numeric)
	})
}

// fractionClass returns the class of a quotient or mean of x.
func fractionClass(x term) Class {
	if x.isDouble() {
		return plain
	}
	return numeric
}

// realValued returns the translation of a function whose result is numeric if an argument is and none is double precision.
func realValued(template string) translation {
	return func(t *translator, args []term) term {
		if t.common(args).isNumeric() {
			return t.build(template, args...).withClass(numeric)
		}
		return t.build(template, args...)
	}
}

func (t *translator) power(args []term) term {
	if n, ok := known[int64](t, args[1]); ok && n >= 0 {
		return realValued("$1 ^ $2")(t, args)
	}
	return realValued(`$1 == 0 and $2 < 0 or $1 < 0 and $2 != floor($2) ? fail("the power is undefined") : $1 ^ $2`)(t, args)
}

// logarithm is exact for the powers of its base.
func (t *translator) logarithm(args []term) term {
	return t.letAll(args, func(a []term) term {
		near := t.build("min($1, $2) <= 0"+noLogarithm+"ln($2) / ln($1)", a...)
		return t.build("$1 ^ round($3) == $2 ? round($3) : $3", a[0], a[1], near).withClass(numeric)
	})
}

func (t *translator) widthBucket(args []term) term {
	return t.build(`$4 <= 0 ? fail("the number of buckets must be positive") : int(min(max(floor(($1 - $2) * $4 / ($3 - $2)), -1), $4)) + 1`, args...)
}

// bitAnd translates & with a constant mask, as the sum of its runs of ones.
func (t *translator) bitAnd(args []term) term {
	if !args[1].fixed {
		slices.Reverse(args)
	}
	mask := required[int64](t, args[1])
	if mask < 0 || mask >= 1<<61 {
		return t.unsupported(args[1].at, "a mask that is negative or has more than 61 bits", "compute with % and div")
	}
	runs := []string{"$1 * 0"}
	for mask != 0 {
		low := mask & -mask
		high := (mask + low) & -(mask + low)
		runs = append(runs, fmt.Sprintf("idiv(($1 %% %d + %[1]d) %% %[1]d, %d) * %[2]d", high, low))
		mask &= mask + low
	}
	return t.build(strings.Join(runs[min(1, len(runs)-1):], " + "), args[0]).like(args[0].Type)
}

// bitwise returns the translation of | or #, which are the sum less the common bits, once or twice.
func bitwise(template string) translation {
	return func(t *translator, args []term) term {
		return t.letAll(args, func(args []term) term { return t.build(template, args[0], args[1], t.bitAnd(slices.Clone(args))) })
	}
}
