package expr

import "fmt"

func (c *checker) needBool(n node, what string) *Error {
	i := n.info()
	if i.t.kind == kBool {
		return nil
	}
	hint := ""
	switch k := i.t.kind; {
	case k == kJSON || k == kAny:
		hint = "convert it with bool(...)"
	case k.numeric():
		hint = "write x != 0"
	}
	return c.errorf(i, "type-mismatch", hint, "%s must be bool, got %s", what, i.t.kind)
}

// unify gives all nodes one kind: integers become floats next to floats, exact numbers take
// the largest scale, dates follow alignDates, and nil and fail take the kind of the others.
func (c *checker) unify(what string, nodes ...node) ([]node, *Error) {
	if out, err := c.unifyFailures(what, nodes); out != nil || err != nil {
		return out, err
	}
	nodes, err := c.alignDates(nodes...)
	if err != nil {
		return nil, err
	}
	mixed := c.loose > 0 && commonOf(partShapes(nodes)).kind == kAny
	for _, n := range nodes {
		if k := n.info().t.kind; k.nested() || k == kAny || mixed && k != kJSON && k != kNull {
			if out, ok := c.unifyNested(nodes); ok {
				return out, nil
			}
		}
	}
	k := kNull
	nodes, exact := c.promoteLiterals(nodes)
	for _, n := range nodes {
		switch nk := n.info().t.kind; {
		case nk == kNull || nk == k:
		case k == kNull:
			k = nk
		case exact:
			k = decimalOf(max(scaleOf(n), fractionDigits(k)))
		case k.numeric() && nk.numeric():
			k = kFloat
		default:
			return nil, c.errorf(n.info(), "type-mismatch", castHint(nk, k), "%s must have one type, not %s and %s", what, k, nk)
		}
	}
	out := make([]node, len(nodes))
	for i, n := range nodes {
		if exact && !isNil(n) {
			if out[i], err = c.toScale(n, k.scale()); err != nil {
				return nil, err
			}
			continue
		}
		out[i] = c.as(k, n)
	}
	return out, nil
}

// as converts n to kind k. n must have that kind, be nil, or be an exact number if k is kFloat.
func (c *checker) as(k kind, n node) node {
	i := n.info()
	switch {
	case i.t.kind == k:
		return n
	case i.t.kind == kNull:
		return newConstant(typ{k, true}, i.from, i.to, nullValue)
	case i.t.kind.isDecimal():
		return newDecimalToFloat(n)
	}
	return newToFloat(n)
}

// castHint suggests a conversion between two kinds.
func castHint(from, to kind) string {
	if from == kList {
		return "pick an element with x[0], or test them with any(x, ...)"
	}
	if from == kObject {
		return "name one of its members, as in x.name"
	}
	if from == kTime && to == kString || from == kString && to == kTime {
		return `convert with timestamp("2026-01-02T03:04:05Z") or string(...)`
	}
	if to == kDate && from.numeric() {
		return `a date is written date("2026-01-31")`
	}
	if to == kDate || from == kDate && to == kString {
		return "convert with date(...) or string(...)"
	}
	switch to {
	case kInt, kFloat, kString, kBool, kTime, kBytes:
		name := map[kind]string{kInt: "int", kFloat: "float", kString: "string", kBool: "bool", kTime: "timestamp", kBytes: "bytes"}[to]
		return "convert with " + name + "(...)"
	case kDuration:
		return `write duration("5m")`
	}
	if to.isDecimal() {
		return fmt.Sprintf("convert with decimal(..., %d)", to.scale())
	}
	if from == kJSON || from == kAny {
		return "convert with int(...), float(...), string(...) or bool(...)"
	}
	return ""
}
