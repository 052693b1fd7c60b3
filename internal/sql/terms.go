package sql

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// mirrored gives each comparison with its sides exchanged.
var mirrored = map[string]string{"=": "=", "<>": "<>", "<": ">", "<=": ">=", ">": "<", ">=": "<="}

func isComparison(x *expr) bool { return x.Kind == syntax.Operator && mirrored[x.Text] != "" }

// termsOf divides a condition into terms that must all be true.
func termsOf(x *expr) []*expr {
	switch {
	case x == nil, x.Kind == syntax.Bool && x.Text == "true" && x.Shown == "":
		return nil
	case isOperator(x, "and"):
		return slices.Concat(each(x.Args, termsOf)...)
	case isOperator(x, "or"):
		return liftCommonTerms(x)
	case isOperator(x, "between"):
		return []*expr{operator(x.Span, ">=", x.Args[0], x.Args[1]), operator(x.Span, "<=", x.Args[0], x.Args[2])}
	case isOperator(x, "=") && x.Args[0].Kind == syntax.Row && x.Args[1].Kind == syntax.Row && len(x.Args[0].Args) == len(x.Args[1].Args):
		var terms []*expr
		for i, left := range x.Args[0].Args {
			terms = append(terms, operator(x.Span, "=", left, x.Args[1].Args[i]))
		}
		return terms
	}
	return []*expr{x}
}

// noRowsID tells the term of noRows from a written false, whose edit must change no state below a group.
const noRowsID = -1

// noRows returns the term of LIMIT 0. Each node also pushes it into all its inputs, so that no row can fail there.
func noRows(at syntax.Span) *expr {
	return &expr{Span: at, Kind: syntax.Bool, Text: "false", ID: noRowsID}
}

// onlyNoRows returns the first term that is of noRows, or nothing.
func onlyNoRows(terms []*expr) []*expr {
	if i := slices.IndexFunc(terms, func(term *expr) bool { return term.ID == noRowsID && term.Kind == syntax.Bool }); i >= 0 {
		return []*expr{terms[i]}
	}
	return nil
}

// liftCommonTerms turns (a AND b) OR (a AND c) into a and b OR c, so that a can be the equality of a join.
func liftCommonTerms(or *expr) []*expr {
	branches := each(or.Args, termsOf)
	seen := map[string]int{} // in how many of the first branches, without a gap
	for i, terms := range branches {
		for _, id := range each(terms, identity) {
			if seen[id] == i {
				seen[id]++
			}
		}
	}
	isCommon := func(term *expr) bool { return seen[identity(term)] == len(branches) && !mayFail(term) }
	common, _ := divide(branches[0], isCommon)
	if common == nil {
		return []*expr{or}
	}
	var rest []*expr
	for _, terms := range branches {
		_, own := divide(terms, isCommon)
		if own == nil {
			return common
		}
		rest = append(rest, chain("and", own))
	}
	return append(common, chain("or", rest))
}

// mayFail reports whether a term converts a column, and so may rely on the terms before it.
func mayFail(term *expr) bool {
	return find(term, func(x *expr) bool { return x.Kind == syntax.Cast && !x.Try && !isConstant(x) }) != nil
}

// implied returns what an OR demands of some columns alone, or nil.
func implied(or *expr, of columns) *expr {
	if !isOperator(or, "or") {
		return nil
	}
	var branches []*expr
	for _, branch := range or.Args {
		own, _ := divide(termsOf(branch), func(term *expr) bool { return of.decide(term) && !mayFail(term) })
		if own == nil {
			return nil
		}
		branches = append(branches, chain("and", own))
	}
	return chain("or", branches)
}

// An equality is a term that compares a value of each side of a join.
type equality struct {
	left, right *expr
	nullsMatch  bool
}

// equalityOf reports whether a term is an equality between two sides.
func equalityOf(term *expr, left, right columns) (equality, bool) {
	nullsMatch := isOperator(term, "not") && isOperator(term.Args[0], "is distinct from")
	if nullsMatch {
		term = term.Args[0]
	} else if !isOperator(term, "=") {
		return equality{}, false
	}
	a, b := term.Args[0], term.Args[1]
	if !left.decide(a) {
		a, b = b, a
	}
	return equality{a, b, nullsMatch}, left.decide(a) && right.decide(b) && a.Kind != syntax.Row
}

func (q equality) term() *expr {
	if q.nullsMatch {
		return not(operator(q.left.Span, "is distinct from", q.left, q.right))
	}
	return operator(q.left.Span, "=", q.left, q.right)
}

// nullWith reports whether x is certainly null if all of the columns are.
func nullWith(x *expr, nulls columns) bool {
	if isComparison(x) || isOperator(x, "+", "-", "*", "/") || x.Kind == syntax.Cast {
		return slices.ContainsFunc(x.Args, func(arg *expr) bool { return nullWith(arg, nulls) })
	}
	return x.Kind == syntax.Column && nulls[x.ID]
}
