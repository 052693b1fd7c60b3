package expr

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/internal/contract/diagnosis"
	"github.com/millrace/millrace/internal/contract/presence"
	"github.com/millrace/millrace/internal/contract/undeclared"
	"github.com/millrace/millrace/operators/columnar"
)

// maxEvaluatedNodes bounds a typed tree. `x in [a, b]` evaluates x for each item, so a chain of such tests
// doubles with each.
const maxEvaluatedNodes = 100 * MaxNodes

// maxFoldWork bounds the work on constants, in the units of Options.MaxWork. The rest is left to the rows.
const maxFoldWork = 32 << 20

// checker turns expr's syntax tree into a typed tree of nodes. expr's own checker would give Go's
// types and expr's rules for them: int64+int64 is int, and nil is an error.
type checker struct {
	text   string
	schema *columnar.Schema
	opts   Options

	literals map[int]string // see literalTexts
	deepest  int            // length of the longest path to a member of an object; 0 if there is none

	typed     map[ast.Node]node // the parts so far
	retyping  bool              // a part stands for its exact form; see addExactForm
	exactUses int               // exact forms in the program, other than those of single literals

	formulas map[ast.Node]*formula // see check_rounded.go

	closures []*closure        // around the current node, innermost last
	uses     map[ast.Node]bool // see usesElement
	acc      *accumulator      // of the innermost reduce around the current node
	// loose counts the array functions and literals around the current node. Inside one, JSON needs no
	// conversion, and the branches of a choice may differ in kind.
	loose int
	tries int // calls of try around the current node

	lets   []letVar // innermost last
	slots  int      // variables so far
	nodes  int      // nodes visited, against MaxNodes
	depth  int      // nesting, against MaxDepth
	worked int64    // on constants, against Options.MaxWork
	zone   string   // see Program.Zone
}

// letVar is a name bound by let: to a slot, or to a constant.
type letVar struct {
	name      string
	inClosure bool
	bind      func(from, to int) node
}

// errorf returns an error positioned at a typed node.
func (c *checker) errorf(i *base, rule, hint, format string, args ...any) *Error {
	return &Error{From: i.from, To: max(i.to, i.from+1), Rule: rule, Hint: hint, Msg: fmt.Sprintf(format, args...)}
}

// errorAt returns an error at a node of the syntax tree.
func errorAt(n ast.Node, rule, hint, format string, args ...any) *Error {
	l := n.Location()
	return &Error{From: l.From, To: max(l.To, l.From+1), Rule: rule, Hint: hint, Msg: fmt.Sprintf(format, args...)}
}

// check types a node that is nested in another one.
func (c *checker) check(n ast.Node) (node, *Error) {
	c.depth++
	defer func() { c.depth-- }()
	if c.depth > MaxDepth {
		l := n.Location()
		return nil, tooDeep(l.From, max(l.To, l.From+1))
	}
	return c.checkChain(n)
}

// checkChain types the left operand of a chain such as a + b + c, or the last
// branch of an if-else-if, which do not count as nesting.
func (c *checker) checkChain(n ast.Node) (node, *Error) {
	if known := c.typed[n]; known != nil && c.retyping {
		return cmp.Or(c.exactForm(known), known), nil
	}
	if err := c.count(n); err != nil {
		return nil, err
	}
	out, err := c.checkOnce(n)
	if err != nil {
		return nil, err
	}
	if out.info().size > maxEvaluatedNodes {
		return nil, errorAt(n, "too-large", "name a part that is compared many times with let", "%s", msgTooManyParts)
	}
	c.typed[n] = out
	return out, nil
}

func (c *checker) checkOnce(n ast.Node) (node, *Error) {
	if len(c.closures) > 0 && !c.usesElement(n) {
		defer delete(c.formulas, n) // its operands have no values inside the closure
		return c.hoist(n)
	}
	out, err := c.dispatch(n)
	if err != nil {
		return nil, err
	}
	c.addFormula(n)
	folded, err := c.fold(out)
	switch {
	case err == nil:
		c.addExactForm(n, folded)
	case c.formulas[n].isRounded(): // only the rounded result has to fit
		return out, nil
	}
	return folded, err
}

// count bounds the work. The tree may share nodes (a ?: b, a < b < c), so that the
// parser's own count is not enough.
func (c *checker) count(n ast.Node) *Error {
	if c.nodes++; c.nodes > MaxNodes {
		return errorAt(n, "too-large", "", "%s", msgTooManyParts)
	}
	return nil
}

