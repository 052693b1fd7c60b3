package expr

// columnFunc is a rowFunc for the rows of sel at once. args are valid until the Eval's next call.
type columnFunc func(e *Eval, n *rowCall, args []vec, sel []int32) vec

// withColumns gives a call from strictCall or lenientCall a function for whole columns, unless that is nil.
func withColumns(call node, whole columnFunc) node {
	call.(*rowCall).whole = whole
	return call
}

// vectorized reports whether the call can be part of a column program. Without a columnFunc it runs its
// rowFunc for each row, and can store scalars and lists of them.
func (n *rowCall) vectorized() bool {
	return n.whole != nil || !n.t.kind.nested() || n.t.kind == kList && !n.shape.elem.kind.nested()
}

func (n *rowCall) columns(e *Eval, sel []int32) vec {
	args := make([]vec, len(n.children))
	for k, a := range n.children {
		args[k] = e.hold(a.columns(e, sel))
		if a.info().t.kind == kJSON {
			args[k] = e.untypedJSON(&args[k], e.rows(sel))
		}
	}
	switch {
	case n.whole != nil:
		return n.whole(e, n, args, sel)
	case n.t.kind == kList:
		return n.listsByRow(e, args, sel)
	}
	return n.scalarsByRow(e, args, sel, nil)
}

// scalarsByRow computes a result that is neither a list nor an object. quick, unless it is nil, gets each row first,
// reads the arguments from their columns, and overwrites the result of the row before. It counts in e.steps, and
// returns false to leave a row to the rowFunc.
func (n *rowCall) scalarsByRow(e *Eval, args []vec, sel []int32, quick func(i int32, result *value) bool) vec {
	out, rows := e.newVec(n.t.kind.lane()), e.rows(sel)
	if quick != nil && !e.abandoned {
		for k := 0; k < len(args) && n.strict; k++ {
			rows = e.notNull(&args[k], rows)
		}
		e.nullExcept(&out, sel, rows)
		rest, most := e.positions(len(rows))[:0], 0
		result := new(value)
		for _, i := range rows {
			e.steps = 0
			if quick(i, result) && !e.tooMuch {
				e.setFrom(&out, i, result)
			} else {
				rest = append(rest, i)
			}
			most = max(most, e.steps)
		}
		e.chargeOwn(most, 0)
		rows = rest
	}
	n.eachRow(e, args, rows, func(i int32, v value) { e.set(&out, i, v) })
	return out
}

// eachRow calls the rowFunc for rows, and passes the results to store.
func (n *rowCall) eachRow(e *Eval, args []vec, rows []int32, store func(i int32, v value)) {
	if len(rows) == 0 {
		return
	}
	shapes := make([]*shape, len(args))
	values := make([]value, len(args))
	most := 0
	for k, a := range n.children {
		shapes[k] = argumentShape(a)
	}
	for _, i := range rows {
		if e.abandoned || e.tooMuch {
			store(i, nullValue)
			continue
		}
		e.beginRow()
		null := false
		for k := range args {
			e.valueAt(&values[k], &args[k], shapes[k], i, !n.scans)
			null = null || values[k].null
		}
		v, err := nullValue, error(nil)
		if !null || !n.strict {
			v, err = n.fn(e, values)
		}
		if err == nil {
			v, err = v.as(n.t.kind)
		}
		if err != nil {
			e.mark(i)
			v = nullValue
		}
		if steps := max(e.steps, e.built); steps > most {
			e.charge(steps-most, 0)
			most = steps
		}
		store(i, v)
	}
}

