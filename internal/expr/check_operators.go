package expr

import (
	"github.com/expr-lang/expr/ast"
)

// span is a range in the text.
type span struct{ from, to int }

func spanOf(n ast.Node) span {
	l := n.Location()
	return span{l.From, max(l.To, l.From+1)}
}

func (c *checker) checkUnary(n *ast.UnaryNode) (node, *Error) {
	arg, err := c.check(n.Node)
	if err != nil {
		return nil, err
	}
	if n.Operator == "not" || n.Operator == "!" {
		arg = c.narrow(arg, kBool)
	}
	return c.withUntyped(spanOf(n), func(c *checker, args []node) (node, *Error) { return c.unary(n, args[0]) }, arg)
}

func (c *checker) unary(n *ast.UnaryNode, arg node) (node, *Error) {
	at, k := spanOf(n), arg.info().t
	switch n.Operator {
	case "not", "!":
		if err := c.needBool(arg, "the operand of not"); err != nil {
			err.Hint = "not binds tighter than comparisons: write not (a == b)"
			return nil, err
		}
		return newNot(arg, at.from, at.to), nil
	case "-":
		switch k.kind {
		case kInt, kDuration:
			return newApply(typ{kind: k.kind}, fn1[int64, int64](negate), true, costLoop, at.from, at.to, arg), nil
		case kFloat:
			if n, ok := negateLiteral(arg, at); ok {
				return n, nil
			}
			return newFloatArith(opMul, arg, newConstant(typ{kind: kFloat}, at.from, at.to, value{f: -1}), at.from, at.to), nil
		}
		if k.kind.isDecimal() {
			return newApply(typ{kind: k.kind}, fn1[int64, int64](negateDecimal), false, costLoop, at.from, at.to, arg), nil
		}
	case "+":
		if k.kind.numeric() || k.kind == kDuration {
			return arg, nil
		}
	}
	return nil, errorAt(n, "type-mismatch", castHint(k.kind, kInt), "%s needs a number, got %s", n.Operator, k.kind)
}

func (c *checker) checkBinary(n *ast.BinaryNode) (node, *Error) {
	if n.Operator == "in" {
		return c.checkIn(n)
	}
	if test := c.objectIsNull(n); test != nil {
		return test, nil
	}
	l, err := c.checkChain(n.Left)
	if err != nil {
		return nil, err
	}
	r, err := c.check(n.Right)
	if err != nil {
		return nil, err
	}
	switch n.Operator {
	case "and", "&&", "or", "||":
		return c.checkLogic(n, c.narrow(l, kBool), c.narrow(r, kBool))
	case "..":
		return c.checkRange(spanOf(n), l, r)
	case "==", "!=":
		if isNil(l) || isNil(r) {
			return c.checkCompare(n, l, r)
		}
		if c.needsTags(l, r) {
			return c.taggedEqual(n.Operator == "!=", l, r, spanOf(n))
		}
	case "??":
		both, err := c.unify("both sides of ??", l, r)
		if err != nil {
			return nil, err
		}
		if !l.info().t.null {
			return both[0], nil
		}
		at := spanOf(n)
		return newCoalesce(both[0], both[1], at.from, at.to), nil
	}
	args := []node{l, r}
	for i, a := range args {
		if a.info().t.kind == kJSON && (c.isUntyped(l) || c.isUntyped(r)) {
			args[i] = c.convert(a, untyped)
		}
	}
	if whole := func(x node) bool { return x.info().t.kind == kInt || x.info().t.kind == kAny }; n.Operator == "%" && whole(args[0]) && whole(args[1]) {
		args[0], args[1] = c.narrow(args[0], kInt), c.narrow(args[1], kInt) // the result is an int64 in released pipelines
	}
	at := spanOf(n)
	out, err := c.withUntyped(at, func(c *checker, args []node) (node, *Error) { return c.strictBinary(n, args[0], args[1]) }, args...)
	if searches := textOperators[n.Operator] != nil || n.Operator == "matches"; err == nil && searches && len(c.closures) > 0 {
		out = newCoalesce(out, newConstant(typ{kind: kBool}, at.from, at.to, boolValue(false)), at.from, at.to) // a missing member has no text
	}
	return out, err
}