func (c *checker) dispatch(n ast.Node) (node, *Error) {
	l := n.Location()
	switch n := n.(type) {
	case *ast.NilNode:
		return newConstant(typ{kNull, true}, l.From, l.To, nullValue), nil
	case *ast.IntegerNode:
		return newConstant(typ{kind: kInt}, l.From, l.To, value{i: int64(n.Value)}), nil
	case *ast.FloatNode:
		return c.floatLiteral(n), nil
	case *ast.BoolNode:
		return newConstant(typ{kind: kBool}, l.From, l.To, boolValue(n.Value)), nil
	case *ast.StringNode:
		return newConstant(typ{kind: kString}, l.From, l.To, value{s: n.Value}), nil
	case *ast.BytesNode:
		return newConstant(typ{kind: kBytes}, l.From, l.To, value{s: string(n.Value)}), nil
	case *ast.IdentifierNode:
		return c.checkName(n)
	case *ast.UnaryNode:
		return c.checkUnary(n)
	case *ast.BinaryNode:
		return c.checkBinary(n)
	case *ast.MemberNode:
		return c.checkMember(n)
	case *ast.ChainNode:
		return c.check(n.Node)
	case *ast.CallNode:
		return c.checkCallNode(n)
	case *ast.BuiltinNode:
		return c.checkCall(&call{name: n.Name, args: n.Arguments, at: n})
	case *ast.ConditionalNode:
		return c.checkChoice(n)
	case *ast.VariableDeclaratorNode:
		return c.checkLet(n)
	case *ast.ArrayNode:
		return c.checkListLiteral(n)
	case *ast.MapNode:
		return c.checkObjectLiteral(n)
	case *ast.SliceNode:
		return c.checkSlice(n)
	case *ast.PointerNode:
		return c.checkPointer(n)
	case *ast.SequenceNode:
		return nil, errorAt(n, "syntax", "name a value with let x = ...; and use it after the semicolon", "only the last of several expressions would count")
	}
	return nil, errorAt(n, "syntax", "", "this construct is not supported")
}

// fold replaces a node over constants by its value. A failure becomes a compile error.
func (c *checker) fold(n node) (node, *Error) {
	i := n.info()
	_, fails := n.(*failure)
	if _, own := n.(*ownCall); own || fails || c.opts.noFold {
		return n, nil
	}
	if len(i.children) == 0 || i.opaque {
		if a, ok := n.(*apply); !ok || len(a.args) > 0 {
			return n, nil
		}
	}
	for _, k := range i.children {
		if _, ok := k.(*constant); !ok {
			return n, nil
		}
	}
	e := &Eval{p: &Program{text: c.text}, n: 1, maxText: maxBatchText, kernels: map[*stateful]kernel{},
		meter: meter{worked: c.worked, maxWork: cmp.Or(max(c.opts.MaxWork, 0), maxFoldWork)}}
	v, fault := n.row(e, 0)
	c.worked = e.worked
	if fault != nil && (c.tries > 0 || c.opts.MaxWork <= 0 && e.worked > maxFoldWork) {
		return n, nil
	}
	if fault != nil {
		err := &Error{From: fault.From, To: max(fault.To, fault.From+1), Rule: "always-fails", Msg: "this fails for every row: " + fault.Msg}
		return nil, diagnosis.With(err, diagnosis.Of(fault))
	}
	v.s = strings.Clone(v.s)
	return newConstant(i.t, i.from, i.to, v), nil
}

func (c *checker) checkName(n *ast.IdentifierNode) (node, *Error) {
	l := n.Location()
	for k := len(c.lets) - 1; k >= 0; k-- {
		if c.lets[k].name == n.Value {
			return c.lets[k].bind(l.From, l.To), nil
		}
	}
	return c.columnNamed(n.Value, n)
}

// column reads column k of the schema.
func (c *checker) column(k int, at ast.Node) node {
	l := at.Location()
	t := c.schema.Columns[k].Type
	s := columnShape(t)
	out := &column{base: newBase(s.typ, l.From, l.To, 0), index: k}
	out.shape, out.opaque = s, t.Kind == columnar.List
	return out
}

