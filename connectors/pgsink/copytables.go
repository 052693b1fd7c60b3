package pgsink

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
)

const (
	// catalogSQL selects the columns of a schema's relations. Views, indexes, constraints and triggers show in pg_depend.
	catalogSQL = `SELECT c.relname, c.oid, c.relkind IN ('r', 'p'), c.relpersistence = 'p', c.traits,
	a.attname, pg_catalog.format_type(a.atttypid, a.atttypmod), a.attnum = ANY (c.key), a.attnotnull
FROM (SELECT c.*, (SELECT conkey FROM pg_catalog.pg_constraint WHERE conrelid = c.oid AND contype = 'p') AS key,
		(relowner, relacl, relrowsecurity, (SELECT count(*) FROM pg_catalog.pg_depend WHERE refclassid = c.tableoid AND refobjid = c.oid))::text AS traits
	FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND relkind NOT IN ('i', 'I') OFFSET 0) c
LEFT JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`
	keyNameSQL = `SELECT conname FROM pg_catalog.pg_constraint WHERE conrelid = $1::regclass AND contype = 'p'`

	outOfLocks = "53200"
)

func (c *copyConn) Catalog(ctx context.Context, schema string) (map[string]*sqlcopy.Relation, error) {
	rows, err := c.Conn.Query(ctx, catalogSQL, schema)
	tables := map[string]*sqlcopy.Relation{}
	for _, row := range rows {
		name := sqlcopy.Name{Schema: schema, Table: row[0]}
		r := tables[name.Table]
		if r == nil {
			r = &sqlcopy.Relation{Identity: row[1], Traits: row[4]}
			tables[name.Table] = r
		}
		if row[2] != "t" {
			r.Fault = sqlcopy.NoTable(name)
		} else if row[3] != "t" {
			r.Fault = connectors.SetupError{Problem: name.String() + " is unlogged, so a crash of the server would empty it", Fix: "ALTER TABLE " + name.SQL(c) + " SET LOGGED;"}
		}
		if row[5] != "" {
			r.Columns = append(r.Columns, sqlcopy.Column{Name: row[5], Type: row[6], Key: row[7] == "t"})
			r.Traits += row[8]
		}
	}
	return tables, err
}

func (c *copyConn) CreateSchema(ctx context.Context, schema string) error {
	sql, err := c.createSchemaSQL(ctx, schema)
	if sql == "" {
		return err
	}
	return c.Run(ctx, sql)
}

// createSchemaSQL returns nothing if the schema exists, since even IF NOT EXISTS takes the right to create one.
func (c *copyConn) createSchemaSQL(ctx context.Context, schema string) (string, error) {
	rows, err := c.Conn.Query(ctx, "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = $1", schema)
	if err != nil || len(rows) > 0 {
		return "", err
	}
	return "CREATE SCHEMA IF NOT EXISTS " + pg.Ident(schema) + "; ", nil
}

func (c *copyConn) Create(ctx context.Context, name sqlcopy.Name, columns []sqlcopy.Column, key []string) error {
	err := c.Run(ctx, c.createSQL(name, columns, key))
	if pg.Code(err) == outOfLocks {
		return fmt.Errorf("%w; one transaction creates all tables, so raise the server's max_locks_per_transaction", err)
	}
	return err
}

func (c *copyConn) createSQL(name sqlcopy.Name, columns []sqlcopy.Column, key []string) string {
	var parts []string
	for _, column := range columns {
		parts = append(parts, pg.Ident(column.Name)+" "+column.Type)
	}
	create := "CREATE TABLE IF NOT EXISTS " + name.SQL(c) + " (" + list(parts)
	if key == nil { // without an identity, a publication of all tables would make its deletes fail
		return fmt.Sprintf("%s); CREATE INDEX ON %s (%s); ALTER TABLE %[2]s REPLICA IDENTITY FULL", create, name.SQL(c), pg.Ident(columns[len(columns)-1].Name))
	}
	return create + ", PRIMARY KEY (" + pg.Idents(key) + "))"
}

