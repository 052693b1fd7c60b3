package expr

import (
	"fmt"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/internal/contract/undeclared"
)

// Members of objects are columns: customer.id is found by its path, and nothing is left
// of the object when the expression runs. It is put together only where it is used as a whole.

// objectMember returns the column that x.name refers to, or nil if x is not an object.
func (c *checker) objectMember(n *ast.MemberNode) (node, *Error) {
	path := c.path(n)
	if len(path) < 2 {
		return nil, nil
	}
	if k := c.schema.Lookup(path...); k >= 0 {
		return c.column(k, n), nil
	}
	outer := path[:len(path)-1]
	members := c.schema.Members(outer...)
	if members == nil {
		return nil, nil
	}
	if c.schema.Members(path...) != nil {
		return c.object(path, n), nil
	}
	name := path[len(path)-1]
	return nil, errorAt(n, "unknown-column", memberHint(name, members, undeclared.Of(c.schema, outer...) >= 0), "%s has no member %q", strings.Join(outer, "."), name)
}

// objectIsNull types object == nil and object != nil, and returns nil for other comparisons. An
// object is null if all its members are.
func (c *checker) objectIsNull(n *ast.BinaryNode) (out node) {
	object, other := n.Left, n.Right
	if _, ok := object.(*ast.NilNode); ok {
		object, other = other, object
	}
	path := c.path(object)
	if _, ok := other.(*ast.NilNode); !ok || n.Operator != "==" && n.Operator != "!=" || len(path) == 0 || c.schema.Members(path...) == nil {
		return nil
	}
	at, not := spanOf(n), n.Operator == "!="
	for _, k := range c.schema.Find(strings.Join(path, ".")) {
		test := c.checkIsNull(c.column(k, object), not, at)
		if out == nil {
			out = test
		} else {
			out = newLogic(not, out, test, at.from, at.to)
		}
	}
	return out
}

// object returns the object at a path of the schema as one value.
func (c *checker) object(path []string, at ast.Node) node {
	var fields []field
	var members []node
	null := true
	for _, name := range c.schema.Members(path...) {
		var m node
		inner := append(slices.Clip(path), name)
		k := c.schema.Lookup(inner...)
		if k >= 0 {
			m = c.column(k, at)
		} else {
			m = c.object(inner, at)
		}
		f := field{name: name, shape: shapeOf(m).asPart(), undeclared: k >= 0 && undeclared.Is(c.schema.Columns[k])}
		fields, members = append(fields, f), append(members, m)
		null = null && m.info().t.null
	}
	s, sorted := objectOf(fields).orNull(null), make([]node, len(members))
	for i, f := range s.fields {
		sorted[f.place] = members[i]
	}
	return withColumns(lenientCall(s, spanOf(at), func(e *Eval, members []value) (value, error) {
		if null && !slices.ContainsFunc(members, func(v value) bool { return !v.null }) {
			return nullValue, nil
		}
		members = cloneInSlab(&e.values, members)
		markUndeclared(s, members)
		return e.compositeValue(kObject, s.names, members), nil
	}, sorted...), func(e *Eval, _ *rowCall, members []vec, sel []int32) vec {
		return e.objectsOf(members, null, sel)
	})
}

// box returns the root of a program whose value is an object: a list that has it as its one element.
func (c *checker) box(object node, syntax ast.Node) (node, *Error) {
	i, s := object.info(), shapeOf(object)
	switch path := c.path(syntax); {
	case !c.opts.Objects && len(path) > 0 && c.schema.Members(path...) != nil:
		name := strings.Join(path, ".")
		return nil, c.errorf(i, "type-mismatch", fmt.Sprintf("name one of its members, such as %s.%s", name, s.fields[0].name), "%s is an object", name)
	case !c.opts.Objects || s.asPart().elementSchema(0).Plain():
		return nil, c.errorf(i, "type-mismatch", "name one of its members, or convert it with json(...)", "a computed object cannot be a column")
	}
	s.null = false // the list is null instead
	return withColumns(exactCall(listOf(s), span{i.from, i.to}, func(e *Eval, args []value) (value, error) {
		return e.listValue(cloneInSlab(&e.values, args)), nil
	}, object), func(e *Eval, _ *rowCall, args []vec, sel []int32) vec {
		rows := e.notNull(&args[0], e.rows(sel))
		out := e.listsOfOne(args[0], rows)
		e.nullExcept(&out, sel, rows)
		return e.hold(out)
	}), nil
}

// unbox returns the objects in column k, which has the results of a program with Members.
func (c *checker) unbox(k int, at ast.Node) node {
	boxes := c.column(k, at)
	s := shapeOf(boxes).elem.orNull(c.schema.Columns[k].Type.Nullable)
	return withColumns(lenientCall(s, spanOf(at), func(_ *Eval, args []value) (value, error) {
		if args[0].null {
			return nullValue, nil
		}
		return args[0].elems()[0], nil
	}, boxes), endColumns(false))
}

// path returns the names that lead from a column or object to a member. It returns nil for
// other nodes, and for paths longer than any in the schema.
func (c *checker) path(n ast.Node) []string {
	var names []string // the innermost first
	for len(names) < c.deepest {
		switch m := n.(type) {
		case *ast.ChainNode:
			n = m.Node
		case *ast.IdentifierNode:
			if m.Value != "$env" {
				names = append(names, m.Value)
			}
			slices.Reverse(names)
			return names
		case *ast.MemberNode:
			name, ok := m.Property.(*ast.StringNode)
			if !ok {
				return nil
			}
			names = append(names, name.Value)
			n = m.Node
		default:
			return nil
		}
	}
	return nil
}
