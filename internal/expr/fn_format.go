package expr

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

func init() { addBuiltins(formatFunctions) }

var formatFunctions = []builtin{
	{
		Function: Function{Name: "format", Category: "strings", Signatures: []string{"format(template string constant, ...) string"},
			Doc: "Fills a template as printf does: `%s` takes any value and writes it as `string` does, `%d` and `%x` an integer, `%f` and `%e` a number, and `%%` is a percent sign. " +
				"A width, a precision and the flags `-`, `+` and `0` work as in `%-10s` and `%+08.2f`. Unlike in printf, halves are rounded away from zero, as by `round`.",
			Errors:   "a result longer than 1 MiB",
			Examples: []Example{{`format("%s-%05d: %.1f%%", "A", 42, 99.44)`, `"A-00042: 99.4%"`}, {`format("%.2f in %s", 2.675, duration("90m"))`, `"2.68 in 1h30m"`}}},
		special: checkFormat,
	},
	{
		Function: Function{Name: "pad", Category: "strings",
			Doc:      "Fills a string up to `width` characters with spaces or `fill`: on the left, or on the right if `width` is negative. A longer string stays whole.",
			Errors:   "a result longer than 1 MiB",
			Examples: []Example{{`pad("42", 5, "0")`, `"00042"`}, {`pad("é", -3)`, `"é  "`}}},
		overloads: []overload{
			{params: []param{p("s", kString), p("width", kInt)}, result: typ{kind: kString}, fails: true,
				fn: text2[string, int64](func(dst []byte, s string, width int64) ([]byte, error) { return pad(dst, s, width, " ") })},
			{params: []param{p("s", kString), p("width", kInt), p("fill", kString)}, result: typ{kind: kString}, fails: true, fn: text3[string, int64, string](pad)},
		},
	},
	{
		Function: Function{Name: "mask", Category: "strings",
			Doc:      "Replaces each character with `*`, except the `first` and the `last` few. If that would hide nothing, it hides all.",
			Examples: []Example{{`mask("4111111111111111", 4)`, `"************1111"`}, {`mask("ada@example.org", 1, 4)`, `"a**********.org"`}, {`mask("1234", 4)`, `"****"`}}},
		overloads: []overload{
			{params: []param{p("s", kString)}, result: typ{kind: kString},
				fn: text1[string](func(dst []byte, s string) ([]byte, error) { return mask(dst, s, 0, 0) })},
			{params: []param{p("s", kString), p("last", kInt)}, result: typ{kind: kString},
				fn: text2[string, int64](func(dst []byte, s string, last int64) ([]byte, error) { return mask(dst, s, 0, last) })},
			{params: []param{p("s", kString), p("first", kInt), p("last", kInt)}, result: typ{kind: kString}, fn: text3[string, int64, int64](mask)},
		},
	},
}

func pad(dst []byte, s string, width int64, fill string) ([]byte, error) {
	if width > MaxValueBytes || width < -MaxValueBytes {
		return nil, errTooLong
	}
	missing, each := max(width, -width)-runeCount(s), runeCount(fill)
	if missing <= 0 || each == 0 {
		return append(dst, s...), nil
	}
	times, rest := missing/each, fill[:runeOffset(fill, missing%each)]
	if int64(len(s)+len(rest))+times*int64(len(fill)) > MaxValueBytes {
		return nil, errTooLong
	}
	if width < 0 {
		dst, s = append(dst, s...), ""
	}
	for range times {
		dst = append(dst, fill...)
	}
	return append(append(dst, rest...), s...), nil
}

func mask(dst []byte, s string, first, last int64) ([]byte, error) {
	n := runeCount(s)
	if first, last = max(first, 0), max(last, 0); first >= n-last {
		first, last = 0, 0
	}
	dst = append(dst, s[:runeOffset(s, first)]...)
	for range n - first - last {
		dst = append(dst, '*')
	}
	return append(dst, s[runeOffset(s, n-last):]...), nil
}

// placeholderForm matches whatever follows a percent sign. Three digits bound the width and the precision.
var placeholderForm = regexp.MustCompile(`(?s)%([-+0]*)(\d{0,3})(?:\.(\d{1,3}))?(.?)`)

// placeholder is a part of format's template that takes an argument.
type placeholder struct {
	text              string
	verb              string
	left, plus, zeros bool
	width, precision  int // precision is -1 if there is none
}

func newPlaceholder(match []string) *placeholder {
	flag := func(f string) bool { return strings.Contains(match[1], f) }
	h := &placeholder{text: match[0], verb: match[4], left: flag("-"), plus: flag("+"), zeros: flag("0")}
	h.width, _ = strconv.Atoi(match[2])
	h.precision, _ = strconv.Atoi(cmp.Or(match[3], "-1"))
	return h
}

