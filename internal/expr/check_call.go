package expr

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"
)

// call is a function call of the syntax tree.
type call struct {
	name string
	args []ast.Node
	at   ast.Node
}

func (c *checker) checkCallNode(n *ast.CallNode) (node, *Error) {
	switch f := n.Callee.(type) {
	case *ast.IdentifierNode:
		return c.checkCall(&call{name: f.Value, args: n.Arguments, at: n})
	case *ast.MemberNode:
		name, _ := f.Property.(*ast.StringNode)
		hint := "functions are written f(x)"
		if name != nil {
			if _, known := builtins[strings.ToLower(name.Value)]; known {
				hint = fmt.Sprintf("write %s(x)", strings.ToLower(name.Value))
			}
		}
		return nil, errorAt(n, "unknown-function", hint, "methods are not supported")
	}
	return nil, errorAt(n, "unknown-function", "", "this is not a function")
}

func (c *checker) checkCall(cl *call) (node, *Error) {
	if f := own.find(cl.name); f != nil {
		return f.check(c, cl)
	}
	b, ok := builtins[cl.name]
	if !ok {
		return nil, c.unknownFunction(cl)
	}
	if b.Category == "arrays" || b.Category == "maps" {
		c.loose++
		defer func() { c.loose-- }()
	}
	if b.special != nil {
		return b.special(c, cl)
	}
	_, rounds := roundModes[cl.name]
	if rounds && len(cl.args) > 0 && !c.retyping {
		c.expectFormula(cl.args[0])
	}
	args, err := c.checkArgs(cl, 0)
	if err != nil {
		return nil, err
	}
	out, err := c.callWith(cl.name, spanOf(cl.at), args)
	if err == nil && rounds {
		out = cmp.Or(c.roundedCall(cl, args, out), out)
	}
	return out, err
}

// nestedCall types the functions that take a list or an object in place of a scalar. It returns nil
// for other calls.
func (c *checker) nestedCall(name string, at span, args []node) node {
	if len(args) != 1 {
		return nil
	}
	switch k := args[0].info().t.kind; {
	case name == "json" && k != kJSON && k != kNull:
		return c.toJSON(args[0], kJSON, at, appendJSON)
	case name == "string" && k.nested():
		return c.stringOfNested(args[0], at)
	case name == "len" && k.nested():
		n := c.strictCall(plain(kInt), at, func(e *Eval, args []value) (value, error) {
			return value{k: kInt, i: int64(len(e.present(args[0].x).values))}, nil
		}, args[0])
		if k == kList {
			n = withColumns(n, lenColumns)
		}
		return n
	}
	return nil
}

// callWith types a call of an overloaded function, whose arguments may be untyped.
func (c *checker) callWith(name string, at span, args []node) (node, *Error) {
	if name == "decimal" && len(args) > 0 && args[0].info().exact != nil {
		args[0] = c.exactly(args[0])
	}
	if name == "fromJSON" && len(args) == 1 && isWrittenArray(args[0]) {
		return newApply(typ{kind: kJSON}, fn1[string, string](sameText), true, costCall, at.from, at.to, args[0]), nil
	}
	if name == "substr" && len(args) == 3 {
		args[0] = startForSubstr(args)
	}
	if len(args) > 0 && args[0].info().t.kind == kAny {
		switch name {
		case "json":
			return c.toJSON(args[0], kJSON, at, appendJSON), nil
		case "decimal": // from its text, since a JSON number can have more digits than a float64
			args[0] = c.toJSON(args[0], kJSON, at, appendOriginalJSON)
		case "ceil", "floor", "round":
			args[0] = c.narrow(args[0], kFloat)
		}
	}
	return c.withUntyped(at, func(c *checker, args []node) (node, *Error) { return c.overloaded(name, at, args...) }, args...)
}

func (c *checker) unknownFunction(cl *call) *Error {
	hint := cmp.Or(otherNameHint(cl), didYouMean(cl.name, slices.AppendSeq(own.names(), maps.Keys(builtins))))
	if hint == "" && c.schema.Index(cl.name) >= 0 {
		hint = cl.name + " is a column"
	}
	return errorAt(cl.at, "unknown-function", hint, "unknown function %q", cl.name).ifAggregate(cl.name)
}

