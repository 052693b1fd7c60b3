package expr

// rowOnly is the base of nodes that work on lists, objects or untyped values. Some have a column
// program; see vectorized.
type rowOnly struct{ base }

func newRowOnly(s *shape, at span, children ...node) rowOnly {
	b := newBase(s.typ, at.from, at.to, costHeavy, children...)
	b.shape = s
	b.fails = true
	b.opaque = true
	return rowOnly{b}
}

// rowFunc computes a tagged value from tagged arguments. It must not keep the slice.
type rowFunc func(e *Eval, args []value) (value, error)

// rowCall is a function that takes or returns lists, objects or untyped values.
type rowCall struct {
	rowOnly
	fn     rowFunc
	whole  columnFunc // can be nil
	strict bool       // a null argument makes the result null
	scans  bool       // fn takes undecoded values too
	name   string     // of the functions that shortcuts look for
	text   *jsonText  // can be nil
}

// strictCall returns a call that is null if an argument is. Outside closures its type is always
// nullable: the layout of stored state includes the types of expressions.
func (c *checker) strictCall(s *shape, at span, fn rowFunc, args ...node) node {
	s = s.orNull(len(c.closures) == 0 || nullable(args...))
	return &rowCall{rowOnly: newRowOnly(s, at, args...), fn: fn, strict: true}
}

// exactCall is a strictCall that is nullable only if an argument is. A nullable object would make all its
// columns nullable.
func exactCall(s *shape, at span, fn rowFunc, args ...node) node {
	return &rowCall{rowOnly: newRowOnly(s.orNull(nullable(args...)), at, args...), fn: fn, strict: true}
}

// lenientCall returns a call whose function also gets null arguments.
func lenientCall(s *shape, at span, fn rowFunc, args ...node) node {
	return &rowCall{rowOnly: newRowOnly(s, at, args...), fn: fn}
}

// named gives a rowCall the name by which argumentsOf finds it.
func named(name string, call node) node {
	call.(*rowCall).name = name
	return call
}

// argumentShape returns the shape that n has as the argument of a rowCall, where JSON is untyped.
func argumentShape(n node) *shape {
	if n.info().t.kind == kJSON {
		return untyped
	}
	return shapeOf(n)
}

func (n *rowCall) row(e *Eval, i int32) (value, *Fault) {
	bottom := len(e.stack)
	defer func() { e.stack = e.stack[:bottom] }()
	null := false
	for _, a := range n.children {
		v, fault := e.taggedRow(a, i)
		if fault != nil {
			return nullValue, fault
		}
		e.stack, null = append(e.stack, v), null || v.null
	}
	if null && n.strict {
		return nullValue, nil
	}
	e.beginFunction()
	v, err := n.fn(e, e.stack[bottom:])
	return n.result(e, v, err)
}

// result returns a tagged value as one of the node's type, or err as its fault.
func (n *rowOnly) result(e *Eval, v value, err error) (value, *Fault) {
	if err == nil {
		v, err = v.as(n.t.kind)
	}
	if err != nil {
		return nullValue, e.faultOf(&n.base, err)
	}
	return v, nil
}

// taggedRow evaluates n and tags its value.
func (e *Eval) taggedRow(n node, i int32) (value, *Fault) {
	v, fault := n.row(e, i)
	if fault != nil {
		return nullValue, fault
	}
	b := n.info()
	err := error(nil)
	if b.t.kind == kJSON {
		err = e.workEach(len(v.s), costCall)
	}
	if err == nil {
		v, err = e.tagged(v, b.t.kind)
	}
	if err != nil {
		return nullValue, e.faultOf(b, err)
	}
	return v, nil
}

// convert returns n with another shape. A row fails if its value does not have that kind and is
// no number that widens to it.
func (c *checker) convert(n node, s *shape) node {
	i := n.info()
	same := func(_ *Eval, args []value) (value, error) { return args[0], nil }
	call := c.strictCall(s.orNull(i.t.kind == kJSON), span{i.from, i.to}, same, n)
	return named("convert", withColumns(call, convertColumns(argumentShape(n), s)))
}

// narrow gives an untyped node the kind that its place needs. It returns other nodes unchanged.
func (c *checker) narrow(n node, k kind) node {
	if !c.isUntyped(n) {
		return n
	}
	return c.convert(n, plain(k))
}

// isUntyped reports whether the kind of n's values is known only when they are computed.
func (c *checker) isUntyped(n node) bool {
	k := n.info().t.kind
	return k == kAny || k == kJSON && c.loose > 0
}
