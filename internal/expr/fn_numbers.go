package expr

import (
	"errors"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

var numberFunctions = []builtin{
	{
		Function: Function{Name: "abs", Category: "numbers", Doc: "The absolute value.",
			Errors: "the smallest int64, which has no positive counterpart", Examples: []Example{{"abs(-3)", "3"}, {"abs(-1.5)", "1.5"}}},
		overloads: []overload{
			{params: []param{p("x", kInt)}, result: typ{kind: kInt}, fails: true, fn: fn1[int64, int64](absInt)},
			{params: []param{p("x", kFloat)}, result: typ{kind: kFloat}, fn: fn1[float64, float64](float1(math.Abs))},
			{params: []param{p("x", kDecimal)}, result: typ{kind: kDecimal}, typed: func(arg kind, _ []value) (kind, kernel, *argError) {
				return arg, fn1[int64, int64](absoluteDecimal), nil
			}},
			{params: []param{p("d", kDuration)}, result: typ{kind: kDuration}, fails: true, fn: fn1[int64, int64](absInt)},
		},
	},
	rounding("ceil", "Rounds up to a whole number.", "ceil(1.2)", "2.0", math.Ceil,
		func(units, power int64) int64 { return -calendar.FloorDiv(-units, power) }),
	rounding("floor", "Rounds down to a whole number.", "floor(-1.2)", "-2.0", math.Floor, calendar.FloorDiv),
	roundFunction(),
	{
		Function: Function{Name: "sqrt", Category: "numbers", Doc: "The square root; NaN for negative numbers.", Examples: []Example{{"sqrt(9)", "3.0"}}},
		overloads: []overload{
			{params: []param{p("x", kFloat)}, result: typ{kind: kFloat}, fn: fn1[float64, float64](float1(math.Sqrt))},
		},
	},
	{
		Function: Function{Name: "is_nan", Category: "numbers", Doc: "Whether x is NaN, in which case `x == x` is false.", Examples: []Example{{"is_nan(sqrt(-1))", "true"}}},
		overloads: []overload{
			{params: []param{p("x", kFloat)}, result: typ{kind: kBool}, fn: fn1[float64, uint8](func(x float64) (uint8, error) { return uint8(b2i(x != x)), nil })},
		},
	},
	{
		Function: Function{Name: "idiv", Category: "numbers", Doc: "Integer division, rounded towards zero.",
			Errors: "a divisor of zero; the smallest int64 divided by -1", Examples: []Example{{"idiv(7, 2)", "3"}, {"idiv(-7, 2)", "-3"}}},
		overloads: []overload{
			{params: []param{p("a", kInt), p("b", kInt)}, result: typ{kind: kInt}, fails: true, fn: fn2[int64, int64, int64](idiv)},
		},
	},
	extreme("min", "The least of the arguments, or of the elements of an array: numbers, strings, timestamps or durations. NaN if one of them is.", "min(3, 1.5, 2)", "1.5"),
	extreme("max", "The greatest of the arguments, or of the elements of an array: numbers, strings, timestamps or durations. NaN if one of them is.", "max(3, 1.5, 2)", "3.0"),
}

// rounding builds a rounding function. It leaves integers unchanged and reduces decimals to
// scale 0 with divide.
func rounding(name, doc, example, result string, f func(float64) float64, divide func(units, power int64) int64) builtin {
	return builtin{
		Function: Function{Name: name, Category: "numbers", Doc: doc, Examples: []Example{{example, result}, {name + "(7)", "7"}}},
		overloads: []overload{
			{params: []param{p("x", kInt)}, result: typ{kind: kInt}, fn: fn1[int64, int64](func(x int64) (int64, error) { return x, nil })},
			{params: []param{p("x", kFloat)}, result: typ{kind: kFloat}, fn: fn1[float64, float64](float1(f))},
			{params: []param{p("x", kDecimal)}, result: typ{kind: kDecimal}, typed: func(arg kind, _ []value) (kind, kernel, *argError) {
				power := columnar.PowersOfTen[arg.scale()]
				return decimalOf(0), fn1[int64, int64](func(x int64) (int64, error) { return divide(x, power), nil }), nil
			}},
		},
	}
}

// roundFunction builds round, which optionally takes the number of decimal places.
func roundFunction() builtin {
	b := rounding("round", "Rounds to a whole number or to `digits` decimal places; halves are rounded away from zero.",
		"round(2.5)", "3.0", math.Round, roundUnits)
	b.Examples = append(b.Examples, Example{"round(2.675, 2)", "2.68"}, Example{"round(decimal(1.005, 3), 2)", "decimal(1.01, 2)"})
	digits := fixed("digits", kInt)
	b.overloads = append(b.overloads,
		overload{params: []param{p("x", kInt), digits}, result: typ{kind: kInt}, typed: func(_ kind, consts []value) (kind, kernel, *argError) {
			_, fault := digitsArg(consts[1])
			return kInt, fn1[int64, int64](sameInt), fault
		}},
		overload{params: []param{p("x", kFloat), digits}, result: typ{kind: kFloat}, typed: func(_ kind, consts []value) (kind, kernel, *argError) {
			scale, fault := digitsArg(consts[1])
			return kFloat, fn1[float64, float64](func(x float64) (float64, error) { return roundFloat(x, scale), nil }), fault
		}},
		overload{params: []param{p("x", kDecimal), digits}, result: typ{kind: kDecimal}, typed: func(arg kind, consts []value) (kind, kernel, *argError) {
			scale, fault := digitsArg(consts[1])
			scale = min(scale, arg.scale())
			return decimalOf(scale), fn1[int64, int64](rescale(arg.scale(), scale)), fault
		}})
	return b
}

// digitsArg validates a constant number of decimal places, the second argument.
func digitsArg(v value) (uint8, *argError) {
	if v.i < 0 || v.i > columnar.DecimalDigits {
		return 0, &argError{1, fmt.Sprintf("the number of decimal places must be from 0 to %d", columnar.DecimalDigits), ""}
	}
	return uint8(v.i), nil
}

// roundFloat rounds to the given decimal places. A float too large for a decimal has none to round.
func roundFloat(x float64, digits uint8) float64 {
	units, err := floatToUnits(x, digits)
	if err != nil {
		return x
	}
	return columnar.DecimalToFloat(units, digits)
}

func extreme(name, doc, example, result string) builtin {
	return builtin{
		Function: Function{Name: name, Category: "numbers", Signatures: []string{name + "(a, b, ...)"}, Doc: doc,
			Examples: []Example{{example, result}, {name + `("a", "a")`, `"a"`}}},
		special: func(c *checker, call *call) (node, *Error) { return c.checkExtreme(call, name == "max") },
	}
}

// float1 adapts a function from package math.
func float1(f func(float64) float64) func(float64) (float64, error) {
	return func(x float64) (float64, error) { return f(x), nil }
}

var (
	errOverflow = errors.New(msgIntOverflow)
	errDivZero  = errors.New(msgDivZero)
)

func absInt(x int64) (int64, error) {
	if x == math.MinInt64 {
		return 0, errOverflow
	}
	return max(x, -x), nil
}

func negate(x int64) (int64, error) {
	if x == math.MinInt64 {
		return 0, errOverflow
	}
	return -x, nil
}

// The range of decimals is symmetric, so these cannot overflow.
func negateDecimal(x int64) (int64, error)   { return -x, nil }
func absoluteDecimal(x int64) (int64, error) { return max(x, -x), nil }

func idiv(a, b int64) (int64, error) {
	switch {
	case b == 0:
		return 0, errDivZero
	case a == math.MinInt64 && b == -1:
		return 0, errOverflow
	}
	return a / b, nil
}

// modulo has the sign of the dividend.
func modulo(a, b int64) (int64, error) {
	switch b {
	case 0:
		return 0, errDivZero
	case -1:
		return 0, nil
	}
	return a % b, nil
}

func floatModulo(a, b float64) (float64, error) {
	if b == 0 {
		return 0, errDivZero
	}
	// math.Mod loops over the bits of the quotient. Unless that was rounded up to a whole number, one step is exact too.
	x, y := math.Abs(a), math.Abs(b)
	if q := math.Trunc(x / y); q < 1<<53 {
		if rest := math.FMA(-q, y, x); rest >= 0 {
			return math.Copysign(rest, a), nil
		}
	}
	return math.Mod(a, b), nil
}

func power(a, b float64) (float64, error) {
	if a > 0 && b > 0 && b < 0.5 { // a root, which math.Pow computes in this way after many tests
		return math.Exp(b * math.Log(a)), nil
	}
	return math.Pow(a, b), nil
}

// powerKernel is power. It remembers the last root of each row, since SQL's cbrt mentions one root three times.
type powerKernel struct{ fn2[float64, float64, float64] }

// knownRoot says that base ^ exponent is root.
type knownRoot struct{ base, exponent, root float64 }

func (k powerKernel) columns(e *Eval, n *apply, args []vec, sel []int32) vec {
	b := args[1].floats
	if isRoot := args[1].mask == 0 && b[0] > 0 && b[0] < 0.5; !isRoot {
		return k.fn2.columns(e, n, args, sel)
	}
	if len(e.roots) < e.n {
		e.roots = make([]knownRoot, e.n+e.n/4)
	}
	out, rows, owned := n.prepare(e, args, sel)
	for _, i := range rows {
		a, known := args[0].floats[i&args[0].mask], &e.roots[i]
		if known.base != a || known.exponent != b[0] {
			root, _ := power(a, b[0])
			*known = knownRoot{a, b[0], root}
		}
		out.floats[i] = known.root
	}
	if owned {
		toPool(&e.sels, rows)
	}
	return out
}

// least and greatest are min and max of two cells; of floats, NaN wins.

func least[T int64 | float64 | string](a, b T) (T, error)    { return min(a, b), nil }
func greatest[T int64 | float64 | string](a, b T) (T, error) { return max(a, b), nil }

// extremeKernel returns min or max of two values of a kind.
func extremeKernel(k kind, greater bool) kernel {
	switch {
	case k == kFloat && greater:
		return fn2[float64, float64, float64](greatest[float64])
	case k == kFloat:
		return fn2[float64, float64, float64](least[float64])
	case k == kString && greater:
		return fn2[string, string, string](greatest[string])
	case k == kString:
		return fn2[string, string, string](least[string])
	case greater:
		return fn2[int64, int64, int64](greatest[int64])
	}
	return fn2[int64, int64, int64](least[int64])
}
