package expr

import (
	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/operators/columnar"
)

// Terms is a condition that is taken apart at `and` and `or`, so that it can be judged where some columns are unknown.
type Terms struct {
	// Left and Right are nil for a single term. Otherwise Both must be true, or else one of them.
	Left, Right *Terms
	Both        bool
	// Program is that of a single term, with the `not`s around it. It is nil if the term cannot stand alone.
	Program *Program
}

// CompileTerms returns the terms of a condition that Compile accepts.
func CompileTerms(text string, schema *columnar.Schema, opts Options) *Terms {
	tree, err := opts.parse(text)
	if err != nil {
		return &Terms{}
	}
	opts.Want = columnar.Bool
	return termsOf(tree.Node, false, func(term ast.Node) *Program {
		opts.part = term
		p, _ := compile(text, schema, opts)
		return p
	})
}

func termsOf(n ast.Node, negated bool, program func(ast.Node) *Program) *Terms {
	switch n := n.(type) {
	case *ast.UnaryNode:
		if n.Operator == "not" || n.Operator == "!" {
			return termsOf(n.Node, !negated, program)
		}
	case *ast.BinaryNode:
		both := n.Operator == "and" || n.Operator == "&&"
		if both || n.Operator == "or" || n.Operator == "||" {
			return &Terms{Left: termsOf(n.Left, negated, program), Right: termsOf(n.Right, negated, program), Both: both != negated}
		}
	}
	if negated {
		n = &ast.UnaryNode{Operator: "not", Node: n}
	}
	return &Terms{Program: program(n)}
}
