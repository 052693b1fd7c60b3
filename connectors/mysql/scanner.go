package mysql

import (
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
)

// scanner reads the statements of the binlog ahead of the stream. It decodes no rows.
type scanner struct {
	connect func(context.Context) (*mysqlconn.Conn, error)
	passed  binlog.Set

	conn   *mysqlconn.Conn // nil until there is something to read
	events *binlog.Stream
	opened time.Time
}

// toEnd inspects the server through conn, and passes on the statements up to its last transaction.
func (s *scanner) toEnd(ctx context.Context, conn *mysqlconn.Conn, each func(*binlog.Event)) (*binlog.Server, error) {
	server, err := inspectServer(ctx, conn)
	if err != nil || s.passed.Covers(server.Executed) {
		return server, err
	}
	if time.Since(s.opened) > time.Minute { // the server ends a stream that is not read
		s.close()
		s.opened = time.Now()
		if s.conn, err = s.connect(ctx); err != nil {
			return nil, err
		}
		if s.events, err = binlog.Dump(ctx, s.conn, s.passed); err != nil {
			return nil, err
		}
	}
	for used := time.Now(); !s.passed.Covers(server.Executed); {
		if time.Since(used) > time.Minute { // the server closes an idle connection
			used = time.Now()
			if _, err := inspectServer(ctx, conn); err != nil {
				return nil, err
			}
		}
		switch e, err := s.events.Next(time.Second); {
		case err != nil && !errors.Is(err, binlog.ErrUnreadable): // the stream will stop at that
			return nil, err
		case e == nil:
		case e.Kind == binlog.Query:
			each(e)
		case e.Kind == binlog.Commit:
			s.passed.Add(e.GTID)
			server.Now = max(server.Now, e.Time)
		}
	}
	return server, nil
}

func (s *scanner) close() { s.conn.Close() }
