package sqlcopy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// cascadeRows is the number of rows that a statement of a cascade names, and that each of its levels holds.
const cascadeRows = 200

// maxScanning is how long a delivery searches for children without an index. A snapshot is cheaper than falling behind.
const maxScanning = 10 * time.Second

// values is a part of a row, as literals by the IDs of their columns.
type values map[int]string

// cascade repeats the actions of foreign keys, which the source's log lacks.
type cascade struct {
	*attempt
	keys []dbcopy.ForeignKey
}

func (a *attempt) cascade(ctx context.Context, e dbcopy.Event) error {
	if err := a.flush(ctx); err != nil || e.Rows == nil {
		return err
	}
	c, rows := cascade{a, e.ForeignKeys}, make([]values, e.Rows.Rows)
	if err := c.learnSpellings(ctx, e); err != nil {
		return err
	}
	for row := range rows {
		rows[row] = values{}
	}
	for i, column := range e.Table.Columns {
		if c.refersTo(e.Table, column.ID) {
			f := bind(a.conn, e, i)
			for row := range rows {
				rows[row][column.ID], _ = f.literal(a.conn, row) // the parent's own Change has failed for that value
			}
		}
	}
	if !slices.Contains(e.Rows.Back, false) {
		for deleted := range slices.Chunk(rows, cascadeRows) {
			if err := c.follow(ctx, e.Table, deleted, nil); err != nil {
				return err
			}
		}
		return nil
	}
	for pair := range slices.Chunk(rows, 2) {
		set := values{}
		for id, value := range pair[1] {
			if value != pair[0][id] {
				set[id] = value
			}
		}
		if err := c.follow(ctx, e.Table, pair[:1], set); err != nil {
			return err
		}
	}
	return nil
}

// refersTo reports whether a key refers to a column.
func (c cascade) refersTo(parent *dbcopy.Table, id int) bool {
	return slices.ContainsFunc(c.keys, func(key dbcopy.ForeignKey) bool {
		return key.Parent.ID == parent.ID && slices.ContainsFunc(key.ParentColumns, func(i int) bool { return key.Parent.Columns[i].ID == id })
	})
}

// follow acts on the children of some rows. Those have got the values of set, or were deleted if that is nil.
func (c cascade) follow(ctx context.Context, parent *dbcopy.Table, rows []values, set values) error {
	for _, key := range c.keys {
		childSet, acts := action(key, set)
		if key.Parent.ID != parent.ID || !acts {
			continue
		}
		j := c.byID[key.Child.ID]
		t := j.tableFor(key.Child)
		if t == nil || slices.ContainsFunc(key.ChildColumns, func(i int) bool { return t.column(key.Child.Columns[i].ID) == nil }) {
			c.doubt(key.Child, map[string]bool{})
		} else if err := c.changeChildren(ctx, key, t, rows, childSet); err != nil {
			return j.blame(err)
		}
	}
	return nil
}

// action returns what a key does to the children, given what has happened to the parents, both as in follow.
func action(key dbcopy.ForeignKey, parents values) (children values, acts bool) {
	followed, nulls := values{}, values{}
	for n, i := range key.ChildColumns {
		id := key.Child.Columns[i].ID
		nulls[id] = null
		if value, ok := parents[key.Parent.Columns[key.ParentColumns[n]].ID]; ok {
			followed[id] = value
		}
	}
	rule := key.OnUpdate
	if parents == nil {
		rule, followed = key.OnDelete, nil
	} else if len(followed) == 0 {
		return nil, false
	}
	if rule == dbcopy.SetNull {
		return nulls, true
	}
	return followed, rule == dbcopy.Follow
}

// changeChildren is change for the rows that refer to some parents.
func (c cascade) changeChildren(ctx context.Context, key dbcopy.ForeignKey, t *table, parents []values, set values) error {
	caseless := c.caseless(key)
	if caseless != nil && (t.Doubtful || c.scanning > maxScanning) {
		c.doubt(key.Child, map[string]bool{})
		caseless = nil
	}
	where := c.children(key, t, parents, caseless)
	if caseless == nil {
		return c.change(ctx, key.Child, t, where, set)
	}
	if set != nil { // a row still matches if only its case has changed
		var differs []string
		for id, value := range set {
			differs = append(differs, c.conn.Differs(c.conn.Ident(t.column(id).Name), value))
		}
		where = "(" + where + ") AND (" + strings.Join(differs, " OR ") + ")"
	}
	before, began := c.scanning, time.Now()
	err := c.change(ctx, key.Child, t, where, set)
	c.scanning = before + time.Since(began)
	return err
}

