package mysqlsink

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// primary is the name of every primary key.
const primary = "PRIMARY"

// table is what the catalog says of the target.
type table struct {
	*mysqlconn.Table
	mariaDB bool
	unique  []mysqlconn.Index // with the primary key
	serial  *mysqlconn.Column // has AUTO_INCREMENT; only known if there are several unique indexes
}

// describe returns nil if the table is absent or hidden.
func (s *session) describe(ctx context.Context) (*table, error) {
	found, err := s.conn.Table(ctx, s.Table)
	if err != nil || found == nil {
		return nil, err
	}
	t := &table{Table: found, mariaDB: s.conn.MariaDB, unique: found.Unique}
	if found.Key != nil {
		t.unique = slices.Insert(t.unique, 0, mysqlconn.Index{Name: primary, Columns: found.Key, Partial: found.PartialKey})
	}
	if s.Upserts() && len(t.unique) > 1 {
		row, err := s.conn.Row(ctx, "SELECT MAX(column_name) FROM information_schema.columns WHERE extra LIKE '%auto_increment%' AND "+s.inCatalog())
		if err != nil {
			return nil, err
		}
		t.serial = t.Column(row[0])
	}
	return t, nil
}

// keyIndex returns the name of the unique index on the key, or "".
func (t *target) keyIndex(table *table) string {
	for _, index := range table.unique {
		if t.coversKey(index) && len(index.Columns) == len(t.Rows.Key) {
			return index.Name
		}
	}
	return ""
}

func (t *target) coversKey(index mysqlconn.Index) bool {
	return !index.Partial && hasNames(index.Columns, t.Rows.Key)
}

func hasNames(names, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(name string) bool { return !hasName(names, name) })
}

// tableFaults returns those beyond the columns that the sink writes.
func (t *target) tableFaults(table *table) error {
	faults := []error{engineFault(t.Table, table.Table)}
	if err := t.oldKeyFault(table); err != nil {
		return errors.Join(append(faults, err)...)
	}
	for _, c := range table.Columns {
		if c.NotNull && !c.Default && !c.Generated && !hasName(t.Rows.Names(), c.Name) {
			c.NotNull = false
			faults = append(faults, sqlsink.Fault(t.alterSQL(append(dropPrimaryKey(table, c.Name), modifySQL(c))...),
				"the column %s of %s needs a value, but has no default and is not in the rows", mysqlconn.Ident(c.Name), t.Table))
		}
	}
	switch {
	case !t.Upserts():
	case t.keyIndex(table) == "":
		faults = append(faults, sqlsink.Fault(t.alterSQL("ADD "+t.uniqueKeySQL()), "%s has no unique index on the key (%s)", t.Table, mysqlconn.Idents(t.Rows.Key)))
	default:
		for _, index := range table.unique {
			faults = append(faults, t.indexFault(table, index))
		}
	}
	return errors.Join(faults...)
}

// oldKeyFault returns that of a table whose primary key is from before an edit.
func (t *target) oldKeyFault(table *table) error {
	serial := func(name string) bool { return !hasName(t.Rows.Names(), name) && table.Column(name).Default }
	if !t.Upserts() || t.keyIndex(table) != "" || table.PartialKey || !t.IsOldKey(table.Key) || slices.ContainsFunc(table.Key, serial) {
		return nil
	}
	key := mysqlconn.Idents(t.Rows.Key)
	steps := []string{"DROP PRIMARY KEY", "ADD PRIMARY KEY (" + key + ")"}
	if t.NullableKey() != nil {
		steps[1] = "ADD " + t.uniqueKeySQL()
	}
	for _, c := range table.Columns {
		if hasName(table.Key, c.Name) && !hasName(t.Rows.Key, c.Name) {
			c.NotNull = false
			steps = append(steps, modifySQL(c))
		}
	}
	for _, c := range t.Rows.Columns {
		if c.Key && varies(c.Type) { // they share the bytes of an index anew
			steps = append(steps, "MODIFY "+t.definition(c, table.mariaDB))
		}
	}
	complete := !slices.ContainsFunc(t.Rows.Key, func(name string) bool { return table.Column(name) == nil })
	return t.KeyFault(t.Table.SQL(), key, t.alterSQL(steps...), table.Key, complete)
}

func engineFault(name mysqlconn.Name, table *mysqlconn.Table) error {
	if table.Engine == "InnoDB" {
		return nil
	}
	return sqlsink.Fault("ALTER TABLE "+name.SQL()+" ENGINE = InnoDB;", "%s has the engine %s, and the sink needs the transactions of InnoDB", name, table.Engine)
}

// indexFault refuses a unique index on which two keys can conflict: an upsert updates whichever row is in its way.
func (t *target) indexFault(table *table, index mysqlconn.Index) error {
	if t.coversKey(index) {
		return nil
	}
	if c := table.serial; c != nil && hasName(index.Columns, c.Name) && !hasName(t.Rows.Names(), c.Name) {
		if c.Size == 8 {
			return nil
		}
		return sqlsink.Fault(t.alterSQL("MODIFY "+mysqlconn.Ident(c.Name)+" BIGINT NOT NULL AUTO_INCREMENT"),
			"the column %s of %s would run out of numbers, since every upsert takes one", mysqlconn.Ident(c.Name), t.Table)
	}
	steps := []string{"DROP INDEX " + mysqlconn.Ident(index.Name)}
	if !index.Partial {
		steps = append(steps, "ADD INDEX ("+mysqlconn.Idents(index.Columns)+")")
	}
	return sqlsink.Fault(t.alterSQL(steps...), "%s has a second unique index, %s, by which an upsert could change the row of another key", t.Table, mysqlconn.Ident(index.Name))
}

// dropPrimaryKey returns the steps that must come first for some columns to take null.
func dropPrimaryKey(table *table, columns ...string) []string {
	if !slices.ContainsFunc(columns, func(name string) bool { return hasName(table.Key, name) }) {
		return nil
	}
	return []string{"DROP PRIMARY KEY", "ADD UNIQUE (" + mysqlconn.Idents(table.Key) + ")"}
}

// warnOfNullKeys says what to do if rows with a null in their key would fail.
func (s *session) warnOfNullKeys(table *table) {
	steps := dropPrimaryKey(table, s.NullableKey()...)
	for _, c := range table.Columns {
		if c.NotNull && hasName(s.NullableKey(), c.Name) {
			c.NotNull = false
			steps = append(steps, modifySQL(c))
		}
	}
	if steps != nil {
		sqlsink.Warn(s.env, "%s, or run: %s", s.NullKeyWarning(), s.alterSQL(steps...))
	}
}
