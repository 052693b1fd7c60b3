package expr

import "unsafe"

// let is `let x = value; body`. The value is computed once, before the body, also
// where no branch of the body uses it.
type let struct {
	base
	slot        int
	value, body node
}

func newLet(slot int, val, body node, from, to int) *let {
	n := &let{base: newBase(body.info().t, from, to, 0, val, body), slot: slot, value: val, body: body}
	n.shape = body.info().shape
	return n
}

func (n *let) row(e *Eval, i int32) (value, *Fault) {
	v, fault := n.value.row(e, i)
	if fault != nil {
		return nullValue, fault
	}
	e.rowVars[n.slot] = v
	return n.body.row(e, i)
}

func (n *let) columns(e *Eval, sel []int32) vec {
	e.vars[n.slot] = n.value.columns(e, sel)
	if n.opaque { // a list or an object may refer to it
		e.vars[n.slot] = e.hold(e.vars[n.slot])
	}
	out := n.body.columns(e, sel)
	e.releaseVar(&out, n.slot)
	return out
}

// releaseVar frees a variable. If the result aliases it, ownership of its slices passes to
// the result.
func (e *Eval) releaseVar(out *vec, slot int) {
	v := &e.vars[slot]
	if sharesValues(out, v) && out.own&ownValues == 0 {
		out.own |= v.own & ownValues
		v.own &^= ownValues
	}
	if out.own&ownNulls == 0 && same(out.nulls, v.nulls) {
		out.own |= v.own & ownNulls
		v.own &^= ownNulls
	}
	e.release(v)
	*v = vec{}
}

func sharesValues(a, b *vec) bool {
	return same(a.ints, b.ints) || same(a.floats, b.floats) || same(a.tri, b.tri) || same(a.text, b.text) || same(a.tagged, b.tagged)
}

// same reports whether two slices are the same memory, even if they are empty.
func same[T any](a, b []T) bool { return a != nil && unsafe.SliceData(a) == unsafe.SliceData(b) }

// variable reads a slot: a let, or the element of a closure.
type variable struct {
	base
	slot int
}

func newVariable(s *shape, slot, from, to int) *variable {
	n := &variable{base: newBase(s.typ, from, to, 0), slot: slot}
	n.shape = s
	return n
}

func (n *variable) row(e *Eval, _ int32) (value, *Fault) { return e.rowVars[n.slot], nil }

func (n *variable) columns(e *Eval, _ []int32) vec {
	v := e.vars[n.slot]
	v.own = 0
	return v
}
