package expr

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/presence"
)

// The column forms of what check_nested.go types: conversions, literals, parts and comparisons.

// converter returns a column with another shape, for the rows of sel. The Eval holds the result.
type converter func(e *Eval, v *vec, sel []int32) vec

// converterOf returns nil if only the row interpreter can convert between the shapes.
func converterOf(from, to *shape) converter {
	switch {
	case from.kind == kNull:
		return func(e *Eval, _ *vec, _ []int32) vec { return e.collect(to, nil, nil, e.absentPositions()) }
	case from.storedLike(to):
		return func(_ *Eval, v *vec, _ []int32) vec { return *v }
	case from.kind == kAny && to.storedLike(untypedList):
		return (*Eval).splitArrays
	case from.kind.nested() || to.kind.nested():
		return nil
	}
	return func(e *Eval, v *vec, sel []int32) vec { return e.recast(v, from.kind, to.kind, e.rows(sel)) }
}

// convertColumns returns the columnFunc of checker.convert, or nil.
func convertColumns(from, to *shape) columnFunc {
	convert := converterOf(from, to)
	if convert == nil {
		return nil
	}
	return func(e *Eval, _ *rowCall, args []vec, sel []int32) vec { return convert(e, &args[0], sel) }
}

// literalColumns returns the columnFunc of a list literal, or nil.
func literalColumns(elem *shape, parts []node) columnFunc {
	converters := make([]converter, len(parts))
	for k, part := range parts {
		// The 1 of [1, 2.5] stays an integer until it is taken out, which a column of floats cannot show.
		from := argumentShape(part)
		if converters[k] = converterOf(from, elem); converters[k] == nil || elem.kind.numeric() && from.kind.numeric() && from.kind != elem.kind {
			return nil
		}
	}
	return func(e *Eval, n *rowCall, args []vec, sel []int32) vec {
		if !elem.kind.nested() && allConstant(args) {
			return n.listsByRow(e, args, sel)
		}
		for k := range args {
			args[k] = converters[k](e, &args[k], sel)
		}
		rows := e.rows(sel)
		if !e.charge(len(args), len(args)*len(rows)) {
			return e.collect(n.shape, nil, nil, e.absentPositions())
		}
		if len(args) == 1 {
			return e.listsOfOne(args[0], rows)
		}
		from, to := e.positions(e.n), e.positions(e.n)
		which, at := e.positions(len(args) * len(rows))[:0], e.positions(len(args) * len(rows))[:0]
		for _, i := range rows {
			from[i] = int32(len(at))
			for k := range args {
				which, at = append(which, int32(k)), append(at, i)
			}
			to[i] = int32(len(at))
		}
		return listVec(from, to, e.collect(elem, args, which, at))
	}
}

// listsOfOne returns a list for each of the rows, whose one element is that row of v.
func (e *Eval) listsOfOne(v vec, rows []int32) vec {
	out := listVec(e.positions(e.n), e.positions(e.n), v)
	for _, i := range rows {
		out.parts.from[i], out.parts.to[i] = i, i+1
	}
	return out
}

// scanPartColumns is x[key] of an untyped x.
func scanPartColumns(e *Eval, n *rowCall, args []vec, sel []int32) vec {
	keyKind := argumentShape(n.children[1]).kind
	if keyKind.nested() {
		return n.scalarsByRow(e, args, sel, nil)
	}
	return n.scalarsByRow(e, args, sel, func(i int32, result *value) bool {
		var key value
		args[1].taggedAt(&key, keyKind, i)
		text, err := "", errBadJSON
		switch x := &args[0].tagged[i&args[0].mask]; {
		case x.k == kObject && key.k == kString:
			if text, err = member(x.s, key.s); err == errNull {
				text, err = "null", nil
			}
		case x.k == kList && key.k == kInt:
			text, err = element(x.s, key.i)
		}
		return err == nil && result.scan(text) == nil
	})
}

// equalUndecoded is Eval.equal for values from columns. ok is false if they must be decoded.
func (e *Eval) equalUndecoded(a, b *value) (same, ok bool) {
	switch {
	case a.k == kString && b.k == kString:
		return a.s == b.s, true
	case a.k == b.k && a.k.nested():
		return false, false
	}
	same, err := e.equal(a, b)
	return same, err == nil
}

