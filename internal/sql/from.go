package sql

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// tables is a bound FROM, or a part of one. Its fields are plain columns, or typeless nulls.
type tables struct {
	relation
	correlated []*expr // terms that read an outer query
}

func (b *binder) table(t *syntax.Table, outer *names) tables {
	if t.AsOf != nil {
		unsupported(t.AsOf.Span, "AS OF on a table that no stream is joined with", "write FROM stream JOIN table FOR SYSTEM_TIME AS OF ...")
	}
	var out tables
	switch {
	case t.Join != nil:
		out = b.bindJoin(t.Join, outer)
	case t.Query != nil:
		out.relation = b.computed(b.query(t.Query, barred(outer, "a reference to an outer query from a subquery in FROM")))
	case t.Windows != nil:
		out.relation = b.bindWindows(t, outer)
	case t.Func != nil:
		list := b.bind(t.Func, barred(outer, "a list of the outer query in a subquery's FROM"))
		out.relation = b.bindUnnest(t, list, b.oneRow(t.Span), false)
	case t.Source.CTE != nil:
		out.relation = b.readCTE(t.Source)
	default:
		out.relation = b.scan(t.Source)
	}
	out.fields = aliased(out.fields, t)
	return out
}

// aliased returns the fields of a table under its alias.
func aliased(fields []field, t *syntax.Table) []field {
	if t.As.Name == "" {
		return fields
	}
	fields, _ = divide(fields, func(f field) bool { return !f.merged })
	fields = renamed(fields, t.Columns)
	for i := range fields {
		fields[i].table = t.As.Name
	}
	return fields
}

// where applies terms to t, apart from those that read an outer query.
func (b *binder) where(t *tables, terms []*expr) {
	own, correlated := divide(terms, t.plan.head().has.cover)
	t.plan = b.attach(b.restrict(t.plan, own), correlated)
	t.correlated = append(t.correlated, each(correlated, b.inline)...)
}

func (b *binder) bindJoin(j *syntax.Join, outer *names) tables {
	j = rotated(j)
	left := b.table(j.Left, outer)
	if j.Right.Func != nil && j.Using == nil && j.Right.AsOf == nil && (j.Kind == "inner" || j.Kind == "left") {
		list := b.bind(j.Right.Func, &names{fields: left.fields, outer: barred(outer, "a list of the outer query in a subquery's FROM")})
		if len(reads(list)) > 0 || j.On == nil {
			return b.bindLateral(j, left, list, outer)
		}
	}
	written := *j.Right
	written.AsOf = nil
	right := b.table(&written, outer)

	out := tables{correlated: slices.Concat(left.correlated, right.correlated)}
	terms, merged := b.using(j, left.fields, right.fields)
	out.fields = beside(left.fields, right.fields, j.Right)
	in := &names{fields: out.fields, outer: outer}
	terms = append(terms, termsOf(b.bindPlain(j.On, in, "ON"))...)
	if j.Kind == "inner" && j.Right.AsOf == nil {
		out.plan = b.product(j.Span, left.plan, right.plan)
		b.where(&out, terms)
	} else {
		joined := b.fixedJoin(j, left, right, terms)
		joined.asOf = b.bind(j.Right.AsOf, in)
		out.plan = joined
	}
	first := b.computed(relation{plan: out.plan, fields: merged})
	out.plan = first.plan
	out.fields = slices.Concat(first.fields, out.fields)
	return out
}

// rotated turns a, (unnest(...) JOIN b) into (a, unnest(...)) JOIN b, so that the function can read a.
func rotated(j *syntax.Join) *syntax.Join {
	if j.Kind != "inner" || j.On != nil || j.Using != nil || j.Right.Join == nil {
		return j
	}
	first := j.Right
	for first.Join != nil && first.As.Name == "" && (first.Join.Kind == "inner" || first.Join.Kind == "left") {
		first = first.Join.Left
	}
	if first.Func == nil {
		return j
	}
	lower, upper := *j, *j.Right.Join
	lower.Right = upper.Left
	upper.Left = &syntax.Table{Span: j.Span, Join: &lower}
	return &upper
}

