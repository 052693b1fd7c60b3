package arch

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// maxValues limits the values of one assignment. Two are a pair or a swap; with more, the reader counts commas.
const maxValues = 2

// source is a parsed file's text.
type source struct {
	*token.File
	text []byte
}

// statements finds the lines that hide a change of state.
func (c *checker) statements(f *ast.File, src source) {
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			if len(n.Rhs) > maxValues {
				c.faultf("%s: assigns %d values at once; give each its own line", src.Position(n.Pos()), len(n.Rhs))
			}
		case *ast.IfStmt:
			if n.Init != nil && !src.isTested(n.Init, n.Cond) {
				c.faultf("%s: the if does not test its statement; put that on its own line", src.Position(n.Pos()))
			}
		case *ast.SwitchStmt:
			if n.Init != nil && !src.isTested(n.Init, conditions(n)...) {
				c.faultf("%s: the switch does not test its statement; put that on its own line", src.Position(n.Pos()))
			}
		}
		return true
	})
}

// conditions returns a switch's tag and the expressions of its cases.
func conditions(s *ast.SwitchStmt) (all []ast.Expr) {
	if s.Tag != nil {
		all = append(all, s.Tag)
	}
	for _, clause := range s.Body.List {
		all = append(all, clause.(*ast.CaseClause).List...)
	}
	return all
}

// isTested reports whether the conditions name what a statement assigns. One name is enough for the
// results of a call, and for new variables.
func (src source) isTested(statement ast.Stmt, conditions ...ast.Expr) bool {
	named := map[string]bool{}
	for _, condition := range conditions {
		src.addOperands(named, condition)
	}
	isNamed := func(target ast.Expr) bool { return named[src.unspaced(target)] }
	switch s := statement.(type) {
	case *ast.IncDecStmt:
		return isNamed(s.X)
	case *ast.AssignStmt:
		if s.Tok != token.DEFINE && len(s.Rhs) == 2 {
			return isNamed(s.Lhs[0]) && isNamed(s.Lhs[1])
		}
		return slices.ContainsFunc(s.Lhs, isNamed)
	}
	return false
}

// addOperands adds the text of an expression and of all expressions within it. A field's name is none by itself.
func (src source) addOperands(named map[string]bool, of ast.Expr) {
	ast.Inspect(of, func(n ast.Node) bool {
		if e, ok := n.(ast.Expr); ok {
			named[src.unspaced(e)] = true
		}
		if s, ok := n.(*ast.SelectorExpr); ok {
			src.addOperands(named, s.X)
			return false
		}
		return true
	})
}

// unspaced returns an expression's text without spaces, since gofmt sets them by the depth of nesting.
func (src source) unspaced(e ast.Expr) string {
	return strings.ReplaceAll(string(src.text[src.Offset(e.Pos()):src.Offset(e.End())]), " ", "")
}
