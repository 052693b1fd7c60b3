package expr

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/internal/contract/presence"
	"github.com/millrace/millrace/internal/contract/undeclared"
)

// Lists and objects: their literals, parts and comparisons.

// checkParts types the elements or members of a literal.
func (c *checker) checkParts(parts []ast.Node) ([]node, *Error) {
	c.loose++
	defer func() { c.loose-- }()
	return c.checkArgs(&call{args: parts}, 0)
}

func partShapes(nodes []node) []*shape {
	shapes := make([]*shape, len(nodes))
	for i, n := range nodes {
		shapes[i] = shapeOf(n).asPart()
	}
	return shapes
}

func (c *checker) checkListLiteral(n *ast.ArrayNode) (node, *Error) {
	elems, err := c.checkParts(n.Nodes)
	if err != nil {
		return nil, err
	}
	return c.listLiteral(spanOf(n), elems), nil
}

func (c *checker) listLiteral(at span, elems []node) node {
	elems, _ = c.promoteLiterals(elems)
	elem := commonOf(partShapes(elems))
	return named("[]", withColumns(lenientCall(listOf(elem), at, func(e *Eval, args []value) (value, error) {
		return e.listValue(cloneInSlab(&e.values, args)), e.build(len(args))
	}, elems...), literalColumns(elem, elems)))
}

func (c *checker) checkObjectLiteral(n *ast.MapNode) (node, *Error) {
	var keys, values []ast.Node
	for _, pair := range n.Pairs {
		keys, values = append(keys, pair.(*ast.PairNode).Key), append(values, pair.(*ast.PairNode).Value)
	}
	args, err := c.checkParts(append(keys, values...))
	if err != nil {
		return nil, err
	}
	var fields []field
	computed, first := false, map[string]int{}
	for i, s := range partShapes(args[len(keys):]) {
		if args[i], err = c.need(args[i], kString, "the name of a member"); err != nil {
			return nil, err
		}
		name, ok := constOf(args[i])
		computed = computed || !ok
		if first[name.s] == 0 {
			fields, first[name.s] = append(fields, field{name: name.s, shape: s}), len(keys)+i
		}
	}
	if computed {
		return lenientCall(untyped, spanOf(n), buildObject, args...), nil
	}
	s, members := objectOf(fields), make([]int, len(fields))
	for _, f := range s.fields {
		members[f.place] = first[f.name]
	}
	return withColumns(lenientCall(s, spanOf(n), buildObject, args...), objectColumns(members)), nil
}

// buildObject takes the names and then the values. It is null if a name is.
func buildObject(e *Eval, args []value) (value, error) {
	names := fromSlab(&e.names, len(args)/2)
	for i := range names {
		if args[i].null {
			return nullValue, nil
		}
		names[i] = args[i].s
	}
	return e.objectValue(names, args[len(names):]), e.build(len(names))
}

// checkRange types lo..hi as a list.
func (c *checker) checkRange(at span, lo, hi node) (_ node, err *Error) {
	if lo, err = c.need(lo, kInt, "a bound of a range"); err != nil {
		return nil, err
	}
	if hi, err = c.need(hi, kInt, "a bound of a range"); err != nil {
		return nil, err
	}
	return c.strictCall(listOf(plain(kInt)), at, func(e *Eval, args []value) (value, error) {
		lo, n := args[0].i, 0
		if hi := args[1].i; hi >= lo {
			n = int(min(uint64(hi-lo), maxBuilt)) + 1
		}
		if err := e.build(n); err != nil {
			return nullValue, err
		}
		elems := fromSlab(&e.values, n)
		for i := range elems {
			elems[i] = value{k: kInt, i: lo + int64(i)}
		}
		return e.listValue(elems), nil
	}, lo, hi), nil
}

// need checks that n has kind k, or makes JSON or an untyped n check it for each row.
func (c *checker) need(n node, k kind, what string) (node, *Error) {
	if got := n.info().t.kind; got == kAny || got == kJSON {
		n = c.convert(n, plain(k))
	}
	if i := n.info(); i.t.kind != k {
		return nil, c.errorf(i, "type-mismatch", castHint(i.t.kind, k), "%s must be %s, got %s", what, k, i.t.kind)
	}
	return n, nil
}

