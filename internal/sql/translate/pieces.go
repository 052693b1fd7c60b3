package translate

import (
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// No column type holds all digits of a wide product, and its exact form is valid only directly under a rounding. So on
// its way through CASE, a column or a sum, the product is split into pieces that columns do hold:
//
//	piece 0    the value rounded to 2 places, a decimal
//	piece 1    places 3 to 10 of the rest, an integer
//	piece 2    places 11 to 18 of the rest, an integer
//
// The integers have at most eight digits, so the pieces of 90 billion rows can be summed one by one.

// Pieces is the number of pieces of a value.
const Pieces = 3

const (
	restOfValue  = "int(($1 - decimal($1, 2)) * 1000000000000000000)"
	joinedPieces = "$1 + ($2 * 100000000 + $3) / 1000000000000000000"
)

var pieceTemplates = [Pieces]string{"decimal($1, 2)", "idiv(" + restOfValue + ", 100000000)", restOfValue + " % 100000000"}

// pieceOperator is the name of the operator that [Piece] builds. No SQL can spell it.
const pieceOperator = "piece"

// Piece returns an expression for a piece of x, for which [Env.IsExact] must hold.
func Piece(x *syntax.Expr, index int) *syntax.Expr {
	number := &syntax.Expr{Span: x.Span, Kind: syntax.Number, Text: strconv.Itoa(index)}
	return &syntax.Expr{Span: x.Span, Kind: syntax.Operator, Text: pieceOperator, Args: []*syntax.Expr{x, number}}
}

// IsExact reports whether all digits of a number are known, and whether it is wide: a float64 that lacks some of them.
func (env Env) IsExact(e *syntax.Expr) (exact, wide bool) {
	env.Note = nil
	t := env.begin(e)
	x := t.expr(e)
	return t.err == nil && x.hasPieces(), x.roundsExactly()
}

// Rounds reports whether an expression rounds its first operand, if that is a number.
func Rounds(e *syntax.Expr) bool {
	if e.Kind == syntax.Cast {
		to := castTypes[e.Type.Name]
		return to.isWhole() || to.Kind == columnar.Decimal && len(e.Type.Modifiers) > 0
	}
	return e.Kind == syntax.Call && slices.Contains([]string{"round", "trunc", "floor", "ceil", "ceiling", "div", "to_char"}, e.Text)
}

func (x term) hasPieces() bool {
	_, exact := x.exactOperand()
	return x.null || x.isNumber() && exact
}

// piece returns the code of one piece of x, without a type.
func (x term) piece(index int) term {
	switch {
	case x.null:
		x = null(integerType)
	case x.exact != nil && x.exact.pieces != nil:
		return x.exact.pieces[index]
	}
	x, _ = x.exactOperand()
	return term{Text: fill(pieceTemplates[index], []term{x}), binds: multiplication}
}

// typedAsPiece gives the code of a piece its type.
func (x term) typedAsPiece(index int) term {
	x.Type = integerType
	if index == 0 {
		x.Type = Type{Type: columnar.Type{Kind: columnar.Decimal, Scale: 2}, Class: numeric}
	}
	x.Nullable = true
	return x
}

// fromPieces returns the exact form of a value from the code of each piece.
func fromPieces(piece func(index int) term) *exactForm {
	form := &exactForm{wide: true, operations: len(operation.FindAllString(joinedPieces, -1))}
	for i := range Pieces {
		form.pieces = append(form.pieces, piece(i))
	}
	form.Text = fill(joinedPieces, form.pieces)
	return form
}

// choiceOfPieces returns the exact form of a choice among some values, or nil if it has or needs none. choose
// returns the code of that choice among other values.
func choiceOfPieces(values []term, choose func(values []term) Text) *exactForm {
	if !slices.ContainsFunc(values, term.roundsExactly) || slices.ContainsFunc(values, func(x term) bool { return !x.hasPieces() }) {
		return nil
	}
	return fromPieces(func(index int) term {
		pieces := make([]term, len(values))
		for i, x := range values {
			pieces[i] = x.piece(index)
		}
		return term{Text: choose(pieces)}
	})
}
