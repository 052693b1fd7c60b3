package expr

import (
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/millrace/millrace/operators/columnar"
)

// A costly expression of one column is evaluated once for each distinct value in a batch, since columns such as a
// country or a user agent have few. Nothing is remembered between batches.

const (
	// minRepeatRows is the smallest batch that is searched for repeated values.
	minRepeatRows = 64
	// repeatPause is how many batches are not searched after one in which most values were distinct.
	repeatPause = 32
)

// sharesResults reports whether rows with an equal value in one column have an equal result, which costs more than to find them.
func (p *Program) sharesResults() bool {
	if len(p.reads) != 1 || p.root.info().cost < costHeavy || callsOwn(p.root) {
		return false
	}
	k := p.schema.Columns[p.reads[0]].Type.Kind
	return k != columnar.List && k != columnar.Float64 && k != columnar.Bool
}

// evaluateDistinct is evaluate, for only one of the rows that have the same input if that pays.
func (e *Eval) evaluateDistinct(sel []int32, mode Mode) vec {
	rows := e.rows(sel)
	if !e.shares || e.follows || mode == Rows || len(rows) < minRepeatRows {
		return e.evaluate(sel, mode)
	}
	if e.pause > 0 {
		e.pause--
		return e.evaluate(sel, mode)
	}
	firsts, firstOf := e.findRepeats(rows)
	if firsts == nil {
		e.pause = repeatPause
		return e.evaluate(sel, mode)
	}
	v := e.hold(e.evaluate(firsts, mode))
	if faults := e.end(); faults != nil {
		ofFirsts := *faults
		for _, i := range rows {
			if err := ofFirsts.Get(firstOf[i]); err != nil && firstOf[i] != i {
				e.addFault(i, err.(*Fault))
			}
		}
	}
	return e.take(&v, e.p.root.info().t.kind, firstOf, sel)
}

// findRepeats returns the rows to evaluate, and by row the one of them that has the same input. It returns nil if
// they are more than half of rows. A value whose slot another has taken is evaluated again, so no input makes it slow.
func (e *Eval) findRepeats(rows []int32) (firsts, firstOf []int32) {
	in := e.hold(e.load(e.b.Cols[e.p.reads[0]]))
	width := bits.Len(uint(len(rows) - 1))
	slots := e.positions(1 << width) // a row plus one, or 0
	clear(slots)
	firsts, firstOf = e.positions(len(rows))[:0], e.positions(e.n)
	null := int32(0) // the slot of nulls
	for _, i := range rows {
		var slot *int32
		var same bool
		switch {
		case in.isNull(i):
			slot, same = &null, null != 0
		case in.ints != nil:
			slot = &slots[uint64(in.ints[i])*0x9e3779b97f4a7c15>>(64-width)]
			same = *slot != 0 && in.ints[*slot-1] == in.ints[i]
		default:
			s := in.str(i)
			slot = &slots[xxh3.HashString(s)>>(64-width)]
			same = *slot != 0 && in.str(*slot-1) == s
		}
		if !same {
			*slot = i + 1
			if firsts = append(firsts, i); 2*len(firsts) > len(rows) {
				return nil, nil
			}
		}
		firstOf[i] = *slot - 1
	}
	return firsts, firstOf
}
