package expr

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser/lexer"

	"github.com/millrace/millrace/internal/text/calendar"
	"github.com/millrace/millrace/operators/columnar"
)

// Typing rules for decimals:
//
//   - Next to a decimal, an integer or a literal such as 12.30 is a decimal too. So is what is
//     computed from those alone; see exact.go.
//   - + and - take the larger scale of their operands; * takes the sum of the scales.
//   - / gives a float64, as does any operation with another float64.
//   - Directly under a function that rounds, only the result has to fit; see check_rounded.go.

// literalTexts returns the source text of each float literal, by position.
func literalTexts(toks []lexer.Token) map[int]string {
	texts := map[int]string{}
	for _, t := range toks {
		if t.Kind == lexer.Number && strings.ContainsAny(t.Value, ".eE") {
			texts[t.From] = strings.ReplaceAll(t.Value, "_", "")
		}
	}
	return texts
}

// floatLiteral returns a constant that also knows its text, so that it can be a decimal.
func (c *checker) floatLiteral(n *ast.FloatNode) node {
	l := n.Location()
	text := c.literals[l.From]
	if x, err := strconv.ParseFloat(text, 64); err != nil || x != n.Value {
		text = ""
	}
	return newConstant(typ{kind: kFloat}, l.From, l.To, value{f: n.Value, s: text})
}

// negateLiteral negates a float literal, preserving its text.
func negateLiteral(n node, at span) (node, bool) {
	v, ok := constOf(n)
	if !ok || n.info().t.kind != kFloat || v.s == "" {
		return nil, false
	}
	text, signed := strings.CutPrefix(v.s, "-")
	if !signed {
		text = "-" + v.s
	}
	return newConstant(typ{kind: kFloat}, at.from, at.to, value{f: -v.f, s: text}), true
}

// literalDecimal returns a literal as the shortest decimal.
func literalDecimal(n node) (*constant, bool) {
	v, ok := constOf(n)
	if !ok || n.info().t.kind != kFloat || v.s == "" {
		return nil, false
	}
	numeral, _ := readNumeral(v.s)
	scale := numeral.fractionDigits()
	if scale > columnar.DecimalDigits {
		return nil, false
	}
	units, err := numeral.units(uint8(scale))
	if err != nil {
		return nil, false
	}
	i := n.info()
	return newConstant(typ{kind: decimalOf(uint8(scale))}, i.from, i.to, value{i: units}), true
}

// promoteLiterals converts literals, and what is computed from them, to decimals if any node is a decimal.
// exact reports whether all nodes are then decimals, integers or nil.
func (c *checker) promoteLiterals(nodes []node) (out []node, exact bool) {
	inexact := func(n node) bool {
		k := cmp.Or(c.exactForm(n), n).info().t.kind
		return !k.exact() && k != kNull
	}
	if !slices.ContainsFunc(nodes, func(n node) bool { return n.info().t.kind.isDecimal() }) || slices.ContainsFunc(nodes, inexact) {
		return nodes, false
	}
	for _, n := range nodes {
		out = append(out, c.exactly(n))
	}
	return out, true
}

// exceedsPlaces reports whether a product has too many places for a decimal only because an operand
// is computed from literals. It then stays a float64.
func (c *checker) exceedsPlaces(l, r node) bool {
	places := func(n node) uint8 { return scaleOf(cmp.Or(c.exactForm(n), n)) }
	return (l.info().exact != nil || r.info().exact != nil) && places(l)+places(r) > columnar.DecimalDigits
}

// fractionDigits returns the scale of a decimal, or 0 for an integer.
func fractionDigits(k kind) uint8 {
	if k.isDecimal() {
		return k.scale()
	}
	return 0
}

func scaleOf(n node) uint8 { return fractionDigits(n.info().t.kind) }

// toScale converts an exact number to a decimal of the same or a larger scale.
func (c *checker) toScale(n node, scale uint8) (node, *Error) {
	i := n.info()
	if i.t.kind == decimalOf(scale) {
		return n, nil
	}
	power := newConstant(typ{kind: kInt}, i.from, i.to, value{i: columnar.PowersOfTen[scale-scaleOf(n)]})
	return c.fold(newIntArith(decimalOf(scale), opMul, n, power, i.from, i.to))
}