// LockTables gives up before the server looks for a deadlock, which might end a reader's query. The next attempt
// has another order. A weaker lock comes first, which waits long enough for autovacuum to yield.
func (c *copyConn) LockTables(ctx context.Context, names []sqlcopy.Name) error {
	if len(names) < 2 {
		return nil
	}
	var tables []string
	for _, i := range rand.Perm(len(names)) {
		tables = append(tables, names[i].SQL(c))
	}
	err := c.Run(ctx, fmt.Sprintf("SAVEPOINT part; LOCK %s IN SHARE UPDATE EXCLUSIVE MODE; SET LOCAL lock_timeout = '500ms'; LOCK %[1]s; "+
		"SET LOCAL lock_timeout = '2s'; RELEASE part", list(tables)))
	if err != nil && !errors.Is(err, connectors.ErrTransient) { // its own statement shows which table is at fault
		return c.Run(ctx, "ROLLBACK TO part; RELEASE part")
	}
	return explainLock(err, "the tables of a migration")
}

func explainLock(err error, what any) error {
	if pg.Code(err) == lockNotAvailable {
		return connectors.Transient(fmt.Errorf("cannot alter %s until the transactions of other sessions release their locks", what))
	}
	return err
}

func (c *copyConn) Alter(ctx context.Context, a sqlcopy.Alteration) error {
	var steps []string
	table := a.Table.SQL(c)
	if a.DropKey {
		row, err := c.Row(ctx, keyNameSQL, table)
		if err != nil {
			return err
		}
		steps = append(steps, "DROP CONSTRAINT "+pg.Ident(row[0]))
	}
	var sql strings.Builder
	for _, step := range append(steps, columnSteps(a)...) {
		fmt.Fprintf(&sql, "ALTER TABLE %s %s; ", table, step)
	}
	for _, column := range a.Index {
		fmt.Fprintf(&sql, "CREATE INDEX ON %s (%s); ", table, pg.Ident(column.Name))
	}
	if to := a.Rename; to.Schema == a.Table.Schema {
		fmt.Fprintf(&sql, "ALTER TABLE %s RENAME TO %s", table, pg.Ident(to.Table))
	} else if to.Schema != "" { // either name may be taken in the other schema
		fmt.Fprintf(&sql, "ALTER TABLE %s RENAME TO millrace_moving; ALTER TABLE %s.millrace_moving SET SCHEMA %s; ALTER TABLE %[3]s.millrace_moving RENAME TO %s",
			table, pg.Ident(a.Table.Schema), pg.Ident(to.Schema), pg.Ident(to.Table))
	}
	return explainLock(c.Run(ctx, sql.String()), a.Table)
}

// columnSteps returns the actions of ALTER TABLE, one for each statement.
func columnSteps(a sqlcopy.Alteration) (steps []string) {
	for _, name := range a.Drop {
		steps = append(steps, "DROP COLUMN "+pg.Ident(name))
	}
	var retypes, renames []string
	for _, change := range a.Change {
		name := pg.Ident(change.From.Name)
		if !change.To.Key {
			steps = append(steps, "ALTER "+name+" DROP NOT NULL")
		}
		if change.Retypes() && a.Refilled && !change.Widens() {
			retypes = append(retypes, fmt.Sprintf("ALTER %s DROP DEFAULT, ALTER %[1]s TYPE %s USING NULL", name, change.To.Type))
		} else if change.Retypes() {
			retypes = append(retypes, fmt.Sprintf("ALTER %s TYPE %s USING %[1]s::%s", name, change.To.Type))
		}
	}
	if retypes != nil { // together, for one rewrite
		steps = append(steps, list(retypes))
	}
	for i, change := range a.Change {
		if change.From.Name != change.To.Name {
			steps = append(steps, fmt.Sprintf("RENAME %s TO millrace_moving_%d", pg.Ident(change.From.Name), i))
			renames = append(renames, fmt.Sprintf("RENAME millrace_moving_%d TO %s", i, pg.Ident(change.To.Name)))
		}
	}
	steps = append(steps, renames...)
	for _, add := range a.Add {
		steps = append(steps, strings.TrimSuffix(fmt.Sprintf("ADD %s %s DEFAULT %s", pg.Ident(add.Name), add.Type, add.Default), " DEFAULT "))
	}
	if a.AddKey != nil {
		steps = append(steps, "ADD PRIMARY KEY ("+pg.Idents(a.AddKey)+")")
	}
	return steps
}
