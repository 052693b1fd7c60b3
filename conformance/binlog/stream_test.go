//go:build unix

package binlog_test

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/db/binlog"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

var (
	kindNames   = strings.Fields("- ( ) rows query savepoint undo rollback prepare")
	effectNames = strings.Fields("none truncates alters swaps replaces writes elsewhere")
)

// expect runs statements in a new session, and matches what the binlog then says of a table. * stands for any text.
func (s *server) expect(table, statements, want string) {
	s.Helper()
	before, columns := s.inspect(), s.columns(table)
	if _, err := s.db.Query(statements); err != nil {
		s.Fatalf("%s: %v", statements, err)
	}
	var words []string
	for e, err := range s.events(before.Executed) {
		s.check(err)
		word := kindNames[e.Kind]
		switch {
		case e.Kind == binlog.Begin && e.Time < before.Now/1e6*1e6:
			s.Errorf("%s: committed at %d, before %d", statements, e.Time, before.Now)
		case e.Kind == binlog.Query:
			word = effectNames[e.Statement.Effect(named(table), false).Kind]
		case e.Kind == binlog.Change && e.Rows.Table.Name == named(table):
			rows, err := images(e.Rows, columns)
			if word = fmt.Sprint(rows); err != nil {
				word = err.Error()
			}
		}
		words = append(words, word)
	}
	pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\*`, ".*") + "$")
	if got := strings.Join(words, " "); !pattern.MatchString(got) {
		s.Errorf("%q:\n got %s\nwant %s", statements, got, want)
	}
}

func testTransactions(s *server) {
	s.run("CREATE TABLE test.x (id int PRIMARY KEY)", "CREATE TABLE test.plain (id int) ENGINE MyISAM", "CREATE TABLE test.child (id int, FOREIGN KEY (id) REFERENCES test.x (id) ON DELETE CASCADE)")
	s.expect("x", "BEGIN; INSERT x VALUES (1); SAVEPOINT a; INSERT child VALUES (1); COMMIT", "( [[1]] savepoint rows )")
	s.expect("x", "INSERT plain VALUES (1); FLUSH BINARY LOGS; CREATE TABLE copy SELECT * FROM x", "( rows ) ( none rows )")
	s.expect("x", "XA START 'a'; INSERT x VALUES (2); XA END 'a'; XA PREPARE 'a'; XA ROLLBACK 'a'", "( [[2]] prepare ) ( )")
	s.expect("x", "XA START 'a'; INSERT x VALUES (2); XA END 'a'; XA COMMIT 'a' ONE PHASE", "( [[2]] )")
	s.expect("x", "SET GLOBAL binlog_checksum = NONE; INSERT x VALUES (3); SET GLOBAL binlog_checksum = CRC32; INSERT x VALUES (4)", "( [[3]] ) ( [[4]] )")
	s.expect("child", "DELETE FROM x WHERE id = 1", map[bool]string{false: "( rows )", true: "(*[[1]]*)"}[s.inspect().LogsCascades])
	if s.db.MariaDB {
		s.expect("x", "BEGIN; INSERT x VALUES (5); SAVEPOINT a; INSERT x VALUES (6); INSERT plain VALUES (2); ROLLBACK TO a; COMMIT", "( rows ) ( [[5]] savepoint [[6]] undo )")
		s.expect("x", "SET gtid_domain_id = 4000000000; INSERT x VALUES (7)", "( [[7]] )")
	} else {
		s.expect("x", "SET gtid_next = 'AUTOMATIC:a_tag'; INSERT x VALUES (5); INSERT x VALUES (6)", "( [[5]] ) ( [[6]] )")
		s.expect("x", "SET gtid_next = 'ffffffff-0000-0000-0000-000000000080:b:9223372036854775000'; BEGIN; COMMIT", "( )")
		s.expect("x", "SET binlog_rows_query_log_events = ON; INSERT x VALUES (7)", "( [[7]] )")
	}
}

func testStatements(s *server) {
	const asStatement = "SET binlog_format = STATEMENT; "
	s.run("CREATE TABLE test.é (id int) PARTITION BY LIST (id) (PARTITION a VALUES IN (1), PARTITION b VALUES IN (2))", "CREATE TABLE test.表 (id int)")
	s.expect("é", "/* a */ truncate /*!999999 other */ /*!50000 TABLE */ -- b\n é", "( truncates )")
	s.expect("é", `USE mysql; SET sql_mode = ANSI_QUOTES, auto_increment_increment = 2; TRUNCATE "test" . "é"`, "( truncates )")
	s.expect("é", "SET NAMES latin1; TRUNCATE `\xe9`", "( truncates )")
	s.expect("é", "CREATE TEMPORARY TABLE é (a int); TRUNCATE é; DROP TABLE é; ANALYZE TABLE é", "( none )")
	s.expect("é", "ALTER TABLE é DROP PARTITION b; ALTER TABLE é COMMENT 'x'", "( replaces ) ( alters )")
	s.expect("é", asStatement+"SET @a = 1; INSERT é VALUES (@a); INSERT 表 SELECT RAND() FROM é", "( writes ) ( elsewhere )")
	s.expect("é", "RENAME TABLE é TO old, 表 TO é, old TO 表", "( swaps )")
	s.expect("表", "SET NAMES sjis; TRUNCATE `\x95\x5c`; DROP TABLE `\x95\x5c`", "( replaces ) ( replaces )")
	if s.db.MariaDB {
		s.expect("é", asStatement+"LOAD DATA INFILE '"+rig.WriteFile(s.T, "rows", "1\n")+"' INTO TABLE é", "( writes )")
		s.expect("é", "SET STATEMENT lock_wait_timeout = 99 FOR TRUNCATE é", "( truncates )")
		s.expect("é", "SET NAMES latin1; CREATE OR REPLACE TABLE `\xe9` SELECT 1 AS id", "( replaces *)")
	}
	s.expect("é", "SET NAMES latin1; DROP TABLE `\xe9`", "( replaces )")
}

func testLayouts(s *server) {
	s.run("CREATE TABLE test.l (id int PRIMARY KEY, a int, j json)")
	s.expect("l", "ALTER TABLE l ADD unused text CHARSET gbk FIRST; INSERT l VALUES ('表', 1, 2, '[]')", "( alters ) ( [[1 2 []]] )")
	s.expect("l", "UPDATE l SET a = 3; ALTER TABLE l DROP unused", "*unused*character set*")
	s.expect("l", "ALTER TABLE l MODIFY a bigint; UPDATE l SET a = 4", "*retyped [], widened true )")
	s.expect("l", "ALTER TABLE l MODIFY a text; UPDATE l SET a = 5", "*retyped [1]*")
	s.expect("l", "ALTER TABLE l DROP a; UPDATE l SET id = 2", "*missing [1]*")
	s.expect("l", "SET binlog_row_image = MINIMAL; UPDATE l SET id = 3", "*without the column j*")
	s.expect("l", "SET GLOBAL binlog_row_metadata = MINIMAL; UPDATE l SET id = 4; SET GLOBAL binlog_row_metadata = FULL", "*binlog_row_metadata*")
	if !s.db.MariaDB {
		const edit = "SET binlog_row_value_options = PARTIAL_JSON; UPDATE l SET k = JSON_SET(k, '$[0]', id), id = id + 1"
		s.expect("l", "ALTER TABLE l ADD k json; UPDATE l SET k = JSON_ARRAY(0, SPACE(99)); "+edit, "*( [[4 []] [5 []]] )")
		s.expect("l", edit, "*only a part of the column k*")
		return
	}
	s.expect("l", "ALTER TABLE l ADD b text COMPRESSED DEFAULT 'b' FIRST, ADD c varchar(255) COMPRESSED CHARSET latin1 DEFAULT 'c' FIRST; DELETE FROM l", "( alters ) ( [[4 []]] )")
	s.run("SET GLOBAL mysql56_temporal_format = OFF", "CREATE TABLE test.old (id int, t time(3))", "SET GLOBAL mysql56_temporal_format = ON")
	if s.columns("l")[0].Unreadable == "" {
		s.Error("a compressed column counts as readable")
	}
	s.expect("old", "INSERT old VALUES (1, 1)", "*unknown type*")
	s.follow(s.columns("old")[0].Unreadable)
	s.expect("old", "DELETE FROM old", "( [[1 00:00:01.000]] )")
}

func (s *server) expectGap(from binlog.Set) {
	s.Helper()
	for _, err := range s.events(from) {
		s.is(err, binlog.ErrGap)
		return
	}
	s.Errorf("no gap after %v", from)
}

func testHistory(s *server) {
	s.run("CREATE TABLE test.h (id int)")
	old := s.inspect().Executed
	s.run("INSERT test.h VALUES (1)")
	server := s.inspect()
	last, before, ok := server.LastOwn(server.Executed)
	if !ok || before.String() != old.String() || !server.Shared(old).Covers(old) || server.Replica || !server.Logs("test") {
		s.Fatalf("the last is %v, after %v, on %+v", last, before, server)
	}
	stream, err := binlog.Dump(s.Context(), s.connect("root"), before)
	s.check(err)
	for e := (*binlog.Event)(nil); e == nil || e.Kind != binlog.Commit; {
		e, err = stream.Next(testwait.Limit)
		left := server.BytesAfter(stream.Place()) // MariaDB can add a checkpoint at any time
		if s.check(err); e != nil && (e.GTID != last || left > 1000 || left == 0 && e.Kind != binlog.Commit) {
			s.Errorf("%s of %v is at %v", kindNames[e.Kind], e.GTID, stream.Place())
		}
	}
	if e, err := stream.Next(10 * testwait.Limit); e != nil || err != nil {
		s.Errorf("got %v, %v, want a heartbeat", e, err)
	}

	var ahead binlog.Set
	s.check(ahead.UnmarshalText([]byte(last.String() + "0")))
	if s.expectGap(ahead); server.Shared(ahead).Covers(ahead) {
		s.Errorf("the server claims %v", ahead)
	}
	if s.db.MariaDB { // a hole
		s.run("SET gtid_seq_no = 100000000", "INSERT test.h VALUES (2)")
		s.expectGap(ahead.Union(old))
	}
	file := s.rotate()
	rig.Until(s.T, func() error { // a file stays while it has readers
		if s.run("PURGE BINARY LOGS TO '" + file + "'"); !s.inspect().Purged.Contains(last) {
			return fmt.Errorf("%v is not purged", last)
		}
		return nil
	})
	s.expectGap(old)
	s.expectGap(binlog.Set{})
	s.expect("h", "INSERT h VALUES (3)", "( [[3]] )")
}

// rotate begins a binlog file, and returns its name.
func (s *server) rotate() string {
	s.run("FLUSH BINARY LOGS")
	return s.row(s.either("SHOW BINARY LOG STATUS", "SHOW MASTER STATUS"))[0]
}
