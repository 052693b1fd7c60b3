package expr

import (
	"cmp"
	"math"
)

// cmpOp is a comparison.
type cmpOp uint8

const (
	cmpEq cmpOp = iota
	cmpNe
	cmpLt
	cmpLe
	cmpGt
	cmpGe
)

var cmpOps = map[string]cmpOp{"==": cmpEq, "!=": cmpNe, "<": cmpLt, "<=": cmpLe, ">": cmpGt, ">=": cmpGe}

// flip returns the comparison with its operands exchanged.
func (op cmpOp) flip() cmpOp {
	return [...]cmpOp{cmpEq, cmpNe, cmpGt, cmpGe, cmpLt, cmpLe}[op]
}

// holds compares two cells. Floats compare as IEEE 754 says: NaN equals nothing.
func holds[T cmp.Ordered](op cmpOp, a, b T) bool {
	switch op {
	case cmpEq:
		return a == b
	case cmpNe:
		return a != b
	case cmpLt:
		return a < b
	case cmpLe:
		return a <= b
	case cmpGt:
		return a > b
	default:
		return a >= b
	}
}

// b2i is 1 for true; the compiler makes it a flag-to-register move, not a branch.
func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// number is what the fast comparisons work on.
type number interface{ int64 | float64 }

// compare is a comparison of two numbers of one lane: integers, timestamps and durations (T
// is int64) or floats. A constant is always on the right.
type compare[T number] struct {
	base
	op   cmpOp
	l, r node
}

func newCompare[T number](op cmpOp, l, r node, from, to int) *compare[T] {
	if _, ok := l.(*constant); ok {
		l, r = r, l
		op = op.flip()
	}
	return &compare[T]{base: newBase(typ{kBool, nullable(l, r)}, from, to, costLoop, l, r), op: op, l: l, r: r}
}

func (n *compare[T]) row(e *Eval, i int32) (value, *Fault) {
	a, b, fault := twoRows(e, n.l, n.r, i)
	if fault != nil || a.null || b.null {
		return nullValue, fault
	}
	return boolValue(holds(n.op, cellOf[T](&a), cellOf[T](&b))), nil
}

func (n *compare[T]) columns(e *Eval, sel []int32) vec {
	a, b := n.l.columns(e, sel), n.r.columns(e, sel)
	out := e.newVec(laneTri)
	x, y := *laneOf[T](&a), *laneOf[T](&b)
	switch {
	case a.mask == 0:
		for i := range out.tri {
			out.tri[i] = uint8(b2i(holds(n.op, x[0], y[int32(i)&b.mask])))
		}
	case b.mask == 0:
		triConst(n.op, out.tri, x[:e.n], y[0])
	default:
		triLoop(n.op, out.tri, x[:e.n], y[:e.n])
	}
	e.nullTri(&out, &a, &b)
	e.release(&a)
	e.release(&b)
	return out
}

// nullTri writes triNull where an operand is null.
func (e *Eval) nullTri(out *vec, args ...*vec) {
	nulls := e.nullsOf(args...)
	if nulls == nil {
		return
	}
	for i, isNull := range nulls {
		out.tri[i] = out.tri[i]&^-isNull | isNull<<1
	}
	toPool(&e.bytes, nulls)
}

func triLoop[T number](op cmpOp, out []uint8, x, y []T) {
	switch op {
	case cmpGt, cmpGe:
		triLoop(op.flip(), out, y, x)
	case cmpEq:
		for i := range out {
			out[i] = uint8(b2i(x[i] == y[i]))
		}
	case cmpNe:
		for i := range out {
			out[i] = uint8(b2i(x[i] != y[i]))
		}
	case cmpLt:
		for i := range out {
			out[i] = uint8(b2i(x[i] < y[i]))
		}
	case cmpLe:
		for i := range out {
			out[i] = uint8(b2i(x[i] <= y[i]))
		}
	}
}

func triConst[T number](op cmpOp, out []uint8, x []T, c T) {
	switch op {
	case cmpEq:
		for i := range out {
			out[i] = uint8(b2i(x[i] == c))
		}
	case cmpNe:
		for i := range out {
			out[i] = uint8(b2i(x[i] != c))
		}
	case cmpLt:
		for i := range out {
			out[i] = uint8(b2i(x[i] < c))
		}
	case cmpLe:
		for i := range out {
			out[i] = uint8(b2i(x[i] <= c))
		}
	case cmpGt:
		for i := range out {
			out[i] = uint8(b2i(x[i] > c))
		}
	case cmpGe:
		for i := range out {
			out[i] = uint8(b2i(x[i] >= c))
		}
	}
}

// compareMixed compares an integer with a float exactly: 2^53+1 is greater than
// 2^53 as a float, and NaN is unordered.
func compareMixed(op cmpOp, i int64, f float64) bool {
	switch {
	case f != f:
		return op == cmpNe
	case f >= 1<<63:
		return holds(op, 0, 1)
	case f < -1<<63:
		return holds(op, 1, 0)
	}
	whole := math.Floor(f)
	if w := int64(whole); i != w {
		return holds(op, i, w)
	}
	return holds(op, whole, f) // i is the floor of f; what is left decides
}

// mixedConst rewrites a comparison of an integer with a float constant as one of integers, for the
// fast loops. It returns false for NaN, a fraction under == or !=, and values beyond the integers.
func mixedConst(op cmpOp, f float64) (cmpOp, int64, bool) {
	if f != f || f >= 1<<63 || f < -1<<63 {
		return op, 0, false
	}
	whole := math.Floor(f)
	if whole == f {
		return op, int64(whole), true
	}
	switch op {
	case cmpLt, cmpLe:
		return cmpLe, int64(whole), true
	case cmpGt, cmpGe:
		return cmpGt, int64(whole), true
	}
	return op, 0, false
}

// exactFloat reports whether a float64 holds the integer exactly.
func exactFloat(i int64) bool {
	f := float64(i)
	return f < 1<<63 && int64(f) == i
}
