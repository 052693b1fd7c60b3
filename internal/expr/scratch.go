package expr

// set writes one value into a vec of newVec.
func (e *Eval) set(out *vec, i int32, v value) { e.setFrom(out, i, &v) }

func (e *Eval) setFrom(out *vec, i int32, v *value) {
	switch {
	case out.tri != nil:
		out.tri[i] = uint8(v.i)
		if v.null {
			out.tri[i] = triNull
		}
		return
	case out.ints != nil:
		out.ints[i] = v.i
	case out.floats != nil:
		out.floats[i] = v.f
	case out.tagged != nil:
		e.store(&out.tagged[i], v)
	default:
		out.text[i] = v.s
	}
	if v.null {
		e.setNull(out, i)
	}
}

// rows returns sel, expanding nil to all rows. The caller does not own the result.
func (e *Eval) rows(sel []int32) []int32 {
	if sel != nil {
		return sel
	}
	for i := len(e.all); i < e.n; i++ {
		e.all = append(e.all, int32(i))
	}
	return e.all[:e.n]
}

// dense reports whether a loop over all rows is cheaper than one over sel.
func (e *Eval) dense(sel []int32) bool { return sel == nil || 2*len(sel) >= e.n }

// newVec returns a column of the lane with undefined values and no nulls.
func (e *Eval) newVec(l lane) vec {
	v := vec{mask: -1, own: ownValues}
	switch l {
	case laneInt:
		v.ints = fromPool(&e.ints, e.n)
	case laneFloat:
		v.floats = fromPool(&e.floats, e.n)
	case laneTri:
		v.tri = fromPool(&e.bytes, e.n)
	case laneText:
		v.text = fromPool(&e.texts, e.n)
	case laneTagged:
		v.tagged = fromPool(&e.tags, e.n)
	}
	return v
}

// emptyVec returns a column of the lane without rows, for vec.append.
func (e *Eval) emptyVec(l lane) vec {
	rows := e.n
	e.n = 0
	v := e.newVec(l)
	e.n = rows
	if l != laneTri {
		v.nulls, v.own = fromPool(&e.bytes, 0), v.own|ownNulls
	}
	return v
}

// release returns v's owned slices to the pools.
func (e *Eval) release(v *vec) {
	if v.own&ownValues != 0 {
		switch {
		case v.ints != nil:
			toPool(&e.ints, v.ints)
		case v.floats != nil:
			toPool(&e.floats, v.floats)
		case v.tri != nil:
			toPool(&e.bytes, v.tri)
		case v.text != nil:
			toPool(&e.texts, v.text)
		case v.tagged != nil:
			toPool(&e.tags, v.tagged)
		}
	}
	if v.own&ownNulls != 0 {
		toPool(&e.bytes, v.nulls)
	}
	v.own = 0
}

// setNull makes row i of a column from newVec null. A mask borrowed from an operand is copied first.
func (e *Eval) setNull(v *vec, i int32) {
	if v.tri != nil {
		v.tri[i] = triNull
		return
	}
	if v.own&ownNulls == 0 {
		mask := e.zeroed()
		copy(mask, v.nulls)
		v.nulls, v.own = mask, v.own|ownNulls
	}
	v.nulls[i] = 1
}

// nullExcept makes those rows of sel null that are not among rows.
func (e *Eval) nullExcept(v *vec, sel, rows []int32) {
	if len(rows) == len(e.rows(sel)) {
		return
	}
	for _, i := range e.rows(sel) {
		if len(rows) > 0 && rows[0] == i {
			rows = rows[1:]
		} else {
			e.setNull(v, i)
		}
	}
}

// zeroed returns a mask without nulls.
func (e *Eval) zeroed() []uint8 {
	m := fromPool(&e.bytes, e.n)
	clear(m)
	return m
}

// takeNulls makes out null wherever an operand is. If only one operand has nulls, its mask is taken
// over, or borrowed if it belongs to a column or variable, which outlives the result.
func (e *Eval) takeNulls(out *vec, args ...*vec) {
	var only *vec
	for _, a := range args {
		if a.nulls == nil && a.tri == nil {
			continue
		}
		if only != nil || a.tri != nil || a.mask == 0 {
			if out.nulls = e.nullsOf(args...); out.nulls != nil {
				out.own |= ownNulls
			}
			return
		}
		only = a
	}
	if only != nil {
		out.nulls, out.own = only.nulls, out.own|only.own&ownNulls
		only.own &^= ownNulls
	}
}

// nullsOf returns the rows where any of the operands is null, as an owned mask; nil if
// there are none.
func (e *Eval) nullsOf(args ...*vec) []uint8 {
	var out []uint8
	for _, a := range args {
		from, shift := a.nulls, 0
		if a.tri != nil {
			from, shift = a.tri, 1
		}
		if from == nil || a.mask == 0 && from[0]>>shift == 0 {
			continue
		}
		if out == nil {
			out = e.zeroed()
		}
		if a.mask == 0 {
			for i := range out {
				out[i] = 1
			}
			continue
		}
		for i, x := range from[:len(out)] {
			out[i] |= x >> shift
		}
	}
	return out
}
