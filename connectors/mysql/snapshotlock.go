package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/connectors/internal/copysource"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// A snapshot locks a table only at its turn, and ends as soon as anyone waits for one of its locks. MySQL releases the
// lock after the table. MariaDB keeps it, but the next snapshot omits a finished table. So the migrations of
// other tables cannot starve one without a key, which an interruption may set back.

// tablesPerProbe bounds the tables that the server opens at once.
const tablesPerProbe = 100

// The server's errors for a statement that has waited too long.
const (
	codeLockTimeout  = 1205
	codeQueryTimeout = 3024
)

// lockTable fails unless the table is still as the snapshot has it.
func (m *member) lockTable(ctx context.Context) error {
	s := m.session
	_, err := s.snapshot.Query(ctx, "SELECT 1 FROM "+m.Table.SQL()+" LIMIT 1")
	if err == nil {
		s.locked.Store(new(append(slices.Clip(*s.locked.Load()), m.Table)))
	} else if mysqlconn.Code(err) == 0 {
		return err
	}
	failed := s.scanAhead(ctx, s.snapshot)
	return cmp.Or(failed, m.outdated, err) // a migration may be why it has failed
}

func (s *session) unlockTable(ctx context.Context) error {
	if s.snapshot.MariaDB {
		return nil
	}
	s.locked.Store(new([]mysqlconn.Name))
	return s.snapshot.Run(ctx, "ROLLBACK TO unlocked")
}

// scanAhead marks the members whose snapshot a statement has outdated. A snapshot does not hide DDL.
func (s *session) scanAhead(ctx context.Context, conn *mysqlconn.Conn) error {
	_, err := s.ahead.toEnd(ctx, conn, func(e *binlog.Event) {
		later := s.snapshot != nil && !s.snapshotAt.Contains(e.GTID)
		for _, m := range s.tables {
			if !m.pos.Snapshot {
				continue
			}
			switch effect := e.Statement.Effect(m.Table, conn.FoldsNames); {
			case migrates(effect) && m.copied != nil:
				m.outdated = copysource.ErrCatalogChanged
			case later && (migrates(effect) || effect.Kind == binlog.Truncates):
				m.outdated = cmp.Or(m.outdated, errAltered)
			}
		}
	})
	switch { // Catalog or the next session reports a gap
	case !errors.Is(err, binlog.ErrGap):
		return err
	case s.leaders != nil:
		return copysource.ErrCatalogChanged
	}
	return errAltered
}

// guardSnapshot ends the session if its snapshot blocks another.
func (s *session) guardSnapshot(ctx context.Context, fail func(error)) error {
	own, err := s.snapshot.Row(ctx, "SELECT CONNECTION_ID(), @@server_id")
	if err != nil {
		return err
	}
	s.locked.Store(new([]mysqlconn.Name))
	s.stopGuard = capture.Guard(ctx, fail, s.connect, func(ctx context.Context, conn *mysqlconn.Conn) error {
		ctx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		if blocks, err := s.blocks(ctx, conn); !blocks {
			return err
		}
		// A server that is sorting would not notice a closed connection.
		fail(capture.ErrBlocking)
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
		defer cancel()
		if server, err := conn.Row(ctx, "SELECT @@server_id"); err == nil && server[0] == own[1] {
			_ = conn.Run(ctx, "KILL "+own[0]) // it may have ended already
		}
		return capture.ErrBlocking
	})
	return nil
}

// blocks reports whether a statement waits for a locked table. To see other sessions would take more rights, but
// a new reader queues behind such a statement. MySQL cannot wait less than a second for a lock, so there the whole
// query has a limit, which a busy server can also exceed once.
func (s *session) blocks(ctx context.Context, conn *mysqlconn.Conn) (bool, error) {
	locked := s.locked.Load()
	if len(*locked) == 0 {
		return false, conn.Run(ctx, "DO 0") // the server closes an idle connection
	}
	if conn.MariaDB {
		return probe(ctx, conn, "SET STATEMENT lock_wait_timeout = 0 FOR SELECT SQL_NO_CACHE", *locked)
	}
	for range 2 {
		if queued, err := probe(ctx, conn, "SELECT /*+ MAX_EXECUTION_TIME(150) */", *locked); !queued {
			return false, err
		}
	}
	return s.locked.Load() == locked, nil
}

// probe reports whether a query for none of the tables' rows exceeds the limit with which it begins.
func probe(ctx context.Context, conn *mysqlconn.Conn, limited string, tables []mysqlconn.Name) (bool, error) {
	for some := range slices.Chunk(tables, tablesPerProbe) {
		var parts []string
		for _, table := range some {
			parts = append(parts, " 1 FROM "+table.SQL()+" WHERE FALSE")
		}
		_, err := conn.Query(ctx, limited+strings.Join(parts, " UNION ALL SELECT"))
		switch code := mysqlconn.Code(err); {
		case code == codeLockTimeout, code == codeQueryTimeout:
			return true, nil
		case err != nil: // the table may have just been released and dropped
			return false, connectors.Transient(fmt.Errorf("check whether the snapshot blocks a statement: %v", err))
		}
	}
	return false, nil
}

func (s *session) endSnapshot() {
	s.snapshot.Close()
	s.snapshot = nil
	s.ahead.close()
	if s.stopGuard != nil {
		s.stopGuard()
	}
}
