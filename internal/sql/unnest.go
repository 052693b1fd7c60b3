package sql

import (
	"cmp"
	"strings"

	"github.com/millrace/millrace/internal/sql/syntax"
)

// An unnest has a row for each result of a function that returns a set.
type unnest struct {
	header
	input     node
	element   definition
	index     int // the column of the position, from 0
	indexRead bool
	keepEmpty bool
}

func (b *binder) unnest(input node, element definition) *unnest {
	for _, operand := range operands(element.value) {
		b.forbid(operand, element.value.Text, isAggregate, isWindowCall, returnsSet)
	}
	u := &unnest{input: input, element: element, index: b.newColumn()}
	u.header = b.above(input, element.value.Span, columns{element.id: true, u.index: true})
	return u
}

// expand plans the functions of a select list that return sets.
func (b *binder) expand(input node, calls definitions) node {
	if calls == nil {
		return input
	}
	if len(calls) > 1 {
		unsupported(calls[1].value.Span, "a second function that returns rows in one select list", "call them in FROM, WITH ORDINALITY, and compare the positions")
	}
	return b.unnest(input, calls[0])
}

// bindUnnest binds a function in FROM. The result has only the function's fields.
func (b *binder) bindUnnest(t *syntax.Table, list *expr, input node, keepEmpty bool) relation {
	if !returnsSet(list) {
		unsupported(list.Span, list.Text+" in FROM", "name a table, or call unnest, generate_series, tumble, hop, cumulate or session")
	}
	input = b.attach(input, []*expr{list})
	u := b.unnest(input, b.define(b.inline(list)))
	u.keepEmpty = keepEmpty
	element := field{table: list.Text, name: cmp.Or(t.As.Name, list.Text), value: u.element.column()}
	position := operator(t.Span, "+", columnAt(t.Span, u.index), number(t.Span, 1))
	r := relation{plan: u, fields: []field{element}, order: []syntax.Order{{Expr: columnAt(t.Span, u.index)}}}
	if t.Ordinality {
		r.fields = append(r.fields, field{table: list.Text, name: "ordinality", value: position})
	}
	if strings.Contains(list.Text, "_array_elements") && t.Columns == nil { // their column is value, which the alias names too
		r.fields[0].name = "value"
		element.extra = true
		r.fields = append(r.fields, element)
	}
	return b.computed(r)
}

func (u *unnest) push(terms []*expr) node {
	below, above := divide(terms, u.input.head().has.cover)
	u.input = u.input.push(below)
	return filtered(u, above)
}

func (u *unnest) require(wanted columns) {
	u.indexRead = wanted[u.index]
	u.input.require(wanted.and(needs(u.element.value)))
}

func (u *unnest) emit(e *emitter) *rows {
	r := e.rowsFor(u.input, []*expr{u.element.value}).clone()
	list := must(e.env(r).List(u.element.value))
	names := newColumns(r)
	element := names.take("element_" + digest(list.Code))
	if names.byCode[list.Code] != "" || u.element.value.Args[0].Kind == syntax.Member { // the verb would replace that column
		r = e.add(&u.header, r, "set_"+u.label, "set", Mapping{{element, list.Text}})
		list.Text = read(element)
	}
	config := Mapping{{"list", list.Text}, {"as", text(element)}}
	r.columns[u.element.id] = column{name: element, typ: list.Type}
	if u.indexRead {
		index := names.take("index_" + digest(element))
		config = append(config, Entry{"index", text(index)})
		r.columns[u.index] = column{name: index}
	}
	if u.keepEmpty {
		config = append(config, Entry{"keep_empty", text("true")})
	}
	r.unique = nil
	return e.add(&u.header, r, "unnest_"+u.label, "unnest", config)
}
