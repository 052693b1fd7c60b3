//go:build unix

package binlog_test

import (
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/net/netconf"
)

// follow runs the statements in a remedy.
func (s *server) follow(remedy string) {
	s.Helper()
	s.run(regexp.MustCompile(`(SET|GRANT|ALTER) [^;]*;`).FindAllString(remedy, -1)...)
}

func testRemedies(s *server) {
	s.run("CREATE TABLE test.r (id int)", "CREATE USER `o'd`", "GRANT SELECT ON test.r TO `o'd`",
		"SET GLOBAL binlog_format = MIXED, GLOBAL binlog_row_image = MINIMAL, GLOBAL binlog_row_metadata = MINIMAL, GLOBAL binlog_expire_logs_seconds = 7200")
	ctx, conn, old := s.Context(), s.connect("o'd"), s.inspect().Executed
	_, err := binlog.Dump(ctx, s.connect("o'd"), old)
	s.follow(s.fault(err, "REPLICATION SLAVE"))
	if !s.db.MariaDB {
		s.follow(s.fault(binlog.CheckSnapshot(ctx, conn, named("r")), "LOCK TABLES"))
		s.run("SET GLOBAL gtid_mode = ON_PERMISSIVE", "SET GLOBAL gtid_mode = OFF_PERMISSIVE", "SET GLOBAL gtid_mode = OFF",
			"SET GLOBAL enforce_gtid_consistency = OFF, GLOBAL binlog_row_value_options = PARTIAL_JSON", "INSERT test.r VALUES (1)")
	}
	server, err := binlog.Inspect(ctx, conn)
	s.check(err)
	if want := map[bool]int{false: 6, true: 4}[s.db.MariaDB]; len(server.Faults) != want || server.Retention != 2*time.Hour {
		s.Errorf("got %+v, want %d faults", server, want)
	}
	for _, fault := range server.Faults {
		s.follow(s.fault(fault, ""))
	}

	server, err = binlog.Inspect(ctx, s.connect("o'd"))
	s.check(err)
	s.check(errors.Join(server.Faults...))
	at := s.snapshot(s.connect("o'd"), "o'd", named("r"))
	_, err = binlog.Dump(ctx, s.connect("o'd"), at)
	s.check(err)
	s.expect("r", "INSERT r VALUES (2)", "( [[2]] )")
}

func TestDefaultMariaDB(t *testing.T) {
	t.Parallel()
	s := &server{T: t, db: rig.StartDefaultMySQL(t, rig.MariaDB, "--skip-ssl")}
	s.login(s.url("root"), netconf.TLS{Set: true}, "does not offer TLS")
	s.login(s.url("root")+"?ssl-mode=REQUIRED", netconf.TLS{}, "does not offer TLS")
	s.root = s.connect("root")
	s.fault(errors.Join(s.inspect().Faults...), "log_bin = binlog")

	s.db.Flags = []string{"--log_bin=binlog", "--binlog-ignore-db=a", "--binlog-ignore-db=b"}
	s.db.Restart()
	s.root = s.connect("root")
	if at, _, err := binlog.Snapshot(t.Context(), s.connect("root"), nil, nil); err != nil || !at.IsZero() {
		t.Errorf("an empty binlog has the snapshot %v, %v", at, err)
	}
	s.becomeReplica()
	server := s.inspect()
	if s.fault(errors.Join(server.Faults...), "log_slave_updates = ON"); server.Logs("b") || !server.Logs("test") {
		t.Errorf("got %+v", server)
	}
}

// becomeReplica starts only the thread that applies changes, which needs no primary.
func (s *server) becomeReplica() {
	s.run(s.either("CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = ", "CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = ")+s.db.Port,
		"START REPLICA SQL_THREAD")
	rig.Until(s.T, func() error {
		if !s.inspect().Replica {
			return errors.New("the server is no replica")
		}
		return nil
	})
}
