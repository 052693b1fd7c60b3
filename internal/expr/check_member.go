package expr

import (
	"slices"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser"
)

// checkMember types x.name and x[i]: of objects, lists and JSON values, of the parts of split, and
// of $env, which reaches columns whose names are not identifiers.
func (c *checker) checkMember(n *ast.MemberNode) (node, *Error) {
	if object, name, ok := constantMember(n); ok && object == "$env" {
		return c.columnNamed(name, n)
	}
	if x, err := c.objectMember(n); x != nil || err != nil {
		return x, err
	}
	if s, ok := splitCall(n); ok {
		return c.checkSplitPart(n, s)
	}
	x, err := c.checkChain(n.Node)
	if err != nil {
		return nil, err
	}
	switch k := x.info().t.kind; k {
	case kJSON, kAny, kList, kObject:
		key, err := c.check(n.Property)
		if err != nil {
			return nil, err
		}
		if k == kJSON && key.info().t.kind != kAny {
			return c.checkJSONMember(n, x, key)
		}
		return c.checkPart(n, x, key)
	case kString:
		return nil, errorAt(n, "type-mismatch", "for a part of a string write substr(s, from, n), which counts characters", "a string has no elements")
	default:
		return nil, errorAt(n, "type-mismatch", "", "%s has no members", k)
	}
}

// constantMember splits object.name or object["name"].
func constantMember(n *ast.MemberNode) (object, name string, ok bool) {
	id, isName := n.Node.(*ast.IdentifierNode)
	text, isText := n.Property.(*ast.StringNode)
	if !isName || !isText {
		return "", "", false
	}
	return id.Value, text.Value, true
}

// Members lists the distinct members of object that an expression uses: a and b in object.a
// == object["b"]. It returns nil for an invalid expression; Compile reports the error.
func Members(text, object string) []string {
	if _, err := tokens(text); err != nil {
		return nil
	}
	tree, err := parser.Parse(text)
	if err != nil || !isWalkable(tree.Node) {
		return nil
	}
	v := memberVisitor{object: object}
	ast.Walk(&tree.Node, &v)
	return v.names
}

type memberVisitor struct {
	object string
	names  []string
}

// Visit implements ast.Visitor.
func (v *memberVisitor) Visit(n *ast.Node) {
	if m, ok := (*n).(*ast.MemberNode); ok {
		if object, name, ok := constantMember(m); ok && object == v.object && !slices.Contains(v.names, name) {
			v.names = append(v.names, name)
		}
	}
}

func (c *checker) checkJSONMember(n *ast.MemberNode, x, key node) (node, *Error) {
	at, t := spanOf(n), typ{kJSON, true}
	switch k := key.info().t.kind; k {
	case kString:
		return newApply(t, fn2[string, string, string](member), true, costHeavy, at.from, at.to, x, key), nil
	case kInt:
		return newApply(t, fn2[string, int64, string](element), true, costHeavy, at.from, at.to, x, key), nil
	default:
		return nil, c.errorf(key.info(), "type-mismatch", castHint(k, kString), "a member is named by a string or an integer, not %s", k)
	}
}

// splitCall recognizes split(s, sep)[i], which needs no array.
func splitCall(n *ast.MemberNode) ([]ast.Node, bool) {
	b, ok := n.Node.(*ast.BuiltinNode)
	if !ok || b.Name != "split" {
		return nil, false
	}
	_, isName := n.Property.(*ast.StringNode)
	return b.Arguments, len(b.Arguments) == 2 && !isName
}

func (c *checker) checkSplitPart(n *ast.MemberNode, args []ast.Node) (node, *Error) {
	nodes := make([]node, 3)
	for i, a := range []ast.Node{args[0], args[1], n.Property} {
		x, err := c.check(a)
		if err != nil {
			return nil, err
		}
		want := []kind{kString, kString, kInt}[i]
		if x = c.narrow(x, want); x.info().t.kind != want {
			k := x.info().t.kind
			return nil, c.errorf(x.info(), "type-mismatch", castHint(k, want), "split(s, sep)[i] needs a %s here, got %s", want, k)
		}
		nodes[i] = x
	}
	at := spanOf(n)
	return newApply(typ{kString, true}, fn3[string, string, int64, string](splitPart), false, costCall, at.from, at.to, nodes...), nil
}
