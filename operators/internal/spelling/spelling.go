// Package spelling compares expressions that state has stored as text. It needs no schema, since the columns that
// they read may be gone.
package spelling

import (
	"cmp"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser"
)

// Normal returns an expression without what only its spelling decides: white space, redundant parentheses, quotes and
// the names of operators. Text that does not parse stays as it is.
func Normal(text string) string {
	tree, err := parser.Parse(text)
	if err != nil {
		return text
	}
	ast.Walk(&tree.Node, synonyms{"not": "!", "and": "&&", "or": "||", "^": "**"})
	return tree.Node.String()
}

// synonyms replaces operators.
type synonyms map[string]string

// Visit implements ast.Visitor.
func (s synonyms) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.UnaryNode:
		n.Operator = cmp.Or(s[n.Operator], n.Operator)
	case *ast.BinaryNode:
		n.Operator = cmp.Or(s[n.Operator], n.Operator)
	}
}
