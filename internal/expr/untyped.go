package expr

import (
	"slices"
)

// maxUntypedArgs is the largest number of arguments of an operator or overload.
const maxUntypedArgs = 4

// likelyKinds are tried in place of untyped arguments to check a call and to find its type.
// A date is not among them: JSON has none, and truncate(.at, "1d") must remain a timestamp.
var likelyKinds = []kind{kString, kInt, kFloat, kBool, kTime, decimalOf(2)}

// typing types an operator or function for the given arguments.
type typing func(c *checker, args []node) (node, *Error)

// untypedCall is an operator or function with untyped arguments, such as .price * .qty on the
// elements of a JSON array. It has no rules of its own: for each combination of kinds that occurs,
// the checker types it over variables of those kinds. A type error then is a row error.
type untypedCall struct {
	rowOnly
	typing typing
	slot   int // of the first argument
	opts   Options
	loose  int
}

// untypedKey identifies an untypedCall for one combination of kinds.
type untypedKey struct {
	call  *untypedCall
	kinds [maxUntypedArgs]kind
}

// typed is the result of a typing.
type typed struct {
	node node
	err  *Error
}

// withUntyped applies t to args: now, or for each row if one of them is untyped.
func (c *checker) withUntyped(at span, t typing, args ...node) (node, *Error) {
	if len(args) > maxUntypedArgs || !slices.ContainsFunc(args, func(n node) bool { return n.info().t.kind == kAny }) {
		return t(c, args)
	}
	defer func(was bool) { c.opts.floatLiterals = was }(c.opts.floatLiterals)
	c.opts.floatLiterals = true // JSON has no decimals, and a product with 1 + 0.15 is known to be a float64
	n := &untypedCall{rowOnly: newRowOnly(untyped, at, args...), typing: t, slot: c.slots, opts: c.opts, loose: c.loose}
	c.slots += len(args)
	var kinds []kind
	var failure *Error
	n.eachLikely(untypedKey{call: n}, 0, func(key untypedKey) {
		switch out, err := n.typeFor(c, key); {
		case err == nil:
			kinds = append(kinds, out.info().t.kind)
		case failure == nil || failure.Rule == "type-mismatch" && err.Rule != failure.Rule:
			failure = err
		}
	})
	switch kinds = slices.Compact(kinds); {
	case len(kinds) == 0:
		return nil, failure
	case len(kinds) == 1 && kinds[0] != kJSON:
		n.t.kind = kinds[0]
	}
	return n, nil
}

// eachLikely calls try with each combination of likelyKinds for the untyped arguments from i on.
func (n *untypedCall) eachLikely(key untypedKey, i int, try func(untypedKey)) {
	switch {
	case i == len(n.children):
		try(key)
	case n.children[i].info().t.kind != kAny:
		n.eachLikely(key, i+1, try)
	default:
		for _, key.kinds[i] = range likelyKinds {
			n.eachLikely(key, i+1, try)
		}
	}
}

func (n *untypedCall) typeFor(c *checker, key untypedKey) (node, *Error) {
	args := slices.Clone(n.children)
	for i, a := range args {
		s := shapeOf(a)
		if _, isConst := a.(*constant); isConst {
			continue
		}
		if s.kind == kAny {
			s = &shape{typ: typ{kind: key.kinds[i]}, elem: untyped}
		}
		args[i] = newVariable(s, n.slot+i, a.info().from, a.info().to)
	}
	return n.typing(c, args)
}

func (n *untypedCall) row(e *Eval, i int32) (value, *Fault) {
	key, null := untypedKey{call: n}, false
	for k, a := range n.children {
		v, fault := a.row(e, i)
		if fault != nil {
			return nullValue, fault
		}
		if a.info().t.kind == kAny {
			key.kinds[k] = v.k
		}
		e.rowVars[n.slot+k], null = v, null || v.null
	}
	if null {
		return nullValue, nil
	}
	return n.call(e, i, key)
}

// typedFor is typeFor, once for an Eval.
func (n *untypedCall) typedFor(e *Eval, key untypedKey) typed {
	t, ok := e.typed[key]
	if !ok {
		t.node, t.err = n.typeFor(&checker{text: e.p.text, opts: n.opts, loose: n.loose}, key)
		e.typed[key] = t
	}
	return t
}

// call computes row i from the arguments in the call's slots, which are not null.
func (n *untypedCall) call(e *Eval, i int32, key untypedKey) (value, *Fault) {
	t := n.typedFor(e, key)
	if t.err != nil {
		return nullValue, e.fault(&n.base, t.err.Msg)
	}
	v, fault := e.taggedRow(t.node, i)
	if fault != nil {
		return nullValue, fault
	}
	return n.result(e, v, nil)
}