// otherNames maps function names from expr-lang and SQL to hints.
var otherNames = map[string]string{
	"uppercase": "write upper(s)", "toUpper": "write upper(s)", "lowercase": "write lower(s)", "toLower": "write lower(s)", "strip": "write trim(s)",
	"substring": "write substr(s, from, n)", "length": "write len(s)", "size": "write len(s)",
	"ifnull": "write a ?? b", "nvl": "write a ?? b", "isnull": "write x == nil", "nullif": "write if a == b {nil} else {a}",
	"if": "write if c {a} else {b}", "iif": "write if c {a} else {b}", "case": "write if c {a} else {b}",
	"mod": "write a % b", "pow": "write a ^ b", "power": "write a ^ b", "div": "write idiv(a, b)",
	"to_date": "write date(x) or date(parse_time(s, layout))", "make_date": "write date(year, month, day)",
	"datediff": "write date(a) - date(b)", "date_diff": "write date(a) - date(b)", "date_add": "write d + days or add_months(d, n)", "dateadd": "write d + days or add_months(d, n)",
	"strptime": "write parse_time(s, layout)", "to_timestamp": "write parse_time(s, layout) or from_unix(n, unit)",
	"strftime": "write format_time(t, layout)", "date_trunc": `write truncate(t, "1h")`, "extract": "write year(t), hour(t) and the like",
	"toJSON":  "write json(x), or string(x) for the text of a JSON value",
	"toPairs": "write entries(m)", "fromPairs": "write to_map(entries)", "cast": "write int(x), float(x), string(x) or bool(x)",
	"regexp_extract": "write regex_extract(s, pattern, group)", "regexp_matches": "write s matches pattern", "random": "expressions are deterministic", "rand": "expressions are deterministic",
	"log": "write ln(x), log10(x) or log2(x)", "regexp_replace": "write regex_replace(s, pattern, with)", "regexp_extract_all": "write regex_extract_all(s, pattern)",
	"lpad": "write pad(s, width, fill)", "rpad": "write pad(s, -width, fill)", "printf": "write format(template, ...)", "sprintf": "write format(template, ...)",
	"toBase64": "write base64(s)", "fromBase64": "write from_base64(s)", "unhex": "write from_hex(s)", "week": "write iso_week(t)", "try_cast": "write try(int(x)) and the like",
	"lag": "write previous(x) in an aggregate with window: {last: unlimited}", "lead": "write next(x) in an aggregate with window: {next: 10m}",
	"contains": "write s contains sub", "startsWith": "write s startsWith prefix", "endsWith": "write s endsWith suffix",
}

// overloaded types a call by the first overload that fits, or the first that fits
// once integers are converted to floats.
func (c *checker) overloaded(name string, at span, args ...node) (node, *Error) {
	b := builtins[name]
	if n := c.nestedCall(name, at, args); n != nil {
		return n, nil
	}
	if len(args) == 1 && isNil(args[0]) && b.Category == "conversion" {
		return newConstant(b.overloads[0].result, at.from, at.to, nullValue), nil
	}
	for _, promote := range []bool{false, true} {
		for k := range b.overloads {
			if o := &b.overloads[k]; o.fits(args, promote) {
				n, err := c.bind(o, at, args)
				if call, ok := n.(*apply); ok {
					call.name = name
				}
				return n, err
			}
		}
	}
	return nil, c.noOverload(b, at, args)
}

// fits reports whether the arguments have the parameters' kinds. A constant parameter takes
// only a constant where another overload would take the argument.
func (o *overload) fits(args []node, promote bool) bool {
	if len(args) != len(o.params) {
		return false
	}
	for i, p := range o.params {
		if k := args[i].info().t.kind; !p.takes(k) && !(promote && k.numeric() && p.kind == kFloat) {
			return false
		}
		if _, isConst := constOf(args[i]); p.needsConstant() && !isConst {
			return false
		}
	}
	return true
}

