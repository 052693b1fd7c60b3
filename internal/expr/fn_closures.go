package expr

import (
	"errors"

	"github.com/expr-lang/expr/ast"
)

const inClosure = " `#` is the element and `.name` its member."

var closureFunctions = []builtin{
	quantifier("any", "Whether the condition holds for at least one element.", `any(split("a,b", ","), # == "b")`,
		func(holds, _ int) bool { return holds > 0 }, true),
	quantifier("all", "Whether the condition holds for every element.", `all(fromJSON("[1, 2]"), # > 0)`,
		func(_, fails int) bool { return fails > 0 }, false),
	quantifier("none", "Whether the condition holds for no element.", `none(fromJSON("[1, 2]"), # > 2)`,
		func(holds, _ int) bool { return holds > 0 }, false),
	withCondition("one", "bool", "Whether the condition holds for exactly one element.", Example{`one(fromJSON("[1, 2]"), # > 1)`, "true"},
		func(*shape) *shape { return plain(kBool) }, one, tally(func(seen [3]int) value { return boolValue(seen[triTrue] == 1) })),
	withCondition("count", "int64", "The number of elements for which the condition holds.", Example{`count(fromJSON("[1, 2, 3]"), # > 1)`, "2"},
		func(*shape) *shape { return plain(kInt) }, count, tally(func(seen [3]int) value { return value{i: int64(seen[triTrue])} })),
	withCondition("filter", "[T]", "The elements for which the condition holds.", Example{`filter([1, 2, 3], # > 1)`, `[2, 3]`},
		listOf, filterElements, filterColumns),
	withCondition("find", "T", "The first element for which the condition holds; null if there is none.", Example{`find([1, 5], # > 1)`, "5"},
		func(elem *shape) *shape { return elem }, find, findColumns),
	withClosure("map", "map(a [T], expression U) [U]", "The result of the expression for every element.",
		Example{`map(fromJSON("[{\"q\": 1}, {\"q\": 2}]"), int(.q) * 10)`, `[10, 20]`}, false, checkMap),
	withClosure("sum", "sum(a [T][, expression]) number", "The sum of the elements, or of the expression of every element, in their type; null if one is null.",
		Example{`sum([decimal(1.15, 2), 2], # * 3)`, "decimal(9.45, 2)"}, false, checkSum),
}

// withClosure declares a function of an array and a closure.
func withClosure(name, signature, doc string, example Example, condition bool, build func(c *checker, at span, list node, f *closure) (node, *Error)) builtin {
	b := arrayFunction(name, signature, doc+inClosure, example, func(c *checker, cl *call) (node, *Error) {
		if len(cl.args) == 0 || len(cl.args) > 2 {
			return nil, argumentCount(cl)
		}
		list, err := c.check(cl.args[0])
		if err == nil {
			list, err = c.needList(list, cl.name)
		}
		if err != nil {
			return nil, err
		}
		var body ast.Node
		if len(cl.args) == 2 {
			body = cl.args[1]
		}
		f, err := c.checkClosure(list, body, condition)
		if err != nil {
			return nil, err
		}
		return build(c, spanOf(cl.at), list, f)
	})
	b.Errors += "; a closure that fails"
	return b
}

// withCondition declares a function of an array and a condition. result maps the shape of the
// elements to that of the result.
func withCondition(name, returns, doc string, example Example, result func(elem *shape) *shape, visit visitor, reduce reducer) builtin {
	return withClosure(name, name+"(a [T], condition) "+returns, doc, example, true, func(_ *checker, at span, list node, f *closure) (node, *Error) {
		return newClosureCall(result(f.elem), at, list, f, visit, reduce), nil
	})
}

