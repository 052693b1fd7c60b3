package translate

import (
	"cmp"
	"time"

	"github.com/millrace/millrace/internal/expr"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

// An Env is what expressions can refer to.
type Env struct {
	Schema *columnar.Schema
	// Column returns the name of a top-level column or object of Schema, and the type of the Value that computed it, if any.
	Column func(id int) (name string, t Type)
	// Pieces returns the columns that hold the pieces of a column, if any. It can be nil.
	Pieces func(id int) []string
	// Quote returns the user's text for a message.
	Quote func(syntax.Span) string
	Zone  *time.Location
	// Now is the value of now(). If it is zero, now() is refused unless Clock is set, which leaves it to the filter.
	Now   time.Time
	Clock bool
	// DayFirst makes the literal 01/02/2026 a day in February.
	DayFirst bool
	// Note gets remarks for lint. It can be nil.
	Note func(*syntax.Error)
}

// A Value is a translated expression.
type Value struct {
	Text
	Type Type
}

// Expr translates a scalar expression.
func (env Env) Expr(e *syntax.Expr) (Value, error) {
	t := env.begin(e)
	x := t.expr(e)
	if x.maySkip() && t.Note != nil && t.Now.IsZero() && t.err == nil {
		t.Note(syntax.Errorf(e.Span, "sql-local-time", "%s fails the row for a time that the zone %s skips, as when summer time begins", t.Quote(e.Span), t.Zone).
			WithHint("format it with to_char, keep it a timestamptz, or set zone: UTC"))
	}
	return t.result(t.checked(x))
}

// Held is like Expr, but gives a local time that the zone may skip as InUTC. Only Env can read a column of that type.
func (env Env) Held(e *syntax.Expr) (Value, error) {
	t := env.begin(e)
	if e.Kind == syntax.Column {
		return t.result(t.checked(t.stored(e.ID)))
	}
	x := t.expr(e)
	if x.maySkip() {
		x = t.forClock(x)
	}
	return t.result(t.checked(x))
}

// Condition translates an expression that must be boolean.
func (env Env) Condition(e *syntax.Expr) (Value, error) {
	t := env.begin(e)
	return t.result(t.checked(t.condition(e)))
}

// As translates an expression and converts it to a type from Common. A timestamp keeps its unit, which only formats read.
func (env Env) As(e *syntax.Expr, to Type) (Value, error) {
	t := env.begin(e)
	return t.result(t.checked(t.convert(t.expr(e), to).like(to)))
}

// Sortable translates an expression to one whose values operators order as PostgreSQL does.
func (env Env) Sortable(e *syntax.Expr) (Value, error) {
	t := env.begin(e)
	return t.result(t.checked(t.sortable(t.expr(inAnyYear(e)))))
}

// Aggregate translates a call of an aggregate or window function to an entry of compute. It ignores the call's window.
func (env Env) Aggregate(call *syntax.Expr) (Value, error) {
	t := env.begin(call)
	x := t.aggregate(call)
	t.limit(x.Code)
	if x.unwrapped != nil {
		x.Text = *x.unwrapped
	}
	x.Text = x.from(call.Span)
	return t.result(x)
}

// List translates a call of a function that returns a set to a list. The type's Class, Interval and Local describe its elements.
func (env Env) List(call *syntax.Expr) (Value, error) {
	t := env.begin(call)
	if !ReturnsSet(call.Text) {
		return t.result(t.unsupported(call.Span, call.Text+" in FROM", "write (SELECT "+call.Text+"(...))"))
	}
	t.refuseClauses(call)
	x := t.call(call.Text, t.exprs(call.Args)...)
	x.Text = x.from(call.Span)
	return t.result(t.checked(x))
}

// Integer evaluates a constant, which is rounded if it has a fraction.
func (env Env) Integer(e *syntax.Expr) (n int64, null bool, err error) {
	t := env.begin(e)
	x := t.expr(e)
	if x.isNumber() {
		x = t.toInteger(x)
	}
	n, ok := t.constant(t.convert(x, integerType)).(int64)
	if t.err != nil {
		return 0, false, t.err
	}
	return n, !ok, nil
}

// Interval evaluates a constant interval.
func (env Env) Interval(e *syntax.Expr) (Interval, error) {
	t := env.begin(e)
	v := t.constantInterval(t.convert(t.expr(e), intervalType))
	if t.err != nil {
		return Interval{}, t.err
	}
	return v, nil
}

// A translator translates one expression. After its first error its methods return terms that mean nothing, so
// callers look at err only before they take a term's type apart.
type translator struct {
	Env
	at        syntax.Span // the node that is being translated
	err       *syntax.Error
	group     group
	lets      int  // names in scope; see let
	variables bool // a literal had a variable, so messages must show no values
	derived   bool // see Text.Derived
	callsOwn  bool // it has met a function of the program, which must not run while a file is checked
}

func (env Env) begin(e *syntax.Expr) *translator {
	env.Zone = cmp.Or(env.Zone, time.UTC)
	env.Schema = cmp.Or(env.Schema, noColumns)
	return &translator{Env: env, at: e.Span}
}

func (t *translator) result(x term) (Value, error) {
	if t.err != nil {
		return Value{}, t.err
	}
	x.Derived = x.Derived || t.derived
	return Value{x.Text, x.Type}, nil
}

// checked compiles a whole term as an operator will, which applies the limits of expressions.
func (t *translator) checked(x term) term {
	x = t.storable(x)
	if t.err != nil || x.simple && len(x.Code) < expr.MaxSourceBytes {
		return x
	}
	if p := t.compile(x.Code, t.Schema); p != nil {
		x.Type.Type = p.Type()
	}
	return x
}

func (t *translator) expr(e *syntax.Expr) term {
	if t.err != nil {
		return term{}
	}
	outer := t.at
	t.at = e.Span
	x := t.node(e)
	t.at = outer
	x.at = e.Span
	x.Text = x.from(e.Span)
	return x
}

func (t *translator) exprs(list []*syntax.Expr) []term {
	out := make([]term, len(list))
	for i, e := range list {
		out[i] = t.expr(e)
	}
	return out
}

func (t *translator) node(e *syntax.Expr) term {
	switch e.Kind {
	case syntax.Null, syntax.Bool, syntax.Number, syntax.String:
		x := t.literal(e)
		x.parameter = e.Parameter
		return x
	case syntax.Column:
		return t.column(e.ID)
	case syntax.Operator:
		return t.operator(e)
	case syntax.Call:
		return t.scalarCall(e)
	case syntax.Cast:
		return t.cast(e)
	case syntax.Case:
		return t.choose(t.exprs(e.Args))
	case syntax.CaseOf:
		return t.chooseByValue(t.exprs(e.Args))
	case syntax.Array:
		return t.array(t.exprs(e.Args))
	case syntax.Member:
		return t.member(t.expr(e.Args[0]), e.Path[0])
	case syntax.Row:
		return t.unsupported(e.Span, "a row as a value", "list its fields without the parentheses")
	case syntax.Any:
		if e.Query == nil {
			x := t.expr(e.Args[0])
			if items := t.castElements(e.Args[1]); items != nil {
				return t.anyItem(e.Text, x, items)
			}
			return t.anyElement(e.Text, x, t.expr(e.Args[1]))
		}
	}
	return t.unsupported(e.Span, t.Quote(e.Span)+" in this place", "compute it in a subquery in FROM")
}

func (t *translator) column(id int) term {
	x := t.stored(id)
	if x.InUTC {
		return t.skippable(t.build("int($1)", x))
	}
	if t.Pieces != nil && t.Pieces(id) != nil {
		x.exact = fromPieces(func(i int) term { return term{Text: Text{Code: Name(t.Pieces(id)[i])}, binds: atom} })
	}
	return x
}

// stored returns a column as the rows hold it.
func (t *translator) stored(id int) term {
	name, typ := t.Column(id)
	x := term{Text: Text{Code: Name(name)}, Type: typ, binds: atom, simple: true}
	x.Untyped, x.Object = false, false
	if i := t.Schema.Index(name); i >= 0 {
		x.Type.Type = t.Schema.Columns[i].Type
	} else if p := t.compile(x.Code, t.Schema); p != nil {
		x.Type.Type, x.Object = p.Type(), true
	}
	return x
}

func (t *translator) condition(e *syntax.Expr) term { return t.convert(t.expr(e), booleanType) }

// refuse records an error, unless there is one already.
func (t *translator) refuse(at syntax.Span, rule, hint, format string, args ...any) term {
	if t.err == nil {
		t.err = syntax.Errorf(cmp.Or(at, t.at), rule, format, args...)
		t.err.Hint = hint
	}
	return term{}
}

func (t *translator) unsupported(at syntax.Span, what, hint string) term {
	t.err = cmp.Or(t.err, syntax.Unsupported(cmp.Or(at, t.at), what, hint))
	return term{}
}

// source returns the SQL of a term, or else that of the node which it is part of.
func (t *translator) source(x term) string { return t.Quote(cmp.Or(x.at, t.at)) }
