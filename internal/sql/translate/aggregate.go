package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/contract/funcnames"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// A group holds the clauses of the aggregate call that is being translated.
type group struct {
	filter   *term
	distinct bool
	order    []sortKey
}

type sortKey struct {
	term
	desc, nullsFirst bool
}

func (t *translator) aggregate(e *syntax.Expr) term {
	name := e.Text
	switch {
	case IsWindow(name) && e.Over == nil:
		return t.refuse(t.at, "sql-syntax", "add OVER (ORDER BY ...)", "%s needs a window", name)
	case IsWindow(name):
		t.refuseClauses(e)
		return t.storable(t.call(name, t.exprs(e.Args)...))
	case !IsAggregate(name):
		return t.refuse(t.at, "unknown-function", cmp.Or(missing[name], seeReference), "%s is neither an aggregate nor a window function", name)
	case hasRole(name, orderedSet) && (!e.WithinGroup || len(e.OrderBy) != 1 || e.Distinct):
		return t.refuse(t.at, "sql-syntax", "write "+name+"(...) WITHIN GROUP (ORDER BY x)", "%s needs WITHIN GROUP with one value, and takes no DISTINCT", name)
	case e.WithinGroup && !hasRole(name, orderedSet):
		return t.refuse(t.at, "sql-syntax", "put ORDER BY inside its parentheses", "%s does not take WITHIN GROUP", name)
	}
	t.group.distinct = e.Distinct
	if e.Filter != nil {
		t.group.filter = new(t.condition(e.Filter))
	}
	for _, o := range e.OrderBy {
		t.group.order = append(t.group.order, sortKey{t.expr(o.Expr), o.Desc, o.NullsFirst})
	}
	switch {
	case functions[name] == nil:
		return t.nativeAggregate(funcnames.FindAggregate(name), t.exprs(e.Args))
	case name == "count" && len(e.Args) == 1 && e.Args[0].Kind == syntax.Row:
		return t.count([]term{t.object(t.fields(e.Args[0]))})
	}
	return t.storable(t.call(name, t.exprs(e.Args)...))
}

// refuseClauses refuses the clauses of aggregates in a call of another function.
func (t *translator) refuseClauses(e *syntax.Expr) {
	if e.Distinct || e.Filter != nil || len(e.OrderBy) > 0 {
		t.refuse(e.Span, "sql-syntax", "leave out DISTINCT, ORDER BY and FILTER", "%s is not an aggregate function", e.Text)
	}
}

func (t *translator) refuseDistinct() {
	if t.group.distinct {
		t.unsupported(t.at, "DISTINCT in this aggregate", "aggregate a subquery with SELECT DISTINCT")
	}
}

// overRows returns a call of one of the operators' functions, under the group's filter. They compute equal calls once.
func (t *translator) overRows(name string, result Type, args ...term) term {
	t.refuseReplaced(name + "(")
	return t.rowsCall(name, result, args)
}

func (t *translator) rowsCall(name string, result Type, args []term) term {
	for _, x := range args {
		t.checked(x)
	}
	x := term{Text: fill(name+"("+placeholders(1, len(args), ", ")+")", args), Type: result, binds: atom, simple: true}
	x.Untyped, x.Nullable = false, true
	if t.group.filter != nil {
		x.unwrapped = new(Join([]Text{x.Text, t.checked(*t.group.filter).Text}, " where "))
		x.Text = x.unwrapped.Wrap("(", ")")
	}
	return x
}

func notNull(x term) term {
	x.Nullable = false
	return x
}

// nativeAggregate calls a function that PostgreSQL does not have.
func (t *translator) nativeAggregate(f *funcnames.Aggregate, args []term) term {
	t.refuseDistinct()
	if len(t.group.order) > 0 {
		return t.unsupported(t.at, "ORDER BY in "+f.Name, "write min_by(x, y), max_by(x, y) or array_agg(x ORDER BY y)")
	}
	if f.Constant && len(args) == 2 {
		args[1] = numberText(required[float64](t, t.convert(args[1], doubleType)))
	}
	if t.err != nil {
		return term{}
	}
	described := make([]funcnames.Argument, len(args))
	for i, x := range args {
		described[i] = funcnames.Argument{Text: x.Code, Type: x.Type.Type, Object: x.Object}
	}
	result, err := f.Result(described)
	switch {
	case err != nil && t.variables:
		return t.refuse(t.at, "type-mismatch", "check their types and the values of their variables", "%s does not take these arguments", f.Name)
	case err != nil:
		return t.refuse(t.at, "type-mismatch", "", "%s: %v", t.Quote(t.at), err)
	case f.Selects:
		return t.rowsCall(f.Name, args[0].Type, args)
	}
	return t.nativeResult(t.rowsCall(f.Name, Type{Type: result}, args))
}

// numberText returns a number for an argument that cannot be an expression. 15 digits hide the error of a product such as 0.07 * 100.
func numberText(f float64) term { return constantTerm(strconv.FormatFloat(f, 'g', 15, 64), doubleType) }

// object returns one with the members f1, f2 and so on, which is never null.
func (t *translator) object(fields []term) term {
	members := make([]string, len(fields))
	for i := range fields {
		members[i] = fmt.Sprintf("f%d: $%[1]d", i+1)
	}
	return t.build("{"+strings.Join(members, ", ")+"}", fields...)
}

func (t *translator) count(args []term) term {
	switch {
	case len(args) == 0:
	case t.group.distinct:
		return notNull(t.overRows("count_distinct", bigintType, t.comparable(args...)...))
	case args[0].value != nil:
		args = nil
	case !args[0].Nested():
		args[0] = t.sortable(args[0]) // the operator objects to counting booleans
	}
	return notNull(t.overRows("count", bigintType, args...))
}