// decimalArith types + - * / of exact numbers, one of which is a decimal.
func (c *checker) decimalArith(op arithOp, l, r node, at span) (node, *Error) {
	a, b := scaleOf(l), scaleOf(r)
	switch op {
	case opDiv:
		return c.quotient(l, r, at)
	case opMul:
		if a+b > columnar.DecimalDigits && c.loose > 0 { // no decimal holds it, and closures have always accepted it
			return newFloatArith(op, c.as(kFloat, l), c.as(kFloat, r), at.from, at.to), nil
		}
		if a+b > columnar.DecimalDigits {
			return nil, &Error{From: at.from, To: at.to, Rule: "type-mismatch", Hint: "round the whole product, as in decimal(a * b * c, 2)",
				Msg: "the product would have " + strconv.Itoa(int(a+b)) + " decimal places, but a decimal has " + strconv.Itoa(columnar.DecimalDigits) + " digits in total"}
		}
		return newIntArith(decimalOf(a+b), op, l, r, at.from, at.to), nil
	}
	var err *Error
	if l, err = c.toScale(l, max(a, b)); err != nil {
		return nil, err
	}
	if r, err = c.toScale(r, max(a, b)); err != nil {
		return nil, err
	}
	return newIntArith(decimalOf(max(a, b)), op, l, r, at.from, at.to), nil
}

// quotient divides the units and not the values as floats: 0.30 / 0.10 is 3.
func (c *checker) quotient(l, r node, at span) (node, *Error) {
	a, b := scaleOf(l), scaleOf(r)
	l, r = newToFloat(l), newToFloat(r)
	var err *Error
	widen := func(n node, digits uint8) (node, *Error) {
		i := n.info()
		power := newConstant(typ{kind: kFloat}, i.from, i.to, value{f: float64(columnar.PowersOfTen[digits])})
		return c.fold(newFloatArith(opMul, n, power, i.from, i.to))
	}
	switch {
	case a < b:
		l, err = widen(l, b-a)
	case a > b:
		r, err = widen(r, a-b)
	}
	if err != nil {
		return nil, err
	}
	return newFloatArith(opDiv, l, r, at.from, at.to), nil
}

// compareExact types a comparison of exact numbers, one of which is a decimal.
func (c *checker) compareExact(op cmpOp, l, r node, at span) node {
	if isConst(l) {
		l, r = r, l
		op = op.flip()
	}
	a, b := scaleOf(l), scaleOf(r)
	if a == b {
		return newCompare[int64](op, l, r, at.from, at.to)
	}
	if v, ok := constOf(r); ok {
		if op, units, ok := unitsConst(op, v.i, a, b); ok {
			return newCompare[int64](op, l, newConstant(typ{kind: kInt}, at.from, at.to, value{i: units}), at.from, at.to)
		}
	}
	if a > b {
		l, r = r, l
		a, b = b, a
		op = op.flip()
	}
	power := columnar.PowersOfTen[b-a]
	kern := fn2[int64, int64, uint8](func(x, y int64) (uint8, error) { return uint8(b2i(holds(op, saturated(x, power), y))), nil })
	return newApply(typ{kind: kBool}, ordering{kern, op}, false, costLoop, at.from, at.to, l, r)
}

// unitsConst rewrites a comparison of scale a with a constant of scale b as one with units of scale
// a. It returns false for digits that scale a does not have, under == and !=, and beyond int64.
func unitsConst(op cmpOp, units int64, a, b uint8) (cmpOp, int64, bool) {
	if a >= b {
		units, over := mulInt(units, columnar.PowersOfTen[a-b])
		return op, units, over == 0
	}
	power := columnar.PowersOfTen[b-a]
	floor, rest := calendar.FloorDiv(units, power), units%power
	switch {
	case rest == 0:
		return op, floor, true
	case op == cmpLt || op == cmpLe:
		return cmpLe, floor, true
	case op == cmpGt || op == cmpGe:
		return cmpGt, floor, true
	}
	return op, 0, false
}

// saturated returns x * power clamped to int64, which compares with any decimal as the true
// product would.
func saturated(x, power int64) int64 {
	if product, over := mulInt(x, power); over == 0 {
		return product
	}
	if x < 0 {
		return math.MinInt64
	}
	return math.MaxInt64
}
