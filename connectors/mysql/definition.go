package mysql

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/operators/columnar"
)

// describe returns the definitions of the present tables, with the identities of histories. It does not modify those.
func (d *database) describe(ctx context.Context, conn *mysqlconn.Conn, histories []*history) ([]*copysource.Definition, error) {
	names, err := d.refresh(ctx, conn, histories)
	if err != nil {
		return nil, err
	}
	followed := map[mysqlconn.Name]*history{}
	for _, h := range histories {
		if !h.gone {
			followed[d.catalog.fold(h.name)] = h
		}
	}
	var present []*history
	d.histories = map[mysqlconn.Name]*history{}
	for _, name := range names {
		folded, e := d.catalog.fold(name), d.catalog.get(name)
		_, listed := d.sums[name]
		if d.histories[folded] != nil || !listed && !e.hidden && (e.table == nil || e.table.View) {
			continue
		}
		h := &history{id: fmt.Sprintf("%x-%d", d.server.Now, len(present))}
		if was := followed[folded]; was != nil {
			*h = *was
		}
		h.name = name
		if e.table != nil {
			h = h.reconciled(e.table)
		}
		present, d.histories[folded] = append(present, h), h
	}
	var all []*copysource.Definition
	for _, h := range present {
		d.describeReferences(h)
		definition := h.definition(d.catalog.get(h.name).table)
		definition.Unrenamed = d.created[d.catalog.fold(h.name)]
		definition.Untracked = !d.position.started()
		all = append(all, definition)
	}
	return all, nil
}

// refresh updates the catalog, and returns the names to look at. Those include each table that no statement has
// dropped, so that a lost right does not look like a drop.
func (d *database) refresh(ctx context.Context, conn *mysqlconn.Conn, histories []*history) ([]mysqlconn.Name, error) {
	sums, err := d.list(ctx, conn)
	if err != nil {
		return nil, err
	}
	for name, sum := range d.sums {
		if sums[name] != sum {
			d.catalog.forget(name)
		}
	}
	maps.DeleteFunc(d.catalog.entries, func(_ mysqlconn.Name, e entry) bool { return e.table == nil })
	d.sums = sums
	names := sums.names()
	for _, h := range histories {
		if _, listed := sums[h.name]; !listed && !h.gone && d.matches(h.name) {
			names = append(names, h.name)
		}
	}
	for _, name := range names {
		if err := d.catalog.load(ctx, conn, name); err != nil {
			return nil, err
		}
	}
	return names, nil
}

// describeReferences records the foreign keys that reach a table. Cascades are repeated by the present keys, so
// the table is read again if the unread changes may have met others.
func (d *database) describeReferences(h *history) {
	var keys []string
	constrained := false
	if d.missesCascades(d.server) {
		constrained = h.constrained
		for _, r := range d.catalog.references(h.name) {
			keys = append(keys, fmt.Sprint(d.identify(r.child, r.Columns), d.identify(r.Parent, r.ParentColumns), r.OnDelete, "/", r.OnUpdate))
			constrained = constrained || d.histories[r.Parent] != nil && d.histories[r.Parent].constrained
		}
	}
	if now := digest(keys); constrained || now != h.References {
		h.References = now
		h.doubt("a foreign key that cascades to it has changed")
	}
}

// identify returns what stays of a table and some columns when they are renamed, if the source follows that.
func (d *database) identify(table mysqlconn.Name, columns []string) []any {
	h := d.histories[table]
	if h == nil {
		return []any{table, columns}
	}
	ids := []any{h.id}
	for _, name := range columns {
		if c := h.column(name); c != nil {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// definition describes a table. One that the user may no longer read is nil, and keeps its columns.
func (h *history) definition(t *mysqlconn.Table) *copysource.Definition {
	d := &copysource.Definition{ID: h.id, Schema: h.name.Database, Name: h.name.Table, Reread: h.reread}
	d.State, _ = json.Marshal(h) // it holds only strings and numbers
	for i, c := range h.Columns {
		column := mysqlconn.Column{Name: c.Name, TypeName: c.TypeName, Type: mysqlconn.ParseType(c.TypeName)}
		if t != nil {
			column = t.Columns[i]
		}
		if column.ZeroDefault {
			d.Options = []connectors.Option{{Name: "zero_dates", Value: asNull}}
		}
		d.Columns = append(d.Columns, copysource.Column{Copy: copyColumn(c, column), Fill: c.fill, Parser: &columnParser{column: column, nullZeroDates: true}})
	}
	if t != nil {
		d.Key = copyKey(t)
	}
	return d
}

func copyKey(t *mysqlconn.Table) []string {
	if keys := keysOf(t); keys != nil {
		return keys[0]
	}
	return nil
}

// copyColumn chooses a type that holds every value of a column.
func copyColumn(tracked trackedColumn, c mysqlconn.Column) dbcopy.Column {
	const uint64Digits = 20
	to := dbcopy.Column{ID: tracked.ID, Name: c.Name, Type: naturalType(c)}
	switch {
	case c.Kind == mysqlconn.Decimal:
		to.Digits, to.Scale = c.Size, c.Scale
	case c.Kind == mysqlconn.Int && c.Size == 8 && c.Unsigned, c.Kind == mysqlconn.Bit && c.Size == 64:
		to.Digits = uint64Digits
	case c.Kind == mysqlconn.Int:
		to.Type.Kind = columnar.Int64
	case c.ZeroDefault && tracked.Key: // a key cannot be null
		to.Type = columnar.Type{Kind: columnar.String}
	case c.Kind == mysqlconn.DateTime:
		to.Zoneless = true
	}
	to.Numeric = to.Digits > 0
	if to.Digits > columnar.DecimalDigits {
		to.Type = columnar.Type{Kind: columnar.String}
	}
	return to
}

// sameDefinitions reports whether the same tables have the same columns and keys.
func sameDefinitions(recorded, now []*copysource.Definition) bool {
	return len(recorded) == len(now) && !slices.ContainsFunc(now, func(d *copysource.Definition) bool {
		return !slices.ContainsFunc(recorded, func(was *copysource.Definition) bool { return was.ID == d.ID && bytes.Equal(was.State, d.State) })
	})
}
