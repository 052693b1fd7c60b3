package pgsink

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/pg"
)

const lockNotAvailable = "55P03"

// beginSQL sets everything for one transaction only, since a pooler may give the next one another session.
// The table's lock keeps its columns as they are until the commit.
const beginSQL = `BEGIN ISOLATION LEVEL READ COMMITTED;
SET LOCAL application_name = %s; SET LOCAL lock_timeout = '2s'; SET LOCAL row_security = off; SET CONSTRAINTS ALL IMMEDIATE;
SELECT pg_catalog.set_config('synchronous_commit', 'on', true) WHERE pg_catalog.current_setting('synchronous_commit') = 'off';
LOCK TABLE ONLY %s IN ROW EXCLUSIVE MODE`

// rivalsSQL selects the other sessions that are in a delivery of the same partition.
const rivalsSQL = `FROM pg_catalog.pg_stat_activity
WHERE application_name = $1 AND datname = pg_catalog.current_database() AND pid <> pg_catalog.pg_backend_pid()`

// oldRowsSQL selects whether a table has rows that no other writer of an outbox can have written.
const oldRowsSQL = `SELECT EXISTS (SELECT FROM %s) AND NOT EXISTS (SELECT FROM %s WHERE outbox = $1 AND writer <> $2)`

// sink delivers one partition over one connection, which it replaces after any failure.
type sink struct {
	*target
	env      connectors.Env
	conn     *pg.Conn
	buffer   chunk
	deadline *time.Timer // ends the current attempt

	marksRelation bool // the markers have that column
}

// Deliver implements connectors.OutboxSink.
func (s *sink) Deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	attempt, cancel := context.WithCancel(ctx)
	defer cancel()
	s.deadline = time.AfterFunc(s.timeout, cancel)
	defer s.deadline.Stop()
	err := s.deliver(attempt, d, rowError)
	if err != nil && attempt.Err() != nil && ctx.Err() == nil {
		return s.silence()
	}
	return err
}

func (t *target) silence() error {
	return connectors.Transient(fmt.Errorf("the server has not answered for %v; if it is only slow, raise timeout", t.timeout))
}

// confirm fails if another worker has taken over.
func (s *sink) confirm(ctx context.Context) error {
	if owner, ok := connectors.Service[connectors.Ownership](s.env); ok {
		return owner.Confirm(ctx)
	}
	return nil
}

// progress restarts the timeout. One for the whole delivery would never let a large one finish.
func (s *sink) progress() { s.deadline.Reset(s.timeout) }

func (s *sink) deliver(ctx context.Context, d connectors.Delivery, rowError func(connectors.RowID, error)) error {
	if err := s.connect(ctx); err != nil {
		return err
	}
	rejected, err := s.transact(ctx, d)
	if err != nil {
		defer s.Close()
		return s.diagnose(ctx, d, err)
	}
	for _, r := range rejected {
		rowError(r.RowID, errors.New(r.Error))
	}
	return nil
}

// Close implements connectors.OutboxSink.
func (s *sink) Close() error {
	s.conn.Close()
	s.conn = nil
	return nil
}

func (s *sink) connect(ctx context.Context) error {
	if s.conn != nil {
		return nil
	}
	conn, err := s.Connect(ctx, pg.Session{Dir: s.env.Dir})
	if err != nil {
		return err
	}
	if err := s.prepare(ctx, conn); err != nil {
		conn.Close()
		return err
	}
	s.conn = conn
	return nil
}

// transact makes one attempt, and returns the delivery's rejected rows.
func (s *sink) transact(ctx context.Context, d connectors.Delivery) ([]rejection, error) {
	begin := fmt.Sprintf(beginSQL, pg.Literal(applicationName(d)), s.Table.SQL())
	if s.replica {
		begin += "; " + replicaSQL
	}
	if err := s.conn.Run(ctx, begin); err != nil {
		return nil, err
	}
	m, err := s.lockMarker(ctx, d)
	if err != nil {
		return nil, err
	}
	switch {
	case m.delivered < d.To:
		m.Rejected, err = s.write(ctx, d, m.delivered)
	case d.Strict && len(m.Rejected) > 0:
		m.Rejected, err = s.writeRejected(ctx, d, m.Rejected)
	default:
		return m.Rejected, s.commit(ctx)
	}
	if err == nil {
		err = s.moveMarker(ctx, d, m.Rejected)
	}
	if err != nil {
		return nil, err
	}
	return m.Rejected, s.commit(ctx)
}

