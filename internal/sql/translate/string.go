package translate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// concatenate translates ||.
func (t *translator) concatenate(args []term) term {
	switch a, b := args[0], args[1]; {
	case a.IsArray() || b.IsArray():
		return t.concatenateArrays(args)
	case a.Kind == columnar.Bytes && (b.Kind == a.Kind || b.Untyped), a.Untyped && b.Kind == columnar.Bytes:
		both, _ := t.unify(a, b)
		return t.build("from_hex(hex($1) + hex($2))", both...)
	case a.Nested() && t.isJSONOperand(b), b.Nested() && t.isJSONOperand(a):
		return t.unsupported(t.at, "|| between JSON values", "build the value with jsonb_build_object or jsonb_build_array; to join texts, cast the JSON with ::text")
	case a.Kind != columnar.String && b.Kind != columnar.String:
		return t.noOperator("||", a, b)
	}
	out := t.infix("+", t.toText(args[0]), t.toText(args[1]))
	out.joined = args
	return out
}

// isJSONOperand reports whether x is meant as JSON beside a JSON value, where PostgreSQL reads every untyped literal as JSON.
// A literal that is plainly other text is an error there, and text here.
func (t *translator) isJSONOperand(x term) bool {
	if !x.Untyped {
		return x.Nested()
	}
	literal, fixed := known[string](t, x)
	if x.parameter != nil || !fixed {
		return x.parameter != nil || !x.null
	}
	literal = strings.TrimSpace(literal)
	return json.Valid([]byte(literal)) || strings.HasPrefix(literal, "{") || strings.HasPrefix(literal, "[")
}

func (t *translator) orEmpty(x term) term {
	if x.value != nil {
		return x
	}
	return t.build(`$1 ?? ""`, x)
}

func (t *translator) concat(args []term) term {
	for i, x := range args {
		args[i] = t.orEmpty(t.output(x))
	}
	return t.infix("+", args...)
}

func (t *translator) concatWithSeparator(args []term) term {
	return t.let(args[0], func(sep term) term {
		var parts []term
		for _, x := range args[1:] {
			parts = append(parts, t.infix("+", sep, t.output(x)))
		}
		return t.build("trimPrefix($1, $2)", t.concat(parts), sep)
	})
}

var formatDirective = regexp.MustCompile(`%(?:%|(?:(\d{1,3})\$)?(-?\d{1,4})?s)?`)

func (t *translator) format(args []term) term {
	layout := required[string](t, args[0])
	return t.letAll(args, func(args []term) term {
		between := formatDirective.Split(layout, -1)
		parts := []term{text(between[0])}
		n := 0
		for i, d := range formatDirective.FindAllStringSubmatch(layout, -1) {
			if d[0] == "%%" {
				parts = append(parts, text("%"+between[i+1]))
				continue
			}
			n, _ = strconv.Atoi(cmp.Or(d[1], strconv.Itoa(n+1)))
			if d[0] == "%" || n == 0 || n >= len(args) {
				return t.refuse(args[0].at, "bad-argument", "write one %s for each argument, and %% for a percent sign", "%s does not fit the arguments", t.source(args[0]))
			}
			x := t.orEmpty(t.output(args[n]))
			if width, err := strconv.ParseInt(d[2], 10, 64); err == nil {
				x = t.build("pad($1, $2)", x, integer(width))
			}
			parts = append(parts, x, text(between[i+1]))
		}
		return t.infix("+", parts...)
	})
}

func (t *translator) substring(args []term) term {
	from, fixed := known[int64](t, args[1])
	start := t.folded(t.build("max($1, 1) - 1", args[1]))
	if len(args) == 2 {
		return t.build("substr($1, $2)", args[0], start)
	}
	if n, ok := known[int64](t, args[2]); ok && n >= 0 && fixed && from >= 1 {
		return t.build("substr($1, $2, $3)", args[0], start, integer(n))
	}
	return t.build(`$3 < 0 and $1 != nil and $2 != nil ? fail("a substring cannot have a negative length") : substr($1, max($2, 1) - 1, $3 + min($2, 1) - 1)`, args...)
}

// ifPositive returns a translation with a shorter template for a last argument that is a positive constant.
func ifPositive(short, general string) translation {
	return func(t *translator, args []term) term {
		if n, _ := known[int64](t, args[len(args)-1]); n > 0 {
			return t.build(short, args...)
		}
		return t.build(general, args...)
	}
}