// beside returns the fields of two joined tables.
func beside(left, right []field, t *syntax.Table) []field {
	checkWidth(t.Span, len(left)+len(right))
	for _, name := range slices.Compact(each(right, tableOf)) {
		if name != "" && slices.ContainsFunc(left, func(f field) bool { return f.table == name }) {
			refuse(invalid(t.Span, "FROM has two tables named %s", name).WithHint("give one an alias with AS"))
		}
	}
	return slices.Concat(left, right)
}

// using returns the terms and the fields that USING stands for, and marks the fields that they replace.
func (b *binder) using(j *syntax.Join, left, right []field) (terms []*expr, merged []field) {
	for _, name := range j.Using {
		l, r := merge(left, name, "left"), merge(right, name, "right")
		terms = append(terms, operator(name.Span, "=", l.value, r.value))
		switch j.Kind {
		case "right":
			l.value = r.value
		case "full":
			l.value = call(name.Span, "coalesce", l.value, r.value)
		}
		merged = append(merged, l)
	}
	return terms, merged
}

func merge(fields []field, name syntax.Ident, side string) field {
	f := pick(fields, name, bareNameOf)
	if f == nil {
		refuse(syntax.Errorf(name.Span, "unknown-column", "the %s table has no column %q", side, name.Name).WithHint("%s", suggest(name, fields, bareNameOf)))
	}
	fields[slices.Index(fields, *f)].merged = true
	return field{name: f.name, value: f.read(name.Span)}
}

// fixedJoin returns a join whose place among the others matters: an outer one, or one with AS OF.
func (b *binder) fixedJoin(j *syntax.Join, left, right tables, terms []*expr) *join {
	kind := j.Kind
	if j.Right.AsOf != nil && (kind == "right" || kind == "full") {
		unsupported(j.Span, "AS OF in a "+strings.ToUpper(kind)+" JOIN", "write JOIN or LEFT JOIN")
	}
	if kind == "right" {
		left, right = right, left
		kind = "left"
	}
	below := slices.Concat(terms, right.correlated)
	if kind == "full" {
		below = append(below, left.correlated...)
	}
	both := left.plan.head().has.and(right.plan.head().has)
	for _, term := range below {
		if x := both.outside(term); x != nil {
			unsupported(x.Span, "a reference to an outer query in the ON of an outer join", "write a join, or QUALIFY")
		}
	}
	ofRight, ofLeft := divide(subqueriesIn(terms), right.plan.head().has.cover)
	left.plan = b.attach(left.plan, ofLeft)
	right.plan = b.attach(right.plan, ofRight)
	return b.join(j.Span, kind, left.plan, right.plan, each(terms, b.inline))
}

// bindLateral joins each row with the elements of its list.
func (b *binder) bindLateral(j *syntax.Join, left tables, list *expr, outer *names) tables {
	elements := b.bindUnnest(j.Right, list, left.plan, j.Kind == "left")
	left.relation = relation{plan: elements.plan, fields: beside(left.fields, aliased(elements.fields, j.Right), j.Right)}
	terms := termsOf(b.bindPlain(j.On, &names{fields: left.fields, outer: outer}, "ON"))
	if j.Kind == "left" && terms != nil {
		unsupported(j.On.Span, "a condition in a LEFT JOIN with "+list.Text, "write ON true")
	}
	b.where(&left, terms)
	return left
}

// firstInput returns the name of the first table that a query reads.
func firstInput(q *syntax.Query) string {
	switch {
	case q.Set != nil:
		return firstInput(q.Set.Left)
	case q.Nested != nil:
		return firstInput(q.Nested)
	case q.Select != nil && q.Select.From != nil:
		return cmp.Or(firstTable(q.Select.From), constantLabel)
	}
	return constantLabel
}

func firstTable(t *syntax.Table) string {
	switch {
	case t.Join != nil:
		return firstTable(t.Join.Left)
	case t.Windows != nil:
		return firstTable(t.Windows.Input)
	case t.Query != nil:
		return firstInput(t.Query)
	case t.Source != nil:
		return word(t.Source.Name)
	}
	return ""
}
