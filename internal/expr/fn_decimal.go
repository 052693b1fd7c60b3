package expr

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/text/scalar"
	"github.com/millrace/millrace/operators/columnar"
)

var decimalFunctions = []builtin{
	{
		Function: Function{Name: "decimal", Category: "conversion",
			Doc: "Converts to a decimal with `digits` decimal places, rounding halves away from zero. A string or JSON value must be a number, " +
				"in any notation that [`csv`](formats.md#csv) reads. A float64 is rounded as it prints.",
			Nulls:    "null in, null out; JSON null is null",
			Errors:   "text that is not a number; more than 18 digits in all; NaN",
			Examples: []Example{{`decimal("12.345", 2)`, "decimal(12.35, 2)"}, {"string(decimal(7, 2))", `"7.00"`}}},
		overloads: []overload{
			toDecimal("x", kInt, false, func(_ kind, scale uint8) kernel { return fn1[int64, int64](rescale(0, scale)) }),
			toDecimal("x", kFloat, false, func(_ kind, scale uint8) kernel {
				return fn1[float64, int64](func(x float64) (int64, error) { return floatToUnits(x, scale) })
			}),
			toDecimal("x", kDecimal, false, func(arg kind, scale uint8) kernel { return fn1[int64, int64](rescale(arg.scale(), scale)) }),
			toDecimal("s", kString, false, func(_ kind, scale uint8) kernel {
				return fn1[string, int64](func(s string) (int64, error) { return textToUnits(s, scale) })
			}),
			toDecimal("j", kJSON, true, func(_ kind, scale uint8) kernel {
				return fn1[string, int64](func(j string) (int64, error) {
					s, err := jsonScalar(j)
					if err != nil {
						return 0, err
					}
					return textToUnits(s, scale)
				})
			}),
		},
	},
	{
		Function: Function{Name: "format_number", Category: "numbers",
			Doc: "Formats a number with a thousands separator and fixed decimal places. The constant layout is the number 1234 in the format " +
				"you want, such as `1,234.50`, `1.234,50`, `1 234` or `1234.5`. Halves are rounded away from zero.",
			Errors: "NaN and infinities",
			Examples: []Example{{`format_number(1234567.891, "1,234.50")`, `"1,234,567.89"`}, {`format_number(decimal(1234.5, 2), "1.234,50")`, `"1.234,50"`},
				{`format_number(-1999.5, "1 234")`, `"-2 000"`}}},
		overloads: []overload{
			{params: []param{p("x", kInt), fixed("layout", kString)}, result: typ{kind: kString}, typed: bindFormatNumber},
			{params: []param{p("x", kFloat), fixed("layout", kString)}, result: typ{kind: kString}, fails: true, typed: bindFormatNumber},
			{params: []param{p("x", kDecimal), fixed("layout", kString)}, result: typ{kind: kString}, typed: bindFormatNumber},
		},
	},
}

// toDecimal returns the overload of decimal for one kind of argument.
func toDecimal(name string, from kind, null bool, convert func(arg kind, scale uint8) kernel) overload {
	return overload{params: []param{p(name, from), fixed("digits", kInt)}, result: typ{kDecimal, null}, fails: true,
		typed: func(arg kind, consts []value) (kind, kernel, *argError) {
			scale, fault := digitsArg(consts[1])
			if fault != nil {
				return kDecimal, nil, fault
			}
			return decimalOf(scale), convert(arg, scale), nil
		}}
}

func textToUnits(s string, scale uint8) (int64, error) {
	var numbers scalar.Numbers
	_, digits, err := numbers.Read(scalar.Text(s))
	if err == scalar.ErrAmbiguous {
		return 0, errAmbiguous("decimal", s)
	} else if err != nil {
		return 0, failedOnText("decimal", s, "is not a number")
	}
	n, _ := readNumeral(view(digits, 0, int32(len(digits))))
	return n.units(scale)
}

// numberLayout is how a number is written.
type numberLayout struct {
	group  string // between thousands
	point  string
	digits uint8 // decimal places
}

// readNumberLayout parses a layout: 1, a separator, 234, and optionally another separator and digits.
func readNumberLayout(text string) (l numberLayout, ok bool) {
	rest, ok := strings.CutPrefix(text, "1")
	if !ok {
		return l, false
	}
	l.group, rest = cutMark(rest)
	if rest, ok = strings.CutPrefix(rest, "234"); !ok || rest == "" {
		return l, ok
	}
	l.point, rest = cutMark(rest)
	l.digits = uint8(min(len(rest), math.MaxUint8))
	return l, l.point != "" && l.point != l.group && rest != "" && len(rest) <= columnar.DecimalDigits && strings.Trim(rest, "0123456789") == ""
}

// cutMark removes a leading non-digit character.
func cutMark(s string) (mark, rest string) {
	r, n := utf8.DecodeRuneInString(s)
	if n == 0 || unicode.IsDigit(r) {
		return "", s
	}
	return s[:n], s[n:]
}

func bindFormatNumber(arg kind, consts []value) (kind, kernel, *argError) {
	layout, ok := readNumberLayout(consts[1].s)
	if !ok {
		return kString, nil, &argError{1, fmt.Sprintf("%q is not a number layout", clip(consts[1].s, 40)),
			`write the number 1234 as you want to see it, for instance "1,234.50" or "1234"`}
	}
	if arg == kFloat {
		return kString, text1[float64](layout.appendFloat), nil
	}
	scale := fractionDigits(arg)
	return kString, text1[int64](func(dst []byte, x int64) ([]byte, error) {
		if layout.digits < scale {
			return layout.marked(columnar.AppendDecimal(dst, roundUnits(x, columnar.PowersOfTen[scale-layout.digits]), layout.digits), len(dst)), nil
		}
		return layout.marked(columnar.AppendDecimal(dst, x, scale), len(dst)), nil
	}), nil
}

func (l *numberLayout) appendFloat(dst []byte, x float64) ([]byte, error) {
	units, err := floatToUnits(x, l.digits)
	switch {
	case err == nil:
		return l.marked(columnar.AppendDecimal(dst, units, l.digits), len(dst)), nil
	case err == errDecimalOverflow: // so large that it has no digits there to round
		return l.marked(strconv.AppendFloat(dst, x, 'f', int(l.digits), 64), len(dst)), nil
	}
	return nil, errNotFinite
}

// marked inserts separators and trailing zeros into the number that begins at from.
func (l *numberLayout) marked(dst []byte, from int) []byte {
	if dst[from] == '-' {
		from++
	}
	point := from
	for point < len(dst) && dst[point] != '.' {
		point++
	}
	behind := max(0, len(dst)-point-1)
	if l.digits > 0 {
		if behind == 0 {
			dst = append(dst, '.')
		}
		for ; behind < int(l.digits); behind++ {
			dst = append(dst, '0')
		}
		dst = slices.Replace(dst, point, point+1, []byte(l.point)...)
	}
	for at := point - 3; at > from && l.group != ""; at -= 3 {
		dst = slices.Insert(dst, at, []byte(l.group)...)
	}
	return dst
}
