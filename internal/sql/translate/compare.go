package translate

import (
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/operators/columnar"
)

var comparisons = map[string]string{"=": "==", "<>": "!=", "<": "<", "<=": "<=", ">": ">", ">=": ">="}

func (t *translator) compare(op string, a, b term) term {
	if (a.Kind == columnar.JSON || b.Kind == columnar.JSON) && (op == "=" || op == "<>") {
		both, _ := t.unify(a, b)
		return t.build("$1 == nil or $2 == nil ? nil : [$1] "+comparisons[op]+" [$2]", both...)
	}
	both := t.comparable(a, b)
	switch op {
	case "is distinct from":
		return t.build("($1 != $2) ?? (($1 == nil) != ($2 == nil))", both...)
	case "=", "<>":
		return t.infix(comparisons[op], both...)
	}
	if a.Nested() {
		return t.sortable(a)
	}
	if b.Nested() {
		return t.sortable(b)
	}
	return t.infix(op, t.sortable(both[0]), t.sortable(both[1]))
}

// comparable returns terms that expressions find equal where PostgreSQL does. Numbers keep their types, since
// a conversion could overflow.
func (t *translator) comparable(terms ...term) []term {
	terms, typ := t.adapt(terms...)
	terms = t.comparableTimes(terms, typ)
	dates := slices.ContainsFunc(terms, func(x term) bool { return x.Kind == columnar.Date && !x.fixed })
	for i, x := range terms {
		switch {
		case x.IsArray() && !x.Element().Nested() || x.Object:
			terms[i] = t.build("string($1)", t.convert(x, typ))
		case x.Nested():
			t.unsupported(x.at, "comparing "+x.SQL()+" values", "compare a part of them, such as x ->> 'name'")
		case x.Interval:
			terms[i] = t.span(x)
		case typ.isFloat() && x.digits != nil:
			terms[i] = t.toFloat(x)
		case dates && x.Kind == columnar.Timestamp:
			terms[i] = t.dateIfMidnight(x)
		}
	}
	return terms
}

// dateIfMidnight returns a constant midnight as a date, so that the dates which it is compared with need no conversion.
func (t *translator) dateIfMidnight(x term) term {
	if micros, ok := known[int64](t, x); ok {
		if day, ok := strings.CutSuffix(time.UnixMicro(micros).In(t.Zone).Format("2006-01-02 15:04:05.999999"), " 00:00:00"); ok {
			return t.build("date($1)", text(day))
		}
	}
	return x
}

func (t *translator) sortable(x term) term {
	switch {
	case x.Kind == columnar.Bool:
		return t.build("int($1)", x)
	case x.Nested():
		return t.unsupported(x.at, "ordering "+x.SQL()+" values", "use a part of them, such as x[1] or x ->> 'name'")
	}
	return t.span(x)
}

func (t *translator) compareRows(op string, a, b []term) term {
	switch {
	case len(a) != len(b):
		return t.refuse(t.at, "type-mismatch", "give both sides the same number", "%s compares %d values with %d", t.Quote(t.at), len(a), len(b))
	case len(a) == 1:
		return t.compare(op, a[0], b[0])
	}
	rest := t.compareRows(op, a[1:], b[1:])
	switch op {
	case "=":
		return t.infix("and", t.compare(op, a[0], b[0]), rest)
	case "<>", "is distinct from":
		return t.infix("or", t.compare(op, a[0], b[0]), rest)
	}
	return t.letAll([]term{a[0], b[0]}, func(first []term) term {
		return t.choose([]term{t.compare("=", first[0], first[1]), rest, t.compare(op, first[0], first[1])})
	})
}

func (t *translator) in(x term, items []term) term {
	all := t.comparable(append([]term{x}, items...)...)
	var fixed, others []term
	for _, item := range all[1:] {
		if item.fixed && !item.Nullable {
			fixed = append(fixed, item)
		} else {
			others = append(others, item)
		}
	}
	search := func(x term) term {
		var tests []term
		if len(fixed) > 0 {
			test := t.typed("$1 in ["+placeholders(2, len(fixed)+1, ", ")+"]", append([]term{x}, fixed...))
			test.binds = comparison
			tests = append(tests, test)
		}
		for _, item := range others {
			tests = append(tests, t.infix("==", x, item))
		}
		return t.infix("or", tests...)
	}
	if x := all[0]; len(others) == 0 && (x.Kind == columnar.String || x.isWhole()) || t.Clock && len(items) == 1 { // x is read once
		return search(x)
	}
	return t.let(all[0], search)
}

func (t *translator) rowIn(row *syntax.Expr, items []*syntax.Expr) term {
	return t.letAll(t.fields(row), func(x []term) term {
		tests := make([]term, len(items))
		for i, item := range items {
			tests[i] = t.compareRows("=", x, t.fields(item))
		}
		return t.infix("or", tests...)
	})
}

// anyElement translates x op ANY (list).
func (t *translator) anyElement(op string, x, list term) term {
	switch {
	case list.null:
		infer(list, arrayOf(x.Type))
		return null(booleanType)
	case list.Untyped:
		list.items = t.readArray(list)
	case !list.IsArray():
		return t.mismatch(list, arrayOf(x.Type))
	}
	if list.items != nil {
		return t.anyItem(op, x, list.items)
	}
	return t.letAll([]term{x, list}, func(a []term) term {
		tests := t.mapElements(a[1], func(element term) term { return t.compare(op, a[0], element) })
		return t.typed("len($2) == 0 ? false : $1 == nil ? nil : any($3, #)", []term{a[0], a[1], tests})
	})
}

// anyItem is anyElement for an array that is spelled out.
func (t *translator) anyItem(op string, x term, items []term) term {
	switch {
	case len(items) == 0:
		return boolean(false)
	case op == "=":
		return t.in(x, items)
	case t.Clock && len(items) == 1: // a filter cannot follow a let
		return t.compare(op, x, items[0])
	}
	return t.let(x, func(x term) term {
		tests := make([]term, len(items))
		for i, item := range items {
			tests[i] = t.compare(op, x, item)
		}
		return t.infix("or", tests...)
	})
}

// overlaps follows the standard's definition, in which a period includes its start and not its end.
func (t *translator) overlaps(args []term) term {
	return t.letAll(args, func(args []term) term {
		var bounds []term
		for period := range slices.Chunk(args, 2) {
			start, end := t.convert(period[0], timestampType), period[1]
			if end.isInterval() {
				end = t.shift("+", start, end)
			}
			end = t.convert(end, timestampType)
			bounds = append(bounds, t.build("min($1 ?? $2, $2 ?? $1)", start, end), t.build("max($1, $2)", start, end))
		}
		return t.build("$1 == $3 ? $2 == $4 or $2 != $4 : $1 > $3 ? $1 < $4 or $2 < $4 : $3 < $2 or $4 < $2", bounds...)
	})
}
