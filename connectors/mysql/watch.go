package mysql

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/internal/capture"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/internal/wait"
)

// The watcher rests so many times as long as it has taken to poll the catalog, up to maxRest. The binlog shows
// nearly all changes sooner.
const (
	restFactor = 200
	maxRest    = 30 * time.Second
)

// watch verifies the server again and again. It is also what notices one that no longer answers during a snapshot.
func (s *session) watch(ctx context.Context) error {
	var due time.Time
	for wait.For(ctx, capture.WatchEvery) == nil {
		if err := s.verifyServer(ctx, s.conn); err != nil {
			return err
		}
		if began := time.Now(); began.After(due) {
			if err := s.poll(ctx); err != nil {
				return err
			}
			due = began.Add(min(restFactor*time.Since(began), maxRest))
		}
	}
	return ctx.Err()
}

// poll verifies the tables whose checksums have changed. A copy's snapshots are not interrupted for that.
func (s *session) poll(ctx context.Context) error {
	for _, leader := range s.leaders {
		if s.place.Load() != nil {
			if err := leader.database.poll(ctx, s.conn); err != nil {
				return err
			}
		}
	}
	sums, err := readChecksums(ctx, s.conn, s.singleTables())
	if err != nil || maps.Equal(sums, s.sums) {
		return err
	}
	s.sums = sums
	return s.verify(ctx, s.conn)
}

// verifyServer fails unless the server is as it was when the session began.
func (s *session) verifyServer(ctx context.Context, conn *mysqlconn.Conn) error {
	before := s.server.Load()
	server, err := inspectServer(ctx, conn)
	if err != nil {
		return err
	}
	err = s.stopIfUnfit(func(m *member) (facts, connectors.Verdict, error) {
		f := m.facts
		f.server = server
		return f, m.judgeSettings(server), nil
	})
	if err != nil {
		return err
	}
	if !server.Executed.Covers(before.Executed) {
		return errOtherServer
	}
	s.server.Store(server)
	for _, m := range s.members {
		if place := s.place.Load(); place != nil && m.copied == nil {
			m.env.Health().Backlog(server.BytesAfter(*place))
		}
	}
	return nil
}

// verify fails unless the single tables are as they were when the session began.
func (s *session) verify(ctx context.Context, conn *mysqlconn.Conn) error {
	all, err := s.inspect(ctx, conn)
	if err != nil {
		return err
	}
	err = s.stopIfUnfit(func(m *member) (facts, connectors.Verdict, error) {
		f := all[m.index]
		return f, cmp.Or(m.judgeSettings(f.server), m.judgeTable(f, &m.origin)), nil
	})
	if err != nil {
		return err
	}
	for i, m := range s.members {
		if m.database == nil && !reflect.DeepEqual(m.origin, m.originOf(all[i], m.origin.NoSnapshot)) {
			return errAltered
		}
	}
	return nil
}

func inspectServer(ctx context.Context, conn *mysqlconn.Conn) (*binlog.Server, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	return binlog.Inspect(ctx, conn)
}
