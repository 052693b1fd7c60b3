package sql

import (
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/translate"
)

// listBytes is how much code one list of rows gets: half of what an expression may have.
const listBytes = 8 << 10

// A values node has the rows of VALUES.
type values struct {
	header
	input node // one row, with the results of any subqueries
	cells [][]*expr
	ids   []int

	position int // the column that numbers the rows
}

func (b *binder) values(q *syntax.Query, outer *names) relation {
	v := &values{header: b.header(q.Span, constantLabel, columns{}), input: b.oneRow(q.Span)}
	for _, row := range q.Values {
		if len(row) != len(q.Values[0]) {
			refuse(invalid(row[0].Span, "this row has %d values, and the first has %d", len(row), len(q.Values[0])).WithHint("write NULL for a missing one"))
		}
		row = each(row, func(x *expr) *expr { return b.bindPlain(x, &names{outer: outer}, "VALUES") })
		v.input = b.attach(v.input, row)
		v.cells = append(v.cells, each(row, b.inline))
	}
	r := relation{plan: v}
	for i, x := range v.cells[0] {
		id := b.newColumn()
		v.ids = append(v.ids, id)
		v.has[id] = true
		r.fields = append(r.fields, field{name: "column" + strconv.Itoa(i+1), value: columnAt(x.Span, id)})
	}
	v.position = b.newColumn()
	v.has[v.position] = true
	r.order = []syntax.Order{{Expr: columnAt(q.Span, v.position)}}
	return r
}

func (v *values) push(terms []*expr) node {
	v.input = v.input.push(onlyNoRows(terms))
	return filtered(v, terms)
}

func (v *values) require(wanted columns) {
	v.input.require(needs(slices.Concat(v.cells...)...))
	if !wanted[v.position] {
		return
	}
	v.ids = append(v.ids, v.position)
	for i, row := range v.cells {
		v.cells[i] = append(row, number(v.at, i))
	}
}

// emit unnests lists of objects, one object for each row.
func (v *values) emit(e *emitter) *rows {
	r := e.rowsOf(v.input)
	out := &rows{columns: map[int]column{}}
	element := newColumns(r).take("row")
	members := make([][]translate.Text, len(v.cells))
	names := namer{}
	var config Mapping
	for i, id := range v.ids {
		c, texts := e.common(slices.Repeat([]*rows{r}, len(v.cells)), each(v.cells, func(row []*expr) *expr { return row[i] }))
		c.name = names.take(c.name)
		out.columns[id] = c
		member := "c" + strconv.Itoa(i+1)
		config = append(config, Entry{c.name, text(element + "." + member)})
		for row, t := range texts {
			members[row] = append(members[row], t.Wrap(member+": ", ""))
		}
	}
	var lists []*rows
	var objects []translate.Text
	size := 0
	for i, row := range members {
		object := translate.Join(row, ", ").Wrap("{", "}")
		objects = append(objects, object)
		size += len(object.Code)
		if size >= listBytes || i == len(members)-1 {
			lists = append(lists, e.add(&v.header, r, "list", "unnest", Mapping{{"list", translate.Join(objects, ", ").Wrap("[", "]")}, {"as", text(element)}}))
			objects, size = nil, 0
		}
	}
	out.Output = e.add(&v.header, lists[0], constantLabel, "map", config, lists[1:]...).Output
	return out
}
