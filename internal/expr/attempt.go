package expr

import "slices"

// maxCells bounds the values that one call computes for the elements of lists.
const maxCells = 1 << 23

// attempt is the state of a column program that works on lists.
//
// Such a program evaluates a closure for all elements at once, while the row interpreter stops at
// the first that decides, reports the first that fails, and meters each row. To give the same
// results without knowing any of that, the column program only makes an attempt:
//
//  1. A fault merely marks its row, and a marked element marks the row of its list. The attempt
//     computes all that the interpreter would, so every row that must fail is marked.
//  2. The interpreter then evaluates the marked rows, and has the last word on them.
//  3. If any row might exceed a limit of the meter, or the elements take too much memory, the
//     attempt is abandoned and the interpreter evaluates all rows.
type attempt struct {
	attempting bool
	abandoned  bool

	bound           int // no row has taken more steps or built more elements than this, besides those of chargeOwn
	mostOwn, allOwn int // the maximum and the sum of the steps of chargeOwn
	depth           int // the number of closures that are running
	fanout          int // no row has more elements in the closures that are running
	cells           int // against maxCells
}

// vectorized reports whether a tree has a column program.
func vectorized(n node) bool {
	i := n.info()
	if i.t.kind != kNull && !shapeOf(n).fitsVec() {
		return false
	}
	switch n := n.(type) {
	case *shortcut:
		return vectorized(n.operand)
	case *mapLookup:
		return vectorized(n.key)
	case *closureCall:
		if n.reduce == nil {
			return false
		}
	case *rowCall:
		if !n.vectorized() {
			return false
		}
	}
	return !slices.ContainsFunc(i.children, func(k node) bool { return !vectorized(k) })
}

// charge accounts for a function that takes at most steps for one row of the current closure, and that
// computes cells values in all. It reports whether the attempt continues.
func (a *attempt) charge(steps, cells int) bool {
	a.bound += min(steps, MaxSteps/a.fanout+1) * a.fanout
	a.cells += min(cells, maxCells+1)
	a.abandoned = a.abandoned || a.bound+a.mostOwn > MaxSteps || a.bound+a.allOwn > maxBuilt || a.cells > maxCells
	return !a.abandoned
}

// chargeOwn is charge for one pass of an array function over its elements; call it at most once for each function.
// Outside closures each function has its own steps, so a chain of them can work on lists as long as one of them can.
func (a *attempt) chargeOwn(steps, cells int) bool {
	if a.depth > 0 {
		return a.charge(steps, cells)
	}
	a.mostOwn = max(a.mostOwn, steps)
	a.allOwn += steps
	return a.charge(0, cells)
}

// attemptColumns runs the column program of an expression over lists. It returns the values, and the
// rows of sel for which they do not count.
func (e *Eval) attemptColumns(sel []int32) (v vec, marked []int32) {
	e.attempt = attempt{attempting: true, fanout: 1}
	v = e.hold(e.p.root.columns(e, sel))
	e.attempting = false
	failed := e.failed
	e.failed = nil
	if failed != nil {
		defer toPool(&e.bytes, failed)
	}
	if e.abandoned || e.tooMuch {
		e.arena, e.tooMuch = e.arena[:0], false
		return v, e.rows(sel)
	}
	if failed != nil {
		marked = e.positions(e.n)[:0]
		for _, i := range e.rows(sel) {
			if failed[i] != 0 {
				marked = append(marked, i)
			}
		}
	}
	return v, marked
}
