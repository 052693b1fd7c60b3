package sql

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// A binder turns a syntax tree into nodes.
type binder struct {
	input     func(*syntax.Source) (Output, error)
	constants translate.Env

	scope      string // for the next node's header
	lastColumn int
	nodes      int
	ctes       map[*syntax.CTE]*cte
	tableKeys  map[int][]int // for each column of an input with a key, that key
	subqueries []*subquery   // by the ID of their expressions
	shared     []*shared     // each after those that it reads
	words      []string      // the names and literals bound so far, without the aliases of tables

	// A file at the prompt cannot declare a key, yet queries group by its ID and select its other columns. presumedKeys has
	// that ID for each column. It is nil for a query that keeps running, which must be refused before it starts.
	presumedKeys map[int]int
	skipsErrors  bool // see Options.SkipErrors
}

func (b *binder) newColumn() int {
	b.lastColumn++
	return b.lastColumn
}

func (b *binder) define(value *expr) definition { return definition{b.newColumn(), value} }

// header returns the header of a new node.
func (b *binder) header(at syntax.Span, label string, has columns) header {
	b.nodes++
	if b.nodes > maxNodes {
		tooManyParts(at)
	}
	return header{at: at, scope: b.scope, label: label, has: has}
}

// above returns the header of a node that adds columns to its input.
func (b *binder) above(input node, at syntax.Span, added columns) header {
	return b.header(at, input.head().label, input.head().has.and(added))
}

// enter sets the scope of the next nodes, and returns a function that restores it.
func (b *binder) enter(scope string) (leave func()) {
	before := b.scope
	b.scope = scope
	return func() { b.scope = before }
}

// bind resolves the names in an expression.
func (b *binder) bind(x *expr, in *names) *expr {
	if x == nil {
		return nil
	}
	return replace(x, func(x *expr) *expr {
		b.words = append(b.words, x.Text)
		switch {
		case x.Kind == syntax.Name:
			b.words = append(b.words, strings.ToLower(x.Path[len(x.Path)-1].Name))
			return in.resolve(x)
		case isSubquery(x):
			return b.bindSubquery(x, in)
		case x.WithinGroup && translate.IsWindow(x.Text):
			unsupported(x.Span, x.Text+" WITHIN GROUP", "count the rows before the value, as in count(*) FILTER (WHERE x < 3)")
		case x.Kind == syntax.Call && x.Over == nil && translate.IsWindow(x.Text):
			refuse(invalid(x.Span, "%s needs a window", x.Text).WithHint("add OVER (ORDER BY ...)"))
		}
		return nil
	})
}

// bindPlain binds an expression that has one value for each row.
func (b *binder) bindPlain(x *expr, in *names, clause string) *expr {
	x = b.bind(x, in)
	if x == nil {
		return nil
	}
	if call := find(x, isAggregate); call != nil {
		refuseOuterAggregate(call, reads(valuesOf(in.fields)...))
	}
	b.forbid(x, clause, isAggregate, isWindowCall, returnsSet)
	return x
}

// forbid refuses an expression that has calls of some kinds.
func (b *binder) forbid(x *expr, clause string, kinds ...func(*expr) bool) {
	if x == nil {
		return
	}
	for _, kind := range kinds {
		found := find(x, kind)
		if found == nil {
			continue
		}
		hint := "compute it in a subquery in FROM"
		switch {
		case clause == "WHERE" && isAggregate(found):
			hint = "write the condition in HAVING"
		case slices.Contains([]string{"WHERE", "HAVING"}, clause) && isWindowCall(found):
			hint = "write the condition in QUALIFY"
		}
		refuse(invalid(found.Span, "%s cannot stand in %s", b.constants.Quote(found.Span), clause).WithHint("%s", hint))
	}
}

// constant refuses an expression that depends on a row.
func constant(x *expr, what string) *expr {
	if !isConstant(x) || find(x, func(x *expr) bool { return x.Kind == syntax.Name }) != nil {
		unsupported(x.Span, what+" that is not constant", "write a literal")
	}
	return x
}

// A collector gives each distinct expression a column.
type collector struct {
	ids  map[string]int
	list definitions
}

// collect returns the column of x.
func (b *binder) collect(c *collector, x *expr) *expr {
	key := identity(x)
	if c.ids[key] == 0 {
		d := b.define(x)
		if x.Kind == syntax.Column {
			d.id = x.ID
		}
		if c.ids == nil {
			c.ids = map[string]int{}
		}
		c.ids[key] = d.id
		c.list = append(c.list, d)
	}
	return columnAt(x.Span, c.ids[key])
}

// extract returns a function that replaces the matching parts of an expression with their columns in c.
func (b *binder) extract(c *collector, matches func(*expr) bool) func(*expr) *expr {
	return func(x *expr) *expr {
		return replace(x, func(x *expr) *expr {
			if matches(x) {
				return b.collect(c, x)
			}
			return nil
		})
	}
}
