package expr

import "github.com/expr-lang/expr/ast"

// checkIn types `x in [a, b, c]` and `x in lo..hi`. Where x is a scalar, neither builds a list.
func (c *checker) checkIn(n *ast.BinaryNode) (node, *Error) {
	x, err := c.checkChain(n.Left)
	if err != nil {
		return nil, err
	}
	if c.opts.UntypedJSON && x.info().t.kind == kJSON {
		x = c.convert(x, untyped)
	}
	at := spanOf(n)
	if k := x.info().t.kind; k == kAny || k.nested() || len(c.closures) > 0 && (k != kInt || x.info().t.null || !isRange(n.Right)) {
		return c.inOther(x, n)
	}
	if r, ok := n.Right.(*ast.BinaryNode); ok && isRange(r) {
		return c.between(x, r, at)
	}
	list, ok := n.Right.(*ast.ArrayNode)
	if !ok {
		return c.inOther(x, n)
	}
	items := make([]node, len(list.Nodes))
	for i, item := range list.Nodes {
		if items[i], err = c.check(item); err != nil {
			return nil, err
		}
		if isNil(items[i]) {
			return nil, c.errorf(items[i].info(), "always-null", "write x == nil or x in [...]", "nil never matches in a list")
		}
	}
	if set, ok, err := c.constSet(x, items, at); ok || err != nil {
		return set, err
	}
	return c.anyOf(x, items, at)
}

func isRange(n ast.Node) bool {
	r, ok := n.(*ast.BinaryNode)
	return ok && r.Operator == ".."
}

// inOther types the search in a computed list or in JSON.
func (c *checker) inOther(x node, n *ast.BinaryNode) (node, *Error) {
	r, err := c.check(n.Right)
	if err != nil {
		return nil, err
	}
	switch k := r.info().t.kind; k {
	case kJSON, kAny, kList, kObject:
		_, literal := n.Right.(*ast.ArrayNode)
		return c.inNested(x, r, literal, spanOf(n))
	case kString:
		return nil, c.errorf(r.info(), "type-mismatch", "to look for text in text write s contains sub", "in needs a list, got string")
	default:
		return nil, c.errorf(r.info(), "type-mismatch", "write x in [a, b, c]", "in needs a list, got %s", k)
	}
}

// between types `x in lo..hi` as x >= lo and x <= hi.
func (c *checker) between(x node, r *ast.BinaryNode, at span) (node, *Error) {
	if k := x.info().t.kind; !k.numeric() {
		return nil, c.errorf(x.info(), "type-mismatch", castHint(k, kInt), "only numbers can be in a range, got %s", k)
	}
	sides := [2]node{}
	for i, end := range []ast.Node{r.Left, r.Right} {
		bound, err := c.check(end)
		if err != nil {
			return nil, err
		}
		bound = c.narrow(bound, kInt)
		if k := bound.info().t.kind; k != kInt {
			return nil, c.errorf(bound.info(), "type-mismatch", castHint(k, kInt), "range bounds must be integers, got %s", k)
		}
		if sides[i], err = c.compare([]cmpOp{cmpGe, cmpLe}[i], x, bound, at); err != nil {
			return nil, err
		}
		if sides[i], err = c.fold(sides[i]); err != nil {
			return nil, err
		}
	}
	return newLogic(false, sides[0], sides[1], at.from, at.to), nil
}

// anyOf returns x == a or x == b or ...
func (c *checker) anyOf(x node, items []node, at span) (node, *Error) {
	var out node
	for _, item := range items {
		n, err := c.compare(cmpEq, x, item, at)
		if err != nil {
			return nil, err
		}
		if n, err = c.fold(n); err != nil {
			return nil, err
		}
		if out == nil {
			out = n
		} else {
			out = newLogic(true, out, n, at.from, at.to)
		}
	}
	return out, nil
}

// constSet compiles membership in a list of constants of x's kind to a set lookup. ok is
// false if the list has other items or is short enough for comparisons.
func (c *checker) constSet(x node, items []node, at span) (out node, ok bool, err *Error) {
	i := x.info()
	if len(items) == 0 {
		return newConstant(typ{kind: kBool}, at.from, at.to, boolValue(false)), true, nil
	}
	ints := map[int64]struct{}{}
	texts := map[string]struct{}{}
	list := []string(nil)
	for _, item := range items {
		v, isConst := constOf(item)
		if !isConst || item.info().t.kind != i.t.kind {
			return nil, false, nil
		}
		switch i.t.kind {
		case kInt, kTime, kDate, kDuration:
			ints[v.i] = struct{}{}
		case kString, kBytes:
			texts[v.s] = struct{}{}
			list = append(list, v.s)
		default:
			return nil, false, nil
		}
	}
	switch {
	case len(ints) == 1 || len(texts) == 1:
		return nil, false, nil
	case len(list) > 0 && len(list) <= maxTextKeys:
		return newInText(x, list, at.from, at.to), true, nil
	}
	return newInSet(x, ints, texts, at.from, at.to), true, nil
}
