package expr

import (
	"fmt"
	"slices"
	"strings"

	"github.com/expr-lang/expr/ast"
)

// Members of objects are columns: customer.id is found by its path, and nothing is left
// of the object when the expression runs.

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
	if inner := c.schema.Members(path...); inner != nil {
		return nil, isObject(n, strings.Join(path, "."), inner)
	}
	name := path[len(path)-1]
	return nil, errorAt(n, "unknown-column", memberHint(name, members), "%s has no member %q", strings.Join(outer, "."), name)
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
		if test := c.checkIsNull(c.column(k, object), not, at); out == nil {
			out = test
		} else {
			out = newLogic(not, out, test, at.from, at.to)
		}
	}
	return out
}

// isObject returns the error of an object where a value is needed.
func isObject(n ast.Node, name string, members []string) *Error {
	return errorAt(n, "type-mismatch", fmt.Sprintf("name one of its members, such as %s.%s", name, members[0]), "%s is an object", name)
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
