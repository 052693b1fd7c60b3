package sql

import "github.com/millrace/millrace/internal/sql/syntax"

// A compute adds columns to its input.
type compute struct {
	header
	input  node
	added  definitions
	wanted columns
}

func (b *binder) compute(input node, list definitions) node {
	_, added := divide(list, func(d definition) bool { return d.value.Kind == syntax.Column && d.value.ID == d.id })
	if added == nil {
		return input
	}
	return &compute{header: b.above(input, added[0].value.Span, list.columns()), input: input, added: added}
}

func (c *compute) push(terms []*expr) node {
	below, above := divide(terms, c.input.head().has.cover)
	c.input = c.input.push(below)
	return filtered(c, above)
}

func (c *compute) require(wanted columns) {
	c.added, c.wanted = c.added.only(wanted), wanted
	c.input.require(wanted.and(c.added.needs(wanted)))
}

func (c *compute) emit(e *emitter) *rows {
	r := e.rowsFor(c.input, c.added.values()).clone()
	added := newColumns(r)
	for _, d := range c.added {
		result := added.hold(e.held(r, d.value))
		result.aggregated = r.aggregatesIn(d.value) != nil
		result.dated = e.isDated(r, d.value)
		r.columns[d.id] = result
		if flag := r.lacks(d.value); flag != nil {
			r.columns[flagOf(d.id)] = added.hold(e.value(r, flag))
		}
		for _, piece := range e.piecesOf(r, d, c.wanted) {
			r.columns[piece.id] = added.hold(e.value(r, piece.value))
		}
		if r.time != "" && r.nameOf(d.value) == r.time { // the member of an object
			r.time = r.columns[d.id].name
		}
	}
	return e.set(&c.header, r, added)
}
