package expr

import (
	"slices"

	"github.com/expr-lang/expr/ast"
)

// 1 + 0.15 and qty * 1.1 are float64 by themselves, and exact next to a decimal. Which they are is known
// only when the checker reaches the operation above them. So a float that is computed from literals and
// integers alone carries a second tree, its exact form, in which the literals are decimals.
//
// The exact form has no rules of its own: the checker types the same syntax again, over the exact
// forms of its operands.

// maxExactPlaces bounds the scale of an exact form. A number with more places, such as 2 * 3.141592653589793,
// stands for a real one, and as a decimal would leave a product no digits before the point.
const maxExactPlaces = 9

// exactForm returns n with decimals in place of its floats, or nil if it has no such form.
func (c *checker) exactForm(n node) node {
	if d, ok := literalDecimal(n); ok {
		return d
	}
	if c.opts.floatLiterals {
		return nil
	}
	return n.info().exact
}

// exactly returns the exact form of n, or else n, to be a part of the program.
func (c *checker) exactly(n node) node {
	exact := c.exactForm(n)
	if exact == nil {
		return n
	}
	if exact == n.info().exact {
		c.exactUses++
	}
	return exact
}

// addExactForm gives out, the typed tree of n, its exact form if it has one.
func (c *checker) addExactForm(n ast.Node, out node) {
	if c.opts.floatLiterals || c.retyping || c.exactForm(out) != nil || !c.hasExactOperand(n) || !shapeOf(out).has(isFloat) {
		return
	}
	c.retyping = true
	exact, err := c.dispatch(n)
	if err == nil {
		exact, err = c.fold(exact)
	}
	c.retyping = false
	if err == nil && !shapeOf(exact).has(isInexact) {
		out.info().exact = exact
	}
}

// hasExactOperand reports whether n can be typed again, and an operand of it has an exact form. A closure
// cannot: its body reads the elements as they were.
func (c *checker) hasExactOperand(n ast.Node) (found bool) {
	for _, operand := range syntaxChildren(n) {
		switch operand := operand.(type) {
		case *ast.PredicateNode:
			return false
		case *ast.PairNode:
			found = found || c.hasExactOperand(operand)
		default:
			found = found || c.typed[operand] != nil && c.exactForm(c.typed[operand]) != nil
		}
	}
	return found
}

func isFloat(k kind) bool { return k == kFloat }

func isInexact(k kind) bool { return k == kFloat || k == kAny || fractionDigits(k) > maxExactPlaces }

// has reports whether s or one of its parts has a wanted kind.
func (s *shape) has(wanted func(kind) bool) bool {
	return wanted(s.kind) || s.kind.nested() &&
		(s.elem != nil && s.elem.has(wanted) || slices.ContainsFunc(s.fields, func(f field) bool { return f.has(wanted) }))
}

// readsSlot reports whether a tree reads a variable.
func readsSlot(n node, slot int) bool {
	switch n := n.(type) {
	case *variable:
		return n.slot == slot
	case *outerVariable:
		return n.slot == slot
	}
	return slices.ContainsFunc(n.info().children, func(k node) bool { return readsSlot(k, slot) })
}
