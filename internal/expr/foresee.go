package expr

import (
	"math"
	"slices"
	"time"
)

const (
	// A zone's clock goes back by at most clockSetback, and since 1995 by at most recentSetback.
	clockSetback  = 25 * time.Hour
	recentSetback = 3 * time.Hour
	recentMicros  = 788_918_400_000_000
	// farMicros lies just beyond the year 9999. Functions need not rise that far from 1970.
	farMicros = 1 << 58
)

// Foresee reports whether a condition might be true for some row of a group, and whether it might fail for one. If in
// doubt, it might. ranges gives inclusive bounds for a column of integers, dates or timestamps, as columnar.Int64s
// returns them, and whether it can have nulls. The least and the greatest int64 mean that a time has no bound
// on that side: converting it is then taken not to fail there.
func (p *Program) Foresee(ranges func(column string) (low, high int64, nulls, known bool)) (mayHold, mayFail bool) {
	var rangeOf func(node) (valueRange, bool)
	rangeOf = func(n node) (r valueRange, known bool) {
		if c, ok := n.(*column); ok {
			r.low, r.high, r.nulls, known = ranges(p.schema.Columns[c.index].Name)
		} else if f := p.risingOf(n); f != nil {
			if r, known = rangeOf(f.time); known {
				return f.over(r)
			}
		}
		return r, known
	}
	o := foresee(p.root, rangeOf)
	return o.can[triTrue], o.fails || p.maxWork > 0
}

// rising is a function of one time. Its result for a time is at least its results for all that are setback earlier.
// If it fails, it does so for all earlier times or for all later ones.
type rising struct {
	time    node
	setback func(t int64) time.Duration
	at      func(t int64) (result int64, ok bool)
}

// risingOf returns nil unless a node shifts, truncates or converts a timestamp or a date.
func (p *Program) risingOf(n node) *rising {
	isTime := func(n node) bool { return n.info().t.kind == kTime || n.info().t.kind == kDate }
	exact := func(int64) time.Duration { return 0 }
	switch n := n.(type) {
	case *intArith:
		if by, constant := constOf(n.r); constant && !by.null && isTime(n.l) && n.op != opMul {
			return &rising{n.l, exact, func(t int64) (int64, bool) {
				sum, over := n.value(t, by.i)
				return sum, over == 0
			}}
		}
	case *apply:
		own, rises := risingFunctions[n.name]
		if !rises || len(n.args) == 0 || !isTime(n.args[0]) {
			return nil
		}
		args := make([]value, len(n.args))
		for i, arg := range n.args[1:] {
			v, constant := constOf(arg)
			if !constant || v.null {
				return nil
			}
			args[1+i] = v
		}
		f := &rising{n.args[0], exact, func(t int64) (int64, bool) {
			args[0].i = t
			v, err := n.fn.row(&Eval{kernels: map[*stateful]kernel{}}, args)
			return v.i, err == nil
		}}
		if f.time.info().t.kind == kTime {
			f.setback = func(t int64) time.Duration {
				if t < recentMicros {
					return own + clockSetback
				}
				return own + recentSetback
			}
		}
		return f
	}
	return nil
}

// over returns the range of the results for a range of times, unless one of them can fail.
func (f *rising) over(times valueRange) (results valueRange, known bool) {
	end := func(t, unbounded, outwards int64) (int64, bool) {
		if t == unbounded {
			return t, true
		}
		if t < -farMicros || t > farMicros {
			return 0, false
		}
		return f.at(t + outwards*f.setback(t).Microseconds())
	}
	low, hasLow := end(times.low, math.MinInt64, -1)
	high, hasHigh := end(times.high, math.MaxInt64, 1)
	return valueRange{low, high, times.nulls}, hasLow && hasHigh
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
