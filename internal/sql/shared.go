package sql

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// A shared is a node that is lowered once, for any number of readers. Each pass reaches it after all of them.
type shared struct {
	input   node
	readers int
	idle    int     // how many readers take no rows
	terms   []*expr // of its only reader, or else noRows if all readers are idle
	wanted  columns
	rows    *rows
}

func (b *binder) share(input node) *shared {
	s := &shared{input: input, wanted: columns{}}
	b.shared = append(b.shared, s)
	return s
}

// A reader has the rows of a shared node.
type reader struct {
	header
	source *shared
	ids    map[int]int // the source's number for each column
}

// read returns a reader whose columns keep their numbers.
func (b *binder) read(s *shared) *reader {
	s.readers++
	h := s.input.head()
	r := &reader{header: b.header(h.at, h.label, h.has), source: s, ids: map[int]int{}}
	for id := range h.has {
		r.ids[id] = id
	}
	return r
}

func (r *reader) push(terms []*expr) node {
	s := r.source
	if s.readers > 1 {
		s.idle += len(onlyNoRows(terms))
		if s.idle == s.readers {
			s.terms = onlyNoRows(terms)
		}
		return filtered(r, terms)
	}
	s.terms = each(terms, func(term *expr) *expr { return renumber(term, r.ids) })
	return r
}

func (r *reader) require(wanted columns) {
	for own, id := range r.ids {
		if wanted[own] {
			r.source.wanted[id] = true
		}
		if wanted[pieceOf(own, 0)] {
			r.source.wanted[pieceOf(id, 0)] = true
		}
	}
}

func (r *reader) emit(e *emitter) *rows {
	s := r.source
	if s.rows == nil {
		s.rows = s.input.emit(e)
	}
	out := *s.rows
	out.columns = map[int]column{}
	for own, id := range r.ids {
		if c, ok := s.rows.columns[id]; ok {
			out.columns[own] = c
		}
		if c, ok := s.rows.columns[flagOf(id)]; ok {
			out.columns[flagOf(own)] = c
		}
		for i := range s.rows.pieceNames(id) {
			out.columns[pieceOf(own, i)] = s.rows.columns[pieceOf(id, i)]
		}
	}
	return &out
}

// A cte is a bound query of WITH.
type cte struct {
	relation
	rows *shared
}

func (b *binder) with(list []*syntax.CTE, outer *names) {
	for _, c := range list {
		leave := b.enter(word(c.Name.Name) + separator)
		r := b.computed(b.query(c.Query, barred(outer, "a reference to an outer query from WITH")))
		leave()
		r.fields = renamed(r.fields, c.Columns)
		b.ctes[c] = &cte{r, b.share(r.plan)}
	}
}

// readCTE returns a CTE's rows under new numbers, since it can be joined with itself.
func (b *binder) readCTE(s *syntax.Source) relation {
	c := b.ctes[s.CTE]
	c.rows.readers++
	r := &reader{header: b.header(s.Span, word(s.Name), columns{}), source: c.rows, ids: map[int]int{}}
	own := map[int]int{}
	for _, id := range slices.Sorted(maps.Keys(reads(c.expressions()...))) {
		own[id] = b.newColumn()
		r.ids[own[id]] = id
		r.has[own[id]] = true
	}
	out := c.relation
	out.plan = r
	out.rewrite(func(x *expr) *expr { return renumber(x, own) })
	for i := range out.fields {
		out.fields[i].table = s.Name
	}
	return out
}
