package database

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
)

// clientOptions keeps the password off the clients' command lines.
const clientOptions = "--defaults-file=./client.cnf"

var mariaDB = &database{
	verb:   "mysql",
	create: mariaCreate,
	drop: func(l *lab) {
		l.mariadb("DROP DATABASE IF EXISTS millrace_bench", "DROP DATABASE IF EXISTS millrace_bench_copy")
	},
	works: []work{
		{"sink, from CSV", "loading a dump", true, func(l *lab) (result, result) { return mariaSink(l, "") }},
		{"sink, the same as upserts", "loading a dump", true, func(l *lab) (result, result) { return mariaSink(l, "key: id") }},
		{"capture, 100 rows a transaction", "mariadb-binlog", true, func(l *lab) (result, result) { return mariaCapture(l, 100) }},
		{"capture, one transaction", "mariadb-binlog", true, func(l *lab) (result, result) { return mariaCapture(l, l.rows) }},
		{"snapshot", "mariadb-dump", true, mariaSnapshot},
	},

	sql:        (*lab).mariadb,
	fill:       func(l *lab, first, last int) { l.mariaFill(first, last, 100) },
	findQuery:  "SELECT id FROM information_schema.processlist WHERE info",
	createLike: "CREATE TABLE %s LIKE millrace_bench.t",
}

func mariaCreate(l *lab) {
	u, err := url.Parse(l.url)
	if err != nil {
		l.err = fmt.Errorf("-url: %w", errors.Unwrap(err))
		return
	}
	password, _ := u.User.Password()
	l.write("client.cnf", fmt.Sprintf("[client]\nprotocol=tcp\nhost=%s\nport=%s\nuser=%q\npassword=%q\n", u.Hostname(), cmp.Or(u.Port(), "3306"), u.User.Username(), password))
	l.mariadb("CREATE OR REPLACE DATABASE millrace_bench CHARACTER SET utf8mb4",
		`CREATE TABLE millrace_bench.t (id BIGINT PRIMARY KEY, customer BIGINT, quantity INT, country VARCHAR(2), status VARCHAR(20), note VARCHAR(100),
		price DECIMAL(10,2), weight DOUBLE, gift BOOLEAN, at DATETIME(6))`)
}

func (l *lab) mariadb(statements ...string) (string, result) {
	return l.command("mariadb", clientOptions, "--batch", "--skip-column-names", "--delimiter=$$", "--execute", strings.Join(statements, "$$"))
}

func (l *lab) mariaDump(file string) result {
	_, r := l.command("mariadb-dump", clientOptions, "--single-transaction", "--no-create-info", "--result-file="+file, "millrace_bench", "t")
	return r
}

// mariaFill commits the rows from first to last in portions of each. Since the server finds a GTID by reading its
// binlog file from the beginning, it then begins another.
func (l *lab) mariaFill(first, last, each int) {
	l.mariadb("USE millrace_bench", fmt.Sprintf(`FOR n IN 0..%d DO INSERT INTO t SELECT i, i %% 100003, i %% 7, 'DE', 'paid', md5(i), i %% 9973 / 100, i %% 89 / 8, i %% 2 = 0,
		TIMESTAMP '2026-01-01 00:00:00' + INTERVAL i * 1000 MICROSECOND FROM (SELECT %d + n * %d + seq - 1 AS i FROM seq_1_to_%[3]d) ids; END FOR`,
		(last-first)/each, first, each), "FLUSH BINARY LOGS")
}

func mariaSink(l *lab, sinkKeys string) (ours, peer result) {
	const columns, empty = "id,customer,quantity,country,status,note,price,weight,gift,at", "TRUNCATE millrace_bench.t"
	l.mariaFill(1, l.rows, l.rows)
	l.mariaDump("rows.sql")
	lines, _ := l.mariadb("SELECT CONCAT_WS(',', "+columns+") FROM millrace_bench.t", empty)
	l.write("rows.csv", columns+"\n"+lines+"\n")
	_, peer = l.command("mariadb", clientOptions, "--execute", "source rows.sql", "millrace_bench")
	l.wantAllRows(l.mariadb)
	l.mariadb(empty)
	ours = l.millrace(l.writing(sinkKeys), "")
	l.wantAllRows(l.mariadb)
	return ours, peer
}

func mariaCapture(l *lab, each int) (ours, peer result) {
	pipeline := l.reading([]string{"t"}, l.rows, "", "")
	l.mariaFill(0, 0, 1)
	l.millrace(pipeline, lastRow(0)) // takes its position
	status, _ := l.mariadb("SHOW MASTER STATUS")
	file, _, _ := strings.Cut(status, "\t")
	l.mariaFill(1, l.rows, each)
	_, peer = l.command("mariadb-binlog", clientOptions, "--read-from-remote-server", "--to-last-log", "-v", "--base64-output=decode-rows", "--result-file="+os.DevNull, file)
	return l.millrace(pipeline, lastRow(l.rows)), peer
}

func mariaSnapshot(l *lab) (ours, peer result) {
	l.mariaFill(1, l.rows, l.rows)
	peer = l.mariaDump(os.DevNull)
	return l.millrace(l.reading([]string{"t"}, l.rows, "", ""), lastRow(l.rows)), peer
}
