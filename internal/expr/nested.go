package expr

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/operators/columnar"
)

// The parts of lists and objects, and untyped values, are tagged: value.k is their kind. So one
// function compares or writes any of them, and a list can hold numbers of several kinds, which
// become its element type only when they are taken out.

// composite is the x of a list or an object.
type composite struct {
	names  []string // of an object, sorted
	values []value
}

func (m *rowMemory) compositeValue(k kind, names []string, values []value) value {
	c := &fromSlab(&m.composites, 1)[0]
	c.names, c.values = names, values
	return value{k: k, x: c}
}

func (m *rowMemory) listValue(elems []value) value { return m.compositeValue(kList, nil, elems) }

// elems returns the elements of a list, or the members of an object.
func (v *value) elems() []value { return v.x.values }

// member returns a member of an object, and whether it exists.
func (v *value) member(name string) (value, bool) {
	if i, ok := slices.BinarySearch(v.x.names, name); ok {
		return v.x.values[i], true
	}
	return v.x.undeclaredMember(name)
}

// objectValue returns the object with copies of the given members. If a name repeats, the first wins.
func (m *rowMemory) objectValue(names []string, values []value) value {
	m.order = m.order[:0]
	for i := range names {
		m.order = append(m.order, i)
	}
	slices.SortStableFunc(m.order, func(a, b int) int { return compareNames(names[a], names[b]) })
	order := slices.CompactFunc(m.order, func(a, b int) bool { return names[a] == names[b] })
	o := m.compositeValue(kObject, fromSlab(&m.names, len(order)), fromSlab(&m.values, len(order)))
	for to, from := range order {
		o.x.names[to], o.x.values[to] = names[from], values[from]
	}
	return o
}

// compareNames is strings.Compare without a call for most pairs of names.
func compareNames(a, b string) int {
	if a != "" && b != "" && a[0] != b[0] {
		return int(a[0]) - int(b[0])
	}
	return strings.Compare(a, b)
}

// tagged returns a value of static kind k with its tag. It decodes JSON.
func (e *Eval) tagged(v value, k kind) (value, error) {
	switch {
	case v.null:
		return nullValue, nil
	case k == kAny:
		return v, nil
	case k == kJSON:
		if e.closures > 0 {
			if err := e.step(len(v.s) / bytesPerStep); err != nil {
				return nullValue, err
			}
		}
		return e.decodeJSON(v.s)
	case k == kFloat:
		v.s = "" // the text of a literal
	}
	v.k = k.tag()
	return v, nil
}

// as returns a tagged value as one of static kind k, widening a number.
func (v value) as(k kind) (value, error) {
	switch {
	case v.null || v.k == k || k == kAny || k == kDuration && v.k == kInt:
		return v, nil
	case k == kFloat && v.k.numeric():
		return value{k: k, f: v.float()}, nil
	case k.isDecimal() && v.k.exact():
		units, err := rescale(fractionDigits(v.k), k.scale())(v.i)
		return value{k: k, i: units}, err
	}
	return nullValue, fmt.Errorf("%s is needed here, got %s", k.withArticle(), v.k)
}

// float returns a tagged number as the nearest float64.
func (v *value) float() float64 {
	switch {
	case v.k == kFloat:
		return v.f
	case v.k == kInt:
		return float64(v.i)
	}
	return columnar.DecimalToFloat(v.i, v.k.scale())
}

// order compares two tagged values that are not null, as < does. NaN comes first. ok is false if
// their kinds have no order.
func order(a, b *value) (c int, ok bool) {
	switch {
	case a.k.exact() && b.k.exact():
		x, y := fractionDigits(a.k), fractionDigits(b.k)
		scale := max(x, y)
		return cmp.Compare(saturated(a.i, columnar.PowersOfTen[scale-x]), saturated(b.i, columnar.PowersOfTen[scale-y])), true
	case a.k == kInt && b.k == kFloat:
		return b2i(!compareMixed(cmpLe, a.i, b.f)) - b2i(compareMixed(cmpLt, a.i, b.f)), true
	case a.k == kFloat && b.k == kInt:
		c, _ = order(b, a)
		return -c, true
	case a.k.numeric() && b.k.numeric():
		return cmp.Compare(a.float(), b.float()), true
	case a.k != b.k || a.k.nested():
		return 0, false
	case a.k.lane() == laneText:
		return strings.Compare(a.s, b.s), true
	}
	return cmp.Compare(a.i, b.i), true
}

func (v *value) isNaN() bool { return v.k == kFloat && v.f != v.f }

// equal reports whether two tagged values are the same. Null equals null, NaN equals nothing, and
// values that cannot be compared differ.
func (e *Eval) equal(a, b *value) (bool, error) {
	switch {
	case a.null || b.null:
		return a.null == b.null, nil
	case a.k == kList && b.k == kList:
		return e.allEqual(a.elems(), b.elems())
	case a.k == kObject && b.k == kObject:
		x, y := e.present(a.x), e.present(b.x)
		if !slices.Equal(x.names, y.names) {
			return false, e.work(len(x.names))
		}
		return e.allEqual(x.values, y.values)
	case a.k == kDate && b.k == kString:
		return spellsDate(b.s, a.i), e.work(len(b.s))
	case a.k == kString && b.k == kDate:
		return e.equal(b, a)
	}
	c, ok := order(a, b)
	return ok && c == 0 && !a.isNaN(), e.work(1 + min(len(a.s), len(b.s)))
}

func (e *Eval) allEqual(a, b []value) (bool, error) {
	if len(a) != len(b) {
		return false, nil
	}
	for i := range a {
		if err := e.step(1); err != nil {
			return false, err
		}
		if same, err := e.equal(&a[i], &b[i]); !same || err != nil {
			return false, err
		}
	}
	return true, nil
}