// equalColumns returns the columnFunc of l == r on tagged values, or with not of l != r. It can return nil.
func equalColumns(not bool, l, r *shape) columnFunc {
	lists := l.kind == kList && r.kind == kList
	if lists {
		l, r = l.elem, r.elem
	}
	if l.kind.nested() || r.kind.nested() {
		return nil
	}
	if !lists && l.kind == r.kind && (l.kind == kString || l.kind.lane() == laneInt) {
		return equalCellColumns(not)
	}
	return func(e *Eval, n *rowCall, args []vec, sel []int32) vec {
		var a, b value
		x, y := &args[0], &args[1]
		return n.scalarsByRow(e, args, sel, func(i int32, result *value) bool {
			if !lists {
				x.taggedAt(&a, l.kind, i)
				y.taggedAt(&b, r.kind, i)
				same, ok := e.equalUndecoded(&a, &b)
				result.setBool(same != not)
				return ok
			}
			if x.isNull(i) || y.isNull(i) {
				return false
			}
			j, end := x.bounds(i)
			k, otherEnd := y.bounds(i)
			same, ok := end-j == otherEnd-k, true
			for e.steps = int(end - j); same && j < end; j, k = j+1, k+1 {
				x.parts.of[0].taggedAt(&a, l.kind, j)
				y.parts.of[0].taggedAt(&b, r.kind, k)
				same, ok = e.equalUndecoded(&a, &b)
			}
			result.setBool(same != not)
			return ok
		})
	}
}

// equalCellColumns is equalColumns for two columns of strings, or of integers of one kind.
func equalCellColumns(not bool) columnFunc {
	return func(e *Eval, n *rowCall, args []vec, sel []int32) vec {
		out := e.newVec(laneTri)
		x, y := &args[0], &args[1]
		for _, i := range e.rows(sel) {
			var same bool
			switch xNull, yNull := x.isNull(i), y.isNull(i); {
			case (xNull || yNull) && n.strict:
				out.tri[i] = triNull
				continue
			case xNull || yNull:
				same = xNull == yNull
			case x.ints != nil:
				same = x.ints[i&x.mask] == y.ints[i&y.mask]
			default:
				same = x.str(i) == y.str(i)
			}
			out.tri[i] = uint8(b2i(same != not))
		}
		return out
	}
}

// inColumns returns the columnFunc of x in list and of name in object, or nil.
func inColumns(x, in *shape) columnFunc {
	if x.kind.nested() || in.kind != kAny && (in.kind != kList || in.elem.kind.nested()) {
		return nil
	}
	return func(e *Eval, n *rowCall, args []vec, sel []int32) vec {
		var wanted, elem value
		lists := &args[1]
		return n.scalarsByRow(e, args, sel, func(i int32, result *value) bool {
			if lists.isNull(i) {
				result.setBool(false)
				return true
			}
			args[0].taggedAt(&wanted, x.kind, i)
			if in.kind == kAny {
				found, ok := e.isInUndecoded(&wanted, &lists.tagged[i&lists.mask])
				result.setBool(found)
				return ok
			}
			j, end := lists.bounds(i)
			same, ok := false, true
			for e.steps = int(end - j); ok && !same && j < end; j++ {
				lists.parts.of[0].taggedAt(&elem, in.elem.kind, j)
				same, ok = e.equalUndecoded(&wanted, &elem)
			}
			result.setBool(same)
			return ok
		})
	}
}

// isInUndecoded is Eval.isIn for values from columns. ok is false if they must be decoded.
func (e *Eval) isInUndecoded(x, in *value) (found, ok bool) {
	if in.k == kObject && x.k == kString {
		start, err := memberStart(in.s, x.s)
		mayBeHidden := in.s[start] == 'n' || x.s == presence.Member
		return err == nil, err != errBadJSON && !mayBeHidden
	}
	var elem value
	whole := eachElement(in, func(text string) bool {
		e.steps++
		if elem.scan(text) != nil {
			return false
		}
		found, ok = e.equalUndecoded(x, &elem)
		return ok && !found
	})
	return found, found || whole
}

func allConstant(args []vec) bool {
	return !slices.ContainsFunc(args, func(a vec) bool { return a.mask != 0 })
}