func (t *translator) distinctValues(x term) term {
	return t.overRows("collect_distinct", arrayOf(x.Type), x)
}

func (t *translator) sum(args []term) term {
	typ := args[0].Type
	if typ.Days == fullDays {
		typ.Days = unknownDays
	}
	if typ.isInteger() {
		typ.Class++
	}
	if t.group.distinct {
		return t.build("len($1) > 0 ? sum($1) : nil", t.distinctValues(args[0])).like(typ)
	}
	return t.overRows("sum", typ, args[0])
}

func (t *translator) average(args []term) term {
	x := args[0]
	mean := t.overRows("avg", doubleType, x)
	if t.group.distinct {
		mean = t.build("len($1) > 0 ? sum($1) / len($1) : nil", t.distinctValues(x))
	}
	if x.Interval {
		return t.meanInterval(mean, x)
	}
	return mean.withClass(fractionClass(x))
}

// meanInterval returns an interval from the microseconds of a mean of x.
func (t *translator) meanInterval(micros, x term) term {
	return asInterval(t.toInteger(micros), map[Days]Days{noDays: noDays, onlyDays: fullDays}[x.Days])
}

// selecting returns the translation to min or max.
func selecting(name string) translation {
	return func(t *translator, args []term) term {
		t.sortable(args[0])
		return t.overRows(name, args[0].Type, args[0])
	}
}

func (t *translator) anyValue(args []term) term {
	switch x := args[0]; {
	case len(t.group.order) > 0:
		return t.unsupported(t.at, "ORDER BY in any_value", "write (array_agg(x ORDER BY y))[1]")
	case x.Nested():
		return t.overRows("min_by", x.Type, x, integer(0))
	}
	return selecting("min")(t, args)
}

// collected returns a list with an object of the values for each row, in the order of the call. It is null if there are no rows.
func (t *translator) collected(values ...term) term {
	order, function := t.group.order, "collect"
	if t.group.distinct {
		function = "collect_distinct"
		order = append(slices.Clip(order), sortKey{term: values[0]})[:max(len(order), 1)]
	}
	members := make([]int, len(order))
	for i, key := range order {
		t.sortable(key.term)
		members[i] = 1 + slices.IndexFunc(values, func(x term) bool { return x.Code == key.Code })
		if members[i] == 0 && t.group.distinct {
			return t.refuse(key.at, "sql-syntax", "order by the argument", "with DISTINCT, an aggregate cannot be ordered by %s", t.source(key.term))
		} else if members[i] == 0 {
			values = append(values, t.span(key.term))
			members[i] = len(values)
		}
	}
	template := "$1"
	for i, key := range slices.Backward(order) {
		direction := ""
		if key.desc {
			direction = `, "desc"`
		}
		template = fmt.Sprintf("sortBy(%s, .f%d%s)", template, members[i], direction)
		if key.nullsFirst {
			template = fmt.Sprintf("sortBy(%s, .f%d != nil)", template, members[i])
		}
	}
	rows := t.object(values)
	return t.build("len($1) > 0 ? "+template+" : nil", t.overRows(function, arrayOf(rows.Type), rows))
}

func (t *translator) arrayAggregate(args []term) term {
	return t.build("map($1, .f1)", t.collected(args...)).like(args[0].Type)
}

func (t *translator) jsonAggregate(args []term) term { return t.toJSON([]term{t.arrayAggregate(args)}) }

func (t *translator) objectAggregate(args []term) term {
	return t.build(`json(to_map(map($1, {{key: .f1 ?? fail("a key is null"), value: .f2}})))`, t.collected(t.toText(args[0]), t.jsonValue(args[1])))
}

func (t *translator) stringAggregate(args []term) term {
	x, sep := args[0], t.orEmpty(args[1])
	var values term
	switch {
	case !sep.fixed: // each value brings the separator before it
		return t.build(`len($1) > 0 ? join(map($1, (#index == 0 ? "" : (.f2 ?? "")) + .f1), "") : nil`, t.build("filter($1, .f1 != nil)", t.collected(args...)))
	case len(t.group.order) > 0:
		values = t.build("map(filter($1, .f1 != nil), .f1)", t.collected(x))
	case t.group.distinct:
		values = t.distinctValues(x)
	default:
		values = t.overRows("collect", arrayOf(textType), x)
	}
	return t.build("len($1) > 0 ? join($1, $2) : nil", values, sep)
}

// ranking returns the translation to a window function whose result has a fixed type.
func ranking(name string, result Type) translation {
	return func(t *translator, args []term) term {
		x := t.overRows(name, result, args...)
		x.Nullable = len(args) > 0
		return x
	}
}

// framed returns the translation to a window function that picks a value.
func framed(name string) translation {
	return func(t *translator, args []term) term { return t.overRows(name, args[0].Type, args...) }
}

// neighbor returns the translation of lag or lead.
func neighbor(name, opposite string) translation {
	return func(t *translator, args []term) term {
		args = append(args, []term{integer(1), untyped(null(textType))}[len(args)-1:]...)
		both, typ := t.unify(args[0], args[2])
		function, distance := name, t.folded(args[1])
		if n, _ := known[int64](t, distance); n < 0 {
			function, distance = opposite, integer(-n)
		}
		switch {
		case !both[1].null:
			return t.overRows(function, typ, both[0], distance, both[1])
		case distance.Code != "1" || distance.Shown != "":
			return t.overRows(function, typ, both[0], distance)
		}
		return t.overRows(function, typ, both[0])
	}
}
