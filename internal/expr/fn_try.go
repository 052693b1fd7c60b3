package expr

func init() {
	addBuiltins([]builtin{{
		Function: Function{Name: "try", Category: "nulls", Signatures: []string{"try(x T) T|null"},
			Doc:      "`x`, or null where computing it would fail the row. `try(int(s)) ?? 0` gives a default.",
			Examples: []Example{{`try(int("many"))`, "nil"}, {`try(int("7"))`, "7"}}},
		special: checkTry,
	}})
}

func checkTry(c *checker, cl *call) (node, *Error) {
	c.tries++
	args, err := c.checkKinds(cl, 1, kAny)
	c.tries--
	if err != nil {
		return nil, err
	}
	x, at := args[0], spanOf(cl.at)
	if isNil(x) {
		return x, nil
	}
	n := &try{base: newBase(x.info().t.orNull(true), at.from, at.to, costLoop, x), arg: x}
	n.shape, n.fails = x.info().shape, false
	n.widens = n.t.kind.nested() && n.shape.has(kind.isDecimal)
	return n, nil
}

// try is null where its argument fails.
type try struct {
	base
	arg    node
	widens bool // parts of the value become decimals only when they are taken out
}

// fitsShape reports whether all numbers within a tagged value fit the types that s has for them.
func fitsShape(v *value, s *shape) bool {
	if v.null || !s.kind.nested() {
		_, err := v.as(s.kind)
		return err == nil
	}
	for k := range v.elems() {
		part := s.elem
		if part == nil {
			part = s.field(v.x.names[k])
		}
		if part != nil && !fitsShape(&v.elems()[k], part) {
			return false
		}
	}
	return true
}

func (n *try) row(e *Eval, i int32) (value, *Fault) {
	v, fault := n.arg.row(e, i)
	if fault == nil && n.widens && !fitsShape(&v, n.shape) {
		return nullValue, nil
	}
	if fault != nil && e.work(0) == nil { // Options.MaxWork is not the expression's to waive
		return nullValue, nil
	}
	return v, fault
}

func (n *try) columns(e *Eval, sel []int32) vec {
	if e.attempting { // a marked row need not fail, so the interpreter decides
		return n.arg.columns(e, sel)
	}
	outer := e.failed
	e.failed, e.attempting = nil, true // faults only mark their rows
	v := n.arg.columns(e, sel)
	failed := e.failed
	e.failed, e.attempting = outer, false
	if failed == nil {
		return v
	}
	out, rows := e.newVec(n.t.kind.lane()), e.rows(sel)
	e.scatter(&out, &v, rows)
	for _, i := range rows {
		if failed[i] != 0 {
			e.setNull(&out, i)
		}
	}
	e.release(&v)
	toPool(&e.bytes, failed)
	return out
}
