package expr

import (
	"math"
	"math/big"

	"github.com/millrace/millrace/operators/columnar"
)

// A roundMode tells which of two neighbouring integers a quotient becomes.
type roundMode uint8

const (
	toNearest roundMode = iota // halves go away from zero
	downwards
	upwards
	towardsZero
)

// adjustment returns what to add to a truncated quotient. sign is that of the dropped fraction, and half is set if that
// fraction is at least a half.
func (m roundMode) adjustment(sign int64, half bool) int64 {
	if m == toNearest && half || m == downwards && sign < 0 || m == upwards && sign > 0 {
		return sign
	}
	return 0
}

// roundedArith computes a formula without any loss, and rounds it once.
//
// Its steps compute a numerator and a denominator from the units of the operands, so they are all on integers. Each
// step's result has the step's index. A batch is tried in int64 with the loops of intArith. If anything overflows, its
// rows are computed with big.Int.
type roundedArith struct {
	base
	steps    []step
	num, den int // indexes of steps
	digits   int // the decimal places of the result
	mode     roundMode
}

// A step is an operand, or else an operation on the results of earlier steps. opDiv has no result: it checks that a
// divisor is not zero.
type step struct {
	operand node
	op      arithOp
	a, b    int
}

// A ratio is the number num / den / 10^scale, where num and den are indexes of steps, or unity.
type ratio struct{ num, den, scale int }

// unity stands for a factor of 1, which needs no step.
const unity = -1

func (n *roundedArith) add(s step) int {
	n.steps = append(n.steps, s)
	return len(n.steps) - 1
}

func (n *roundedArith) times(a, b int) int {
	if a == unity || b == unity {
		return max(a, b)
	}
	return n.add(step{op: opMul, a: a, b: b})
}

// shifted multiplies by ten for each of the places, if their number is positive.
func (n *roundedArith) shifted(a, places int) int {
	for ; places > 0; places -= columnar.DecimalDigits {
		a = n.times(a, n.add(step{operand: intConstant(columnar.PowersOfTen[min(places, columnar.DecimalDigits)])}))
	}
	return a
}

// lower adds the steps of a formula.
func (n *roundedArith) lower(f *formula) ratio {
	if f.leaf != nil {
		return ratio{n.add(step{operand: f.leaf}), unity, int(scaleOf(f.leaf))}
	}
	x := n.lower(f.l)
	if f.op == opAbs {
		x.num = n.add(step{op: opAbs, a: x.num, b: x.num})
		if x.den != unity {
			x.den = n.add(step{op: opAbs, a: x.den, b: x.den})
		}
		return x
	}
	y := n.lower(f.r)
	switch f.op {
	case opMul:
		return ratio{n.times(x.num, y.num), n.times(x.den, y.den), x.scale + y.scale}
	case opDiv:
		n.add(step{op: opDiv, a: y.num, b: y.num})
		return ratio{n.times(x.num, y.den), n.times(x.den, y.num), x.scale - y.scale}
	}
	a, b := n.shifted(n.times(x.num, y.den), y.scale-x.scale), n.shifted(n.times(y.num, x.den), x.scale-y.scale)
	return ratio{n.add(step{op: f.op, a: a, b: b}), n.times(x.den, y.den), max(x.scale, y.scale)}
}

// finish makes x the node's result.
func (n *roundedArith) finish(x ratio, result kind, at span) {
	n.num, n.den = n.shifted(x.num, n.digits-x.scale), n.shifted(x.den, x.scale-n.digits)
	if n.den == unity {
		n.den = n.add(step{operand: intConstant(1)})
	}
	var operands []node
	for _, s := range n.steps {
		if s.operand != nil {
			operands = append(operands, s.operand)
		}
	}
	n.base = newBase(typ{result, nullable(operands...)}, at.from, at.to, costCall+len(n.steps)*costLoop, operands...)
	n.fails = true
}

func (n *roundedArith) row(e *Eval, i int32) (value, *Fault) {
	from, null := len(e.stepUnits), false
	defer func() { e.stepUnits = e.stepUnits[:from] }()
	for _, s := range n.steps {
		var v value
		if s.operand != nil {
			var fault *Fault
			if v, fault = s.operand.row(e, i); fault != nil {
				return nullValue, fault
			}
		}
		e.stepUnits, null = append(e.stepUnits, v.i), null || v.null
	}
	if null {
		return nullValue, nil
	}
	v, failure := n.wide(e, func(step int) int64 { return e.stepUnits[from+step] })
	if failure != "" {
		return nullValue, e.fault(&n.base, failure)
	}
	return v, nil
}