// strictBinary types the operators that are null if an operand is.
func (c *checker) strictBinary(n *ast.BinaryNode, l, r node) (node, *Error) {
	if c.loose > 0 && n.Operator != "*" {
		l, r = microseconds(l, r), microseconds(r, l)
	}
	switch n.Operator {
	case "==", "!=", "<", "<=", ">", ">=":
		return c.checkCompare(n, l, r)
	case "matches":
		return c.overloaded("regex_match", spanOf(n), l, r)
	case "contains", "startsWith", "endsWith":
		return c.checkTextOperator(n, l, r)
	}
	return c.checkArith(n, l, r)
}

// microseconds returns n as an int64 if it is a duration and other is a number. Lists hold durations
// in that form.
func microseconds(n, other node) node {
	i := n.info()
	if i.t.kind != kDuration || !other.info().t.kind.numeric() {
		return n
	}
	return newApply(typ{kind: kInt}, fn1[int64, int64](sameInt), false, costLoop, i.from, i.to, n)
}

func (c *checker) checkLogic(n *ast.BinaryNode, l, r node) (node, *Error) {
	for _, side := range []node{l, r} {
		if err := c.needBool(side, "a side of "+n.Operator); err != nil {
			if n.Operator == "||" && side.info().t.kind == kString {
				err.Hint = "|| means or; to join strings write a + b"
			}
			return nil, err
		}
	}
	or := n.Operator == "or" || n.Operator == "||"
	if v, ok := constOf(l); ok {
		if (v.i == 1) == or {
			return l, nil // decided: the right side is never evaluated
		}
		return r, nil
	}
	if !l.info().fails && !r.info().fails && r.info().cost < l.info().cost {
		l, r = r, l // the order is unobservable, and the cheap side narrows the rows
	}
	at := spanOf(n)
	return newLogic(or, l, r, at.from, at.to), nil
}

var textOperators = map[string]fn2[string, string, uint8]{
	"contains": contains, "startsWith": startsWith, "endsWith": endsWith,
}

func (c *checker) checkTextOperator(n *ast.BinaryNode, l, r node) (node, *Error) {
	for _, side := range []node{l, r} {
		if k := side.info().t.kind; k != kString {
			return nil, c.errorf(side.info(), "type-mismatch", castHint(k, kString), "%s compares strings, got %s", n.Operator, k)
		}
	}
	if prefix, ok := constOf(r); ok && n.Operator == "startsWith" {
		l = startOf(l, int64(len(prefix.s)))
	}
	at := spanOf(n)
	return newApply(typ{kind: kBool}, textOperators[n.Operator], false, costCall, at.from, at.to, l, r), nil
}

// isNil reports whether n is the literal nil.
func isNil(n node) bool { return n.info().t.kind == kNull }

func (c *checker) checkCompare(n *ast.BinaryNode, l, r node) (node, *Error) {
	op, at := cmpOps[n.Operator], spanOf(n)
	if isNil(l) || isNil(r) {
		if op > cmpNe {
			return nil, errorAt(n, "always-null", "test for null with == nil or != nil", "a comparison with nil is never true")
		}
		if isNil(l) {
			l = r
		}
		return c.checkIsNull(l, op == cmpNe, at), nil
	}
	return c.compare(op, l, r, at)
}

func (c *checker) checkIsNull(arg node, not bool, at span) node {
	if i := arg.info(); !i.t.null && !i.fails {
		return newConstant(typ{kind: kBool}, at.from, at.to, boolValue(not))
	}
	return newIsNull(arg, not, at.from, at.to)
}

func untypedSide(l kind) string {
	if l == kJSON || l == kAny {
		return "left"
	}
	return "right"
}

