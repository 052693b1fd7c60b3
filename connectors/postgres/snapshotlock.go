package postgres

import (
	"context"
	"fmt"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/pg"
)

// A snapshot locks only the table that it is reading, and ends as soon as anyone waits for it. So a migration of
// another table neither waits nor interrupts it, which matters to a table without a key.

// unlockTable releases the locks and undoes the settings since the snapshot began.
const unlockTable = "ROLLBACK TO unlocked"

// sinceQuery reports whether the table $1 was rewritten after the snapshot, which would then see no rows, and whether
// it may have been altered or have lost its name $2.
var sinceQuery = treeQuery("$1::oid") + `SELECT bool_or(c.relfilenode <> pg_relation_filenode(oid)),
	bool_or(c.xmax <> 0 OR EXISTS (SELECT FROM pg_attribute a WHERE a.attrelid = c.oid AND a.xmax <> 0)) OR to_regclass($2) <> $1::oid
FROM pg_class c WHERE oid = ANY (ARRAY(TABLE tree))`

// waitersQuery finds who waits for a lock that the process $1 holds. That includes CREATE INDEX CONCURRENTLY on any
// table, which waits for older snapshots. It leaves out row locks, since pg_blocking_pids is costly.
const waitersQuery = `SELECT FROM pg_locks WHERE CASE WHEN NOT granted AND locktype IN ('relation', 'virtualxid') THEN $1::int = ANY (pg_blocking_pids(pid)) END LIMIT 1`

// guardSnapshot ends the session if its snapshot blocks another. The process ID must come from a query, since
// a proxy puts one of its own into the handshake.
func (s *session) guardSnapshot(ctx context.Context, pid string) {
	connect := func(ctx context.Context) (*pg.Conn, error) { return s.connect(ctx, false) }
	s.stopGuard = capture.Guard(ctx, s.fail, connect, func(ctx context.Context, conn *pg.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		waiters, err := conn.Query(ctx, waitersQuery, pid)
		if len(waiters) > 0 {
			return capture.ErrBlocking // the driver then cancels the query, and closes the connection
		}
		return err
	})
}

func (s *session) endSnapshot() {
	s.snapshot.Close()
	s.snapshot = nil
	if s.stopGuard != nil {
		s.stopGuard()
	}
}

// lockTable fails unless the table is still as the snapshot has it.
func (m *member) lockTable(ctx context.Context) error {
	s := m.session
	if err := s.snapshot.Run(ctx, m.selectRows()+" LIMIT 0"); err != nil {
		if m.copied != nil || s.reader.Replay {
			return m.blame(err)
		}
		return s.explain(ctx, m.blame(err))
	}
	found, err := s.snapshot.Row(ctx, sinceQuery, fmt.Sprint(m.facts.table.OID), m.Table.SQL())
	if err != nil {
		return err
	}
	rewritten, altered := found[0] == "t", found[1] != "f"
	switch {
	case !altered, s.reader.Replay:
	case m.copied != nil:
		err = s.checkTables(ctx, m.copied.database, func(other *member) bool { return other == m })
	default:
		_, err = s.verifyNow(ctx)
	}
	if err == nil && rewritten {
		return connectors.Transient(fmt.Errorf("%v was rewritten after its snapshot began", m.Table))
	}
	return err
}
