package pgsink

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors/internal/pg"
)

// A group of null is a row like any other, but a primary key forbids it, and to an ordinary unique index
// no two nulls are equal. It takes an index with NULLS NOT DISTINCT.

// nullKeysVersion is the first that has those.
const nullKeysVersion = 150000

// uniqueSQL selects the column numbers of each index that ON CONFLICT can use, whether nulls are equal to it, whether
// it is the primary key, and the name of its constraint.
const uniqueSQL = `SELECT pg_catalog.array_to_string(indkey[0:indnkeyatts - 1], ' '), pg_catalog.to_json(i)->>'indnullsnotdistinct',
	indisprimary, (SELECT conname FROM pg_catalog.pg_constraint WHERE conindid = indexrelid AND contype IN ('p', 'u'))
FROM pg_catalog.pg_index i WHERE indrelid = $1 AND indisunique AND indisvalid AND indimmediate AND indpred IS NULL AND indexprs IS NULL`

type uniqueIndex struct {
	columns    []string
	nullsEqual bool
	primary    bool
	constraint string // its name, if it has one
}

func uniqueIndexes(ctx context.Context, conn *pg.Conn, table *pg.Table) (all []uniqueIndex, err error) {
	rows, err := conn.Query(ctx, uniqueSQL, fmt.Sprint(table.OID))
	for _, row := range rows {
		index := uniqueIndex{nullsEqual: row[1] == "true", primary: row[2] == "t", constraint: row[3]}
		for _, c := range table.Columns {
			if slices.Contains(strings.Fields(row[0]), fmt.Sprint(c.Number)) {
				index.columns = append(index.columns, c.Name)
			}
		}
		all = append(all, index)
	}
	return all, err
}

// takesNullKeys reports whether the table can hold a row whose key has a null, and find it again.
func (t *target) takesNullKeys(table *pg.Table, indexes []uniqueIndex) bool {
	return slices.ContainsFunc(indexes, func(i uniqueIndex) bool { return i.nullsEqual && t.Rows.IsKey(i.columns) }) &&
		slices.ContainsFunc(t.NullableKey(), func(name string) bool { c := table.Column(name); return c != nil && !c.NotNull })
}

// nullKeyWarning returns what to do if rows with a null in their key would fail, or "".
func (t *target) nullKeyWarning(s *state) string {
	names := t.NullableKey()
	switch {
	case names == nil, s.table == nil && s.hasNullKeys:
		return ""
	case s.table != nil && t.takesNullKeys(s.table.Table, s.table.unique) && t.notNull(s.table) == nil:
		return ""
	}
	warning := t.NullKeyWarning()
	if !s.hasNullKeys {
		return warning
	}
	var steps []string
	for _, i := range s.table.unique {
		if i.primary && slices.ContainsFunc(names, func(name string) bool { return slices.Contains(i.columns, name) }) {
			steps = append(steps, "DROP CONSTRAINT "+pg.Ident(i.constraint), "REPLICA IDENTITY FULL")
		}
	}
	for _, name := range t.notNull(s.table) {
		steps = append(steps, "ALTER "+pg.Ident(name)+" DROP NOT NULL")
	}
	return fmt.Sprintf("%s, or run: ALTER TABLE %s %s;", warning, t.Table.SQL(), list(append(steps, "ADD "+t.uniqueKeySQL())))
}

// notNull returns those of NullableKey that the table declares NOT NULL.
func (t *target) notNull(r *relation) (names []string) {
	for _, name := range t.NullableKey() {
		if c := r.Column(name); c != nil && c.NotNull {
			names = append(names, name)
		}
	}
	return names
}

func (t *target) uniqueKeySQL() string {
	return "UNIQUE NULLS NOT DISTINCT (" + pg.Idents(t.Rows.Key) + ")"
}
