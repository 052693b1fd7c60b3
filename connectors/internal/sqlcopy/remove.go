package sqlcopy

import (
	"context"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/reread"
	"github.com/millrace/millrace/operators/columnar"
)

// remove deletes the rows in an event's span.
func (a *attempt) remove(ctx context.Context, t *table, e dbcopy.Event) error {
	var alternatives []string
	for _, all := range e.Span {
		var conditions []string
		for _, b := range all {
			index := slices.IndexFunc(e.Table.Columns, func(c dbcopy.Column) bool { return c.Name == b.Column })
			c := t.column(e.Table.Columns[index].ID)
			if c == nil { // a later migration has dropped it
				t.Doubtful = true
				return nil
			}
			condition, err := a.within(b, a.conn.Ident(c.Name), e.Table, index)
			if err != nil { // the target cannot hold the bound
				t.Doubtful = true
				return nil
			}
			conditions = append(conditions, condition)
		}
		alternatives = append(alternatives, strings.Join(conditions, " AND "))
	}
	return a.runAfterRows(ctx, "DELETE FROM "+t.Name.SQL(a.conn)+" WHERE "+strings.Join(alternatives, " OR "))
}

// within returns the condition that a column of the target meets a bound on the source's column with an index.
func (a *attempt) within(b reread.Bound, name string, source *dbcopy.Table, index int) (_ string, err error) {
	column := source.Columns[index]
	literal := func(encoded []byte) (text string) {
		value := columnar.NewBuffer(column.Type, 1)
		if err == nil {
			err = columnar.DecodeKey(encoded, []*columnar.Buffer{value})
		}
		if err == nil {
			f := newField(a.conn, source, index)
			f.Bind(value.Array())
			text, err = f.literal(a.conn, 0)
		}
		return text
	}
	var conditions, values []string
	for _, encoded := range b.Values {
		value := literal(encoded)
		equal := name + " = " + value
		if column.Type.Kind == columnar.String { // the target's collation may ignore case
			equal += " AND NOT (" + a.conn.Differs(name, value) + ")"
		}
		values = append(values, equal)
	}
	if values != nil {
		conditions = append(conditions, "("+strings.Join(values, " OR ")+")")
	}
	if b.From != nil {
		conditions = append(conditions, name+" >= "+literal(b.From))
	}
	if b.To != nil {
		conditions = append(conditions, name+" < "+literal(b.To))
	}
	return strings.Join(conditions, " AND "), err
}