// quantifier declares a function that returns answer as soon as decided is true of the numbers of
// elements for which the condition holds and fails. Otherwise it returns the opposite, or null if a
// condition was null, as a chain of and or or would.
func quantifier(name, doc, example string, decided func(holds, fails int) bool, answer bool) builtin {
	result := func(seen [3]int) value {
		switch {
		case decided(seen[triTrue], seen[triFalse]):
			return boolValue(answer)
		case seen[triNull] > 0:
			return nullValue
		}
		return boolValue(!answer)
	}
	return withCondition(name, "bool", doc, Example{example, "true"}, func(*shape) *shape { return plain(kBool) },
		func(_ *Eval, elems []value, each func(int) (value, bool)) (value, error) {
			var seen [3]int
			for i := range elems {
				v, ok := each(i)
				seen[triOf(v)]++
				if !ok || decided(seen[triTrue], seen[triFalse]) {
					break
				}
			}
			return result(seen), nil
		}, tally(result))
}

func count(_ *Eval, elems []value, each func(int) (value, bool)) (value, error) {
	n := 0
	for i := range elems {
		v, ok := each(i)
		if !ok {
			break
		}
		n += b2i(triOf(v) == triTrue)
	}
	return value{k: kInt, i: int64(n)}, nil
}

func one(e *Eval, elems []value, each func(int) (value, bool)) (value, error) {
	n, err := count(e, elems, each)
	return boolValue(n.i == 1), err
}

func filterElements(e *Eval, elems []value, each func(int) (value, bool)) (value, error) {
	kept := fromSlab(&e.values, len(elems))[:0]
	for i := range elems {
		v, ok := each(i)
		if !ok {
			break
		}
		if triOf(v) == triTrue {
			kept = append(kept, elems[i])
		}
	}
	return e.listValue(kept), e.build(len(kept))
}

func find(_ *Eval, elems []value, each func(int) (value, bool)) (value, error) {
	for i := range elems {
		if v, ok := each(i); !ok || triOf(v) == triTrue {
			return elems[i], nil
		}
	}
	return nullValue, nil
}

func checkMap(_ *checker, at span, list node, f *closure) (node, *Error) {
	call := newClosureCall(listOf(shapeOf(f.body).asPart()), at, list, f, func(e *Eval, elems []value, each func(int) (value, bool)) (value, error) {
		if err := e.build(len(elems)); err != nil {
			return nullValue, err
		}
		out, ok := fromSlab(&e.values, len(elems)), true
		for i := 0; i < len(elems) && ok; i++ {
			out[i], ok = each(i)
		}
		return e.listValue(out), nil
	}, mapColumns)
	call.maps = true
	if !argumentShape(f.body).storedLike(call.shape.elem) { // see maxShapeParts
		call.reduce = nil
	}
	return call, nil
}

func checkSum(c *checker, at span, list node, f *closure) (node, *Error) {
	s := shapeOf(f.body).asPart()
	if !s.kind.numeric() && s.kind != kDuration && s.kind != kAny {
		return nil, c.errorf(f.body.info(), "type-mismatch", castHint(s.kind, kInt), "sum adds numbers, got %s", s.kind)
	}
	return newClosureCall(s, at, list, f, func(_ *Eval, elems []value, each func(int) (value, bool)) (_ value, err error) {
		total := value{k: kInt}
		for i := 0; i < len(elems) && err == nil; i++ {
			v, ok := each(i)
			if !ok || v.null {
				return nullValue, nil
			}
			total, err = add(total, v)
		}
		return total, err
	}, sumColumns), nil
}

// add returns the sum of two tagged numbers.
func add(a, b value) (_ value, err error) {
	switch {
	case !b.k.numeric():
		return nullValue, errors.New("sum adds numbers, got " + b.k.String())
	case a.k == kFloat || b.k == kFloat:
		return value{k: kFloat, f: a.float() + b.float()}, nil
	case a.k == kInt && b.k == kInt:
		sum, over := intOp(opAdd, a.i, b.i)
		if over != 0 {
			return nullValue, errOverflow
		}
		return value{k: kInt, i: sum}, nil
	}
	k := decimalOf(max(fractionDigits(a.k), fractionDigits(b.k)))
	if a, err = a.as(k); err == nil {
		b, err = b.as(k)
	}
	sum, over := decimalOp(opAdd, a.i, b.i)
	if err != nil || over != 0 {
		return nullValue, errDecimalOverflow
	}
	return value{k: k, i: sum}, nil
}