// checkPart types x[key] and x.name of a list, an object or an untyped value.
func (c *checker) checkPart(n *ast.MemberNode, x, key node) (_ node, err *Error) {
	s, out := shapeOf(x), untyped
	var whole columnFunc
	name, isConst := constOf(key)
	switch isName := isConst && key.info().t.kind == kString; {
	case s.kind == kList && isName:
		return nil, c.errorf(key.info(), "type-mismatch", fmt.Sprintf("write list[0].%s for one element, or map(list, .%[1]s) for all", name.s), "a list has no member %q", name.s)
	case s.kind == kList:
		key, err = c.need(key, kInt, "the position in a list")
		out, whole = s.elem, elementColumns
	case s.kind == kObject && isName && !s.isMap():
		if out = s.field(name.s); out == nil {
			return nil, c.errorf(key.info(), "unknown-column", memberHint(name.s, s.names, s.keepsUndeclared), "the object has no member %q", name.s)
		}
		whole = memberColumns(slices.Index(s.names, name.s))
	case s.kind == kObject:
		if key, err = c.need(key, kString, "the name of a member"); err != nil {
			return nil, err
		}
		if lookup := newMapLookup(x, key, false, spanOf(n)); lookup != nil {
			return lookup, nil
		}
		out = s.anyMember().orNull(true)
	default:
		whole = scanPartColumns
	}
	if err != nil {
		return nil, err
	}
	return shortPart(withColumns(c.strictCall(out.orUntyped(), spanOf(n), part, x, key), whole), x, key), nil
}

// orUntyped returns s, unless it is the type of nil, which no computed value has.
func (s *shape) orUntyped() *shape {
	if s.kind == kNull {
		return untyped
	}
	return s
}

func memberHint(name string, members []string, keepsUndeclared bool) string {
	members = slices.DeleteFunc(slices.Clone(members), func(m string) bool { return m == presence.Member })
	hint := didYouMean(name, members)
	if keepsUndeclared {
		return undeclared.Hint(hint, name)
	}
	if hint != "" {
		return hint
	}
	return "it has " + strings.Join(members, ", ")
}

func part(_ *Eval, args []value) (value, error) {
	switch x, key := &args[0], &args[1]; {
	case x.k == kObject && key.k == kString:
		v, _ := x.member(key.s)
		return v, nil
	case x.k == kList && key.k == kInt:
		elems, i := x.elems(), key.i
		if i < 0 {
			i += int64(len(elems))
		}
		if i < 0 || i >= int64(len(elems)) {
			return nullValue, fmt.Errorf("index out of range: %d (array length is %d)", key.i, len(elems))
		}
		return elems[i], nil
	case key.k == kString:
		return nullValue, fmt.Errorf("%s has no member %q", x.k, clip(key.s, 40))
	default:
		return nullValue, fmt.Errorf("%s cannot be indexed by %s", x.k, key.k)
	}
}

// toTheEnd is the upper bound of a slice that names none.
const toTheEnd = 1 << 62

// checkSlice types x[from:to]. Text that comes from an array can be sliced too.
func (c *checker) checkSlice(n *ast.SliceNode) (node, *Error) {
	x, err := c.checkChain(n.Node)
	if err != nil {
		return nil, err
	}
	s, at := shapeOf(x).asPart(), spanOf(n)
	if s.kind != kList && s.kind != kAny && (s.kind != kString || c.loose == 0 && !x.info().opaque) {
		return nil, errorAt(n, "type-mismatch", "for a part of a string write substr(s, from, n), which counts characters", "only arrays can be sliced")
	}
	args := []node{x, newConstant(typ{kind: kInt}, at.from, at.to, value{}), newConstant(typ{kind: kInt}, at.from, at.to, value{i: toTheEnd})}
	for i, bound := range []ast.Node{n.From, n.To} {
		if bound == nil {
			continue
		}
		if args[1+i], err = c.check(bound); err == nil {
			args[1+i], err = c.need(args[1+i], kInt, "a bound of a slice")
		}
		if err != nil {
			return nil, err
		}
	}
	if s.kind != kList {
		return c.strictCall(s, at, slice, args...), nil
	}
	return withColumns(c.strictCall(s, at, slice, args...), sliceColumns), nil
}

// sliceBounds returns the bounds of a slice of n elements, within 0 and n. Negative ones count from the end.
func sliceBounds(n, from, to int64) (int64, int64) {
	clamp := func(i int64) int64 {
		if i < 0 {
			i += n
		}
		return min(max(i, 0), n)
	}
	return min(clamp(from), clamp(to)), clamp(to)
}

func slice(e *Eval, args []value) (value, error) {
	switch x := &args[0]; x.k {
	case kList:
		from, to := sliceBounds(int64(len(x.elems())), args[1].i, args[2].i)
		return e.listValue(x.elems()[from:to]), nil
	case kString:
		n, _ := runeLen(x.s)
		from, to := sliceBounds(n, args[1].i, args[2].i)
		s, _ := substr(x.s, from, to-from)
		return value{k: kString, s: s}, e.work(len(x.s))
	default:
		return nullValue, errors.New("only arrays can be sliced, got " + x.k.String())
	}
}