// checkFormat turns the call into the concatenation of its parts.
func checkFormat(c *checker, cl *call) (node, *Error) {
	args, err := c.checkArgs(cl, 1)
	if err != nil {
		return nil, err
	}
	template, known := constOf(args[0])
	where, at := args[0].info(), spanOf(cl.at)
	if !known || template.null || where.t.kind != kString {
		return nil, c.errorf(where, "not-constant", "", "the template of format must be a constant string")
	}
	literal := func(s string) node { return newConstant(typ{kind: kString}, at.from, at.to, value{s: s}) }
	texts := placeholderForm.Split(template.s, -1)
	parts, args := []node{literal(texts[0])}, args[1:]
	for i, match := range placeholderForm.FindAllStringSubmatch(template.s, -1) {
		part := literal("%")
		switch h := newPlaceholder(match); {
		case h.text == "%%":
		case !slices.Contains([]string{"s", "d", "x", "f", "e"}, h.verb), h.precision >= 0 && (h.verb == "d" || h.verb == "x"):
			return nil, c.errorf(where, "bad-argument", "write %s, %d, %x, %f or %e, and %% for a percent sign", "format does not know %q", h.text)
		case len(args) == 0:
			return nil, c.errorf(where, "argument-count", "", "format has no argument for %s", h.text)
		default:
			if part, err = h.fill(c, args[0]); err != nil {
				return nil, err
			}
			args = args[1:]
		}
		parts = append(parts, part, literal(texts[i+1]))
	}
	if len(args) > 0 {
		return nil, c.errorf(args[0].info(), "argument-count", "add %s to it", "the template has no place for this argument")
	}
	if len(parts) == 1 {
		return parts[0], nil
	}
	return newConcat(at.from, at.to, parts...), nil
}

// fill returns the text of an argument.
func (h *placeholder) fill(c *checker, x node) (_ node, err *Error) {
	at := span{x.info().from, x.info().to}
	var fn kernel
	switch k := x.info().t.kind; {
	case h.verb == "s":
		x, err = c.callWith("string", at, []node{x})
		fn = text1[string](h.appendText)
	case h.verb == "d" || h.verb == "x":
		x, err = c.need(x, kInt, "the argument for "+h.text)
		fn = text1[int64](h.appendInt)
	case h.verb == "f" && k.exact():
		fn = h.exact(fractionDigits(k))
	default:
		if k.numeric() {
			x = c.as(kFloat, x)
		}
		x, err = c.need(x, kFloat, "the argument for "+h.text)
		fn = text1[float64](h.appendFloat)
	}
	if err != nil {
		return nil, err
	}
	return c.fold(newApply(typ{kind: kString}, fn, false, costCall, at.from, at.to, x))
}

func (h *placeholder) appendText(dst []byte, s string) ([]byte, error) {
	if h.precision >= 0 {
		s = s[:runeOffset(s, int64(h.precision))]
	}
	return h.align(append(dst, s...), len(dst), int(runeCount(s)), ' '), nil
}

func (h *placeholder) appendInt(dst []byte, x int64) ([]byte, error) {
	if h.text == "%02d" && uint64(x) < 100 { // most fields of a date or a time
		return append(dst, '0'+byte(x)/10, '0'+byte(x)%10), nil
	}
	base := 10
	if h.verb == "x" {
		base = 16
	}
	return h.number(strconv.AppendInt(dst, x, base), len(dst), true), nil
}

// places returns the number of decimal places.
func (h *placeholder) places() int {
	if h.precision < 0 {
		return 6
	}
	return h.precision
}

func (h *placeholder) appendFloat(dst []byte, x float64) ([]byte, error) {
	if h.isHalf(x) { // strconv would round the binary value, and that to even
		x = math.Nextafter(x, math.Copysign(math.Inf(1), x))
	}
	return h.number(strconv.AppendFloat(dst, x, h.verb[0], h.places(), 64), len(dst), !math.IsNaN(x-x)), nil
}

// isHalf reports whether x, as it is printed, lies halfway between two results.
func (h *placeholder) isHalf(x float64) bool {
	var buf [32]byte
	text := strconv.AppendFloat(buf[:0], math.Abs(x), 'e', -1, 64)
	n, finite := readNumeral(view(text, 0, int32(len(text))))
	if h.verb == "e" {
		n.exponent = 0
	}
	return finite && strings.HasSuffix(n.digits, "5") && n.fractionDigits() == h.places()+1
}

// exact returns the kernel of %f for units of a scale, which a float64 might not hold.
func (h *placeholder) exact(scale uint8) kernel {
	kept := uint8(min(int(scale), h.places()))
	power, zeros := columnar.PowersOfTen[scale-kept], strings.Repeat("0", h.places()-int(kept))
	if kept == 0 && zeros != "" {
		zeros = "." + zeros
	}
	return text1[int64](func(dst []byte, x int64) ([]byte, error) {
		return h.number(append(columnar.AppendDecimal(dst, roundUnits(x, power), kept), zeros...), len(dst), true), nil
	})
}

// number applies the flags and the width to the number in text[from:].
func (h *placeholder) number(text []byte, from int, finite bool) []byte {
	signed := text[from] == '-' || text[from] == '+'
	if h.plus && !signed {
		text, signed = slices.Insert(text, from, '+'), true
	}
	if h.zeros && !h.left && finite {
		return h.align(text, from+b2i(signed), len(text)-from, '0')
	}
	return h.align(text, from, len(text)-from, ' ')
}

// align fills a value of some length up to the width: at from, or at the end.
func (h *placeholder) align(text []byte, from, length int, fill byte) []byte {
	if h.left {
		from = len(text)
	}
	for ; length < h.width; length++ {
		text = slices.Insert(text, from, fill)
	}
	return text
}
