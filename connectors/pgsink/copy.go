package pgsink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
)

// A sink of many tables has one marker, whichever outbox it has.
const (
	// Values are compared as text, so floats need all their digits. For money, see withoutLocale.
	lockCopySQL = `; SET LOCAL extra_float_digits = 3; SET LOCAL lc_monetary = 'C'; SET LOCAL xmloption = content; SET LOCAL jit = off;
SELECT pg_catalog.pg_advisory_xact_lock(pg_catalog.hashtextextended(%[2]s, 0));
SELECT outbox, delivered, rejected::json->>'nonce' FROM %[1]s WHERE target = %[2]s`
	moveCopyMarkerSQL = `DELETE FROM %s WHERE target = %s OR outbox = %s;
INSERT INTO %[1]s (target, outbox, writer, pipeline, delivered, rejected) VALUES (%s, %s, 0, %s, %d, %s)`
)

// copyConn implements sqlcopy.Conn.
type copyConn struct {
	dialect
	*pg.Conn
	env  connectors.Env
	home *target // its table is that of the markers
	text []byte  // reused for rows
}

// planCopy plans a sink with the option tables.
func planCopy(in connectors.SinkInput, options copysink.Options) (*connectors.SinkPlan, error) {
	server, err := pg.Plan(in.Config)
	if err != nil {
		return nil, err
	}
	return sqlcopy.Plan(in, options, "public", func(ctx context.Context, env connectors.Env, home string) (sqlcopy.Conn, error) {
		t := &target{Target: server}
		t.Table, t.Replica = pg.Name{Schema: home, Table: sqlsink.MarkersTable}, in.Config.Get("replica").Bool
		conn, err := t.Connect(ctx, pg.Session{Dir: env.Dir})
		if err != nil {
			return nil, err
		}
		return &copyConn{Conn: conn, dialect: dialect{removesNULs(in.Config)}, env: env, home: t}, nil
	})
}

func (c *copyConn) Query(ctx context.Context, sql string) ([][]string, error) {
	return c.Conn.Query(ctx, sql)
}

func (c *copyConn) Check(ctx context.Context) (string, error) {
	row, err := c.Row(ctx, "SELECT current_user, pg_catalog.current_setting('server_version_num'), ("+dbcopy.PostgresIdentity+")")
	if err != nil {
		return "", err
	}
	found := &state{user: row[0]}
	if err := c.home.inspectReplica(ctx, c.Conn, found, pg.Int(row[1])); err != nil {
		return "", err
	}
	grant, err := c.schemaGrant(ctx, c.home.Table.Schema)
	if grant != "" {
		err = sqlsink.Fault(grant, "%s may not create tables in the schema %s", pg.Ident(found.user), pg.Ident(c.home.Table.Schema))
	}
	faults := []error{err, found.replicaFault}
	for _, table := range []string{sqlsink.MarkersTable, sqlcopy.RecordsTable} {
		name := pg.Name{Schema: c.home.Table.Schema, Table: table}
		own, err := inspectRelation(ctx, c.Conn, name, upsertRights+", DELETE")
		if err != nil {
			return "", err
		}
		if own != nil {
			faults = append(faults, own.faults(name, pg.Ident(found.user)))
		}
	}
	return row[2], errors.Join(faults...)
}

func (c *copyConn) Prepare(ctx context.Context, records sqlcopy.Name, columns []sqlcopy.Column) error {
	schema, err := c.createSchemaSQL(ctx, records.Schema)
	if err != nil {
		return err
	}
	return c.Run(ctx, createLockSQL+schema+c.home.createMarkersSQL()+c.createSQL(records, columns, []string{columns[0].Name}))
}

func (c *copyConn) Lock(ctx context.Context, sink string) (m sqlcopy.Marker, _ error) {
	markers := c.home.Table.SQL()
	begin := fmt.Sprintf(beginSQL, pg.Literal(sink), markers)
	if c.home.Replica {
		begin += "; " + replicaSQL
	}
	rows, err := c.Query(ctx, begin+fmt.Sprintf(lockCopySQL, markers, pg.Literal(sink)))
	if pg.Code(err) == lockNotAvailable && c.Run(ctx, "ROLLBACK") == nil {
		return m, (&session{target: c.home, env: c.env, conn: c.Conn}).evict(ctx, sink)
	}
	for _, row := range rows {
		m = sqlcopy.Marker{Outbox: strings.ReplaceAll(row[0], "-", ""), Delivered: pg.Int(row[1]), Nonce: row[2]}
	}
	return m, err
}

func (c *copyConn) MoveMarker(ctx context.Context, sink string, to sqlcopy.Marker) error {
	outcome, err := json.Marshal(sqlsink.Outcome{Nonce: to.Nonce})
	if err != nil {
		return err
	}
	return c.Run(ctx, fmt.Sprintf(moveCopyMarkerSQL, c.home.Table.SQL(), pg.Literal(sink), pg.Literal(to.Outbox),
		pg.Literal(c.env.Pipeline), to.Delivered, pg.Literal(string(outcome))))
}

func (c *copyConn) Unlock(ctx context.Context) error { return c.Run(ctx, "COMMIT") }
