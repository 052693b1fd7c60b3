package sql

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// An expr is never modified, so trees can share their branches.
type expr = syntax.Expr

func columnAt(at syntax.Span, id int) *expr { return &expr{Span: at, Kind: syntax.Column, ID: id} }

func null(at syntax.Span) *expr { return &expr{Span: at, Kind: syntax.Null} }

func number(at syntax.Span, n int) *expr {
	return &expr{Span: at, Kind: syntax.Number, Text: strconv.Itoa(n)}
}

func boolean(at syntax.Span, v bool) *expr {
	return &expr{Span: at, Kind: syntax.Bool, Text: strconv.FormatBool(v)}
}

func call(at syntax.Span, name string, args ...*expr) *expr {
	return &expr{Span: at, Kind: syntax.Call, Text: name, Args: args}
}

func operator(at syntax.Span, name string, args ...*expr) *expr {
	return &expr{Span: at, Kind: syntax.Operator, Text: name, Args: args}
}

// when returns a CASE of conditions and results in turn, and last the ELSE.
func when(at syntax.Span, args ...*expr) *expr { return &expr{Span: at, Kind: syntax.Case, Args: args} }

func not(x *expr) *expr { return operator(x.Span, "not", x) }

func isNull(x *expr) *expr { return operator(x.Span, "is null", x) }

// chain joins one or more terms with and, or with or.
func chain(name string, terms []*expr) *expr {
	if len(terms) == 1 {
		return terms[0]
	}
	return operator(terms[0].Span, name, terms...)
}

func isOperator(x *expr, names ...string) bool {
	return x.Kind == syntax.Operator && slices.Contains(names, x.Text)
}

func isAggregate(x *expr) bool {
	return x.Kind == syntax.Call && x.Over == nil && (x.Text == "grouping" || translate.IsAggregate(x.Text))
}

func isWindowCall(x *expr) bool { return x.Over != nil }

func isSubquery(x *expr) bool { return x.Query != nil }

func returnsSet(x *expr) bool { return x.Kind == syntax.Call && translate.ReturnsSet(x.Text) }

func readsClock(x *expr) bool {
	return find(x, func(x *expr) bool { return x.Kind == syntax.Call && translate.ReadsClock(x.Text) }) != nil
}

func isConstant(x *expr) bool {
	return find(x, func(x *expr) bool {
		return x.Kind == syntax.Column || isSubquery(x) || isAggregate(x) || isWindowCall(x) || returnsSet(x)
	}) == nil
}

// operands lists the expressions directly inside x.
func operands(x *expr) []*expr {
	if x.Kind != syntax.Call {
		return x.Args
	}
	var all []*expr
	mapOperands(x, func(operand *expr) *expr {
		all = append(all, operand)
		return operand
	})
	return all
}

// mapOperands returns a copy of x in which f has replaced each operand.
func mapOperands(x *expr, f func(*expr) *expr) *expr {
	c := *x
	c.Args = each(x.Args, f)
	c.OrderBy = mapOrder(x.OrderBy, f)
	optional := []**expr{&c.Filter}
	if x.Over != nil {
		over := *x.Over
		over.PartitionBy = each(over.PartitionBy, f)
		over.OrderBy = mapOrder(over.OrderBy, f)
		c.Over = &over
		optional = append(optional, &over.Frame.Start.Offset, &over.Frame.End.Offset)
	}
	for _, operand := range optional {
		if *operand != nil {
			*operand = f(*operand)
		}
	}
	return &c
}

func mapOrder(order []syntax.Order, f func(*expr) *expr) []syntax.Order {
	return each(order, func(o syntax.Order) syntax.Order {
		o.Expr = f(o.Expr)
		return o
	})
}

// replace returns x with each outermost part replaced for which f does not return nil.
func replace(x *expr, f func(*expr) *expr) *expr {
	if other := f(x); other != nil {
		return other
	}
	return mapOperands(x, func(operand *expr) *expr { return replace(operand, f) })
}

// renumber returns x with other columns in place of those in ids.
func renumber(x *expr, ids map[int]int) *expr {
	return replace(x, func(x *expr) *expr {
		if id, ok := ids[x.ID]; ok && x.Kind == syntax.Column {
			return columnAt(x.Span, id)
		}
		return nil
	})
}

// walk visits x and then its operands, at any depth.
func walk(x *expr, visit func(*expr)) {
	visit(x)
	for _, operand := range operands(x) {
		walk(operand, visit)
	}
}

// find returns the first part of x that matches, or nil.
func find(x *expr, matches func(*expr) bool) (found *expr) {
	walk(x, func(x *expr) {
		if found == nil && matches(x) {
			found = x
		}
	})
	return found
}

// identity returns a text that is equal for bound expressions which differ only in their positions.
func identity(x *expr) string {
	var s strings.Builder
	walk(x, func(x *expr) {
		fmt.Fprintf(&s, "(%d %q %d %d", x.Kind, x.Text, x.ID, len(x.Args))
		if x.Parameter != nil {
			fmt.Fprintf(&s, " %p", x.Parameter)
		}
		switch x.Kind {
		case syntax.Member:
			fmt.Fprintf(&s, " %q", x.Path[0].Name)
		case syntax.Cast:
			fmt.Fprint(&s, x.Type, x.Try)
		case syntax.Call:
			fmt.Fprint(&s, x.Distinct, x.WithinGroup, x.Filter != nil, each(x.OrderBy, direction))
		}
		if o := x.Over; o != nil {
			start, end := o.Frame.Start, o.Frame.End
			fmt.Fprint(&s, len(o.PartitionBy), each(o.OrderBy, direction), o.Frame.Unit, start.Sign, start.Offset != nil, end.Sign, end.Offset != nil)
		}
	})
	return s.String()
}

func direction(o syntax.Order) [2]bool { return [2]bool{o.Desc, o.NullsFirst} }

// each returns the results of f for the elements of a list.
func each[T, U any](list []T, f func(T) U) []U {
	var results []U
	for _, v := range list {
		results = append(results, f(v))
	}
	return results
}

// divide returns the elements of a list that match, and the others.
func divide[T any](list []T, matches func(T) bool) (yes, no []T) {
	for _, v := range list {
		if matches(v) {
			yes = append(yes, v)
		} else {
			no = append(no, v)
		}
	}
	return yes, no
}
