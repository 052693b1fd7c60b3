package expr

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/millrace/millrace/operators/columnar"
)

// Overlap describes a condition on pairs of rows, such as `low <= x and x < high`, by an interval of positions for each
// row. Positions are integers that never fall as the compared values rise. If the intervals of a pair do not overlap, the
// condition is not true for the pair, and does not fail. So a join need not evaluate it there.
type Overlap struct {
	ends       [2][2]*Program // by side: the positions of its low and its high end; nil is no bound
	othersFail bool           // a term of the condition can fail that is in no end
}

// ordering is the kernel of a comparison that is no compare node.
type ordering struct {
	kernel
	op cmpOp
}

// Overlap returns nil unless a term of `and` orders a value of one side before a value of the other. side returns 0 or 1
// for each column of the schema.
func (p *Program) Overlap(side func(column int) int) *Overlap {
	if p.maxWork > 0 {
		return nil
	}
	o := &Overlap{}
	for _, term := range conjuncts(p.root) {
		// A term cannot rule out the failure of an earlier term.
		if !o.othersFail && !o.add(p, term, side) {
			o.othersFail = term.info().fails
		}
	}
	if o.ends == [2][2]*Program{} {
		return nil
	}
	return o
}

// conjuncts returns the terms of `and`, in the order of their evaluation.
func conjuncts(n node) []node {
	if l, ok := n.(*logic); ok && !l.or {
		return append(conjuncts(l.l), conjuncts(l.r)...)
	}
	return []node{n}
}

// add makes the operands of a term the low end of one side and the high end of the other, if these ends are free.
func (o *Overlap) add(p *Program, term node, side func(column int) int) bool {
	lesser, greater := orderedPositions(term)
	if lesser == nil {
		return false
	}
	low, high := p.ofPosition(lesser), p.ofPosition(greater)
	for s := range o.ends {
		if low.readsOnly(s, side) && high.readsOnly(1-s, side) && o.ends[s][0] == nil {
			o.ends[s][0], o.ends[1-s][1] = low, high
			return true
		}
	}
	return false
}

// orderedPositions returns the positions of the operands of <, <=, > or >=, and nil for any other node.
func orderedPositions(n node) (lesser, greater node) {
	var op cmpOp
	switch n := n.(type) {
	case *compare[int64]:
		op = n.op
	case *compare[float64]:
		op = n.op
	case *apply:
		k, _ := n.fn.(ordering)
		op = k.op
	}
	if op <= cmpNe {
		return nil, nil
	}
	l, r := n.info().children[0], n.info().children[1]
	if op >= cmpGt {
		l, r = r, l
	}
	return position(l, r), position(r, l)
}

// position returns the position of n when it is compared with other. A comparison with NaN is false, so any position
// suits NaN.
func position(n, other node) node {
	ofFloat := func(f float64) (int64, error) { return columnar.FromOrderedInt64(columnar.OrderedFloat64(f)), nil }
	var k kernel
	switch i := n.info(); {
	case i.t.kind == kFloat:
		k = fn1[float64, int64](ofFloat)
	case other.info().t.kind == kFloat:
		k = fn1[int64, int64](func(v int64) (int64, error) { return ofFloat(float64(v)) })
	case i.t.kind.lane() != laneInt:
		k = fn1[string, int64](textPosition)
	case scaleOf(n) < scaleOf(other):
		power := columnar.PowersOfTen[scaleOf(other)-scaleOf(n)]
		k = fn1[int64, int64](func(v int64) (int64, error) { return saturated(v, power), nil })
	default:
		k = fn1[int64, int64](sameInt)
	}
	return newApply(typ{kind: kInt}, k, false, costLoop, n.info().from, n.info().to, n)
}

// textPosition orders texts by their first eight bytes.
func textPosition(s string) (int64, error) {
	var head [8]byte
	copy(head[:], s)
	return columnar.FromOrderedInt64(binary.BigEndian.Uint64(head[:])), nil
}

// ofPosition returns the program of a position in p.
func (p *Program) ofPosition(root node) *Program {
	part := &Program{text: p.text, schema: p.schema, root: root, slots: p.slots, mode: p.mode, typ: columnar.Type{Kind: columnar.Int64, Nullable: true}}
	part.findColumns()
	part.shape = columnShape(part.typ)
	return part
}

func (p *Program) readsOnly(s int, side func(column int) int) bool {
	return len(p.reads) > 0 && !slices.ContainsFunc(p.reads, func(c int) bool { return side(c) != s })
}

// Intervals computes the intervals of one side of an Overlap. It belongs to one goroutine.
type Intervals struct {
	Low, High []int64 // by row of the last batch, inclusive; Low can exceed High

	ends       [2]*Eval
	othersFail bool
	failed     []int32
}

// Intervals returns an evaluator for the rows of a side.
func (o *Overlap) Intervals(side int) *Intervals {
	v := &Intervals{othersFail: o.othersFail}
	for end, p := range o.ends[side] {
		if p != nil {
			v.ends[end] = p.New()
		}
	}
	return v
}

// Of computes the intervals of the selected rows of b, which has the condition's schema. It does not read the columns
// of the other side. Two rows overlap if the Low of each is at most the High of the other.
func (v *Intervals) Of(b *columnar.Batch) (err error) {
	v.failed = v.failed[:0]
	if v.Low, err = v.positions(v.Low, v.ends[0], b, math.MinInt64); err != nil {
		return err
	}
	if v.High, err = v.positions(v.High, v.ends[1], b, math.MaxInt64); err != nil {
		return err
	}
	for _, row := range v.failed { // each of its pairs may fail
		v.Low[row], v.High[row] = math.MinInt64, math.MaxInt64
	}
	return nil
}

// positions computes one end of the intervals. unbounded is the position that rules out no pair.
func (v *Intervals) positions(into []int64, end *Eval, b *columnar.Batch, unbounded int64) ([]int64, error) {
	into = slices.Grow(into[:0], b.Rows)[:b.Rows]
	if end == nil {
		for i := range into {
			into[i] = unbounded
		}
		return into, nil
	}
	values, failed, err := end.Run(b)
	if err != nil {
		return nil, err
	}
	copy(into, columnar.Int64s(values))
	ofNull := ^unbounded // the opposite extreme
	if v.othersFail {    // evaluation continues after a null
		ofNull = unbounded
	}
	for i := range b.Selected() {
		if values.IsNull(int(i)) {
			into[i] = ofNull
		}
	}
	for i := range failed.Len() {
		v.failed = append(v.failed, failed.List[i].Row)
	}
	return into, nil
}
