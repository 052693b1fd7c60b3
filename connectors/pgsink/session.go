package pgsink

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
	"github.com/millrace/millrace/connectors/internal/sqlsink"
)

const lockNotAvailable = "55P03"

// beginSQL sets everything for one transaction only, since a pooler may give the next one another session.
// The table's lock keeps its columns as they are until the commit.
const beginSQL = `BEGIN ISOLATION LEVEL READ COMMITTED; ` + pg.RepeatedSettings + `;
SET LOCAL application_name = %s; SET LOCAL lock_timeout = '2s'; SET LOCAL row_security = off; SET CONSTRAINTS ALL IMMEDIATE;
SELECT pg_catalog.set_config('synchronous_commit', 'on', true) WHERE pg_catalog.current_setting('synchronous_commit') = 'off';
LOCK TABLE ONLY %s IN ROW EXCLUSIVE MODE`

// rivalsSQL selects the other sessions that are in a delivery of the same partition.
const rivalsSQL = `FROM pg_catalog.pg_stat_activity
WHERE application_name = $1 AND datname = pg_catalog.current_database() AND pid <> pg_catalog.pg_backend_pid()`

// session implements sqlsink.Session.
type session struct {
	*target
	env  connectors.Env
	conn *pg.Conn

	marksRelation bool // the markers have that column
}

// Login implements sqlsink.Database.
func (t *target) Login() string { return t.URL + " " + t.TLS.String() }

// Dial implements sqlsink.Database.
func (t *target) Dial(ctx context.Context, env connectors.Env) (sqlsink.Conn, error) {
	return t.Connect(ctx, pg.Session{Dir: env.Dir})
}

// Open implements sqlsink.Database.
func (t *target) Open(ctx context.Context, env connectors.Env, conn sqlsink.Conn) (sqlsink.Session, error) {
	s := &session{target: t, env: env, conn: conn.(*pg.Conn)}
	return s, s.prepare(ctx, s.conn)
}

func (s *session) Use(conn sqlsink.Conn) { s.conn = conn.(*pg.Conn) }

func (s *session) Begin(ctx context.Context, d connectors.Delivery) (sqlsink.Marker, error) {
	begin := fmt.Sprintf(beginSQL, pg.Literal(applicationName(d)), s.Table.SQL())
	if s.Replica {
		begin += "; " + replicaSQL
	}
	if err := s.conn.Run(ctx, begin); err != nil {
		return sqlsink.Marker{}, err
	}
	return s.lockMarker(ctx, d)
}

func (s *session) Commit(ctx context.Context) error { return s.conn.Run(ctx, "COMMIT") }

func (s *session) Rollback(ctx context.Context) error { return s.conn.Run(ctx, "ROLLBACK") }

func (s *session) Diagnose(ctx context.Context, d connectors.Delivery, err error) error {
	code := pg.Code(err)
	if code == "" || s.Rollback(ctx) != nil {
		return err
	}
	if code == lockNotAvailable {
		return s.evict(ctx, applicationName(d))
	}
	if !errors.Is(err, connectors.ErrTransient) {
		if state, failed := s.inspect(ctx, s.conn); failed == nil && s.faults(state) != nil {
			return s.faults(state)
		}
	}
	return err
}

// evict ends the session of a replaced worker. If that was frozen within COPY, no timeout of the server would.
func (s *session) evict(ctx context.Context, application string) error {
	rivals, err := s.conn.Query(ctx, "SELECT pid "+rivalsSQL, application)
	if err != nil {
		return err
	}
	owner, ok := connectors.Service[connectors.Ownership](s.env)
	if !ok || len(rivals) == 0 {
		return connectors.Transient(fmt.Errorf("another session holds a lock that writing to %s needs", s.Table))
	}
	if err := owner.Confirm(ctx); err != nil {
		return err
	}
	if _, err := s.conn.Query(ctx, "SELECT pg_catalog.pg_terminate_backend(pid) "+rivalsSQL, application); err != nil {
		return connectors.Transient(fmt.Errorf("a replaced worker holds a lock; end its session with SELECT pg_terminate_backend(%s): %v", rivals[0][0], err))
	}
	return connectors.Transient(errors.New("a replaced worker held a lock, and its session was ended"))
}

func applicationName(d connectors.Delivery) string {
	return fmt.Sprintf("millrace %s-%d", d.UID, d.Partition)
}
