package copysource

import (
	"slices"

	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/operators/columnar"
)

// exclude applies the exclusions to a record, and reports whether the whole table is left out. What the earlier
// records have excluded under another name stays so while the pipeline still has that pattern.
func (p *plan) exclude(r *record, earlier []*record) bool {
	d := r.Definition
	for _, was := range earlier {
		for _, name := range append(slices.Clip(was.FormerNames), was.name()) {
			if p.escapes(name, r.name()) && !slices.Contains(r.FormerNames, name) {
				r.FormerNames = append(r.FormerNames, name)
			}
		}
	}
	names := append(slices.Clip(r.FormerNames), r.name())
	warn := func(what string) {
		p.warn("%s stays excluded, as it was under another name; to copy it, remove or edit the pattern that excludes its former name", what)
	}
	if slices.ContainsFunc(names, p.excludes) {
		r.State = excluded
		if !p.excludes(r.name()) {
			warn("table " + d.String())
		}
	}
	r.ExcludedAs = map[int]string{}
	for i, c := range d.Columns {
		aliases := []string{c.Copy.Name}
		for _, was := range earlier {
			aliases = append(aliases, was.excludedNames(d, c)...)
		}
		for _, alias := range aliases {
			if slices.ContainsFunc(names, func(t tableName) bool { return p.excludesColumn(t, alias) }) {
				r.ExcludedAs[c.Copy.ID] = alias
			}
		}
		_, left := r.ExcludedAs[c.Copy.ID]
		if left || r.State == excluded {
			d.Columns[i].Fill = nil // it would reach the log
		}
		if left && !p.excludesColumn(r.name(), c.Copy.Name) {
			warn("column " + dbcopy.Display(d.Schema, d.Name, c.Copy.Name))
		}
	}
	return r.State == excluded
}

// excludedNames returns those under which the record may have excluded a column of a later definition. An untracked table, or one
// that has replaced the record's, does not tell what was renamed, so each of its new columns can be any that it lacks.
func (r *record) excludedNames(d *Definition, c Column) (names []string) {
	same := r.counterpart(d, c)
	for id, name := range r.ExcludedAs {
		switch {
		case same != nil && same.Copy.ID == id:
			return []string{name}
		case same == nil && (d.Untracked || r.Definition.ID != d.ID) && d.Named(r.Definition.Column(id).Copy.Name) == nil:
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// counterpart returns what a column of a later definition was in the record's, or nil.
func (r *record) counterpart(d *Definition, c Column) *Column {
	if r.Definition.ID == d.ID {
		return r.Definition.Column(c.Copy.ID)
	}
	return r.Definition.Named(c.Copy.Name)
}

// define sets a record's Table, as the successor of another's.
func (p *plan) define(r, was *record) {
	d := r.Definition
	t := &dbcopy.Table{ID: was.Table.ID, Schema: d.Schema, Name: d.Name, Snapshot: was.Table.Snapshot}
	r.Table = t
	r.ColumnIDs, r.LastColumn = map[int]int{}, was.LastColumn
	for _, c := range d.Columns {
		column, old := c.Copy, was.counterpart(d, c)
		if old != nil {
			column.ID = was.ColumnIDs[old.Copy.ID]
		} else {
			r.LastColumn = max(r.LastColumn+1, column.ID)
			column.ID = r.LastColumn
		}
		r.ColumnIDs[c.Copy.ID] = column.ID
		column.Type.Nullable = !slices.Contains(d.Key, column.Name)
		if !column.Type.Nullable && column.Type.Nested() {
			column = dbcopy.Column{ID: column.ID, Name: column.Name, Type: columnar.Type{Kind: columnar.String}, Declared: column.Declared}
		} else if c.Printable && old != nil && slices.Contains(was.Printed, old.Copy.ID) {
			r.Printed = append(r.Printed, c.Copy.ID)
			column.Printed, column.Type = column.Type.String(), columnar.Type{Kind: columnar.String, Nullable: column.Type.Nullable}
		}
		switch {
		case r.ExcludedAs[c.Copy.ID] != "":
			t.Excluded = append(t.Excluded, column.ID)
		case c.Unsent != "":
			p.warn("column %s is left out, because %s", dbcopy.Display(d.Schema, d.Name, column.Name), c.Unsent)
		default:
			t.Columns = append(t.Columns, column)
		}
	}
	for _, name := range d.Key {
		if i := slices.IndexFunc(t.Columns, func(c dbcopy.Column) bool { return c.Name == name }); i >= 0 {
			t.Key = append(t.Key, i)
		}
	}
}
