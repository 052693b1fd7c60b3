package expr

import (
	"slices"

	"github.com/expr-lang/expr/ast"
)

// closure is an expression that an array function evaluates for each element. Its body is an
// ordinary tree, in which the element is a variable.
type closure struct {
	body node
	elem *shape
	slot int // of the element; that of its index follows

	// outer holds the parts that depend on no element, of this closure and those within it. They are
	// computed once for a row.
	outer []outerValue
	// needs lists the outer values that a condition reads. If one is null, so is the result.
	needs     []*variable
	condition bool

	inputs  []*variable // all that the body reads, except the element and its index
	indexed bool        // the body reads the index
}

type outerValue struct {
	node
	slot     int
	optional bool // the exact form of the value before it, which the body may not read
}

// outerVariable reads an outerValue. If that has failed, the fault counts only where the value is used.
type outerVariable struct{ variable }

func (n *outerVariable) row(e *Eval, _ int32) (value, *Fault) {
	return e.rowVars[n.slot], e.outerFaults[n.slot]
}

// visitor reduces a list to a result. each returns the closure's tagged value for an element.
type visitor func(e *Eval, elems []value, each func(i int) (value, bool)) (value, error)

// closureCall is an array function with a closure.
type closureCall struct {
	rowOnly
	*closure
	list   node
	visit  visitor
	reduce reducer      // nil if there is no column program
	acc    *accumulator // of the function reduce
	maps   bool         // it is the function map
}

// checkClosure types a closure over the elements of list. Without n, it is the element itself.
func (c *checker) checkClosure(list node, n ast.Node, condition bool) (*closure, *Error) {
	f := &closure{elem: shapeOf(list).elem, slot: c.slots, condition: condition}
	if f.elem.kind == kNull {
		f.elem = untyped
	}
	c.slots += 2
	c.closures = append(c.closures, f)
	defer func() { c.closures = c.closures[:len(c.closures)-1] }()
	if p, ok := n.(*ast.PredicateNode); ok {
		n = p.Node
	}
	var err *Error
	if n == nil {
		f.body = newVariable(f.elem, f.slot, list.info().from, list.info().to)
	} else if f.body, err = c.check(n); err != nil {
		return nil, err
	}
	if !condition {
		return f, nil
	}
	f.body = c.narrow(f.body, kBool)
	return f, c.needBool(f.body, "the condition")
}

func (c *checker) checkPointer(n *ast.PointerNode) (node, *Error) {
	if len(c.closures) == 0 {
		return nil, errorAt(n, "syntax", "", "# and a leading dot mean the element of an array, inside of filter(...), any(...) and the like")
	}
	f, at := c.closures[len(c.closures)-1], spanOf(n)
	switch n.Name {
	case "":
		return newVariable(f.elem, f.slot, at.from, at.to), nil
	case "index":
		return newVariable(plain(kInt), f.slot+1, at.from, at.to), nil
	case "acc":
		if c.acc != nil {
			return newVariable(c.acc.shape, c.acc.slot, at.from, at.to), nil
		}
	}
	return nil, errorAt(n, "syntax", "# is the element and #index its position", "unknown name #%s", n.Name)
}

// hoist types a part of a closure that depends on no element, and returns the variable that holds it.
func (c *checker) hoist(n ast.Node) (node, *Error) {
	closures := c.closures
	c.closures = nil
	x, err := c.checkChain(n)
	c.closures = closures
	if err != nil {
		return nil, err
	}
	_, isColumn := x.(*column)
	needed := isColumn || !x.info().opaque // not what is looked up in an array, which is like an element
	if x.info().t.kind == kJSON {
		x = c.convert(x, untyped)
	} else if _, ok := x.(*constant); ok {
		return x, nil
	}
	v, f := c.addOuter(x, false), closures[len(closures)-1]
	if f.condition && needed {
		f.needs = append(f.needs, &v.variable)
		v.shape.null = false
		v.t.null = false
	}
	if exact := x.info().exact; exact != nil {
		e := c.addOuter(exact, true)
		v.exact = e
		e.shape.null = v.t.null
		e.t.null = v.t.null
	}
	return v, nil
}

