package sql

import (
	"slices"
)

// A filter keeps the rows that satisfy its terms.
type filter struct {
	header
	input  node
	terms  []*expr
	wanted columns
}

func filtered(input node, terms []*expr) node {
	if len(terms) == 0 {
		return input
	}
	if p, ok := input.(*product); ok {
		p.terms = append(p.terms, terms...)
		return p
	}
	f := &filter{header: *input.head(), input: input, terms: terms}
	f.at = terms[0].Span
	return f
}

func (f *filter) push(terms []*expr) node { return f.input.push(slices.Concat(f.terms, terms)) }

func (f *filter) require(wanted columns) {
	f.wanted = wanted
	f.input.require(wanted.and(needs(f.terms...)))
}

func (f *filter) emit(e *emitter) *rows {
	r := e.rowsFor(f.input, f.terms)
	timed, plain := divide(slices.Concat(onlyNoRows(f.terms), f.terms), e.followsClock) // false comes first, since another term can fail
	if plain != nil {
		condition := must(e.env(r).Condition(chain("and", plain)))
		r = e.add(&f.header, r, "where_"+f.label, "filter", condition.Text)
	}
	if timed == nil {
		return r
	}
	if w := r.window; w != nil && w.pending != nil && !w.pending.isFixed() {
		unsupported(timed[0].Span, "a bound by the clock before "+w.pending.kind, "write it in HAVING, on window_start or window_end")
	}
	r = e.addBounds(r)
	r = e.narrow(&f.header, r, slices.Concat(r.namesOf(f.wanted.and(reads(timed...))), r.keyNames()))
	env := e.env(r).Env // the verb takes only plain comparisons
	env.Clock = true
	leaves := slices.Contains(each(timed, func(term *expr) bool { return must(env.ClockBound(term)) }), true)
	if !leaves {
		e.permitStoring(timed[0].Span, r, "a bound by which no row leaves", "add one such as at > now() - INTERVAL '7 days'")
	}
	r = e.add(&f.header, r, "clock_"+f.label, "filter", must(env.Condition(chain("and", timed))).Text)
	r.grows = r.grows && !leaves
	return r
}

func (e *emitter) followsClock(term *expr) bool { return e.options.Now.IsZero() && readsClock(term) }