func (s *sink) commit(ctx context.Context) error {
	s.progress()
	return s.conn.Run(ctx, "COMMIT")
}

// warnOfOldRows warns if the copy of a table begins in a target that has rows. Nothing deletes those whose keys
// the table has lost.
func (s *sink) warnOfOldRows(ctx context.Context, d connectors.Delivery) error {
	if !s.rows.Changes || d.From != d.Start || d.Continues || s.env.Logger == nil {
		return nil
	}
	old, err := s.conn.Row(ctx, fmt.Sprintf(oldRowsSQL, s.Table.SQL(), s.markers().SQL()), d.UID.String(), fmt.Sprint(d.Partition))
	if err == nil && old[0] == "t" {
		s.warn("%s has rows from before this fresh start, and keeps those that were deleted meanwhile; "+
			"for an exact copy, stop the pipeline and start it afresh after: TRUNCATE %[1]s;", s.Table)
	}
	return err
}

// write copies the rows from an offset to the delivery's end. The offset precedes the delivery if the
// database has lost commits, as in a failover to an asynchronous standby.
func (s *sink) write(ctx context.Context, d connectors.Delivery, from int64) ([]rejection, error) {
	if err := s.warnOfOldRows(ctx, d); err != nil {
		return nil, err
	}
	l, err := s.newLoader(ctx, s.conn, &s.buffer, s.progress)
	if err != nil {
		return nil, err
	}
	if from < d.From {
		if err := s.confirm(ctx); err != nil { // a successor may have written newer rows under another UID
			return nil, err
		}
		if err := l.load(ctx, d.Read(ctx, from, d.From)); errors.Is(err, connectors.ErrOutOfRange) {
			return nil, s.env.Broken(s.lostRows())
		} else if err != nil {
			return nil, err
		}
		if logger := s.env.Logger; logger != nil {
			logger.Warn("the database lacks rows that were delivered; sending them again", "table", s.Table.String(), "from", from, "to", d.From, "rejected", len(l.rejected))
		}
		if len(l.rejected) > 0 && s.rows.Changes {
			s.env.Doubt("its target has rejected rows that were sent again, and may differ from the table")
		}
		l.rejected = nil // their deliveries are complete
	}
	err = l.load(ctx, d.Read(ctx, max(from, d.From), d.To))
	return l.rejections(), err
}

// diagnose handles a failed attempt, and returns the error that tells the user most.
func (s *sink) diagnose(ctx context.Context, d connectors.Delivery, err error) error {
	code := pg.Code(err)
	if code == "" || s.conn.Run(ctx, "ROLLBACK") != nil {
		return err
	}
	if code == lockNotAvailable {
		return s.evict(ctx, d)
	}
	if !errors.Is(err, connectors.ErrTransient) {
		if state, failed := s.inspect(ctx, s.conn); failed == nil && s.faults(state) != nil {
			return s.faults(state)
		}
	}
	return err
}

// evict ends the session of a replaced worker. If that was frozen within COPY, no timeout of the server would.
func (s *sink) evict(ctx context.Context, d connectors.Delivery) error {
	rivals, err := s.conn.Query(ctx, "SELECT pid "+rivalsSQL, applicationName(d))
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
	if _, err := s.conn.Query(ctx, "SELECT pg_catalog.pg_terminate_backend(pid) "+rivalsSQL, applicationName(d)); err != nil {
		return connectors.Transient(fmt.Errorf("a replaced worker holds a lock; end its session with SELECT pg_terminate_backend(%s): %v", rivals[0][0], err))
	}
	return connectors.Transient(errors.New("a replaced worker held a lock, and its session was ended"))
}

func (s *sink) warn(format string, args ...any) {
	if logger := s.env.Logger; logger != nil {
		logger.Warn("sink " + s.env.Node + ": " + fmt.Sprintf(format, args...))
	}
}

func applicationName(d connectors.Delivery) string {
	return fmt.Sprintf("millrace %s-%d", d.UID, d.Partition)
}
