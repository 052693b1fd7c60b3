//go:build unix

// Package binlog_test tests internal/db/mysqlconn and internal/db/binlog on real servers, and against go-mysql.
package binlog_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// The tests of a version share a server, and run in turn, since they change its settings and read its whole binlog.
func TestServers(t *testing.T) {
	for _, version := range []string{rig.MariaDB, rig.MySQL8, rig.MySQL9} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			cert := writeCertificate(t)
			db := rig.StartMySQL(t, version, "--ssl-ca="+cert, "--ssl-cert="+cert, "--ssl-key="+cert, "--max-allowed-packet=128M", "--loose-mysql-native-password=ON")
			run := func(name string, test func(*server)) {
				t.Run(name, func(t *testing.T) {
					s := &server{T: t, db: db, cert: cert}
					s.root = s.connect("root")
					test(s)
				})
			}
			run("queries", testQueries)
			run("catalog", testCatalog)
			run("TLS", testTLS)
			run("logins", testLogins)
			run("types", testTypes)
			run("library", testLibrary)
			run("order", testOrder)
			run("large row", testLargeRow)
			run("recording", testRecording)
			run("transactions", testTransactions)
			run("statements", testStatements)
			run("layouts", testLayouts)
			run("snapshot", testSnapshot)
			run("lock", testLock)
			run("history", testHistory)
			run("remedies", testRemedies)
			run("replica", (*server).becomeReplica)
		})
	}
}

// server is a test's view of a server.
type server struct {
	*testing.T
	db   *rig.MySQL
	cert string // the file with its certificate and key
	root *mysqlconn.Conn
}

func (s *server) url(user string) string { return "mysql://" + user + "@" + s.db.Address() + "/test" }

func (s *server) connect(user string) *mysqlconn.Conn {
	s.Helper()
	conn, err := mysqlconn.Target{URL: s.url(user)}.Connect(s.Context(), "")
	s.check(err)
	s.Cleanup(conn.Close)
	return conn
}

func (s *server) check(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

// run runs statements in root's session.
func (s *server) run(statements ...string) {
	s.Helper()
	for _, sql := range statements {
		if err := s.root.Run(s.Context(), sql); err != nil {
			s.Fatalf("%.300s: %v", sql, err)
		}
	}
}

func (s *server) row(sql string) []string {
	s.Helper()
	row, err := s.root.Row(s.Context(), sql)
	if err != nil {
		s.Fatalf("%.300s: %v", sql, err)
	}
	return row
}

// either returns the text for the server's flavour.
func (s *server) either(mysql, mariaDB string) string {
	if s.db.MariaDB {
		return mariaDB
	}
	return mysql
}

func named(table string) mysqlconn.Name { return mysqlconn.Name{Database: "test", Table: table} }

// fault requires a SetupError with a text, and returns its remedy.
func (s *server) fault(err error, text string) string {
	s.Helper()
	setup, ok := errors.AsType[*connectors.SetupError](err)
	if !ok || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), "secret") {
		s.Fatalf("got %v, want a SetupError with %q", err, text)
	}
	return setup.Fix
}

func (s *server) is(err, want error) {
	if s.Helper(); !errors.Is(err, want) {
		s.Fatalf("got %v, want %v", err, want)
	}
}

func (s *server) inspect() *binlog.Server {
	s.Helper()
	server, err := binlog.Inspect(s.Context(), s.root)
	s.check(err)
	return server
}

// events yields the binlog from a set up to its present end.
func (s *server) events(from binlog.Set) iter.Seq2[*binlog.Event, error] {
	return func(yield func(*binlog.Event, error) bool) {
		ctx, cancel := context.WithTimeout(s.Context(), testwait.Limit)
		defer cancel()
		stream, err := binlog.Dump(ctx, s.connect("root"), from)
		for read, end := from.Clone(), s.inspect().Executed; !read.Covers(end) || stream == nil; {
			var e *binlog.Event
			if stream != nil {
				e, err = stream.Next(0)
			}
			if e != nil && e.Kind == binlog.Commit {
				read.Add(e.GTID)
			}
			if (e != nil || err != nil) && !yield(e, err) || err != nil && !errors.Is(err, binlog.ErrUnreadable) {
				return
			}
		}
	}
}