// compare types a comparison of two values that are not the literal nil.
func (c *checker) compare(op cmpOp, l, r node, at span) (node, *Error) {
	l, err := c.textAsOther(l, r)
	if err != nil {
		return nil, err
	}
	if r, err = c.textAsOther(r, l); err != nil {
		return nil, err
	}
	aligned, err := c.alignDates(l, r)
	if err != nil {
		return nil, err
	}
	l, r = aligned[0], aligned[1]
	lk, rk := l.info().t.kind, r.info().t.kind
	switch {
	case lk == kAny || rk == kAny || lk == kJSON || rk == kJSON:
		return nil, &Error{From: at.from, To: at.to, Rule: "type-mismatch",
			Msg:  "cannot compare " + lk.String() + " with " + rk.String(),
			Hint: "convert the " + untypedSide(lk) + " side with int(...), float(...), string(...) or bool(...)"}
	case lk.nested() || rk.nested():
		return nil, &Error{From: at.from, To: at.to, Rule: "type-mismatch", Msg: "cannot compare " + lk.String() + " with " + rk.String(),
			Hint: "to search a list write x in list"}
	case lk.isDecimal() || rk.isDecimal():
		if both, exact := c.promoteLiterals([]node{l, r}); exact {
			return c.compareExact(op, both[0], both[1], at), nil
		}
		if !lk.numeric() || !rk.numeric() {
			return nil, incomparable(lk, rk, at)
		}
		return newCompare[float64](op, c.as(kFloat, l), c.as(kFloat, r), at.from, at.to), nil
	case lk.numeric() && rk.numeric() && lk != rk:
		return c.compareMixed(op, l, r, at), nil
	case lk != rk:
		return nil, incomparable(lk, rk, at)
	}
	switch {
	case lk == kFloat:
		return newCompare[float64](op, l, r, at.from, at.to), nil
	case lk.lane() == laneInt:
		return newCompare[int64](op, l, r, at.from, at.to), nil
	case lk == kBool:
		if op > cmpNe {
			return nil, &Error{From: at.from, To: at.to, Rule: "type-mismatch", Msg: "booleans have no order", Hint: "compare them with == or !="}
		}
		return newApply(typ{kind: kBool}, compareCells[uint8](op), false, costCall, at.from, at.to, l, r), nil
	}
	return c.compareText(op, l, r, at), nil
}

func incomparable(l, r kind, at span) *Error {
	return &Error{From: at.from, To: at.to, Rule: "type-mismatch", Msg: "cannot compare " + l.String() + " with " + r.String(), Hint: castHint(r, l)}
}

func (c *checker) compareText(op cmpOp, l, r node, at span) node {
	if _, ok := constOf(l); ok {
		l, r = r, l
		op = op.flip()
	}
	if want, ok := constOf(r); ok && op <= cmpNe {
		return newEqualText(l, want.s, op == cmpNe, at.from, at.to)
	}
	return newApply(typ{kind: kBool}, ordering{compareCells[string](op), op}, false, costCall, at.from, at.to, l, r)
}

func compareCells[T uint8 | string](op cmpOp) kernel {
	return fn2[T, T, uint8](func(a, b T) (uint8, error) { return uint8(b2i(holds(op, a, b))), nil })
}

// compareMixed compares an integer with a float, by integers or by floats alone
// where one of them is a constant that allows it.
func (c *checker) compareMixed(op cmpOp, l, r node, at span) node {
	if l.info().t.kind == kFloat {
		l, r = r, l
		op = op.flip()
	}
	if f, ok := constOf(r); ok {
		if op, i, ok := mixedConst(op, f.f); ok {
			whole := newConstant(typ{kind: kInt}, at.from, at.to, value{i: i})
			return newCompare[int64](op, l, whole, at.from, at.to)
		}
	}
	if i, ok := constOf(l); ok && exactFloat(i.i) {
		return newCompare[float64](op, newToFloat(l), r, at.from, at.to)
	}
	kern := fn2[int64, float64, uint8](func(i int64, f float64) (uint8, error) { return uint8(b2i(compareMixed(op, i, f))), nil })
	return newApply(typ{kind: kBool}, ordering{kern, op}, false, costCall, at.from, at.to, l, r)
}

var arithOps = map[string]arithOp{"+": opAdd, "-": opSub, "*": opMul, "/": opDiv}

