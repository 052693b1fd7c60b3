package sql

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// A union has all rows of its branches.
type union struct {
	header
	branches []branch
	ids      []int
	wanted   columns
}

// A branch has a value for each column of its union.
type branch struct {
	plan   node
	values []*expr
}

func (b *binder) union(at syntax.Span, branches []branch, ids []int) *union {
	u := &union{header: b.header(at, branches[0].plan.head().label, columns{}), branches: branches, ids: ids}
	for _, id := range ids {
		u.has[id] = true
	}
	return u
}

func (b *binder) setOperation(s *syntax.SetOperation, outer *names) relation {
	var r relation
	var branches []branch
	var ids []int
	for i, q := range operandsOf(s) {
		side := b.query(q, outer)
		if i == 0 {
			r.fields = side.fields
			r.rewrite(func(x *expr) *expr { return b.define(x).column() })
			ids = each(r.fields, func(f field) int { return f.value.ID })
		}
		if len(side.fields) != len(ids) {
			refuse(invalid(q.Span, "this side of %s has %d columns, and the first has %d", strings.ToUpper(s.Op), len(side.fields), len(ids)).WithHint("select as many on each side"))
		}
		branches = append(branches, branch{side.plan, append(valuesOf(side.fields), boolean(s.Span, i == 0))})
	}
	isLeft := columnAt(s.Span, b.newColumn())
	r.plan = b.union(s.Span, branches, append(ids, isLeft.ID))
	if s.All {
		return r
	}

	keys := each(r.fields, func(f field) definition { return definition{f.value.ID, f.value} })
	left, right := b.define(call(s.Span, "count")), b.define(call(s.Span, "count"))
	left.value.Filter, right.value.Filter = isLeft, not(isLeft)
	r.plan = b.group(r.plan, s.Span, s.Op, keys, definitions{left, right})
	if inRight, ok := map[string]string{"intersect": ">", "except": "="}[s.Op]; ok {
		zero := number(s.Span, 0)
		r.plan = filtered(r.plan, []*expr{operator(s.Span, ">", left.column(), zero), operator(s.Span, inRight, right.column(), zero)})
	}
	return r
}

// operandsOf returns the queries of a set operation, and of the unions in it that it can take over.
func operandsOf(s *syntax.SetOperation) []*syntax.Query {
	var all []*syntax.Query
	for _, q := range []*syntax.Query{s.Left, s.Right} {
		plain := q.Set != nil && q.With == nil && q.OrderBy == nil && q.Limit == nil && q.Offset == nil
		if plain && s.Op == "union" && q.Set.Op == "union" && (q.Set.All || !s.All) {
			all = append(all, operandsOf(q.Set)...)
		} else {
			all = append(all, q)
		}
	}
	return all
}

func (u *union) push(terms []*expr) node {
	for i, b := range u.branches {
		u.branches[i].plan = b.plan.push(onlyNoRows(terms))
	}
	return filtered(u, terms)
}

func (u *union) require(wanted columns) {
	u.wanted = wanted
	for _, b := range u.branches {
		var values definitions
		for i, id := range u.ids {
			values = append(values, definition{id, b.values[i]})
		}
		b.plan.require(values.only(wanted).needs(wanted))
	}
}

func (u *union) emit(e *emitter) *rows {
	inputs := each(u.branches, func(b branch) *rows { return e.rowsOf(b.plan) })
	out := &rows{columns: map[int]column{}}
	values := map[string][]translate.Text{}
	for i, id := range u.ids {
		if !u.wanted[id] {
			continue
		}
		written := each(u.branches, func(b branch) *expr { return b.values[i] })
		c, texts := e.common(inputs, written)
		out.columns[id], values[c.name] = c, texts
		if flags := flagsOf(inputs, written); flags != nil {
			flag, texts := e.common(inputs, flags)
			out.columns[flagOf(id)], values[flag.name] = flag, texts
		}
		if u.wanted[pieceOf(id, 0)] {
			for index, pieces := range e.unitedPieces(inputs, written) {
				piece, texts := e.common(inputs, pieces)
				out.columns[pieceOf(id, index)], values[piece.name] = piece, texts
			}
		}
		if slices.EqualFunc(inputs, written, func(r *rows, x *expr) bool { return r.time != "" && r.nameOf(x) == r.time }) {
			out.time = c.name
		}
	}
	names := sortedSet(out.namesOf(u.has))
	// Only streams that agree on having an event time can be merged, or only tables.
	mixed := slices.ContainsFunc(inputs, func(r *rows) bool { return !r.isStream() || r.EventTime != inputs[0].EventTime })
	same := atLeastOne(each(names, func(name string) Entry { return Entry{name, read(name)} }))
	for i, r := range inputs {
		h := u.header
		h.label = u.branches[i].plan.head().label
		r = e.add(&h, r, "branch_"+h.label, "map", atLeastOne(each(names, func(name string) Entry { return Entry{name, values[name][i]} })))
		if mixed && r.isStream() {
			r = e.numbered(&h, r, "combining inputs of different kinds")
			r = e.add(&h, r, "columns_"+h.label, "map", same)
		}
		inputs[i] = r
	}
	out.Output = e.add(&u.header, inputs[0], "merge", "map", same, inputs[1:]...).Output
	return out
}

// common converts a value of each input to their common type. It returns a column for them, and their code.
func (e *emitter) common(inputs []*rows, values []*expr) (column, []translate.Text) {
	var types []translate.Type
	aggregated := false
	for i, x := range values {
		aggregated = aggregated || inputs[i].aggregatesIn(x) != nil
		types = append(types, e.value(inputs[i], x).Type)
	}
	typ := must(translate.Common(values[len(values)-1].Span, types...))
	var texts []translate.Text
	for i, x := range values {
		texts = append(texts, must(e.env(inputs[i]).As(x, typ)).Text)
	}
	return column{name: "value_" + digest(translate.Join(texts, "\n").Code), typ: typ, aggregated: aggregated}, texts
}
