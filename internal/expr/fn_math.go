package expr

import (
	"errors"
	"math"
)

func init() { addBuiltins(mathFunctions) }

var mathFunctions = []builtin{
	ofFloat("ln", "The natural logarithm; NaN for negative numbers, and minus infinity for 0.", "ln(1)", "0.0", math.Log),
	ofFloat("log10", "The logarithm to base 10; exact for powers of ten.", "log10(1000)", "3.0", log10),
	ofFloat("log2", "The logarithm to base 2; exact for powers of two.", "log2(8)", "3.0", math.Log2),
	ofFloat("exp", "e to the power of x.", "round(exp(1), 5)", "2.71828", math.Exp),
	ofFloat("sin", "The sine of an angle in radians.", "round(sin(radians(30)), 5)", "0.5", math.Sin),
	ofFloat("cos", "The cosine of an angle in radians.", "cos(0)", "1.0", math.Cos),
	ofFloat("tan", "The tangent of an angle in radians.", "round(tan(radians(45)), 5)", "1.0", math.Tan),
	ofFloat("asin", "The inverse of `sin`; NaN outside -1 to 1.", "degrees(asin(1))", "90.0", math.Asin),
	ofFloat("acos", "The inverse of `cos`; NaN outside -1 to 1.", "acos(1)", "0.0", math.Acos),
	ofFloat("atan", "The inverse of `tan`.", "degrees(atan(1))", "45.0", math.Atan),
	ofFloat("radians", "An angle in degrees as radians.", "radians(180) == pi()", "true", radians),
	ofFloat("degrees", "An angle in radians as degrees.", "degrees(pi())", "180.0", func(x float64) float64 { return x * (180 / math.Pi) }),
	{
		Function: Function{Name: "atan2", Category: "numbers", Doc: "The angle of the point (x, y) in radians, from -π to π.", Examples: []Example{{"degrees(atan2(1, 0))", "90.0"}}},
		overloads: []overload{{params: []param{p("y", kFloat), p("x", kFloat)}, result: typ{kind: kFloat},
			fn: fn2[float64, float64, float64](func(y, x float64) (float64, error) { return math.Atan2(y, x), nil })}},
	},
	{
		Function: Function{Name: "pi", Category: "numbers", Signatures: []string{"pi() float64"}, Doc: "The number π.", Examples: []Example{{"pi()", "3.141592653589793"}}},
		special: func(c *checker, cl *call) (node, *Error) {
			_, err := c.checkKinds(cl, 0)
			at := spanOf(cl.at)
			return newConstant(typ{kind: kFloat}, at.from, at.to, value{f: math.Pi}), err
		},
	},
	{
		Function: Function{Name: "geo_distance", Category: "numbers",
			Doc:      "The distance in metres between two places, given in degrees. It takes the Earth for a sphere, which errs by up to 0.6%.",
			Errors:   "a latitude outside -90 to 90",
			Examples: []Example{{"round(geo_distance(52.52, 13.405, 48.8566, 2.3522) / 1000)", "877.0"}}},
		overloads: []overload{{params: []param{p("lat1", kFloat), p("lon1", kFloat), p("lat2", kFloat), p("lon2", kFloat)},
			result: typ{kind: kFloat}, fails: true, cost: costHeavy, fn: fnValues(geoDistance)}},
	},
}

func ofFloat(name, doc, example, result string, f func(float64) float64) builtin {
	return builtin{
		Function:  Function{Name: name, Category: "numbers", Doc: doc, Examples: []Example{{example, result}}},
		overloads: []overload{{params: []param{p("x", kFloat)}, result: typ{kind: kFloat}, fn: fn1[float64, float64](float1(f))}},
	}
}

func radians(x float64) float64 { return x * (math.Pi / 180) }

// log10 corrects math.Log10, which gives 2.9999999999999996 for 1000.
func log10(x float64) float64 {
	y := math.Log10(x)
	if whole := math.Round(y); math.Abs(y-whole) < 1e-9 && math.Pow10(int(whole)) == x {
		return whole
	}
	return y
}

// earthRadius is the mean radius of WGS 84, in metres.
const earthRadius = 6_371_008.8

var errLatitude = errors.New("geo_distance: a latitude is outside -90 to 90; the latitude comes before the longitude")

// geoDistance is the haversine formula.
func geoDistance(_ *Eval, args []value) (value, error) {
	lat1 := args[0].f
	lon1 := args[1].f
	lat2 := args[2].f
	lon2 := args[3].f
	if math.Abs(lat1) > 90 || math.Abs(lat2) > 90 {
		return nullValue, errLatitude
	}
	north, east := math.Sin(radians(lat2-lat1)/2), math.Sin(radians(lon2-lon1)/2)
	h := north*north + math.Cos(radians(lat1))*math.Cos(radians(lat2))*east*east
	return value{f: 2 * earthRadius * math.Asin(math.Sqrt(min(h, 1)))}, nil
}
