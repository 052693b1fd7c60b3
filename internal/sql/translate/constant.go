package translate

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

func constantTerm(code string, t Type) term {
	x := term{Text: Text{Code: code}, Type: t, binds: atom, simple: true, fixed: true}
	if strings.HasPrefix(code, "-") {
		x.binds = multiplication
	}
	return x
}

func integer(n int64) term {
	x := constantTerm(strconv.FormatInt(n, 10), integerType)
	if n == math.MinInt64 { // expressions read the digits before the sign
		x.Code = `int("` + x.Code + `")`
	}
	x.value = n
	return x
}

func text(s string) term {
	x := constantTerm(quote(s), textType)
	x.value = s
	return x
}

func boolean(b bool) term {
	x := constantTerm(strconv.FormatBool(b), booleanType)
	x.value = b
	return x
}

func untyped(x term) term {
	x.Untyped = true
	return x
}

func (t *translator) literal(e *syntax.Expr) term {
	t.variables = t.variables || e.Shown != ""
	switch e.Kind {
	case syntax.Null:
		return untyped(null(textType))
	case syntax.Number:
		return t.number(Text{Code: e.Text, Shown: e.Shown})
	case syntax.Bool:
		x := boolean(e.Text == "true")
		x.Shown = e.Shown
		return x
	}
	x := untyped(text(e.Text))
	if e.Shown != "" {
		x.Shown = strconv.Quote(e.Shown)
	}
	return x
}

var numeral = regexp.MustCompile(`^[-+]?([0-9]*)\.?([0-9]*)(?:[eE]([-+]?[0-9]{1,3}))?$`)

// number returns an integer, or else a decimal, or else a float64.
func (t *translator) number(written Text) term {
	if n, err := strconv.ParseInt(written.Code, 10, 64); err == nil {
		x := integer(n)
		x.Shown = written.Shown
		if n != int64(int32(n)) {
			x.Class = bigint
		} else {
			x.narrow = int4
		}
		return x
	}
	parts := numeral.FindStringSubmatch(written.Code)
	f, err := strconv.ParseFloat(written.Code, 64)
	if parts == nil || err != nil {
		return t.refuse(t.at, "bad-argument", "", "%s is not a number in the range of double precision", t.Quote(t.at))
	}
	digits := Text{Code: strconv.FormatFloat(f, 'g', -1, 64), Shown: written.Shown}
	if !strings.ContainsAny(digits.Code, ".e") {
		digits.Code += ".0"
	}
	exponent, _ := strconv.Atoi(parts[3])
	scale := max(len(parts[2])-exponent, 0)
	size := len(strings.TrimLeft(parts[1]+parts[2], "0")) + max(exponent-len(parts[2]), 0)
	if written.Shown != "" {
		digits = written
	}
	x := constantTerm("", Type{Type: columnar.Type{Kind: columnar.Decimal, Scale: uint8(scale)}, Class: numeric})
	switch {
	case size > columnar.DecimalDigits || scale > maxScale:
		x.Text, x.Type.Type = digits.Wrap("float(", ")"), doubleType.Type
	case size > 15: // more than a float64 is sure to keep
		x.Text = written.Wrap(`decimal("`, fmt.Sprintf(`", %d)`, scale))
	default:
		x.Text = digits.Wrap("decimal(", fmt.Sprintf(", %d)", scale))
	}
	x.digits = &digits
	if strings.HasSuffix(parts[2], "0") && parts[3] == "" && written.Shown == "" {
		short := strings.TrimSuffix(strings.TrimRight(written.Code, "0"), ".")
		if f == 0 {
			short = "0"
		}
		x.trimmed = new(t.number(Text{Code: short}).withClass(numeric))
	}
	if x.isFloat() {
		return x.withoutZeros()
	}
	return x
}

// constant returns the value of a term that must be a constant: nil, a bool, a string, a float64 (also for a decimal) or an int64.
func (t *translator) constant(x term) any {
	if !x.fixed {
		t.refuse(x.at, "not-constant", "write a literal, or choose among calls with CASE", "%s must be a constant", t.source(x))
	}
	t.derived = t.derived || x.Shown != "" || x.Derived
	v, ok := t.evaluate(x)
	if !ok {
		t.refuse(x.at, "always-fails", "check its arguments", "%s cannot be computed", t.source(x))
	}
	return v
}

// required returns the value of a constant that must not be null.
func required[T any](t *translator, x term) T {
	v, ok := t.constant(x).(T)
	if !ok {
		t.refuse(x.at, "bad-argument", "write a value", "%s must not be null here", t.source(x))
	}
	return v
}

// known returns the value of a constant that is not null, for a shorter translation. A variable does not count, so that
// the code holds for any of its values.
func known[T any](t *translator, x term) (value T, ok bool) {
	if x.fixed && x.Shown == "" && !x.Derived {
		v, _ := t.evaluate(x)
		value, ok = v.(T)
	}
	return value, ok
}

func (t *translator) evaluate(x term) (_ any, ok bool) {
	if t.err != nil || x.value != nil || x.null {
		return x.value, t.err == nil
	}
	p := t.compile(x.Code, noColumns)
	if p == nil || x.Kind == columnar.List {
		return nil, false
	}
	values, faults, err := p.New().Run(&columnar.Batch{Schema: noColumns, Rows: 1})
	if err != nil || faults.Len() > 0 {
		return nil, false
	}
	if values.IsNull(0) {
		return nil, true
	}
	switch a := values.(type) {
	case *array.Boolean:
		return a.Value(0), true
	case *array.String:
		return a.Value(0), true
	case *array.Binary:
		return a.ValueString(0), true
	case *array.Float64:
		return a.Value(0), true
	case *array.Decimal64:
		return columnar.DecimalToFloat(int64(a.Value(0)), columnar.ScaleOf(a)), true
	}
	return columnar.Int64s(values)[0], true
}

// folded returns a constant integer as a literal, and any other term as it is.
func (t *translator) folded(x term) term {
	if n, ok := known[int64](t, x); ok {
		return integer(n).like(x.Type)
	}
	return x
}
