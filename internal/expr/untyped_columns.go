package expr

import "slices"

// A column of untyped values holds tagged values. Its arrays and objects come from JSON and stay undecoded: they have
// their text in s, and no x. Functions scan that text where they can, and else get a decoded copy for one row.

// taggedAt stores row i of v as a tagged value. k is v's kind, and is neither a list nor an object.
func (v *vec) taggedAt(to *value, k kind, i int32) {
	switch {
	case v.nullAt(i):
		*to = nullValue
	case k == kAny:
		*to = v.tagged[i&v.mask]
	case k == kBool:
		*to = value{k: k, i: int64(v.tri[i&v.mask])}
	case k == kFloat:
		*to = value{k: k, f: v.floats[i&v.mask]}
	case v.ints != nil:
		*to = value{k: k.tag(), i: v.ints[i&v.mask]}
	default:
		*to = value{k: k, s: v.str(i)}
	}
}

// store writes a tagged value as a column holds it. A computed list or object lives for one row only, and so ends
// the attempt.
func (e *Eval) store(to, v *value) {
	if v.x != nil && v.s == "" {
		e.abandoned, *v = true, nullValue
	}
	// A copy of the whole value would wait for the processor's separate writes of its fields.
	to.null, to.k = v.null, v.k
	to.i, to.f = v.i, v.f
	to.s, to.x = v.s, nil
}

// untypedJSON is Eval.tagged for the rows of a JSON column.
func (e *Eval) untypedJSON(v *vec, rows []int32) vec {
	out, longest := e.newVec(laneTagged), 0
	for _, i := range rows {
		text := "null"
		if !v.isNull(i) {
			text = v.str(i)
		}
		longest = max(longest, len(text))
		if err := out.tagged[i].scan(text); err != nil {
			e.abandoned = true
		}
		if out.tagged[i].null {
			e.setNull(&out, i)
		}
	}
	e.charge(longest/bytesPerStep, 0)
	return e.hold(out)
}

// recast is value.as for the rows of a column. Neither kind is a list or an object.
func (e *Eval) recast(v *vec, from, to kind, rows []int32) vec {
	if from == kJSON {
		untyped := e.untypedJSON(v, rows)
		return e.recast(&untyped, kAny, to, rows)
	}
	if from == to {
		return e.hold(*v)
	}
	out := e.newVec(to.lane())
	var x value
	for _, i := range rows {
		switch {
		case v.nullAt(i):
			e.setNull(&out, i)
		case to == kAny:
			v.taggedAt(&out.tagged[i], from, i)
		case from == kAny && v.tagged[i&v.mask].k == to:
			e.setFrom(&out, i, &v.tagged[i&v.mask])
		default:
			v.taggedAt(&x, from, i)
			widened, err := x.as(to)
			e.set(&out, i, widened)
			if err != nil {
				e.mark(i)
			}
		}
	}
	return e.hold(out)
}

// appendScanned adds a row with a JSON value to a column of untyped values.
func (v *vec) appendScanned(text string) error {
	v.tagged = append(v.tagged, nullValue)
	last := &v.tagged[len(v.tagged)-1]
	err := last.scan(text)
	v.nulls = append(v.nulls, uint8(b2i(last.null)))
	return err
}

// splitArrays returns a column of untyped values as one of lists. It marks the rows that hold no array.
func (e *Eval) splitArrays(v *vec, sel []int32) vec {
	out := listVec(e.positions(e.n), e.positions(e.n), e.emptyVec(laneTagged))
	elems := &out.parts.of[0]
	for _, i := range e.rows(sel) {
		if v.isNull(i) || e.abandoned {
			e.setNull(&out, i)
			continue
		}
		out.parts.from[i] = int32(len(elems.tagged))
		whole := eachElement(&v.tagged[i&v.mask], func(text string) bool {
			return elems.appendScanned(text) == nil && len(elems.tagged) <= maxCells
		})
		out.parts.to[i] = int32(len(elems.tagged))
		if !whole {
			e.mark(i)
		}
		e.charge(0, int(out.parts.to[i]-out.parts.from[i]))
	}
	*elems = e.hold(*elems)
	return e.hold(out)
}

