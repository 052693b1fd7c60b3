//go:build unix

package binlog_test

import (
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/conformance/rig"
)

const recordings = "../../internal/db/binlog/testdata/"

var update = flag.Bool("update", false, "rewrite the recordings in "+recordings)

// testRecording writes a small binlog file for the tests that have no server, with its table's columns and the rows
// that SELECT has returned.
func testRecording(s *server) {
	if !*update || s.db.Version == rig.MySQL8 {
		return
	}
	s.run(`CREATE TABLE test.t (id int PRIMARY KEY, y year, u bigint unsigned, m mediumint, n decimal(30,11), f float, d double, b bit(9), day date,
		t1 time(1), t4 time(4), t6 time(6), dt datetime(3), ts timestamp(6) NULL, c char(70), v varchar(9), p binary(4), l blob, e enum('a', 'é'),
		s set('a', 'b', 'c'), j json) COLLATE utf8mb4_bin`)
	var rows, catalog []byte
	file, columns := s.rotate(), s.columns("t")
	note := func() {
		for _, row := range s.selected(columns, "t") {
			rows = fmt.Appendf(rows, "%q\n", row)
		}
	}
	defer s.compress(false)
	for _, compressed := range []bool{false, true} {
		s.compress(compressed)
		s.run(`INSERT test.t VALUES (1, 2024, 18446744073709551615, -2, -1234567890.01234567891, 0.1, -1e100, 257, '2024-02-29', '-00:00:00.1', '-100:02:03.0004',
			'01:02:03.000004', '2024-02-29 01:02:03.004', '2001-02-03 04:05:06.000007', 'é😀', '', 'a', X'00ff', 'é', 'a,c',
			JSON_OBJECT('a', JSON_ARRAY(1, -70000, 1.50, 2.5e0, NULL, 'x"'), 'b', DATE'2024-02-29'))`)
		note()
		note()
		s.run("UPDATE test.t SET m = NULL, n = 0, j = NULL")
		note()
		note()
		s.run("DELETE FROM test.t", "TRUNCATE TABLE test.t", s.either("SET gtid_next = 'AUTOMATIC:tag'", "SET gtid_domain_id = 1"))
	}
	for _, c := range columns {
		line, err := json.Marshal(c)
		s.check(err)
		catalog = append(append(catalog, line...), '\n')
	}
	s.rotate()
	for extension, data := range map[string][]byte{".binlog": readFile(s, filepath.Join(s.db.Dir, file)), ".columns": catalog, ".rows": rows} {
		s.check(os.WriteFile(recordings+s.either("mysql", "mariadb")+extension, data, 0o644))
	}
}

func readFile(t testing.TB, path string) []byte {
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// readEvents splits a binlog file.
func readEvents(t testing.TB, path string) (events [][]byte) {
	for data := readFile(t, path)[4:]; len(data) > 0; {
		size := binary.LittleEndian.Uint32(data[9:])
		events, data = append(events, data[:size]), data[size:]
	}
	return events
}