func (n *roundedArith) columns(e *Eval, sel []int32) vec {
	from := len(e.stepVecs)
	for _, s := range n.steps {
		var v vec
		if s.operand != nil {
			v = s.operand.columns(e, sel)
		}
		e.stepVecs = append(e.stepVecs, v)
	}
	results, out := e.stepVecs[from:], e.newVec(n.t.kind.lane())
	for k := range results {
		if v := &results[k]; v.nulls != nil {
			for _, i := range e.rows(sel) {
				if v.isNull(i) {
					e.setNull(&out, i)
				}
			}
		}
	}
	if !n.narrowSteps(e, results, sel) || !n.narrowQuotients(&out, &results[n.num], &results[n.den], e.rows(sel)) {
		n.wideRows(e, &out, results, e.rows(sel))
	}
	for k := range results {
		e.release(&results[k])
	}
	clear(results)
	e.stepVecs = e.stepVecs[:from]
	return out
}

// narrowSteps computes the operations in int64, and reports whether they all fit.
func (n *roundedArith) narrowSteps(e *Eval, results []vec, sel []int32) bool {
	for k, s := range n.steps {
		if s.operand != nil {
			continue
		}
		results[k] = e.newVec(laneInt)
		out := results[k].ints
		a, b := &results[s.a], &results[s.b]
		var over uint64
		switch {
		case s.op == opDiv:
			for _, i := range e.rows(sel) {
				over |= uint64(b2i(a.ints[i&a.mask] == 0 && !a.isNull(i)))
			}
		case s.op == opAbs:
			for _, i := range e.rows(sel) {
				x := a.ints[i&a.mask]
				out[i], over = max(x, -x), over|uint64(b2i(x == math.MinInt64))
			}
		case e.dense(sel) && a.mask != 0:
			over = intLoop(s.op, out, a, b)
		default:
			over = intRows(s.op, out, a, b, sel)
		}
		if over != 0 {
			return false
		}
	}
	return true
}

// narrowQuotients divides and rounds. It reports whether every denominator is positive, and every result fits a decimal.
func (n *roundedArith) narrowQuotients(out, num, den *vec, rows []int32) bool {
	for _, i := range rows {
		if out.isNull(i) {
			continue
		}
		x, by := num.ints[i&num.mask], den.ints[i&den.mask]
		if by <= 0 {
			return false
		}
		units, rest := x/by, x%by
		size := max(rest, -rest)
		if units += n.mode.adjustment(int64(b2i(rest > 0)-b2i(rest < 0)), size >= by-size); !columnar.IsDecimal(units) {
			return false
		}
		if out.floats != nil {
			out.floats[i] = columnar.DecimalToFloat(units, uint8(n.digits))
		} else {
			out.ints[i] = units
		}
	}
	return true
}

func (n *roundedArith) wideRows(e *Eval, out *vec, results []vec, rows []int32) {
	for _, i := range rows {
		if out.isNull(i) {
			continue
		}
		switch v, failure := n.wide(e, func(step int) int64 { return results[step].ints[i&results[step].mask] }); {
		case failure != "":
			e.fail(&n.base, i, failure)
			e.setNull(out, i)
		case out.floats != nil:
			out.floats[i] = v.f
		default:
			out.ints[i] = v.i
		}
	}
}

// wide computes one row from the units of its operands. It returns the result, or else the message of a fault.
func (n *roundedArith) wide(e *Eval, operand func(step int) int64) (_ value, failure string) {
	for len(e.stepInts) < len(n.steps)+3 {
		e.stepInts = append(e.stepInts, new(big.Int))
	}
	x := e.stepInts
	for k, s := range n.steps {
		switch {
		case s.operand != nil:
			x[k].SetInt64(operand(k))
		case s.op == opAdd:
			x[k].Add(x[s.a], x[s.b])
		case s.op == opSub:
			x[k].Sub(x[s.a], x[s.b])
		case s.op == opMul:
			x[k].Mul(x[s.a], x[s.b])
		case s.op == opAbs:
			x[k].Abs(x[s.a])
		case x[s.a].Sign() == 0:
			return nullValue, msgDivZero
		}
	}
	units, rest := x[len(n.steps)], x[len(n.steps)+1]
	spare, den := x[len(n.steps)+2], x[n.den]
	units.QuoRem(x[n.num], den, rest)
	adjustment := n.mode.adjustment(int64(rest.Sign()*den.Sign()), spare.Lsh(rest, 1).CmpAbs(den) >= 0)
	units.Add(units, spare.SetInt64(adjustment))
	switch k := n.t.kind; {
	case k == kFloat:
		return value{f: unitsToFloat(units, n.digits, rest, spare)}, ""
	case k == kInt && !units.IsInt64():
		return nullValue, msgIntOverflow
	case k != kInt && !fitsDecimal(units):
		return nullValue, msgDecimalOverflow
	}
	return value{i: units.Int64()}, ""
}

func fitsDecimal(units *big.Int) bool { return units.IsInt64() && columnar.IsDecimal(units.Int64()) }

// unitsToFloat converts the first 18 digits of a number. It overwrites all three integers.
func unitsToFloat(units *big.Int, scale int, rest, ten *big.Int) float64 {
	for ten.SetInt64(10); !fitsDecimal(units); scale-- {
		units.QuoRem(units, ten, rest)
	}
	if scale < 0 {
		return float64(units.Int64()) * math.Pow10(-scale)
	}
	return columnar.DecimalToFloat(units.Int64(), uint8(scale))
}
