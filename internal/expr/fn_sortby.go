package expr

import (
	"slices"

	"github.com/expr-lang/expr/ast"
)

func init() {
	b := arrayFunction("sortBy", "sortBy(a [T], expression[, order string constant]) [T]",
		"The elements in ascending order of the expression, or descending with `\"desc\"`. Nulls come last, and ties keep their order."+inClosure,
		Example{`sortBy(["ccc", "b", "a"], len(#))`, `["b", "a", "ccc"]`}, checkSortBy)
	b.Errors += "; a closure that fails"
	addBuiltins([]builtin{b})
}

func checkSortBy(c *checker, cl *call) (node, *Error) {
	if len(cl.args) < 2 || len(cl.args) > 3 {
		return nil, argumentCount(cl)
	}
	descending := false
	if len(cl.args) == 3 {
		order, ok := cl.args[2].(*ast.StringNode)
		if !ok || order.Value != "asc" && order.Value != "desc" {
			return nil, errorAt(cl.args[2], "bad-argument", "", `the order is "asc" or "desc"`)
		}
		descending = order.Value == "desc"
	}
	list, err := c.check(cl.args[0])
	if err == nil {
		list, err = c.needList(list, cl.name)
	}
	if err != nil {
		return nil, err
	}
	f, err := c.checkClosure(list, cl.args[1], false)
	if err != nil {
		return nil, err
	}
	if key := f.body.info(); key.t.kind.nested() {
		return nil, c.errorf(key, "type-mismatch", "sort by one of its parts", "sortBy has no order for %s", key.t.kind)
	}
	return newClosureCall(listOf(f.elem), spanOf(cl.at), list, f, sortByKeys(descending), sortByColumns(descending)), nil
}

func sortByKeys(descending bool) visitor {
	return func(e *Eval, elems []value, each func(int) (value, bool)) (_ value, err error) {
		if err := e.build(len(elems)); err != nil {
			return nullValue, err
		}
		keys := fromSlab(&e.values, len(elems))
		out := fromSlab(&e.values, len(elems)) // holds positions until they are sorted
		for i := range elems {
			key, ok := each(i)
			if !ok {
				return nullValue, nil
			}
			keys[i], out[i] = key, value{i: int64(i)}
		}
		slices.SortStableFunc(out, func(x, y value) (c int) {
			if err == nil {
				c, err = e.compareKeys(&keys[x.i], &keys[y.i], descending)
			}
			return c
		})
		for i := range out {
			out[i] = elems[out[i].i]
		}
		return e.listValue(out), err
	}
}

// compareKeys orders two results of the closure, with nulls last.
func (e *Eval) compareKeys(a, b *value, descending bool) (int, error) {
	switch {
	case a.null || b.null:
		return b2i(a.null) - b2i(b.null), nil
	case descending:
		return e.compare(b, a)
	}
	return e.compare(a, b)
}
