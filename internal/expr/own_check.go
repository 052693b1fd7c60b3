package expr

import (
	"fmt"
	"slices"
)

// check types a call. The call is never made here, not even for constant arguments: lint must not run the
// program's code, and that may need what main sets up later.
func (f *ownFunction) check(c *checker, cl *call) (node, *Error) {
	if len(cl.args) != len(f.params) {
		return nil, errorAt(cl.at, "argument-count", "", "%s does not take %d argument%s", f.name, len(cl.args), plural(len(cl.args))).withUsage(f.signature())
	}
	args, err := c.checkArgs(cl, 0)
	if err != nil {
		return nil, err
	}
	result := f.result.shape.orNull(f.result.shape.kind == kJSON)
	for i, p := range f.params {
		if args[i], err = f.argument(c, i, args[i]); err != nil {
			return nil, err
		}
		have := args[i].info().t
		result.null = result.null || have.null && !p.pointer
		if result.kind.isDecimal() && have.kind.isDecimal() {
			result.kind = max(result.kind, have.kind)
		}
	}
	at, invoke := spanOf(cl.at), perEval(func(*Eval) kernel { return f.newInvoker(result) })
	if result.kind.nested() || slices.ContainsFunc(f.params, func(p goType) bool { return p.shape.kind.nested() }) {
		return lenientCall(result, at, invoke.row, args...), nil
	}
	n := &ownCall{base: newBase(result.typ, at.from, at.to, costHeavy, args...), invoke: invoke.(*stateful)}
	n.fails = true
	return n, nil
}

// argument checks argument i, and converts it if it is untyped or a literal.
func (f *ownFunction) argument(c *checker, i int, arg node) (node, *Error) {
	p, info := f.params[i], arg.info()
	want, have := p.shape, shapeOf(arg)
	switch {
	case have.kind == kNull && !p.pointer:
		return nil, c.errorf(info, "always-null", "", "%s of nil is always null", f.name).withUsage(f.signature())
	case have.kind == kNull && want.kind.nested():
		return arg, nil
	case have.kind == kNull:
		return c.as(want.kind, arg), nil
	case want.kind == kJSON && have.kind != kJSON:
		return c.toJSON(arg, kJSON, span{info.from, info.to}, appendOriginalJSON), nil
	case want.kind.isDecimal() && have.kind == kFloat && c.exactForm(arg) != nil:
		return c.exactly(arg), nil
	case want.kind.nested() && have.kind == kJSON:
		return c.convert(arg, untyped), nil
	case want.kind != kJSON && !want.kind.nested() && c.isUntyped(arg):
		return c.narrow(arg, want.kind), nil
	}
	if where, want, got := misfit(want, have); want != nil {
		found := got.kind.String()
		if got.kind == kNull {
			found = "no such member"
		}
		err := c.errorf(info, "type-mismatch", castHint(got.kind, want.kind), "%sargument %d of %s must be %s, got %s", where, i+1, f.name, goTypeName(want, false), found)
		if want.kind.nested() || got.kind == kNull || err.Hint == "" {
			return nil, err.withUsage(f.signature())
		}
		return nil, err
	}
	return arg, nil
}

// misfit returns the first part of a parameter that cannot hold the argument's, or a nil part.
func misfit(want, have *shape) (where string, part, got *shape) {
	switch {
	case have.kind == kAny, have.kind == kNull, want.kind == kAny:
	case want.kind == kList && have.kind == kList:
		where, part, got = misfit(want.elem, have.elem)
		return where + "an element of ", part, got
	case want.isMap() && have.isMap():
		where, part, got = misfit(want.elem, have.elem)
		return where + "a value of ", part, got
	case want.isMap() && have.kind == kObject:
		for _, f := range have.fields {
			if where, part, got = misfit(want.elem, f.shape); part != nil {
				return fmt.Sprintf("%s%s in ", where, f.name), part, got
			}
		}
	case want.kind == kObject && have.kind == kObject:
		for _, f := range want.fields {
			member := have.field(f.name)
			if have.isMap() {
				member = have.elem
			}
			where = ""
			part = f.shape
			got = plain(kNull)
			if member != nil {
				where, part, got = misfit(f.shape, member)
			}
			if part != nil {
				return fmt.Sprintf("%s%s in ", where, f.name), part, got
			}
		}
	case !widens(have.kind.tag(), want.kind):
		return "", want, have
	}
	return "", nil, nil
}

// widens reports whether a Go type of kind to takes values of kind from. A Decimal takes any scale.
func widens(from, to kind) bool {
	return from == to || to == kFloat && from.numeric() || to.isDecimal() && from.exact()
}
