package expr

import "slices"

// Foresee reports whether a condition might be true for some row of a group, and whether it might fail for one. If in
// doubt, it might. ranges gives inclusive bounds for a column of integers, dates or timestamps, as columnar.Int64s
// returns them, and whether it can have nulls.
func (p *Program) Foresee(ranges func(column string) (low, high int64, nulls, known bool)) (mayHold, mayFail bool) {
	o := foresee(p.root, func(n node) (r valueRange, known bool) {
		if c, ok := n.(*column); ok {
			r.low, r.high, r.nulls, known = ranges(p.schema.Columns[c.index].Name)
		}
		return r, known
	})
	return o.can[triTrue], o.fails || p.maxWork > 0
}

type valueRange struct {
	low, high int64
	nulls     bool
}

// outlook is what a condition might give for the rows of a group.
type outlook struct {
	can   [3]bool // by triFalse, triTrue and triNull
	fails bool
}

func newOutlook(yes, no, null bool) outlook {
	return outlook{can: [3]bool{triTrue: yes, triFalse: no, triNull: null}}
}

func (o outlook) negatedIf(negate bool) outlook {
	if negate {
		o.can[triTrue], o.can[triFalse] = o.can[triFalse], o.can[triTrue]
	}
	return o
}

func foresee(n node, rangeOf func(node) (valueRange, bool)) outlook {
	switch n := n.(type) {
	case *not:
		return foresee(n.arg, rangeOf).negatedIf(true)
	case *logic:
		return n.outlook(foresee(n.l, rangeOf), foresee(n.r, rangeOf))
	case *isNull:
		if r, known := rangeOf(n.arg); known {
			return newOutlook(r.nulls, true, false).negatedIf(n.not)
		}
	case *compare[int64]:
		c, constant := constOf(n.r)
		if r, known := rangeOf(n.l); known && constant {
			return r.compared(n.op, c.i)
		}
	case *inSet:
		if r, known := rangeOf(n.arg); known && n.ints != nil {
			i, _ := slices.BinarySearch(n.sorted, r.low)
			return newOutlook(i < len(n.sorted) && n.sorted[i] <= r.high, true, r.nulls)
		}
	}
	o := newOutlook(true, true, true)
	o.fails = n.info().fails
	return o
}

// compared tries both ends and the value nearest to c. Any other value compares like one of those.
func (r valueRange) compared(op cmpOp, c int64) outlook {
	o := newOutlook(false, false, r.nulls)
	for _, v := range [...]int64{r.low, min(max(c, r.low), r.high), r.high} {
		o.can[b2i(holds(op, v, c))] = true
	}
	return o
}

func (n *logic) outlook(l, r outlook) outlook {
	o := outlook{fails: l.fails}
	for a := range uint8(len(l.can)) {
		for b := range uint8(len(r.can)) {
			if l.can[a] && r.can[b] {
				o.can[n.combine(a, b)] = true
				o.fails = o.fails || r.fails && a != n.decides()
			}
		}
	}
	return o
}
