package mysqlsink

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// The queries of a database's catalog. MariaDB would join them very slowly.
const (
	copyTablesSQL  = `SELECT table_name, create_time, table_comment, engine FROM information_schema.tables WHERE table_schema = %s`
	copyColumnsSQL = `SELECT table_name, column_name, column_type, collation_name FROM information_schema.columns WHERE table_schema = %s ORDER BY ordinal_position`
	copyIndexesSQL = `SELECT table_name, index_name, column_name, non_unique FROM information_schema.statistics WHERE table_schema = %s ORDER BY 2, 3`
)

func (c *copyConn) Catalog(ctx context.Context, schema string) (map[string]*sqlcopy.Relation, error) {
	var results [3][][]string
	for i, sql := range []string{copyTablesSQL, copyColumnsSQL, copyIndexesSQL} {
		var err error
		if results[i], err = c.Query(ctx, fmt.Sprintf(sql, mysqlconn.Literal(schema))); err != nil {
			return nil, err
		}
	}
	tables := map[string]*sqlcopy.Relation{}
	for _, row := range results[0] {
		// The time has only seconds, so the comment helps to identify the table.
		r, name := &sqlcopy.Relation{Identity: row[1] + " " + row[2], Version: row[2]}, sqlcopy.Name{Schema: schema, Table: row[0]}
		if engine := row[3]; engine == "" {
			r.Fault = sqlcopy.NoTable(name)
		} else if engine != "InnoDB" {
			r.Fault = connectors.SetupError{Problem: fmt.Sprintf("%s has the engine %s, and the sink needs the transactions of InnoDB", name, engine),
				Fix: "ALTER TABLE " + name.SQL(c) + " ENGINE = InnoDB;"}
		}
		tables[name.Table] = r
	}
	for _, row := range results[1] {
		if r := tables[row[0]]; r != nil {
			r.Columns = append(r.Columns, sqlcopy.Column{Name: row[1], Type: c.spell(row[2], row[3])})
		}
	}
	for _, row := range results[2] {
		if r := tables[row[0]]; r != nil {
			c.noteIndex(r, sqlcopy.Name{Schema: schema, Table: row[0]}, row[1], row[2], row[3] == "0")
		}
	}
	return tables, nil
}

func (c *copyConn) noteIndex(r *sqlcopy.Relation, table sqlcopy.Name, index, column string, unique bool) {
	r.Traits += index
	if i := slices.IndexFunc(r.Columns, func(c sqlcopy.Column) bool { return c.Name == column }); index == primary && i >= 0 {
		r.Columns[i].Key = true
	} else if unique {
		r.Fault = connectors.SetupError{Fix: fmt.Sprintf("ALTER TABLE %s DROP INDEX %s;", table.SQL(c), c.Ident(index)),
			Problem: fmt.Sprintf("%s has the unique index %s, by which an upsert could change the row of another key", table, c.Ident(index))}
	}
}

func (c *copyConn) CreateSchema(ctx context.Context, schema string) error {
	rows, err := c.Query(ctx, "SELECT 1 FROM information_schema.schemata WHERE schema_name = "+mysqlconn.Literal(schema))
	if err != nil || len(rows) > 0 { // the statement would wait for a frozen worker's tables
		return err
	}
	return c.Run(ctx, "CREATE DATABASE IF NOT EXISTS "+mysqlconn.Ident(schema))
}

func (c *copyConn) Create(ctx context.Context, name sqlcopy.Name, columns []sqlcopy.Column, key []string) error {
	var parts []string
	for _, column := range columns {
		parts = append(parts, declare(column))
	}
	index := "PRIMARY KEY (" + mysqlconn.Idents(key) + ")"
	if key == nil {
		index = indexSQL(columns[len(columns)-1])
	}
	return c.Run(ctx, fmt.Sprintf("CREATE TABLE %s (%s, %s) ENGINE = InnoDB ROW_FORMAT = DYNAMIC", name.SQL(c), list(parts), index))
}

func declare(c sqlcopy.Column) string { return mysqlconn.Ident(c.Name) + " " + c.Type }

func indexSQL(c sqlcopy.Column) string {
	if strings.HasPrefix(c.Type, "long") {
		return "INDEX (" + mysqlconn.Ident(c.Name) + "(100))"
	}
	return "INDEX (" + mysqlconn.Ident(c.Name) + ")"
}

// LockTables has nothing to do: each alteration releases its lock.
func (*copyConn) LockTables(context.Context, []sqlcopy.Name) error { return nil }

// Alter converts a retyped column if it can, since readers see it before its new values.
func (c *copyConn) Alter(ctx context.Context, a sqlcopy.Alteration) error {
	err := c.Run(ctx, c.alterSQL(a, false))
	if a.Refilled && slices.Contains(rowFaults, mysqlconn.Code(err)) {
		err = c.Run(ctx, c.alterSQL(a, true))
	}
	if mysqlconn.Code(err) == lockTimeout {
		return connectors.Transient(fmt.Errorf("cannot alter %s until the transactions of other sessions release their locks", a.Table))
	}
	return err
}

// alterSQL takes whether retyped columns are replaced by empty ones.
func (c *copyConn) alterSQL(a sqlcopy.Alteration, replace bool) string {
	steps := []string{"COMMENT = " + mysqlconn.Literal(a.Version)}
	if a.DropKey {
		steps = append(steps, "DROP PRIMARY KEY")
	}
	for _, name := range a.Drop {
		steps = append(steps, "DROP COLUMN "+c.Ident(name))
	}
	for _, change := range a.Change {
		from := c.Ident(change.From.Name)
		switch {
		case change.Retypes() && change.To.Key: // only a wider type keeps a key
			steps = append(steps, "CHANGE "+from+" "+declare(change.To)+" NOT NULL")
		case change.Retypes() && replace:
			steps = append(steps, "DROP COLUMN "+from, "ADD COLUMN "+declare(change.To))
		case change.Retypes(), change.From.Key != change.To.Key:
			steps = append(steps, "CHANGE "+from+" "+declare(change.To)+" NULL")
		default:
			steps = append(steps, "RENAME COLUMN "+from+" TO "+c.Ident(change.To.Name))
		}
	}
	for _, add := range a.Add {
		steps = append(steps, "ADD COLUMN "+declare(add.Column))
	}
	if a.AddKey != nil {
		steps = append(steps, "ADD PRIMARY KEY ("+mysqlconn.Idents(a.AddKey)+")")
	}
	for _, column := range a.Index {
		steps = append(steps, "ADD "+indexSQL(column))
	}
	if a.Rename.Table != "" {
		steps = append(steps, "RENAME TO "+a.Rename.SQL(c))
	}
	return "ALTER TABLE " + a.Table.SQL(c) + " " + list(steps)
}