// children returns the condition for the rows that refer to some parents.
func (c cascade) children(key dbcopy.ForeignKey, t *table, parents []values, caseless []int) string {
	lowered := map[string][]string{}
	where := anyOf(parents, func(parent values) (equal []string) {
		for n, i := range key.ChildColumns {
			source := key.Child.Columns[i]
			name, value := c.conn.Ident(t.column(source.ID).Name), parent[key.Parent.Columns[key.ParentColumns[n]].ID]
			if slices.Contains(caseless, n) {
				name, value = c.conn.Lower(name), c.conn.Lower(value)
				lowered[name] = append(lowered[name], value)
			}
			equal = append(equal, name+" = "+value)
			if source.Type.Kind == columnar.String && !source.Numeric { // the target's collation may ignore case
				equal = append(equal, "NOT ("+c.conn.Differs(name, value)+")")
			}
		}
		return equal
	})
	for name, texts := range lowered { // so that most rows are converted once, and not for each parent
		where = name + " IN (" + list(texts) + ") AND (" + where + ")"
	}
	return where
}

// change updates or deletes the rows that meet a condition, after which they no longer do. If they can have
// children, it takes a few at a time.
func (c cascade) change(ctx context.Context, source *dbcopy.Table, t *table, where string, set values) error {
	statement := "DELETE FROM " + t.Name.SQL(c.conn) + " WHERE "
	if set != nil {
		var assignments []string
		for id, value := range set {
			assignments = append(assignments, c.conn.Ident(t.column(id).Name)+" = "+value)
		}
		statement = "UPDATE " + t.Name.SQL(c.conn) + " SET " + list(assignments) + " WHERE "
	}
	if !slices.ContainsFunc(c.keys, func(key dbcopy.ForeignKey) bool { return key.Parent.ID == source.ID }) {
		return c.conn.Run(ctx, statement+where)
	}
	if slices.ContainsFunc(source.Columns, func(s dbcopy.Column) bool { return c.refersTo(source, s.ID) && t.column(s.ID) == nil }) {
		c.doubt(source, map[string]bool{})
		return nil
	}
	for {
		rows, err := c.read(ctx, source, t, where)
		if err != nil || len(rows) == 0 {
			return err
		}
		if err := c.conn.Run(ctx, statement+c.identify(t, rows)); err != nil {
			return err
		}
		if err := c.follow(ctx, source, rows, set); err != nil || len(rows) < cascadeRows {
			return err
		}
	}
}

// read returns the keys and the referenced values of the first rows that meet a condition.
func (c cascade) read(ctx context.Context, source *dbcopy.Table, t *table, where string) (rows []values, _ error) {
	var ids []int
	var literals []string
	for _, column := range t.Columns {
		if column.identifies() || c.refersTo(source, column.ID) {
			ids, literals = append(ids, column.ID), append(literals, c.conn.LiteralOf(column.Column))
		}
	}
	found, err := c.conn.Query(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s LIMIT %d", list(literals), t.Name.SQL(c.conn), where, cascadeRows))
	for _, cells := range found {
		row := values{}
		for i, id := range ids {
			row[id] = cells[i]
		}
		rows = append(rows, row)
	}
	return rows, err
}

// identify returns the condition for rows from read.
func (c cascade) identify(t *table, rows []values) string {
	return anyOf(rows, func(row values) (equal []string) {
		for _, column := range t.Columns {
			if column.identifies() {
				equal = append(equal, c.conn.Ident(column.Name)+" = "+row[column.ID])
			}
		}
		return equal
	})
}

// doubt asks for snapshots of a table that cannot follow a cascade, and of those below it.
func (c cascade) doubt(source *dbcopy.Table, seen map[string]bool) {
	seen[source.ID] = true
	if t := c.byID[source.ID].tableFor(source); t != nil {
		t.Doubtful = true
	}
	for _, key := range c.keys {
		if key.Parent.ID == source.ID && !seen[key.Child.ID] {
			c.doubt(key.Child, seen)
		}
	}
}

// anyOf returns the condition that all conditions of some row hold.
func anyOf(rows []values, conditions func(values) []string) string {
	var each []string
	for _, row := range rows {
		each = append(each, strings.Join(conditions(row), " AND "))
	}
	return strings.Join(each, " OR ")
}
