package expr

import "slices"

// flatLists is the elements of many lists as one column, with the closure's value for each.
type flatLists struct {
	rows     []int32 // whose lists these are; the others have a null result
	from, to []int32 // by row: the range of its elements
	total    int
	elems    vec
	values   vec
}

// reducer computes the result of an array function for f.rows.
type reducer func(e *Eval, n *closureCall, f *flatLists) vec

// findInputs collects what a tree within the closure reads from outside of it.
func (f *closure) findInputs(n node) {
	add := func(v *variable) {
		if !slices.ContainsFunc(f.inputs, func(in *variable) bool { return in.slot == v.slot }) {
			f.inputs = append(f.inputs, v)
		}
	}
	switch n := n.(type) {
	case *outerVariable:
		add(&n.variable)
	case *variable:
		if n.slot < f.slot {
			add(n)
		}
		f.indexed = f.indexed || n.slot == f.slot+1
	case *closureCall:
		for _, v := range n.needs {
			add(v)
		}
	}
	for _, k := range n.info().children {
		f.findInputs(k)
	}
}

func (n *closureCall) columns(e *Eval, sel []int32) vec {
	list := n.list.columns(e, sel)
	f := &flatLists{rows: e.notNull(&list, e.rows(sel))}
	for _, o := range n.outer {
		e.vars[o.slot] = e.hold(o.columns(e, f.rows))
	}
	for _, v := range n.needs {
		f.rows = e.notNull(&e.vars[v.slot], f.rows)
	}
	total, longest := 0, 1
	for _, i := range f.rows {
		from, to := list.bounds(i)
		total, longest = min(total+int(to-from), maxCells), max(longest, int(to-from))
	}
	if !e.chargeOwn(longest, min(total, maxCells/(2+len(n.inputs))+1)*(2+len(n.inputs))) {
		f.rows = f.rows[:0]
		total = 0
		longest = 1
	}
	text, maxText := len(e.arena), e.maxText
	e.maxText = min(maxText, text+MaxSteps*bytesPerStep)
	f.total = total
	e.depth++
	if n.acc != nil {
		n.accumulate(e, &list, f, longest)
	} else {
		e.fanout *= longest
		n.evaluate(e, &list, f)
		e.fanout /= longest
	}
	e.depth--
	e.maxText = maxText
	e.bound += max(0, len(e.arena)-text) / bytesPerStep
	e.charge(0, 0)

	out := n.reduce(e, n, f)
	e.nullExcept(&out, sel, f.rows)
	return e.hold(out)
}

// notNull returns those of rows where v is not null.
func (e *Eval) notNull(v *vec, rows []int32) []int32 {
	if v.nulls == nil && v.tri == nil {
		return rows
	}
	out := e.positions(len(rows))[:0]
	for _, i := range rows {
		if !v.nullAt(i) {
			out = append(out, i)
		}
	}
	return out
}

// evaluate fills f. The body runs as on a batch with one row for each element.
func (n *closureCall) evaluate(e *Eval, list *vec, f *flatLists) {
	f.from, f.to = e.positions(e.n), e.positions(e.n)
	owners, at := e.positions(f.total), e.positions(f.total)
	k := int32(0)
	for _, i := range f.rows {
		f.from[i] = k
		for j, to := list.bounds(i); j < to; j, k = j+1, k+1 {
			owners[k], at[k] = i, j
		}
		f.to[i] = k
	}

	rows := e.n
	failed := e.failed
	inputs := make([]vec, len(n.inputs))
	e.n, e.failed = f.total, nil
	for k, v := range n.inputs {
		inputs[k] = e.vars[v.slot]
		e.vars[v.slot] = e.hold(e.take(&inputs[k], v.t.kind, owners, nil))
	}
	f.elems = e.hold(e.take(&list.parts.of[0], n.elem.kind, at, nil))
	e.vars[n.slot] = f.elems
	if n.indexed {
		index := e.hold(e.newVec(laneInt))
		for k, i := range owners {
			index.ints[k] = int64(k) - int64(f.from[i])
		}
		e.vars[n.slot+1] = index
	}
	f.values = e.hold(n.body.columns(e, nil))
	if n.body.info().t.kind == kJSON {
		f.values = e.untypedJSON(&f.values, e.rows(nil))
	}
	for k, v := range n.inputs {
		e.vars[v.slot] = inputs[k]
	}
	e.n = rows
	e.failed, failed = failed, e.failed

	if failed != nil {
		for k, i := range owners {
			if failed[k] != 0 {
				e.mark(i)
			}
		}
		toPool(&e.bytes, failed)
	}
}

// tally returns the reducer of a function that only counts how often the condition is false, true and null.
func tally(result func(seen [3]int) value) reducer {
	return func(e *Eval, n *closureCall, f *flatLists) vec {
		out := e.newVec(n.t.kind.lane())
		for _, i := range f.rows {
			var seen [3]int
			for k := f.from[i]; k < f.to[i]; k++ {
				seen[f.values.tri[k&f.values.mask]]++
			}
			e.set(&out, i, result(seen))
		}
		return out
	}
}

func mapColumns(_ *Eval, _ *closureCall, f *flatLists) vec { return listVec(f.from, f.to, f.values) }

func filterColumns(e *Eval, n *closureCall, f *flatLists) vec {
	kept, count := e.positions(f.total+1), int32(0)
	for _, i := range f.rows {
		k := f.from[i]
		for f.from[i] = count; k < f.to[i]; k++ {
			kept[count] = k
			count += int32(f.values.tri[k&f.values.mask] & 1)
		}
		f.to[i] = count
	}
	return e.takeElements(n, f, kept[:count])
}

// takeElements returns the lists with the bounds of f in a selection of its elements.
func (e *Eval) takeElements(n *closureCall, f *flatLists, at []int32) vec {
	rows := e.n
	e.n = len(at)
	elems := e.hold(e.take(&f.elems, n.elem.kind, at, nil))
	e.n = rows
	return listVec(f.from, f.to, elems)
}

func findColumns(e *Eval, n *closureCall, f *flatLists) vec {
	at := e.absentPositions()
	for _, i := range f.rows {
		for k := f.from[i]; k < f.to[i] && at[i] == absent; k++ {
			if f.values.tri[k&f.values.mask] == triTrue {
				at[i] = k
			}
		}
	}
	return e.take(&f.elems, n.elem.kind, at, nil)
}

func sumColumns(e *Eval, n *closureCall, f *flatLists) vec {
	out, terms := e.newVec(n.t.kind.lane()), &f.values
	for _, i := range f.rows {
		sum := value{k: kInt}
		var over, o uint64
		for k := f.from[i]; k < f.to[i] && !sum.null; k++ {
			switch {
			case terms.isNull(k):
				sum.null = true
			case n.t.kind == kAny:
				var err error
				sum, err = add(sum, terms.tagged[k&terms.mask])
				o = uint64(b2i(err != nil))
			case n.t.kind == kFloat:
				sum.f += terms.floats[k&terms.mask]
			case n.t.kind.isDecimal():
				sum.i, o = decimalOp(opAdd, sum.i, terms.ints[k&terms.mask])
			default:
				sum.i, o = addInt(sum.i, terms.ints[k&terms.mask])
			}
			over |= o
		}
		e.set(&out, i, sum)
		if over != 0 {
			e.mark(i)
		}
	}
	return out
}
