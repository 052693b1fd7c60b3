package translate

import (
	"regexp"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/operators/columnar"
)

// An exactForm is the arithmetic of a numeric float64 over its decimals and integers, without any conversion.
// Expressions compute such code exactly, but only directly under a function that rounds.
type exactForm struct {
	Text
	wide       bool   // it has a product that is a float64 only because of its decimal places
	operations int    // at least those that expressions count against their limit
	pieces     []term // if it has been joined from pieces; see pieces.go
}

// operation matches at least those operations of some code that expressions count against their limit.
var operation = regexp.MustCompile(`[-+*/]|abs\(`)

// isWideProduct reports whether the product of two numbers has too many places to be a decimal.
func isWideProduct(a, b term) bool { return a.Scale+b.Scale > max(maxScale, a.Scale, b.Scale) }

// exactOperand returns the exact form of x, or x itself if it is no float64.
func (x term) exactOperand() (_ term, ok bool) {
	if !x.isFloat() {
		return x.withoutZeros(), true
	}
	if x.exact == nil || x.isDouble() {
		return x, false
	}
	return term{Text: x.exact.Text, Type: x.Type, at: x.at, fixed: x.fixed, current: x.current, exact: x.exact}, true
}

// roundsExactly reports whether a function that rounds x must take forRounding.
func (x term) roundsExactly() bool { return x.exact != nil && x.exact.wide && !x.isDouble() }

// forRounding returns x as the first argument of decimal, round, floor, ceil or int. A template can use it only once.
func (x term) forRounding() term {
	if x.roundsExactly() {
		x, _ = x.exactOperand()
	}
	return x
}

// withExactForm returns the result of an operator with its exact form, if both operands have one.
func (t *translator) withExactForm(out term, op string, a, b term) term {
	a, leftIsExact := a.exactOperand()
	b, rightIsExact := b.exactOperand()
	if !out.isFloat() || !leftIsExact || !rightIsExact || op == "%" {
		return out
	}
	if op == "/" {
		if b.isFloat() { // its exact form is valid only under the rounding, so it cannot be tested for zero
			return out
		}
		b = t.divisor(b)
	}
	wide := a.roundsExactly() || b.roundsExactly() || op == "*" && a.Kind == columnar.Decimal && b.Kind == columnar.Decimal && isWideProduct(a, b)
	out.exact = newExactForm("$1 "+op+" $2", wide, a, b)
	if out.trimmed != nil {
		out.trimmed.exact = out.exact
	}
	return out
}

// newExactForm fills the template of one operation. It returns nil for code with so many operations that expressions
// would not compute it exactly, and leaves room for the two that split it into pieces.
func newExactForm(template string, wide bool, operands ...term) *exactForm {
	form := &exactForm{Text: fill(template, operands), wide: wide, operations: 1}
	for _, x := range operands {
		if x.exact != nil {
			form.operations += x.exact.operations
		} else {
			form.operations += len(operation.FindAllStringIndex(x.Code, expr.MaxDepth))
		}
	}
	if form.operations+2 > expr.MaxDepth {
		return nil
	}
	return form
}

// signing returns the translation of a function that changes only the sign of a number.
func signing(template string) translation {
	return func(t *translator, args []term) term {
		out := likeFirst(template)(t, args)
		if x, ok := args[0].exactOperand(); ok && x.isFloat() {
			out.exact = newExactForm(template, x.exact.wide, x)
		}
		return out
	}
}
