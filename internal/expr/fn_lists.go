package expr

import (
	"cmp"
	"slices"

	"github.com/expr-lang/expr/ast"
)

func init() { addBuiltins(listFunctions) }

var listFunctions = []builtin{
	arrayFunction("slice", "slice(a [T], from int64[, to int64]) [T]",
		"The elements from position `from` up to but excluding `to`, as `a[from:to]`. Negative positions count from the end.",
		Example{`slice([1, 2, 3], -2)`, "[2, 3]"}, checkSliceCall),
	arrayFunction("flatten", "flatten(a [[T]]) [T]", "The elements of the inner lists, one list after the other. A null list counts as empty.",
		Example{`flatten([[1, 2], [3]])`, "[1, 2, 3]"}, checkFlatten),
	arrayFunction("reduce", "reduce(a [T], expression U, initial U) U",
		"The result of the expression for the last element, or `initial` if there is none. `#acc` is the result for the element before, and at first `initial`."+inClosure,
		Example{`reduce([1, 2, 3], #acc * 10 + #, 0)`, "123"}, checkReduce),
}

func checkSliceCall(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 2, kList, kInt, kInt)
	if err != nil {
		return nil, err
	}
	at := spanOf(cl.at)
	if len(args) == 2 {
		args = append(args, newConstant(typ{kind: kInt}, at.from, at.to, value{i: toTheEnd}))
	}
	return withColumns(c.strictCall(shapeOf(args[0]), at, slice, args...), sliceColumns), nil
}

func checkFlatten(c *checker, cl *call) (node, *Error) {
	args, err := c.checkKinds(cl, 1, kList)
	if err != nil {
		return nil, err
	}
	s := untypedList
	var whole columnFunc
	switch inner := shapeOf(args[0]).elem.orUntyped(); inner.kind {
	case kAny:
	case kList:
		s, whole = listOf(inner.elem), flattenColumns
	default:
		return nil, c.errorf(args[0].info(), "type-mismatch", "to append lists write flatten([a, b])", "flatten takes a list of lists, but its elements are %s", inner.kind)
	}
	return withColumns(c.strictCall(s, spanOf(cl.at), concatenate, args...), whole), nil
}

func concatenate(e *Eval, args []value) (value, error) {
	lists, n := args[0].elems(), 0
	for _, list := range lists {
		if _, err := list.as(kList); err != nil {
			return nullValue, err
		}
		if !list.null {
			n += len(list.elems())
		}
	}
	if err := cmp.Or(e.step(len(lists)+n), e.build(n)); err != nil {
		return nullValue, err
	}
	elems := fromSlab(&e.values, n)[:0]
	for _, list := range lists {
		if !list.null {
			elems = append(elems, list.elems()...)
		}
	}
	return e.listValue(elems), nil
}

// accumulator is the #acc of a reduce.
type accumulator struct {
	*shape
	slot int
}

// maxWidenings is how often the type of #acc may grow, as from int64 to float64 and then to null too.
const maxWidenings = 4

// checkReduce types the closure again with a wider #acc until that holds its results.
func checkReduce(c *checker, cl *call) (node, *Error) {
	if len(cl.args) != 3 {
		return nil, argumentCount(cl)
	}
	args, err := c.checkKinds(&call{name: cl.name, args: []ast.Node{cl.args[0], cl.args[2]}, at: cl.at}, 2, kList, kAny)
	if err != nil {
		return nil, err
	}
	if isNil(args[1]) {
		return nil, c.errorf(args[1].info(), "type-mismatch", "give it a type, for instance int(nil)", "nil alone has no type")
	}
	acc, outer := &accumulator{shapeOf(args[1]).asPart(), c.slots}, c.acc
	c.slots, c.acc = c.slots+1, acc
	defer func() { c.acc = outer }()
	for widened := 0; ; widened++ {
		f, err := c.checkClosure(args[0], cl.args[1], false)
		if err != nil {
			return nil, err
		}
		result := shapeOf(f.body).asPart()
		wider := common(acc.shape, result)
		switch {
		case wider.same(acc.shape):
			return c.newReduce(spanOf(cl.at), args[0], args[1], f, *acc), nil
		case widened == maxWidenings || wider.kind == kAny && result.kind != kAny:
			return nil, c.errorf(f.body.info(), "type-mismatch", "convert its result to the type of the initial value",
				"the expression of reduce does not keep the type of #acc: it makes %s of %s", result.text(), acc.text())
		}
		acc.shape = wider
	}
}

func (c *checker) newReduce(at span, list, initial node, f *closure, acc accumulator) node {
	loop := newClosureCall(acc.shape, at, list, f, func(e *Eval, elems []value, each func(int) (value, bool)) (value, error) {
		for i := range elems {
			v, ok := each(i)
			v, err := v.as(acc.kind)
			if !ok || err != nil {
				return nullValue, err
			}
			e.rowVars[acc.slot] = v
		}
		return e.rowVars[acc.slot], nil
	}, nil)
	if !acc.kind.nested() && !f.body.info().t.kind.nested() {
		loop.acc, loop.reduce = &acc, accumulatedColumns
	}
	return newLet(acc.slot, c.convert(initial, acc.shape), loop, at.from, at.to)
}

// same reports whether two shapes are equal in all their parts.
func (s *shape) same(o *shape) bool {
	if s == nil || o == nil {
		return s == o
	}
	return s.typ == o.typ && s.keepsUndeclared == o.keepsUndeclared && s.elem.same(o.elem) &&
		slices.EqualFunc(s.fields, o.fields, func(a, b field) bool { return a.name == b.name && a.same(b.shape) })
}

// text returns the shape for a message.
func (s *shape) text() string {
	if s.kind == kList {
		return s.columnType(0).Values()
	}
	return s.kind.String()
}
