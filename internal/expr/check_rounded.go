package expr

import (
	"cmp"

	"github.com/expr-lang/expr/ast"

	"github.com/millrace/millrace/operators/columnar"
)

// A product of decimals can have many more digits than the number that it is rounded to. So the arithmetic directly
// under a function that rounds is typed as usual, and also recorded as a formula. If that formula has a decimal and a
// product, and no float64, a roundedArith takes the place of the call. The call keeps its type.

// roundModes lists the functions that round their first argument.
var roundModes = map[string]roundMode{"decimal": toNearest, "round": toNearest, "floor": downwards, "ceil": upwards, "int": towardsZero}

// A formula is + - * / and abs over integers and decimals.
type formula struct {
	leaf node // nil for an operation
	op   arithOp
	l, r *formula // r is nil for opAbs

	hasDecimal, hasProduct, hasQuotient bool
	// tooFine is set if it has a product with more places than a decimal, which is an error anywhere else.
	tooFine bool
}

// isRounded reports whether a roundedArith computes the formula. f can be nil.
func (f *formula) isRounded() bool { return f != nil && f.hasDecimal && f.hasProduct }

// formulaOperands returns the operands of a node that can be an operation of a formula, and nil for any other node.
func formulaOperands(n ast.Node) []ast.Node {
	switch n := n.(type) {
	case *ast.BinaryNode:
		if _, basic := arithOps[n.Operator]; basic {
			return []ast.Node{n.Left, n.Right}
		}
	case *ast.UnaryNode:
		if n.Operator == "-" {
			return []ast.Node{n.Node}
		}
	case *ast.BuiltinNode:
		if n.Name == "abs" && len(n.Arguments) == 1 {
			return n.Arguments
		}
	case *ast.CallNode:
		if f, ok := n.Callee.(*ast.IdentifierNode); ok && f.Value == "abs" && len(n.Arguments) == 1 {
			return n.Arguments
		}
	}
	return nil
}

// expectFormula gives each operation of an argument an empty formula, which addFormula completes. More than MaxDepth
// operations get none, since the work for a row grows with the square of their number.
func (c *checker) expectFormula(arg ast.Node) {
	if c.opts.floatLiterals {
		return
	}
	var operations []ast.Node
	for todo := []ast.Node{arg}; len(todo) > 0; todo = todo[1:] {
		if operands := formulaOperands(todo[0]); operands != nil {
			operations, todo = append(operations, todo[0]), append(todo, operands...)
		}
		if len(operations) > MaxDepth {
			return
		}
	}
	for _, n := range operations {
		c.formulas[n] = &formula{}
	}
}

// addFormula completes the formula of a typed operation, or deletes it if an operand is not exact.
func (c *checker) addFormula(n ast.Node) {
	f := c.formulas[n]
	if f == nil {
		return
	}
	var operands []*formula
	for _, operand := range formulaOperands(n) {
		x := cmp.Or(c.formulas[operand], c.leafOf(c.typed[operand]))
		if x == nil {
			delete(c.formulas, n)
			return
		}
		operands = append(operands, x)
		f.hasDecimal, f.hasProduct = f.hasDecimal || x.hasDecimal, f.hasProduct || x.hasProduct
		f.hasQuotient, f.tooFine = f.hasQuotient || x.hasQuotient, f.tooFine || x.tooFine
	}
	f.l, f.op = operands[0], opAbs
	switch n := n.(type) {
	case *ast.BinaryNode:
		f.op, f.r = arithOps[n.Operator], operands[1]
		f.hasProduct, f.hasQuotient = f.hasProduct || f.op == opMul, f.hasQuotient || f.op == opDiv
	case *ast.UnaryNode:
		f.op, f.r = opMul, &formula{leaf: intConstant(-1)}
	}
}

// leafOf returns nil unless a node is an integer or a decimal, or has such an exact form.
func (c *checker) leafOf(n node) *formula {
	if exact := cmp.Or(c.exactForm(n), n); exact.info().t.kind.exact() {
		return &formula{leaf: exact, hasDecimal: n.info().t.kind.isDecimal()}
	}
	return nil
}

// isTooFine reports whether a product within a formula has more places than a decimal, and records that.
func (c *checker) isTooFine(n ast.Node, l, r node) bool {
	f := c.formulas[n]
	if f == nil || c.loose > 0 || c.retyping || scaleOf(l)+scaleOf(r) <= columnar.DecimalDigits {
		return false
	}
	f.tooFine = true
	return true
}

// roundedCall returns a node that computes a call exactly, or nil if its formula needs none. ordinary is the typed call.
func (c *checker) roundedCall(cl *call, args []node, ordinary node) node {
	f := c.formulas[cl.args[0]]
	if !f.isRounded() || c.retyping {
		return nil
	}
	n := &roundedArith{mode: roundModes[cl.name]}
	if len(args) > 1 {
		digits, _ := constOf(args[1])
		n.digits = int(digits.i)
	}
	x, result := n.lower(f), ordinary.info().t.kind
	if !f.hasQuotient && cl.name != "decimal" {
		n.digits = min(n.digits, x.scale)
	}
	if result == kFloat && f.tooFine && !f.hasQuotient {
		result = decimalOf(uint8(n.digits))
	}
	n.finish(x, result, spanOf(cl.at))
	return n
}

func intConstant(i int64) node { return newConstant(typ{kind: kInt}, 0, 0, value{i: i}) }
