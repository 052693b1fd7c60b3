package ask

import (
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/query/infer"
	"github.com/millrace/millrace/internal/query/question"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// everyColumn is the name under which a Statement has the uses of a star.
const everyColumn = "*"

// useOf returns what the query does with a column of its source.
func (p *Plan) useOf(c *infer.Column) question.Use {
	use := p.q.UseOf(c.Path[len(c.Path)-1])
	for _, object := range c.Path[:len(c.Path)-1] {
		use |= p.q.UseOf(object) & (question.Grouped | question.Shown)
	}
	if p.sql != nil {
		for _, name := range append([]string{c.Name(), everyColumn}, c.Path...) {
			use |= p.sql.uses[strings.ToLower(name)]
		}
	} else if p.q.ShowsAll() {
		use |= question.Shown
	}
	if p.env.Typed {
		use |= question.Sorted
	}
	return use
}

// usesWhole reports whether the query may use members of an object without naming them. No path is the row.
func (p *Plan) usesWhole(path []string) bool {
	return p.showsAll() || slices.ContainsFunc(path, func(object string) bool {
		if p.sql == nil {
			return p.q.UsesWhole(object)
		}
		_, used := p.sql.uses[strings.ToLower(object)]
		return used
	})
}

// useName returns the name under which a Statement has the uses of a Name or Star, and otherwise "".
func useName(e *syntax.Expr) string {
	switch e.Kind {
	case syntax.Name, syntax.Member:
		return strings.ToLower(e.Path[len(e.Path)-1].Name)
	case syntax.Star:
		return everyColumn
	}
	return ""
}

// useOfArguments returns what an expression does with its arguments.
func useOfArguments(e *syntax.Expr) question.Use {
	mayBeText := !slices.ContainsFunc(e.Args, func(arg *syntax.Expr) bool { return arg == nil || arg.Kind != syntax.String && arg.Kind != syntax.Name })
	switch {
	case e.Kind == syntax.Call && e.Text == "count" && !e.Distinct, e.Kind == syntax.Operator && e.Text == "is null":
		return 0
	case e.Kind == syntax.Call && e.Text == "count", e.Kind == syntax.Operator && e.Text == "#>>",
		e.Kind == syntax.Cast && (e.Type.Name == "text" || e.Type.Name == "varchar"):
		return question.Grouped
	case e.Kind == syntax.Operator && mayBeText && slices.Contains([]string{"=", "<>", "in", "like", "ilike"}, e.Text):
		return question.Matched
	case e.Kind == syntax.Call && slices.Contains(question.NumericCalls, e.Text),
		e.Kind == syntax.Operator && slices.Contains([]string{"+", "-", "*", "/", "%"}, e.Text),
		ranksByNumber(e):
		return question.Computed | question.Numeric
	}
	return question.Computed
}

// ranksByNumber reports whether e tests for being less or greater than a number.
func ranksByNumber(e *syntax.Expr) bool {
	return e.Kind == syntax.Operator && slices.Contains([]string{"<", "<=", ">", ">=", "between"}, e.Text) &&
		slices.ContainsFunc(e.Args, func(arg *syntax.Expr) bool { return arg != nil && arg.Kind == syntax.Number })
}

// useOfSubquery returns what an expression does with the columns of its subquery.
func useOfSubquery(e *syntax.Expr) question.Use {
	if e.Kind == syntax.Exists {
		return 0
	}
	return question.Computed
}

// useOfRenamed returns the use of a query's columns if a list gives them other names, which are not followed.
func useOfRenamed(names []syntax.Ident) question.Use {
	if names == nil {
		return 0
	}
	return question.Computed
}

// resolve returns the items that a position in GROUP BY or ORDER BY can stand for, or else e.
func resolve(e *syntax.Expr, s *syntax.Select) (items []*syntax.Expr) {
	position, err := strconv.Atoi(e.Text)
	if e.Kind != syntax.Number || err != nil || s == nil {
		return []*syntax.Expr{e}
	}
	for i, item := range s.Items {
		if i < position && (i == position-1 || item.Expr.Kind == syntax.Star || items != nil) {
			items = append(items, item.Expr)
		}
	}
	return items
}

// followAliases gives each column the uses of its aliases. The walk has met inner queries first.
func (s *Statement) followAliases() {
	for _, item := range slices.Backward(s.aliased) {
		s.uses[useName(item.Expr)] |= s.uses[strings.ToLower(item.As.Name)]
		if s.inspected[strings.ToLower(item.As.Name)] {
			s.inspected[useName(item.Expr)] = true
		}
	}
}
