// Package flat shows a sink's rows as those of a database table: the member b of an object a is the column a_b.
package flat

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/operators/columnar"
	"github.com/millrace/millrace/operators/spec"
)

// Table describes the rows. Its columns are those of their batches, in the same order.
type Table struct {
	Columns []Column
	Key     []string // names of Columns
	Changes bool     // the rows are the upserts and deletes of a table
}

// Column is a column of a Table.
type Column struct {
	Name string
	Type columnar.Type
	Key  bool
}

// Plan names the columns of a sink's input.
func Plan(in connectors.SinkInput) (*Table, error) {
	t := &Table{Changes: in.Table}
	for _, c := range in.Schema.Columns {
		name := c.Name
		if path := c.Path(); path != nil {
			name = strings.Join(path, "_")
		}
		if i := t.Index(name); i >= 0 {
			return nil, &spec.Error{Pos: in.Config.Pos, Rule: "duplicate-key", Hint: "rename one of them first",
				Msg: in.Schema.Columns[i].Name + " and " + c.Name + " would both be the column " + name}
		}
		t.Columns = append(t.Columns, Column{Name: name, Type: c.Type})
	}
	for _, key := range in.Key {
		if c := &t.Columns[in.Schema.Index(key.Text)]; !c.Key {
			c.Key, t.Key = true, append(t.Key, c.Name)
		}
	}
	if t.Changes && t.Key == nil {
		return nil, &spec.Error{Pos: in.Config.Pos, Rule: "table-key", Hint: `group by a constant column, such as set: {scope: '"all"'}`,
			Msg: "the table has no key, so the sink cannot tell its single row from others in the database"}
	}
	return t, nil
}

// Index returns the position of a column, or -1.
func (t *Table) Index(name string) int {
	return slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name })
}

// Names lists the columns' names.
func (t *Table) Names() []string {
	names := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		names[i] = c.Name
	}
	return names
}

// IsKey reports whether names are those of the key, in any order.
func (t *Table) IsKey(names []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(t.Key)))
}