func (c *checker) columnNamed(name string, at ast.Node) (node, *Error) {
	if k := c.schema.Index(name); k >= 0 {
		if call := c.opts.callOf(name, at); call != nil {
			return c.result(call, k, at)
		}
		return c.column(k, at), nil
	}
	if c.schema.Members(name) != nil {
		return c.object([]string{name}, at), nil
	}
	switch name {
	case "null", "NULL", "None", "none", "undefined":
		return nil, errorAt(at, "unknown-column", "write nil", "unknown column %q", name).about(diagnosis.MisspeltLiteral, name)
	case "True", "TRUE", "False", "FALSE":
		return nil, errorAt(at, "unknown-column", "write "+strings.ToLower(name), "unknown column %q", name).about(diagnosis.MisspeltLiteral, name)
	}
	names := slices.DeleteFunc(c.schema.Names(), presence.IsColumn)
	for _, e := range c.schema.Entries() {
		if e.Column < 0 {
			names = append(names, e.Name)
		}
	}
	for _, v := range c.lets {
		names = append(names, v.name)
	}
	hint := didYouMean(name, names)
	if undeclared.Of(c.schema) >= 0 {
		hint = undeclared.Hint(hint, name)
	}
	if hint == "" {
		switch _, isFunc := builtins[name]; {
		case isFunc || own.find(name) != nil:
			hint = fmt.Sprintf("%s is a function: write %s(...)", name, name)
		case len(names) == 0:
			hint = "there are no columns here"
		case len(names) <= 12:
			hint = "the columns are " + strings.Join(names, ", ")
		}
	}
	return nil, errorAt(at, "unknown-column", hint, "unknown column %q", name).about(diagnosis.UnknownColumn, name)
}

func (c *checker) checkLet(n *ast.VariableDeclaratorNode) (node, *Error) {
	inClosure := len(c.closures) > 0
	if c.schema.Find(n.Name) != nil && c.loose == 0 {
		return nil, errorAt(n, "shadowed-column", "choose another name", "let %s would hide the column %s", n.Name, n.Name)
	}
	val, err := c.check(n.Value)
	if err != nil {
		return nil, err
	}
	if out, err := c.letJSONText(n, val); out != nil || err != nil {
		return out, err
	}
	if cst, ok := val.(*constant); ok {
		bind := func(from, to int) node {
			k := newConstant(cst.t, from, to, cst.v)
			k.exact = cst.exact
			return k
		}
		return c.inScope(letVar{name: n.Name, inClosure: inClosure, bind: bind}, n.Expr)
	}
	slot, exact := c.slots, val.info().exact
	exactSlot := slot + 1
	c.slots += 1 + b2i(exact != nil)
	read := func(val node, slot, from, to int) *variable {
		v := newVariable(shapeOf(val), slot, from, to)
		v.opaque = val.info().opaque
		return v
	}
	bind := func(from, to int) node {
		v := read(val, slot, from, to)
		if exact != nil {
			v.exact = read(exact, exactSlot, from, to)
		}
		return v
	}
	body, err := c.inScope(letVar{name: n.Name, inClosure: inClosure, bind: bind}, n.Expr)
	if err != nil {
		return nil, err
	}
	l := n.Location()
	around := func(body node) node {
		if exact != nil && readsSlot(body, exactSlot) {
			body = newLet(exactSlot, exact, body, l.From, l.To)
		}
		return newLet(slot, val, body, l.From, l.To)
	}
	out := around(body)
	if e := body.info().exact; e != nil {
		out.info().exact = around(e)
	}
	return out, nil
}

func (c *checker) inScope(v letVar, body ast.Node) (node, *Error) {
	c.lets = append(c.lets, v)
	defer func() { c.lets = c.lets[:len(c.lets)-1] }()
	return c.checkChain(body)
}

func (c *checker) checkChoice(n *ast.ConditionalNode) (node, *Error) {
	cond, err := c.check(n.Cond)
	if err != nil {
		return nil, err
	}
	cond = c.narrow(cond, kBool)
	if err := c.needBool(cond, "the condition"); err != nil {
		return nil, err
	}
	yes, err := c.check(n.Exp1)
	if err != nil {
		return nil, err
	}
	no, err := c.checkChain(n.Exp2)
	if err != nil {
		return nil, err
	}
	both, err := c.unify("the branches", yes, no)
	if err != nil {
		return nil, err
	}
	if v, ok := constOf(cond); ok {
		return both[1-int(v.i)], nil
	}
	i := cond.info()
	return newChoice(both[0].info().t.orNull(nullable(both...)), cond, both[0], both[1], i.from, i.to), nil
}
