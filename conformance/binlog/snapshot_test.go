//go:build unix

package binlog_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/db/mysqlconn"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

func (s *server) connector(user string) func(context.Context) (*mysqlconn.Conn, error) {
	return func(ctx context.Context) (*mysqlconn.Conn, error) {
		return mysqlconn.Target{URL: s.url(user)}.Connect(ctx, "")
	}
}

// snapshot tries again if a slow machine trips the lock's time-outs.
func (s *server) snapshot(conn *mysqlconn.Conn, user string, tables ...mysqlconn.Name) (at binlog.Set) {
	rig.Until(s.T, func() (err error) {
		at, _, err = binlog.Snapshot(s.Context(), conn, s.connector(user), tables)
		return err
	})
	return at
}

// Each transaction inserts one row, so a snapshot must have as many rows as its set has transactions.
func testSnapshot(s *server) {
	s.run("CREATE TABLE test.s1 (id int)", "CREATE TABLE test.s2 (id int)")
	ctx, from, reader := s.Context(), s.inspect().Executed, s.connect("root")
	var clients sync.WaitGroup
	var done atomic.Bool
	stop := func() { done.Store(true); clients.Wait() }
	defer stop()
	const backwards = "BEGIN; DELETE FROM test.s2 WHERE FALSE; INSERT test.s1 VALUES (1); COMMIT" // it deadlocked with a lock on both tables
	for _, statements := range []string{backwards, "INSERT test.s1 VALUES (2)", "INSERT test.s2 VALUES (3)", "SHOW STATUS LIKE 'binlog%'"} {
		conn := s.connect("root")
		clients.Go(func() {
			for ; !done.Load(); time.Sleep(time.Millisecond) {
				for sql := range strings.SplitSeq(statements, "; ") {
					if err := conn.Run(ctx, sql); err != nil {
						s.Error(err)
						return
					}
				}
			}
		})
	}
	var sets []binlog.Set
	var rows []string
	for range testseed.Size(10, 30) {
		at := s.snapshot(reader, "root", named("s1"), named("s2"))
		count, err := reader.Row(ctx, "SELECT (SELECT COUNT(*) FROM test.s1) + (SELECT COUNT(*) FROM test.s2)")
		s.check(err)
		sets, rows = append(sets, at), append(rows, count[0])
	}
	stop()
	transactions := make([]int, len(sets))
	for e, err := range s.events(from) {
		s.check(err)
		for i, at := range sets {
			if e.Kind == binlog.Commit && at.Contains(e.GTID) {
				transactions[i]++
			}
		}
	}
	if fmt.Sprint(rows) != fmt.Sprint(transactions) {
		s.Errorf("the snapshots have\n%v rows, and\n%v transactions", rows, transactions)
	}
}

func testLock(s *server) {
	s.run("CREATE TABLE test.locked (id int)", "BEGIN", "INSERT test.locked VALUES (1)")
	ctx, tables := s.Context(), []mysqlconn.Name{named("locked")}
	s.check(binlog.CheckSnapshot(ctx, s.connect("root"), tables[0]))
	_, _, err := binlog.Snapshot(ctx, s.connect("root"), s.connector("root"), tables)
	if s.db.MariaDB {
		s.check(err)
		return
	}
	for try := 0; try < 5 && !strings.Contains(fmt.Sprint(err), "writer"); try++ { // a stalled machine can trip wait_timeout first
		_, _, err = binlog.Snapshot(ctx, s.connect("root"), s.connector("root"), tables)
	}
	if s.is(err, connectors.ErrTransient); !strings.HasSuffix(err.Error(), "connection "+s.row("SELECT CONNECTION_ID()")[0]) {
		s.Errorf("the writer is not named: %v", err)
	}
	s.run("COMMIT")

	// The reader freezes under the lock until a write has succeeded.
	frozen := s.connectDelayed("START TRANSACTION", func() {
		if _, err := s.db.Query("INSERT locked VALUES (2)"); err != nil {
			s.Error(err)
		}
	})
	_, _, err = binlog.Snapshot(ctx, frozen, s.connector("root"), tables)
	s.is(err, connectors.ErrTransient)
}

// connectDelayed connects through a relay that calls a function before it passes on a text.
func (s *server) connectDelayed(text string, first func()) *mysqlconn.Conn {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.check(err)
	defer listener.Close()
	server, err := net.Dial("tcp", s.db.Address())
	s.check(err)
	var relay sync.WaitGroup
	s.Cleanup(relay.Wait)
	relay.Go(func() {
		defer server.Close()
		client, err := listener.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		relay.Go(func() { _, _ = io.Copy(client, server) })
		for buffer, n := make([]byte, 4096), 0; err == nil; _, _ = server.Write(buffer[:n]) {
			if n, err = client.Read(buffer); bytes.Contains(buffer[:n], []byte(text)) {
				first()
			}
		}
	})
	conn, err := mysqlconn.Target{URL: "mysql://root@" + listener.Addr().String() + "?ssl-mode=DISABLED"}.Connect(s.Context(), "")
	s.check(err)
	s.Cleanup(conn.Close)
	return conn
}