func (t *translator) replace(args []term) term {
	if old, _ := known[string](t, args[1]); old != "" {
		return t.build("replace($1, $2, $3)", args...)
	}
	return t.build(`replace($1, $2, $2 == "" ? substr($3, 0, 0) : $3)`, args...)
}

func (t *translator) overlay(args []term) term {
	length := "$4"
	if len(args) == 3 {
		length = "len($2)"
	}
	return t.build(`$3 < 1 ? fail("positions count from 1") : substr($1, 0, $3 - 1) + $2 + substr($1, max($3 - 1 + `+length+", 0))", args...)
}

func (t *translator) splitPart(args []term) term {
	sep, _ := known[string](t, args[1])
	if n, _ := known[int64](t, args[2]); sep != "" && n != 0 {
		return t.build(`split($1, $2)[$3] ?? substr($1, 0, 0)`, args[0], args[1], integer(n-min(max(n, 0), 1)))
	}
	return t.build(`$1 == nil or $2 == nil or $3 == nil ? nil : $3 == 0 ? fail("the parts count from 1") : `+
		`$2 == "" ? (abs($3) == 1 ? $1 : "") : (split($1, $2)[$3 > 0 ? $3 - 1 : $3] ?? "")`, args...)
}

// pad returns the translation of lpad or rpad, whose template joins the cut text $1 and the filling $2.
func pad(template string) translation {
	return func(t *translator, args []term) term {
		return t.letAll(append(args, text(" ")), func(a []term) term {
			return t.build(template, t.build("substr($1, 0, $2)", a[:2]...), t.build("substr(repeat($3, max($2 - len($1), 0)), 0, $2 - len($1))", a[:3]...))
		})
	}
}

// What is left of both ends begins with a character that is not trimmed, so its first occurrence is its own place.
const (
	trimLeft  = `(trim($1, $2) == "" ? "" : substr($1, indexOf($1, trim($1, $2))))`
	trimRight = `substr($1, 0, indexOf($1, trim($1, $2)) + len(trim($1, $2)))`
)

// withDefault returns the translation by a template whose last argument can be left out.
func withDefault(template string, last term) translation {
	return func(t *translator, args []term) term { return t.build(template, append(args, last)...) }
}

// codePoint reads the first character's UTF-8.
func (t *translator) codePoint(args []term) term {
	digit := func(i int) string { return fmt.Sprintf(`indexOf("0123456789abcdef", substr($1, %d, 1))`, i) }
	var cases string
	for size, lead := range []int{0, 0xc0, 0xe0, 0xf0} {
		n := fmt.Sprintf("%s * 16 + %s - %d", digit(0), digit(1), lead)
		for i := 1; i <= size; i++ {
			n = fmt.Sprintf("(%s) * 64 + %s * 16 + %s - 128", n, digit(2*i), digit(2*i+1))
		}
		cases += fmt.Sprintf("len($1) <= %d ? %s : ", 2*size+2, n)
	}
	return t.build(cases+"nil", t.build("hex(substr($1, 0, 1))", args[0]))
}

// character writes a code point as an escape of JSON, which has surrogates beyond 16 bits.
const character = `$1 < 1 or $1 > 1114111 or $1 >= 55296 and $1 < 57344 ? fail("the number is not that of a character") : try(string(fromJSON(` +
	`$1 < 65536 ? format("\"\\u%04x\"", $1) : format("\"\\u%04x\\u%04x\"", 55232 + idiv($1, 1024), 56320 + $1 % 1024))))`

// encoding returns the translation of encode or decode.
func encoding(hex, base64 string) translation {
	return func(t *translator, args []term) term {
		switch strings.ToLower(required[string](t, args[1])) {
		case "hex":
			return t.build(hex, args[0])
		case "base64":
			return t.build(base64, args[0])
		}
		return t.unsupported(args[1].at, "the encoding "+t.source(args[1]), "write 'hex' or 'base64'")
	}
}

// onlyUTF8 returns the translation of convert_from or convert_to.
func onlyUTF8(template string) translation {
	return func(t *translator, args []term) term {
		if name := strings.ToUpper(required[string](t, args[1])); name != "UTF8" && name != "UTF-8" {
			return t.unsupported(args[1].at, "the encoding "+t.source(args[1]), "write 'UTF8'")
		}
		return t.build(template, args[0])
	}
}
