package mysqlsink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// The server's errors that the sink tells apart.
const (
	databaseDenied = 1044
	noDatabase     = 1049
	tableDenied    = 1142
	columnDenied   = 1143
	noTable        = 1146
	lockTimeout    = 1205
)

const (
	serverSQL = `SELECT @@read_only, @@max_allowed_packet, @@log_bin AND @@binlog_format = 'STATEMENT'`
	// limitsSQL makes the server end the transaction of a frozen worker, between statements or within one.
	limitsSQL = `SET wait_timeout = 10, net_read_timeout = 10, innodb_lock_wait_timeout = 2, lock_wait_timeout = 2`
)

// session is a connection to a target. It implements sqlsink.Session.
type session struct {
	*target
	connection
	env connectors.Env

	// Of the current transaction:
	identity identity
	writer   *writer

	// Reused by every writer:
	statement statement
	changes   []sqlsink.Row
}

// connection is a sqlsink.Conn, with what its server has said.
type connection struct {
	conn           *mysqlconn.Conn
	maxPacket      int
	logsStatements bool
}

func (t *target) Login() string { return t.URL + " " + t.TLS.String() }

func (t *target) Dial(ctx context.Context, env connectors.Env) (sqlsink.Conn, error) {
	s, err := t.connect(ctx, env)
	if err != nil {
		return nil, err
	}
	return s.connection, nil
}

// connect returns a session with a new connection.
func (t *target) connect(ctx context.Context, env connectors.Env) (*session, error) {
	conn, err := t.Connect(ctx, env.Dir)
	if err != nil {
		return nil, err
	}
	s, err := t.newSession(ctx, env, connection{conn: conn})
	if err != nil {
		conn.Close()
	}
	return s, err
}

// newSession treats a read-only server as an outage: it may lag, and a privileged user could write to it all the same.
func (t *target) newSession(ctx context.Context, env connectors.Env, shared sqlsink.Conn) (*session, error) {
	conn := shared.(connection).conn
	row, err := conn.Row(ctx, serverSQL)
	if err != nil {
		return nil, err
	}
	if row[0] != "0" && row[0] != "OFF" {
		return nil, connectors.Transient(errors.New("the server is read-only, as a replica is"))
	}
	return &session{target: t, env: env, connection: connection{conn: conn, maxPacket: int(integer(row[1])), logsStatements: row[2] == "1"}}, nil
}

func (t *target) Open(ctx context.Context, env connectors.Env, conn sqlsink.Conn) (sqlsink.Session, error) {
	s, err := t.newSession(ctx, env, conn)
	if err != nil {
		return nil, err
	}
	return s, s.prepare(ctx)
}

func (s *session) Use(conn sqlsink.Conn) { s.connection = conn.(connection) }

func (s *session) Begin(ctx context.Context, d connectors.Delivery) (sqlsink.Marker, error) {
	checks := fmt.Sprint(", unique_checks = 1, foreign_key_checks = ", !s.Replica)
	if err := s.run(ctx, limitsSQL+checks, "SET TRANSACTION ISOLATION LEVEL "+s.isolation(), "BEGIN", s.touchSQL()); err != nil {
		return sqlsink.Marker{}, err
	}
	return s.lockMarker(ctx, d)
}

func (s *session) isolation() string {
	if s.logsStatements { // such a server refuses the other level
		return "REPEATABLE READ"
	}
	return "READ COMMITTED" // locks no gaps, on which writers would wait for each other
}

// touchSQL fails if the table is missing. Otherwise the table keeps its name and columns until the transaction ends.
func (t *target) touchSQL() string { return "SELECT 1 FROM " + t.Table.SQL() + " LIMIT 0" }

func (s *session) Commit(ctx context.Context) error {
	return s.run(ctx, "COMMIT", "SET wait_timeout = DEFAULT")
}

func (s *session) Rollback(ctx context.Context) error {
	return s.run(ctx, "ROLLBACK", "SET wait_timeout = DEFAULT")
}

func (s *session) Diagnose(ctx context.Context, _ connectors.Delivery, err error) error {
	if mysqlconn.Code(err) == lockTimeout {
		return connectors.Transient(fmt.Errorf("another session holds a lock that writing to %s needs", s.Table))
	}
	return s.explain(ctx, err)
}

// explain replaces an error of the server by the faults of the setup, if there are any.
func (s *session) explain(ctx context.Context, err error) error {
	if mysqlconn.Code(err) == 0 || errors.Is(err, connectors.ErrTransient) {
		return err
	}
	if found, failed := s.inspect(ctx); failed == nil {
		return cmp.Or(s.faults(found), err)
	}
	return err
}

func (c connection) Close() { c.conn.Close() }

func (s *session) run(ctx context.Context, statements ...string) error {
	for _, sql := range statements {
		if err := s.conn.Run(ctx, sql); err != nil {
			return err
		}
	}
	return nil
}

func isMissing(err error) bool {
	return mysqlconn.Code(err) == noTable || mysqlconn.Code(err) == noDatabase
}

// inCatalog returns the condition that selects the table in information_schema.
func (t *target) inCatalog() string {
	return "table_schema = " + mysqlconn.Literal(t.Table.Database) + " AND table_name = " + mysqlconn.Literal(t.Table.Table)
}

// integer reads one that the server has printed.
func integer(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
