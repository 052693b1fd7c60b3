package expr

import (
	"slices"

	"github.com/expr-lang/expr/ast"
)

// alignDates converts as SQL does where a date meets other values: constant text becomes a date, and next to
// a timestamp a date becomes its midnight in the pipeline's zone.
func (c *checker) alignDates(nodes ...node) (_ []node, err *Error) {
	has := func(k kind) bool {
		return slices.ContainsFunc(nodes, func(n node) bool { return n.info().t.kind == k })
	}
	if !has(kDate) {
		return nodes, nil
	}
	out, toTime := slices.Clone(nodes), has(kTime)
	for i, n := range nodes {
		function := "date"
		if k := n.info().t.kind; k == kDate && toTime {
			function = "timestamp"
		} else if k != kString || !isConst(n) || toTime {
			continue
		}
		if n, err = c.overloaded(function, span{n.info().from, n.info().to}, n); err != nil {
			return nil, err
		}
		if out[i], err = c.fold(n); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// textAsOther converts n to a timestamp or a boolean if it is constant text that is compared with one.
func (c *checker) textAsOther(n, other node) (node, *Error) {
	function := map[kind]string{kTime: "timestamp", kBool: "bool"}[other.info().t.kind]
	if n.info().t.kind != kString || !isConst(n) || function == "" {
		return n, nil
	}
	n, err := c.overloaded(function, span{n.info().from, n.info().to}, n)
	if err != nil {
		return nil, err
	}
	return c.fold(n)
}

// dateArith types arithmetic with a date on either side.
func (c *checker) dateArith(n *ast.BinaryNode, l, r node) (node, *Error) {
	lk := l.info().t.kind
	rk := r.info().t.kind
	at := spanOf(n)
	sign := map[string]int64{"+": 1, "-": -1}[n.Operator]
	switch {
	case sign > 0 && (lk == kInt || lk == kDuration):
		return c.dateArith(n, r, l)
	case sign != 0 && rk == kInt:
		return newApply(typ{kind: kDate}, addDays(sign), true, costCall, at.from, at.to, l, r), nil
	case sign != 0 && rk == kDuration:
		o := overload{params: []param{p("d", kDate), p("by", kDuration)}, result: typ{kind: kTime}, fails: true, local: bindTimeOnDate(sign)}
		return c.bind(&o, at, []node{l, r})
	case sign < 0 && lk == rk:
		return newApply(typ{kind: kInt}, fn2[int64, int64, int64](daysBetween), false, costCall, at.from, at.to, l, r), nil
	case sign < 0 && (lk == kTime || rk == kTime):
		times, err := c.alignDates(l, r)
		if err != nil {
			return nil, err
		}
		return c.checkArith(n, times[0], times[1])
	}
	return nil, c.arithMismatch(n, lk, rk)
}
