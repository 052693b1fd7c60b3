package sql

import (
	"maps"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// A node is a step of a query. Its methods are the passes, each called once.
type node interface {
	head() *header
	// push returns a node for those of this one's rows that satisfy the terms.
	push(terms []*expr) node
	// require tells the node which columns are read. It ignores those that it does not have.
	require(wanted columns)
	emit(e *emitter) *rows
}

// A header is what all nodes have.
type header struct {
	at    syntax.Span
	scope string // the CTE or subquery, as in the names of parts
	label string // the first input, as in the names of parts
	has   columns
}

func (h *header) head() *header { return h }

// columns is a set of the numbers that the binder has given to columns.
type columns map[int]bool

// reads returns the columns in some expressions.
func reads(list ...*expr) columns {
	c := columns{}
	for _, x := range list {
		walk(x, func(x *expr) {
			if x.Kind == syntax.Column {
				c[x.ID] = true
			}
		})
	}
	return c
}

// and returns the union of two sets.
func (c columns) and(other columns) columns {
	both := make(columns, len(c)+len(other))
	maps.Copy(both, c)
	maps.Copy(both, other)
	return both
}

// outside returns the first column of x that is not in the set, or nil.
func (c columns) outside(x *expr) *expr {
	return find(x, func(x *expr) bool { return x.Kind == syntax.Column && !c[x.ID] })
}

// cover reports whether x reads no other columns.
func (c columns) cover(x *expr) bool { return c.outside(x) == nil }

// decide reports whether x reads some of the columns, and no others.
func (c columns) decide(x *expr) bool { return c.cover(x) && !isConstant(x) }

// A definition gives a column its value.
type definition struct {
	id    int
	value *expr
}

func (d definition) column() *expr { return columnAt(d.value.Span, d.id) }

type definitions []definition

func (ds definitions) values() []*expr { return each(ds, func(d definition) *expr { return d.value }) }

func (ds definitions) columns() columns { return reads(each(ds, definition.column)...) }

func (ds definitions) only(wanted columns) definitions {
	kept, _ := divide(ds, func(d definition) bool { return wanted[d.id] })
	return kept
}
