package translate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

func (t *translator) operator(e *syntax.Expr) term {
	switch e.Text {
	case "and", "or":
		terms := make([]term, len(e.Args))
		for i, a := range e.Args {
			terms[i] = t.condition(a)
		}
		return t.infix(e.Text, terms...)
	case "not":
		if inner := e.Args[0]; inner.Kind == syntax.Operator && inner.Text == "is null" {
			return t.negatedNullTest(inner)
		}
		return t.not(t.condition(e.Args[0]))
	case "is null":
		return t.nullTest("==", t.fields(e.Args[0]))
	case "is true":
		return t.build("$1 ?? false", t.condition(e.Args[0]))
	case "is false":
		return t.build("not ($1 ?? true)", t.condition(e.Args[0]))
	case "=", "<>", "<", "<=", ">", ">=", "is distinct from":
		return t.compareRows(e.Text, t.fields(e.Args[0]), t.fields(e.Args[1]))
	case pieceOperator:
		index, _ := strconv.Atoi(e.Args[1].Text)
		return t.expr(e.Args[0]).piece(index).typedAsPiece(index)
	case "between":
		low, high := t.fields(e.Args[1]), t.fields(e.Args[2])
		return t.letAll(t.fields(e.Args[0]), func(x []term) term {
			return t.infix("and", t.compareRows(">=", x, low), t.compareRows("<=", x, high))
		})
	case "in":
		if e.Args[0].Kind == syntax.Row {
			return t.rowIn(e.Args[0], e.Args[1:])
		}
		return t.in(t.expr(e.Args[0]), t.exprs(e.Args[1:]))
	}
	args := t.operands(e)
	switch {
	case t.err != nil:
		return term{}
	case e.Text == "[]":
		return t.subscript(args[0], args[1])
	case e.Text == "at time zone":
		return t.call("timezone", args[1], args[0])
	case len(args) == 2 && precedences[e.Text] >= addition:
		return t.arithmetic(e.Text, args[0], args[1])
	case functions[e.Text] == nil:
		return t.unsupported(t.at, "the operator "+e.Text, seeReference)
	}
	return t.call(e.Text, args...)
}

func (t *translator) not(x term) term {
	out := t.build("not $1", x)
	out.binds = comparison
	return out
}

// fields translates the fields of a row, or a single value.
func (t *translator) fields(e *syntax.Expr) []term {
	if e.Kind == syntax.Row && len(e.Args) > 0 {
		return t.exprs(e.Args)
	}
	return []term{t.expr(e)}
}

func (t *translator) nullTest(op string, fields []term) term {
	tests := make([]term, len(fields))
	for i, x := range fields {
		tests[i] = t.infix(op, t.span(x), constantTerm("nil", Type{}))
	}
	return t.infix("and", tests...)
}

func (t *translator) negatedNullTest(test *syntax.Expr) term {
	fields := t.fields(test.Args[0])
	if len(fields) > 1 { // IS NOT NULL and NOT ... IS NULL differ for a row, but have one tree
		return t.unsupported(t.at, "IS NOT NULL of a row", "test each of its fields")
	}
	return t.nullTest("!=", fields)
}

// choose translates CASE: conditions with their results, and the ELSE.
func (t *translator) choose(args []term) term {
	var results []term
	for i := 1; i < len(args); i += 2 {
		results = append(results, args[i])
	}
	written, _ := t.adapt(append(results, args[len(args)-1])...)
	results, typ := t.unify(append(results, args[len(args)-1])...)
	var conditions []term
	for i := range len(results) - 1 {
		conditions = append(conditions, t.convert(args[2*i], booleanType))
	}
	choice := func(results []term) (string, []term) {
		var template strings.Builder
		var parts []term
		for i, c := range conditions {
			parts = append(parts, c.operand(disjunction), results[i].operand(disjunction))
			fmt.Fprintf(&template, "$%d ? $%d : ", 2*i+1, 2*i+2)
		}
		parts = append(parts, results[len(conditions)].operand(loose))
		return fmt.Sprint(&template, "$", len(parts)), parts
	}
	out := t.byParts(results, func(results []term) term { return t.typed(choice(results)) }).like(typ)
	out.exact = choiceOfPieces(written, func(pieces []term) Text { return fill(choice(pieces)) })
	return out
}

// chooseByValue translates CASE with an operand.
func (t *translator) chooseByValue(args []term) term {
	return t.let(args[0], func(x term) term {
		rest := slices.Clone(args[1:])
		for i := 0; i < len(rest)-1; i += 2 {
			rest[i] = t.compare("=", x, rest[i])
		}
		return t.choose(rest)
	})
}

func (t *translator) coalesce(args []term) term {
	written, _ := t.adapt(args...)
	args, typ := t.unify(args...)
	if len(args) == 1 {
		return args[0]
	}
	template := "coalesce(" + placeholders(1, len(args), ", ") + ")"
	out := t.build(template, args...).like(typ)
	out.exact = choiceOfPieces(written, func(pieces []term) Text { return fill(template, pieces) })
	return out
}

func (t *translator) nullIf(args []term) term {
	args, typ := t.adapt(args...)
	if typ.isNumber() && !args[0].isFloat() && typ.isDouble() {
		args[0] = t.toFloat(args[0])
	} else if typ.isNumeric() {
		args[0].Class = numeric
	}
	return t.let(args[0], func(x term) term {
		return t.build("$1 ? nil : $2", t.compare("=", x, args[1]).operand(comparison), x).like(x.Type)
	})
}

// extreme returns the translation of greatest or least, which skip nulls.
func extreme(function string) translation {
	var reduce func(t *translator, args []term) term
	reduce = func(t *translator, args []term) term {
		if len(args) == 1 {
			return t.sortable(t.storable(args[0]))
		}
		half := len(args) / 2
		return t.build(function+"($1 ?? $2, $2 ?? $1)", reduce(t, args[:half]), reduce(t, args[half:]))
	}
	return func(t *translator, args []term) term {
		args, typ := t.unify(args...)
		if typ.Kind == columnar.Bool {
			return t.build("$1 == 1", reduce(t, args))
		}
		return reduce(t, args).like(typ)
	}
}

// countNulls returns the translation of num_nulls or num_nonnulls.
func countNulls(op string) translation {
	return func(t *translator, args []term) term {
		for i, x := range args {
			args[i] = t.build("int($1)", t.nullTest(op, []term{x}))
		}
		return t.infix("+", args...)
	}
}