// splitObjects returns a column of untyped values as one of lists of entries. It marks the rows that hold no object.
func (e *Eval) splitObjects(v *vec, sel []int32) vec {
	keys, values := e.emptyVec(laneText), e.emptyVec(laneTagged)
	out := listVec(e.positions(e.n), e.positions(e.n), vec{})
	var members []rawPart
	for _, i := range e.rows(sel) {
		if v.isNull(i) || e.abandoned {
			e.setNull(&out, i)
			continue
		}
		var err error
		object := &v.tagged[i&v.mask]
		members = members[:0]
		if object.k == kObject {
			members, err = appendRawParts(members, object)
		}
		out.parts.from[i] = int32(len(keys.text))
		for k := 0; k < len(members) && err == nil; k++ {
			keys.append(&value{s: members[k].name})
			err = values.appendScanned(members[k].text)
		}
		out.parts.to[i] = int32(len(keys.text))
		if err != nil || object.k != kObject {
			e.mark(i)
		}
		e.charge(0, len(members))
	}
	out.parts.of[0] = e.objectsOf([]vec{e.hold(keys), e.hold(values)}, false, nil)
	return e.hold(out)
}

// columns runs the typed form of the call once for each combination of kinds in the batch.
func (n *untypedCall) columns(e *Eval, sel []int32) vec {
	args, rows := make([]vec, len(n.children)), e.rows(sel)
	for k, a := range n.children {
		args[k] = e.hold(a.columns(e, sel))
		rows = e.notNull(&args[k], rows)
	}
	out := e.newVec(n.t.kind.lane())
	e.nullExcept(&out, sel, rows)
	rest, group := append(e.positions(len(rows))[:0], rows...), e.positions(len(rows))
	for len(rest) > 0 {
		key, others := n.keyAt(args, rest[0]), rest[:0]
		group = group[:0]
		for _, i := range rest {
			if n.keyAt(args, i) == key {
				group = append(group, i)
			} else {
				others = append(others, i)
			}
		}
		n.computeGroup(e, &out, key, args, group)
		rest = others
	}
	return out
}

// keyAt returns the kinds of the untyped arguments of row i.
func (n *untypedCall) keyAt(args []vec, i int32) (kinds [maxUntypedArgs]kind) {
	for k := range args {
		if a := &args[k]; a.tagged != nil {
			kinds[k] = a.tagged[i&a.mask].k
		}
	}
	return kinds
}

// computeGroup stores the results of the rows whose untyped arguments have the given kinds.
func (n *untypedCall) computeGroup(e *Eval, out *vec, kinds [maxUntypedArgs]kind, args []vec, rows []int32) {
	t := n.typedFor(e, untypedKey{n, kinds})
	if t.err != nil || slices.ContainsFunc(kinds[:], kind.nested) || t.node.info().t.kind.nested() || !vectorized(t.node) {
		byRow := rowCall{rowOnly: n.rowOnly, fn: func(e *Eval, values []value) (value, error) {
			copy(e.rowVars[n.slot:], values)
			if v, fault := n.call(e, 0, untypedKey{n, kinds}); fault == nil {
				return v, nil
			}
			return nullValue, errNull // any error marks the row
		}}
		byRow.eachRow(e, args, rows, func(i int32, v value) { e.set(out, i, v) })
		return
	}
	for k := range args {
		e.vars[n.slot+k] = args[k]
		if args[k].tagged != nil {
			e.vars[n.slot+k] = e.recast(&args[k], kAny, kinds[k], rows)
		}
	}
	v := e.hold(t.node.columns(e, rows))
	v = e.recast(&v, t.node.info().t.kind, n.t.kind, rows)
	e.scatter(out, &v, rows)
}
