package expr

import "github.com/millrace/millrace/operators/columnar"

// Decimals are added and multiplied as unscaled integers. Only their range differs, so
// intArith has separate loops for them.

// excess has its highest bit set if v has more digits than a decimal.
func excess(v int64) uint64 { return uint64((columnar.MaxDecimal - v) | (v + columnar.MaxDecimal)) }

// decimalOp is intOp for decimals.
func decimalOp(op arithOp, a, b int64) (int64, uint64) {
	v, over := intOp(op, a, b)
	return v, over | excess(v)>>63
}

// decimalLoop is intLoop for decimals. The sum of two decimals cannot wrap.
func decimalLoop(op arithOp, out []int64, a, b *vec) uint64 {
	x := a.ints[:len(out)]
	if b.mask == 0 {
		return decimalLoopConst(op, out, x, b.ints[0])
	}
	y, over := b.ints[:len(out)], uint64(0)
	switch op {
	case opAdd:
		for i := range out {
			v := x[i] + y[i]
			out[i], over = v, over|excess(v)
		}
	case opSub:
		for i := range out {
			v := x[i] - y[i]
			out[i], over = v, over|excess(v)
		}
	default:
		for i := range out {
			v, o := mulInt(x[i], y[i])
			out[i], over = v, over|excess(v)|o<<63
		}
	}
	return over >> 63
}

func decimalLoopConst(op arithOp, out, x []int64, c int64) uint64 {
	over := uint64(0)
	switch op {
	case opAdd:
		for i := range out {
			v := x[i] + c
			out[i], over = v, over|excess(v)
		}
	case opSub:
		for i := range out {
			v := x[i] - c
			out[i], over = v, over|excess(v)
		}
	default:
		for i := range out {
			v, o := mulInt(x[i], c)
			out[i], over = v, over|excess(v)|o<<63
		}
	}
	return over >> 63
}

// decimalRows is intRows for decimals.
func decimalRows(op arithOp, out []int64, a, b *vec, rows []int32) uint64 {
	over := uint64(0)
	for _, i := range rows {
		v, o := decimalOp(op, a.ints[i&a.mask], b.ints[i&b.mask])
		out[i], over = v, over|o
	}
	return over
}

// decimalToFloat converts a decimal to the nearest float64.
type decimalToFloat struct {
	base
	arg   node
	scale uint8
}

func newDecimalToFloat(arg node) node {
	i := arg.info()
	scale := i.t.kind.scale()
	if v, ok := constOf(arg); ok {
		return newConstant(typ{kind: kFloat}, i.from, i.to, value{f: columnar.DecimalToFloat(v.i, scale)})
	}
	return &decimalToFloat{base: newBase(typ{kFloat, i.t.null}, i.from, i.to, costLoop, arg), arg: arg, scale: scale}
}

func (n *decimalToFloat) row(e *Eval, i int32) (value, *Fault) {
	v, fault := n.arg.row(e, i)
	return value{f: columnar.DecimalToFloat(v.i, n.scale), null: v.null}, fault
}

func (n *decimalToFloat) columns(e *Eval, sel []int32) vec {
	a := n.arg.columns(e, sel)
	out := e.newVec(laneFloat)
	e.takeNulls(&out, &a)
	for _, i := range e.rows(sel) {
		out.floats[i] = columnar.DecimalToFloat(a.ints[i&a.mask], n.scale)
	}
	e.release(&a)
	return out
}