// test returns a comparison of tagged values. Inside a closure null is a value like any other, so
// that a missing member simply differs from what is searched.
func (c *checker) test(at span, fn rowFunc, l, r node) node {
	if len(c.closures) > 0 {
		return lenientCall(plain(kBool), at, fn, l, r)
	}
	return c.strictCall(plain(kBool), at, fn, l, r)
}

// needsTags reports whether l == r must compare tagged values.
func (c *checker) needsTags(l, r node) bool {
	return c.isUntyped(l) || c.isUntyped(r) || l.info().t.kind.nested() && r.info().t.kind.nested() ||
		len(c.closures) > 0 && nullable(l, r)
}

func (c *checker) taggedEqual(not bool, l, r node, at span) (node, *Error) {
	both, err := c.alignDates(l, r)
	if err != nil {
		return nil, err
	}
	both, _ = c.promoteLiterals(both)
	return withColumns(c.test(at, func(e *Eval, args []value) (value, error) {
		same, err := e.equal(&args[0], &args[1])
		return boolValue(same != not), err
	}, both[0], both[1]), equalColumns(not, argumentShape(both[0]), argumentShape(both[1]))), nil
}

// inNested types x in list, and name in object. Searching a literal takes no steps.
func (c *checker) inNested(x, in node, literal bool, at span) (_ node, err *Error) {
	if s := shapeOf(in); s.kind == kList && x.info().t.kind.isDecimal() {
		in = c.exactly(in)
	} else if s.kind == kList && s.elem.kind.isDecimal() && x.info().exact != nil {
		x = c.exactly(x)
	}
	if s, k := shapeOf(in), x.info().t.kind; s.kind == kList && (k == kDate && s.elem.kind == kTime || k == kTime && s.elem.kind == kDate) {
		return nil, incomparable(s.elem.kind, k, at) // tagged values know no zone
	}
	if shapeOf(in).isMap() && !c.isUntyped(x) {
		if x, err = c.need(x, kString, "the key of a map"); err != nil {
			return nil, err
		}
		if lookup := newMapLookup(in, x, true, at); lookup != nil {
			return lookup, nil
		}
	}
	if s := shapeOf(in); s.kind == kList && !literal && !s.elem.null && s.elem.kind != kNull {
		k, elem := x.info().t.kind, newVariable(s.elem, 0, at.from, at.to)
		if k != kNull && k != kJSON && k != kDuration && !c.needsTags(x, elem) {
			if _, err := c.compare(cmpEq, x, elem, at); err != nil {
				return nil, err
			}
		}
	}
	call := c.test(at, func(e *Eval, args []value) (value, error) { return e.isIn(&args[0], &args[1], b2i(!literal)) }, x, in)
	return withColumns(call, inColumns(argumentShape(x), argumentShape(in))), nil
}

func (e *Eval) isIn(x, in *value, stepsEach int) (value, error) {
	switch {
	case in.null:
		return boolValue(false), nil
	case in.k == kObject:
		i, ok := slices.BinarySearch(in.x.names, x.s)
		if !ok || in.x.isInline(i) {
			_, ok = in.x.undeclaredMember(x.s)
			return boolValue(ok && x.k == kString), nil
		}
		return boolValue(x.k == kString && !in.x.hides(i)), nil
	case in.k != kList:
		return nullValue, errors.New("in needs a list, got " + in.k.String())
	}
	elems := in.elems()
	for i := range elems {
		if err := e.step(stepsEach); err != nil {
			return nullValue, err
		}
		if same, err := e.equal(x, &elems[i]); same || err != nil {
			return boolValue(same), err
		}
	}
	return boolValue(false), nil
}

// unifyNested is unify for nodes of which one is a list, an object or untyped, or that may differ in
// kind because they are inside a closure or a literal. ok is false if they have nothing in common.
func (c *checker) unifyNested(nodes []node) (out []node, ok bool) {
	s := commonOf(partShapes(nodes))
	isScalar := func(n node) bool { k := n.info().t.kind; return !k.nested() && k != kNull }
	if c.loose == 0 && s.kind == kAny && slices.ContainsFunc(nodes, isScalar) && !slices.ContainsFunc(nodes, c.isUntyped) {
		return nil, false
	}
	own := *s
	own.null = false // each node keeps its own
	for _, n := range nodes {
		out = append(out, c.convert(n, &own))
	}
	return out, true
}
