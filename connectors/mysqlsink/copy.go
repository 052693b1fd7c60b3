package mysqlsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/copysink"
	"github.com/millrace/millrace/connectors/internal/sqlcopy"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/contract/dbcopy"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// A sink of many tables has one marker, whichever outbox it has.
const (
	copyMarkerSQL     = `SELECT outbox, delivered, nonce FROM %s WHERE target = %s`
	moveCopyMarkerSQL = `REPLACE INTO %s (target, outbox, writer, pipeline, delivered, nonce, updated) VALUES (%s, %s, 0, %s, %d, %s, NOW(6))`
)

var copyRights = []string{"SELECT", "INSERT", "UPDATE", "DELETE", "ALTER", "DROP"}

// copyConn implements sqlcopy.Conn.
type copyConn struct {
	*mysqlconn.Conn
	home   *session // its table is that of the markers
	outbox string   // of the marker that Lock has found
	item   []byte   // reused for rows
}

// planCopy plans a sink with the option tables.
func planCopy(in connectors.SinkInput, options copysink.Options) (*connectors.SinkPlan, error) {
	server, err := mysqlconn.Plan(in.Config)
	if err != nil {
		return nil, err
	}
	return sqlcopy.Plan(in, options, server.Table.Database, func(ctx context.Context, env connectors.Env, home string) (sqlcopy.Conn, error) {
		t := &target{Target: server}
		t.Table, t.Replica = mysqlconn.Name{Database: home, Table: sqlsink.MarkersTable}, in.Config.Get("replica").Bool
		s, err := t.connect(ctx, env)
		if err != nil {
			return nil, err
		}
		s.statement = statement{conn: s.conn, maxBytes: min(statementBytes, s.maxPacket-packetSlack)}
		return &copyConn{Conn: s.conn, home: s}, nil
	})
}

func (c *copyConn) Check(ctx context.Context) (string, error) {
	row, err := c.Row(ctx, dbcopy.MySQLIdentity)
	if err != nil {
		return "", err
	}
	database := c.home.Table.Database
	denied, err := c.home.denied(ctx, mysqlconn.Name{Database: database, Table: "millrace_probe"}, "id", copyRights, true)
	if denied != nil {
		err = sqlsink.Fault(c.grantSQL(database), "%s lacks rights on the database %s", c.Account, mysqlconn.Ident(database))
	}
	return row[0], err
}

func (c *copyConn) grantSQL(database string) string {
	return fmt.Sprintf("GRANT %s, CREATE ON %s.* TO %s;", list(copyRights), mysqlconn.Ident(database), c.Account)
}

func (c *copyConn) Remedy(_ context.Context, table sqlcopy.Name, refusal error) string {
	switch mysqlconn.Code(refusal) {
	case databaseDenied, tableDenied, columnDenied:
		return c.grantSQL(table.Schema)
	}
	return ""
}

func (c *copyConn) Prepare(ctx context.Context, records sqlcopy.Name, columns []sqlcopy.Column) error {
	if err := c.CreateSchema(ctx, records.Schema); err != nil {
		return err
	}
	parts := []string{mysqlconn.Ident(columns[0].Name) + " " + columns[0].Type + " PRIMARY KEY"}
	for _, column := range columns[1:] {
		parts = append(parts, mysqlconn.Ident(column.Name)+" LONGTEXT")
	}
	return c.home.run(ctx, fmt.Sprintf(createMarkersSQL, c.home.Table.SQL()),
		fmt.Sprintf("CREATE TABLE IF NOT EXISTS %s (%s) ENGINE = InnoDB COLLATE utf8mb4_bin", records.SQL(c), list(parts)),
		"SET SESSION TRANSACTION ISOLATION LEVEL "+c.home.isolation(),
		fmt.Sprint("SET unique_checks = 1, foreign_key_checks = ", !c.home.Replica))
}

// Lock takes a lock of the session, which outlasts the commits of DDL.
func (c *copyConn) Lock(ctx context.Context, sink string) (m sqlcopy.Marker, _ error) {
	if err := c.Run(ctx, limitsSQL); err != nil {
		return m, err
	}
	if got, err := c.Row(ctx, "SELECT GET_LOCK("+mysqlconn.Literal(sink)+", 2)"); err != nil || got[0] != "1" {
		return m, cmp.Or(err, connectors.Transient(errors.New("an earlier session of the sink still holds its lock")))
	}
	rows, err := c.Query(ctx, fmt.Sprintf(copyMarkerSQL, c.home.Table.SQL(), mysqlconn.Literal(sink)))
	for _, row := range rows {
		m = sqlcopy.Marker{Outbox: row[0], Delivered: integer(row[1]), Nonce: row[2]}
	}
	c.outbox = m.Outbox
	return m, err
}

func (c *copyConn) MoveMarker(ctx context.Context, sink string, to sqlcopy.Marker) error {
	markers := c.home.Table.SQL()
	if c.outbox != to.Outbox {
		if err := c.Run(ctx, "DELETE FROM "+markers+" WHERE outbox = "+c.Text(c.outbox)); err != nil {
			return err
		}
	}
	return c.Run(ctx, fmt.Sprintf(moveCopyMarkerSQL, markers, c.Text(sink), c.Text(to.Outbox), c.Text(c.home.env.Pipeline), to.Delivered, c.Text(to.Nonce)))
}

func (c *copyConn) Unlock(ctx context.Context) error {
	return c.home.run(ctx, "DO RELEASE_ALL_LOCKS()", "SET wait_timeout = DEFAULT")
}
