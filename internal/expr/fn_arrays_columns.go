package expr

import (
	"cmp"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf8"
)

// The column forms of array functions. Most only compute positions, and so work for elements of any shape.

// pickLists returns a list of elements of elems, whose kind is k, for each of rows. pick appends their positions.
// The other rows of sel are null.
func (e *Eval) pickLists(elems *vec, k kind, sel, rows []int32, pick func(at []int32, i int32) []int32) vec {
	from, to := e.positions(e.n), e.positions(e.n)
	at, longest := fromPool(&e.sels, 0), 0
	for _, i := range rows {
		from[i] = int32(len(at))
		if at = pick(at, i); len(at) > maxCells {
			break
		}
		to[i], longest = int32(len(at)), max(longest, len(at)-int(from[i]))
	}
	if !e.charge(longest, len(at)) {
		rows, at = nil, at[:0]
	}
	n := e.n
	e.n = len(at)
	out := listVec(from, to, e.hold(e.take(elems, k, at, nil)))
	e.n = n
	toPool(&e.sels, at)
	e.nullExcept(&out, sel, rows)
	return e.hold(out)
}

func appendRange(at []int32, from, to int32) []int32 {
	for ; from < to; from++ {
		at = append(at, from)
	}
	return at
}

func reverseColumns(e *Eval, n *rowCall, args []vec, sel []int32) vec {
	lists := &args[0]
	return e.pickLists(&lists.parts.of[0], n.shape.elem.kind, sel, e.notNull(lists, e.rows(sel)), func(at []int32, i int32) []int32 {
		for from, to := lists.bounds(i); to > from; to-- {
			at = append(at, to-1)
		}
		return at
	})
}

func flattenColumns(e *Eval, n *rowCall, args []vec, sel []int32) vec {
	outer, inner := &args[0], &args[0].parts.of[0]
	if out, ok := e.mergeAdjacent(outer, sel); ok {
		return out
	}
	longest := int32(0)
	out := e.pickLists(&inner.parts.of[0], n.shape.elem.kind, sel, e.notNull(outer, e.rows(sel)), func(at []int32, i int32) []int32 {
		j, end := outer.bounds(i)
		for longest = max(longest, end-j); j < end && len(at) <= maxCells; j++ {
			if !inner.isNull(j) {
				from, to := inner.bounds(j)
				at = appendRange(at, from, to)
			}
		}
		return at
	})
	e.charge(int(longest), 0)
	return out
}

// mergeAdjacent is flatten without a copy. It needs inner lists that follow each other in their column, as those of a literal do.
func (e *Eval) mergeAdjacent(outer *vec, sel []int32) (_ vec, ok bool) {
	inner, rows := &outer.parts.of[0], e.notNull(outer, e.rows(sel))
	out, longest := listVec(e.positions(e.n), e.positions(e.n), inner.parts.of[0]), 0
	for _, i := range rows {
		first, last := outer.bounds(i)
		var start, end int32
		for j := first; j < last; j++ {
			if inner.isNull(j) {
				continue
			}
			from, to := inner.bounds(j)
			if start == end {
				start = from
			} else if from != end {
				return vec{}, false
			}
			end = to
		}
		out.parts.from[i], out.parts.to[i] = start, end
		longest = max(longest, int(last-first)+int(end-start))
	}
	e.charge(longest, 0)
	e.nullExcept(&out, sel, rows)
	return e.hold(out), true
}

func sliceColumns(e *Eval, _ *rowCall, args []vec, sel []int32) vec {
	lists, rows := &args[0], e.rows(sel)
	for k := range args {
		rows = e.notNull(&args[k], rows)
	}
	out := listVec(e.positions(e.n), e.positions(e.n), lists.parts.of[0])
	for _, i := range rows {
		start, end := lists.bounds(i)
		from, to := sliceBounds(int64(end-start), args[1].ints[i&args[1].mask], args[2].ints[i&args[2].mask])
		out.parts.from[i], out.parts.to[i] = start+int32(from), start+int32(to)
	}
	e.nullExcept(&out, sel, rows)
	return e.hold(out)
}

func sortByColumns(descending bool) reducer {
	return func(e *Eval, n *closureCall, f *flatLists) vec {
		keyKind := argumentShape(n.body).kind
		var a, b value
		keys, at := &f.values, appendRange(e.positions(f.total)[:0], 0, int32(f.total))
		for _, i := range f.rows {
			list := at[f.from[i]:f.to[i]]
			if keyKind.lane() == laneInt && !slices.ContainsFunc(list, keys.isNull) {
				slices.SortFunc(list, func(x, y int32) int {
					order := cmp.Compare(keys.ints[x&keys.mask], keys.ints[y&keys.mask])
					if descending {
						order = -order
					}
					return cmp.Or(order, int(x-y))
				})
				continue
			}
			slices.SortStableFunc(list, func(x, y int32) int {
				keys.taggedAt(&a, keyKind, x)
				keys.taggedAt(&b, keyKind, y)
				c, err := e.compareKeys(&a, &b, descending)
				if err != nil {
					e.mark(i)
				}
				return c
			})
		}
		return e.takeElements(n, f, at)
	}
}

