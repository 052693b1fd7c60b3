package pgsink

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
)

// Each of these selects statements, or null.
const (
	schemaGrantSQL = `SELECT CASE
	WHEN n.oid IS NULL AND NOT pg_catalog.has_database_privilege(pg_catalog.current_database(), 'CREATE')
		THEN pg_catalog.format('CREATE SCHEMA %I AUTHORIZATION %I;', $1::text, current_user)
	WHEN NOT (pg_catalog.has_schema_privilege(n.oid, 'USAGE') AND pg_catalog.has_schema_privilege(n.oid, 'CREATE'))
		THEN pg_catalog.format('GRANT USAGE, CREATE ON SCHEMA %I TO %I;', $1::text, current_user) END
FROM (SELECT) one LEFT JOIN pg_catalog.pg_namespace n ON n.nspname = $1::text`
	tableGrantSQL = `SELECT pg_catalog.format('ALTER TABLE %s OWNER TO %I, NO FORCE ROW LEVEL SECURITY; GRANT ALL ON %1$s TO %2$I;', $1::text, current_user)`
	// dropViewsSQL finds the views on a table that an error's detail names, or whose column it names.
	dropViewsSQL = `SELECT pg_catalog.string_agg(DISTINCT pg_catalog.format('DROP %s IF EXISTS %s CASCADE;', upper(v.type), v.identity), ' ')
FROM pg_catalog.pg_depend d JOIN pg_catalog.pg_rewrite r ON r.oid = d.objid AND r.tableoid = d.classid AND r.ev_class <> d.refobjid
LEFT JOIN pg_catalog.pg_attribute a ON a.attrelid = d.refobjid AND a.attnum = d.refobjsubid, pg_catalog.pg_identify_object(d.refclassid, r.ev_class, 0) v
WHERE d.refobjid = pg_catalog.to_regclass($1) AND r.rulename = '_RETURN'
	AND (strpos($2, ' ' || r.ev_class::regclass || ' ') > 0 OR strpos($2, '"' || a.attname || '"') > 0)`
)

func (c *copyConn) Remedy(ctx context.Context, table sqlcopy.Name, refusal error) (sql string) {
	server, ok := errors.AsType[*pgconn.PgError](refusal)
	if !ok || c.Run(ctx, "ROLLBACK") != nil {
		return ""
	}
	alter := "ALTER TABLE " + pg.Name{Schema: server.SchemaName, Table: server.TableName}.SQL()
	constraint := pg.Ident(server.ConstraintName)
	switch server.Code { // if a query fails, the user gets the general advice
	case insufficientPrivilege:
		if sql, _ = c.schemaGrant(ctx, table.Schema); sql == "" {
			sql, _ = c.value(ctx, tableGrantSQL, table.SQL(c))
		}
	case "0A000", "2BP01": // something depends on a column or the table
		sql, _ = c.value(ctx, dropViewsSQL, table.SQL(c), server.Detail)
	case "23502":
		sql = fmt.Sprintf("%s ALTER %s DROP NOT NULL;", alter, pg.Ident(server.ColumnName))
	case "23503", "23514", "23P01": // a foreign key, a check, an exclusion
		if server.ConstraintName != "" {
			sql = fmt.Sprintf("%s DROP CONSTRAINT %s;", alter, constraint)
		}
	case uniqueViolation:
		sql = fmt.Sprintf("%s DROP CONSTRAINT IF EXISTS %s; DROP INDEX IF EXISTS %s.%[2]s;", alter, constraint, pg.Ident(server.SchemaName))
	}
	return sql
}

// schemaGrant returns the statement that lets the user create tables in a schema, if it needs one.
func (c *copyConn) schemaGrant(ctx context.Context, schema string) (string, error) {
	return c.value(ctx, schemaGrantSQL, schema)
}

func (c *copyConn) value(ctx context.Context, sql string, args ...string) (string, error) {
	row, err := c.Row(ctx, sql, args...)
	if err != nil {
		return "", err
	}
	return row[0], nil
}
