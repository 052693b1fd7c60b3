package arch

import (
	"go/ast"
	"go/token"
	"go/types"
	"slices"
)

// assertions collects the engine's interfaces and the types that it asserts values to. An operator or a connector cannot
// import such an interface, so the compiler would not notice if their methods drifted apart.
type assertions struct {
	interfaces []string // as package.Name, or as the text of an anonymous one
	asserted   []assertion
}

type assertion struct {
	at     token.Position
	target string
}

// add collects from one file.
func (a *assertions) add(f *ast.File, positions *token.FileSet) {
	name := func(t ast.Expr) string {
		if local, ok := t.(*ast.Ident); ok {
			return f.Name.Name + "." + local.Name
		}
		return types.ExprString(t)
	}
	for n := range ast.Preorder(f) {
		switch n := n.(type) {
		case *ast.InterfaceType:
			a.interfaces = append(a.interfaces, name(n))
		case *ast.TypeSpec:
			if _, ok := n.Type.(*ast.InterfaceType); ok {
				a.interfaces = append(a.interfaces, name(n.Name))
			}
		}
		for _, t := range assertedTypes(n) {
			a.asserted = append(a.asserted, assertion{positions.Position(t.Pos()), name(t)})
		}
	}
}

func (c *checker) checkAssertions() {
	for _, a := range c.engine.asserted {
		if slices.Contains(c.engine.interfaces, a.target) {
			c.faultf("%s: asserts to %s, which its implementers cannot import; declare it in internal/contract", a.at, a.target)
		}
	}
}

// assertedTypes returns the types that a node tests a value for, unless the value is named err.
func assertedTypes(n ast.Node) (asserted []ast.Expr) {
	switch n := n.(type) {
	case *ast.TypeAssertExpr:
		if n.Type != nil && !mentions(n.X, "err") {
			asserted = append(asserted, n.Type)
		}
	case *ast.TypeSwitchStmt:
		if !mentions(n.Assign, "err") {
			for _, clause := range n.Body.List {
				asserted = append(asserted, clause.(*ast.CaseClause).List...)
			}
		}
	case *ast.IndexExpr:
		if mentions(n.X, "As", "Implements") { // the generic functions of package plan
			asserted = append(asserted, n.Index)
		}
	}
	return asserted
}

// mentions reports whether a node contains one of the identifiers.
func mentions(root ast.Node, names ...string) bool {
	for n := range ast.Preorder(root) {
		if id, ok := n.(*ast.Ident); ok && slices.Contains(names, id.Name) {
			return true
		}
	}
	return false
}