// listsByRow is eachRow for a function that returns lists of scalars.
func (n *rowCall) listsByRow(e *Eval, args []vec, sel []int32) vec {
	k, rows := n.shape.elem.kind, e.rows(sel)
	out := listVec(e.positions(e.n), e.positions(e.n), e.emptyVec(k.lane()))
	elems, count := &out.parts.of[0], int32(0)
	if len(rows) > 0 && allConstant(args) {
		rows, out.mask = e.rows(nil)[:1], 0 // such as the literal in .sku in ["a", "b"]
	}
	n.eachRow(e, args, rows, func(i int32, list value) {
		if list.null || !e.charge(0, len(list.elems())) {
			e.setNull(&out, i)
			return
		}
		out.parts.from[i] = count
		for _, v := range list.elems() {
			if k == kAny {
				e.store(&v, &v)
			} else if !v.null && v.k != k.tag() { // the 1 of [1, 2.5] stays an integer until it is taken out
				e.abandoned = true
			}
			elems.append(&v)
			count++
		}
		out.parts.to[i] = count
	})
	e.abandoned = e.abandoned || out.mask == 0 && out.nulls != nil // only one row was marked
	*elems = e.hold(*elems)
	return e.hold(out)
}

// append adds a row to a vec that owns its slices.
func (v *vec) append(x *value) {
	switch {
	case v.tri != nil:
		v.tri = append(v.tri, triOf(*x))
		return
	case v.ints != nil:
		v.ints = append(v.ints, x.i)
	case v.floats != nil:
		v.floats = append(v.floats, x.f)
	case v.tagged != nil:
		v.tagged = append(v.tagged, *x)
	default:
		v.text = append(v.text, x.s)
	}
	v.nulls = append(v.nulls, uint8(b2i(x.null)))
}

func lenColumns(e *Eval, _ *rowCall, args []vec, sel []int32) vec {
	out, list := e.newVec(laneInt), &args[0]
	for _, i := range e.rows(sel) {
		if list.isNull(i) {
			e.setNull(&out, i)
			continue
		}
		from, to := list.bounds(i)
		out.ints[i] = int64(to - from)
	}
	return out
}

// objectColumns returns the columnFunc of an object literal. members has the argument for each of the
// sorted names.
func objectColumns(members []int) columnFunc {
	return func(e *Eval, _ *rowCall, args []vec, _ []int32) vec {
		e.charge(len(args)/2, 0)
		out := vec{mask: -1, parts: &parts{}}
		for _, k := range members {
			out.parts.of = append(out.parts.of, args[k])
		}
		return out
	}
}

// memberColumns returns the columnFunc that reads the member at a place in the sorted names.
func memberColumns(place int) columnFunc {
	return func(e *Eval, n *rowCall, args []vec, sel []int32) vec {
		objects := args[0].parts
		if objects.rows == nil {
			return objects.of[place]
		}
		return e.take(&objects.of[place], n.t.kind, objects.rows, sel)
	}
}

// elementColumns is list[position].
func elementColumns(e *Eval, n *rowCall, args []vec, sel []int32) vec {
	key := &args[1]
	return e.pickElements(&args[0], n.t.kind, sel, func(i, size int32) int32 {
		if key.isNull(i) {
			return absent
		}
		k := key.ints[i&key.mask]
		if k < 0 {
			k += int64(size)
		}
		if k < 0 || k >= int64(size) {
			e.mark(i)
			return absent
		}
		return int32(k)
	})
}

// endColumns returns the columnFunc of first or last.
func endColumns(last bool) columnFunc {
	return func(e *Eval, n *rowCall, args []vec, sel []int32) vec {
		return e.pickElements(&args[0], n.t.kind, sel, func(_, size int32) int32 {
			if size == 0 {
				return absent
			}
			return int32(b2i(last)) * (size - 1)
		})
	}
}

// pickElements returns one element of each list. choose returns its position, or absent.
func (e *Eval) pickElements(list *vec, k kind, sel []int32, choose func(i, size int32) int32) vec {
	at := e.positions(e.n)
	for _, i := range e.rows(sel) {
		at[i] = absent
		if !list.isNull(i) {
			from, to := list.bounds(i)
			if j := choose(i, to-from); j != absent {
				at[i] = from + j
			}
		}
	}
	return e.take(&list.parts.of[0], k, at, sel)
}