// checkArith types + - * / % ^ and **.
func (c *checker) checkArith(n *ast.BinaryNode, l, r node) (node, *Error) {
	lk := l.info().t.kind
	rk := r.info().t.kind
	at := spanOf(n)
	if lk == kNull || rk == kNull {
		return nil, errorAt(n, "always-null", "", "%s with nil is always null", n.Operator)
	}
	if lk == kDate || rk == kDate {
		return c.dateArith(n, l, r)
	}
	op, basic := arithOps[n.Operator]
	if basic {
		if t, ok := timeArith(op, lk, rk); ok {
			return newIntArith(t, op, l, r, at.from, at.to), nil
		}
		if op == opDiv && lk == kDuration && rk == kDuration {
			return newFloatArith(op, newToFloat(l), newToFloat(r), at.from, at.to), nil
		}
	}
	if basic && !(op == opMul && c.exceedsPlaces(l, r)) {
		if both, exact := c.promoteLiterals([]node{l, r}); exact && !(op == opMul && c.isTooFine(n, both[0], both[1])) {
			return c.decimalArith(op, both[0], both[1], at)
		}
	}
	switch {
	case op == opAdd && basic && lk == kString && rk == kString:
		return newConcat(at.from, at.to, l, r), nil
	case !lk.numeric() || !rk.numeric():
		return nil, c.arithMismatch(n, lk, rk)
	case n.Operator == "%":
		return c.remainder(l, r, at)
	case n.Operator == "^" || n.Operator == "**":
		return newApply(typ{kind: kFloat}, powerKernel{power}, false, costCall, at.from, at.to, c.as(kFloat, l), c.as(kFloat, r)), nil
	case op == opDiv || lk != kInt || rk != kInt:
		return newFloatArith(op, c.as(kFloat, l), c.as(kFloat, r), at.from, at.to), nil
	}
	return newIntArith(kInt, op, l, r, at.from, at.to), nil
}

// remainder types % of two numbers.
func (c *checker) remainder(l, r node, at span) (node, *Error) {
	both, err := c.unify("both sides of %", l, r)
	if err != nil {
		return nil, err
	}
	k := both[0].info().t.kind
	d, known := constOf(both[1])
	if k == kFloat {
		return newApply(typ{kind: k}, fn2[float64, float64, float64](floatModulo), !known || d.f == 0, costCall, at.from, at.to, both...), nil
	}
	return newApply(typ{kind: k}, fn2[int64, int64, int64](modulo), !known || d.i == 0, costLoop, at.from, at.to, both...), nil
}

// timeArith returns the kind of an operation with timestamps or durations on integers.
func timeArith(op arithOp, l, r kind) (kind, bool) {
	switch {
	case op == opAdd && l == kTime && r == kDuration, op == opAdd && l == kDuration && r == kTime, op == opSub && l == kTime && r == kDuration:
		return kTime, true
	case op == opSub && l == kTime && r == kTime, op <= opSub && l == kDuration && r == kDuration,
		op == opMul && l == kDuration && r == kInt, op == opMul && l == kInt && r == kDuration:
		return kDuration, true
	}
	return 0, false
}

func (c *checker) arithMismatch(n *ast.BinaryNode, lk, rk kind) *Error {
	hint := ""
	switch {
	case (lk == kDate || rk == kDate) && (n.Operator != "+" || lk != kString && rk != kString):
		hint = `write d + 7 for days, add_months(d, 1), or d - date("2026-01-31") for the days between`
	case lk == kTime || rk == kTime || lk == kDuration || rk == kDuration:
		hint = `a length of time is written duration("5m"), or duration(us) from a number of microseconds`
	case n.Operator == "+" && (lk == kString || rk == kString):
		hint = "convert with string(...) to join text, or with int(...) or float(...) to add"
	case lk == kJSON || rk == kJSON || lk == kAny || rk == kAny, lk == kString, rk == kString:
		hint = "convert with int(...) or float(...)"
	}
	return errorAt(n, "type-mismatch", hint, "%s is not defined for %s and %s", n.Operator, lk, rk)
}