// addOuter returns the variable of a value that the outermost closure computes once for a row.
func (c *checker) addOuter(x node, optional bool) *outerVariable {
	v := &outerVariable{*newVariable(shapeOf(x), c.slots, x.info().from, x.info().to)}
	c.closures[0].outer = append(c.closures[0].outer, outerValue{x, c.slots, optional})
	c.slots++
	v.fails = x.info().fails
	return v
}

// usesElement reports whether a part of a closure can depend on an element.
func (c *checker) usesElement(n ast.Node) bool {
	uses, known := c.uses[n] // the tree may share nodes
	if known {
		return uses
	}
	switch n := n.(type) {
	case *ast.PointerNode, *ast.VariableDeclaratorNode:
		uses = true
	case *ast.IdentifierNode:
		uses = slices.ContainsFunc(c.lets, func(v letVar) bool { return v.inClosure && v.name == n.Value })
	default: // fail stays in its place, where it gets its type
		uses = isCallOf(n, "fail") && own.find("fail") == nil || slices.ContainsFunc(syntaxChildren(n), func(k ast.Node) bool { return k != nil && c.usesElement(k) })
	}
	c.uses[n] = uses
	return uses
}

// syntaxChildren returns the operands of a node of the syntax tree. Those of a slice can be nil.
func syntaxChildren(n ast.Node) []ast.Node {
	switch n := n.(type) {
	case *ast.UnaryNode:
		return []ast.Node{n.Node}
	case *ast.BinaryNode:
		return []ast.Node{n.Left, n.Right}
	case *ast.ChainNode:
		return []ast.Node{n.Node}
	case *ast.MemberNode:
		return []ast.Node{n.Node, n.Property}
	case *ast.SliceNode:
		return []ast.Node{n.Node, n.From, n.To}
	case *ast.CallNode:
		return n.Arguments
	case *ast.BuiltinNode:
		return n.Arguments
	case *ast.PredicateNode:
		return []ast.Node{n.Node}
	case *ast.ConditionalNode:
		return []ast.Node{n.Cond, n.Exp1, n.Exp2}
	case *ast.ArrayNode:
		return n.Nodes
	case *ast.MapNode:
		return n.Pairs
	case *ast.PairNode:
		return []ast.Node{n.Key, n.Value}
	}
	return nil
}

func newClosureCall(s *shape, at span, list node, f *closure, visit visitor, reduce reducer) *closureCall {
	f.findInputs(f.body)
	f.outer = slices.DeleteFunc(f.outer, func(o outerValue) bool {
		return o.optional && !slices.ContainsFunc(f.inputs, func(v *variable) bool { return v.slot == o.slot })
	})
	children := []node{list, f.body}
	for _, o := range f.outer {
		children = append(children, o.node)
	}
	return &closureCall{rowOnly: newRowOnly(s.orNull(true), at, children...), closure: f, list: list, visit: visit, reduce: reduce}
}

func (n *closureCall) row(e *Eval, i int32) (value, *Fault) {
	list, fault := n.list.row(e, i)
	if fault != nil || list.null {
		return nullValue, fault
	}
	for _, o := range n.outer {
		e.rowVars[o.slot], e.outerFaults[o.slot] = o.row(e, i)
	}
	for _, v := range n.needs {
		if e.rowVars[v.slot].null && e.outerFaults[v.slot] == nil {
			return nullValue, nil
		}
	}
	e.beginFunction()
	e.closures++
	elems := list.elems()
	v, err := n.visit(e, elems, func(k int) (v value, ok bool) {
		v, fault = n.element(e, i, k, elems[k])
		return v, fault == nil
	})
	e.closures--
	if fault != nil {
		return nullValue, fault
	}
	return n.result(e, v, err)
}

// element evaluates the closure for element k of row i.
func (n *closureCall) element(e *Eval, i int32, k int, elem value) (value, *Fault) {
	elem, err := elem.as(n.elem.kind)
	if err != nil {
		return nullValue, e.faultOf(&n.base, err)
	}
	e.rowVars[n.slot], e.rowVars[n.slot+1] = elem, value{i: int64(k)}
	before := len(e.arena)
	v, fault := e.taggedRow(n.body, i)
	if fault != nil {
		return nullValue, fault
	}
	if err = e.step(1 + max(0, len(e.arena)-before)/bytesPerStep); err == nil {
		err = e.work(n.body.info().cost)
	}
	if err != nil {
		return nullValue, e.faultOf(&n.base, err)
	}
	return v, nil
}