// splitColumns is split without a limit.
func splitColumns(e *Eval, n *rowCall, args []vec, sel []int32) vec {
	if allConstant(args) {
		return n.listsByRow(e, args, sel)
	}
	rows := e.notNull(&args[1], e.notNull(&args[0], e.rows(sel)))
	from, to := e.positions(e.n), e.positions(e.n)
	parts, longest := fromPool(&e.texts, 0), 0
	for _, i := range rows {
		from[i] = int32(len(parts))
		if parts = appendParts(parts, args[0].str(i), args[1].str(i)); len(parts) > maxCells {
			break
		}
		to[i], longest = int32(len(parts)), max(longest, len(parts)-int(from[i]))
	}
	if !e.charge(longest, len(parts)) {
		rows = nil
	}
	out := listVec(from, to, e.hold(vec{mask: -1, own: ownValues, text: parts}))
	e.nullExcept(&out, sel, rows)
	return e.hold(out)
}

// appendParts appends the parts of s between separators, or its characters if sep is empty. It stops beyond maxCells.
func appendParts(parts []string, s, sep string) []string {
	if len(sep) == 1 { // most parts are too short to be worth a call
		start := 0
		for at := 0; at+8 <= len(s) && len(parts) <= maxCells; at += 8 {
			for found := findInWord(s[at:], sep[0]); found != 0; found &= found - 1 {
				end := at + bits.TrailingZeros64(found)/8
				parts, start = append(parts, s[start:end]), end+1
			}
		}
		s = s[start:]
	}
	for len(parts) <= maxCells && (s != "" || sep != "") {
		_, end := utf8.DecodeRuneInString(s)
		if sep != "" {
			end = strings.Index(s, sep)
		}
		if end < 0 {
			return append(parts, s)
		}
		parts, s = append(parts, s[:end]), s[end+len(sep):]
	}
	return parts
}

// joinColumns is join of typed strings with a separator.
func joinColumns(e *Eval, n *rowCall, args []vec, sel []int32) vec {
	lists, elems := &args[0], &args[0].parts.of[0]
	return n.scalarsByRow(e, args, sel, func(i int32, result *value) bool {
		dst, sep := e.arena, args[1].str(i)
		from, to := lists.bounds(i)
		e.steps = int(to - from)
		for j := from; j < to; j++ {
			if elems.isNull(j) {
				result.null = true
				return true
			}
			if j > from {
				dst = append(dst, sep...)
			}
			if dst = append(dst, elems.str(j)...); len(dst)-len(e.arena) > MaxValueBytes {
				return false
			}
		}
		result.null, result.s = false, e.added(dst)
		return true
	})
}

// accumulate is the column form of reduce. Round k evaluates the closure for element k of each list that has one.
func (n *closureCall) accumulate(e *Eval, list *vec, f *flatLists, longest int) {
	// A round can take as long for one row as for all, so a few long lists are better left to the interpreter.
	e.abandoned = e.abandoned || longest*e.n > maxIdleCells*(f.total+e.n)
	if !e.charge(0, longest*e.n) {
		f.rows = f.rows[:0]
	}
	acc := e.newVec(n.acc.kind.lane())
	e.scatter(&acc, &e.vars[n.acc.slot], f.rows)
	rows, at := append(e.positions(e.n)[:0], f.rows...), e.positions(e.n)
	index := []int64{0}
	e.vars[n.slot+1] = vec{ints: index}
	for ; ; index[0]++ {
		kept := 0
		for _, i := range rows { // without a branch, since the lengths of lists are unpredictable
			from, to := list.bounds(i)
			at[i], rows[kept] = from+int32(index[0]), i
			kept += b2i(at[i] < to)
		}
		rows = rows[:kept]
		if kept == 0 {
			break
		}
		e.vars[n.acc.slot] = acc
		e.vars[n.slot] = e.hold(e.take(&list.parts.of[0], n.elem.kind, at, rows))
		v := e.hold(n.body.columns(e, rows))
		v = e.recast(&v, n.body.info().t.kind, n.acc.kind, rows)
		e.scatter(&acc, &v, rows)
	}
	f.values = e.hold(acc)
	e.vars[n.acc.slot] = f.values
}

// maxIdleCells is how many rows the rounds of accumulate may pass for each element.
const maxIdleCells = 32

func accumulatedColumns(_ *Eval, _ *closureCall, f *flatLists) vec { return f.values }