func (p param) takes(k kind) bool { return k == p.kind || p.kind == kDecimal && k.isDecimal() }

// bind makes the node of a call to an overload that fits.
func (c *checker) bind(o *overload, at span, args []node) (node, *Error) {
	fn := o.fn
	result := o.result
	fails := o.fails
	operands := args
	if o.bind != nil || o.local != nil || o.typed != nil {
		consts := make([]value, len(args))
		operands = nil
		for i, p := range o.params {
			if p.constant {
				consts[i], _ = constOf(args[i])
			} else {
				operands = append(operands, args[i])
			}
		}
		var fault *argError
		switch {
		case o.local != nil && o.params[len(args)-1].name == zoneParam && !isConst(args[len(args)-1]):
			fn, fault = zoneByRow(o.local, consts[:len(consts)-1])
			operands, fails = append(operands, args[len(args)-1]), true
		case o.local != nil:
			zone, named, err := c.zoneOf(o, args)
			if err != nil {
				return nil, err
			}
			if named {
				consts = consts[:len(consts)-1]
			}
			fn, fault = o.local(consts, zone, named)
		case o.typed != nil:
			result.kind, fn, fault = o.typed(args[0].info().t.kind, consts)
		default:
			fn, fault = o.bind(consts)
		}
		if fault != nil {
			return nil, c.errorf(args[fault.arg].info(), "bad-argument", fault.hint, "%s", fault.msg)
		}
	} else {
		operands = make([]node, len(args))
		for i, p := range o.params {
			operands[i] = c.as(p.kind, args[i])
		}
	}
	n := newApply(result, fn, fails, cmp.Or(o.cost, costCall), at.from, at.to, operands...)
	if o.weight != nil && (c.opts.MaxWork > 0 || isConst(args[0])) { // see maxFoldWork
		n.weight = o.weight(args)
	}
	return n, nil
}

// noOverload explains why no overload fits, using the closest one.
func (c *checker) noOverload(b *builtin, at span, args []node) *Error {
	usage := strings.Join(b.Signatures, ", or ")
	best, bestAt := -1, -1
	for k := range b.overloads {
		o := &b.overloads[k]
		if len(o.params) != len(args) {
			continue
		}
		i := 0
		for i < len(args) && o.params[i].takes(args[i].info().t.kind) && (!o.params[i].needsConstant() || isConst(args[i])) {
			i++
		}
		if i > bestAt {
			best, bestAt = k, i
		}
	}
	if best < 0 {
		err := &Error{From: at.from, To: at.to, Rule: "argument-count",
			Msg: fmt.Sprintf("%s does not take %d argument%s", b.Name, len(args), plural(len(args)))}
		return err.withUsage(usage)
	}
	arg, want := args[bestAt].info(), b.overloads[best].params[bestAt]
	switch {
	case want.takes(arg.t.kind):
		return c.errorf(arg, "not-constant", "", "%s of %s must be a constant", want.name, b.Name).withUsage(usage)
	case arg.t.kind == kNull:
		return c.errorf(arg, "always-null", "", "%s of nil is always null", b.Name)
	case bestAt == 0 && len(b.overloads) > 1:
		return c.errorf(arg, "type-mismatch", "it takes "+firstKinds(b), "%s does not take %s", b.Name, arg.t.kind)
	}
	return c.errorf(arg, "type-mismatch", castHint(arg.t.kind, want.kind), "%s of %s must be %s, got %s", want.name, b.Name, want.kind, arg.t.kind)
}

// firstKinds lists what the first argument of a function may be.
func firstKinds(b *builtin) string {
	var kinds []string
	for k := range b.overloads {
		if name := b.overloads[k].params[0].kind.String(); !slices.Contains(kinds, name) {
			kinds = append(kinds, name)
		}
	}
	last := len(kinds) - 1
	if last == 0 {
		return kinds[0]
	}
	return strings.Join(kinds[:last], ", ") + " or " + kinds[last]
}

func isConst(n node) bool {
	_, ok := constOf(n)
	return ok
}

func plural(n int) string {
	if n == 1 {
		return ""
	}
	return "s"
}
