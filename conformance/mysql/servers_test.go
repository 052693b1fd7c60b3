//go:build unix

package mysql

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/conformance/changefeed"
	"github.com/millrace/millrace/conformance/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

type tests map[string]func(*database)

// The tests of a version share a server. They mostly wait, so several run at once if they cannot disturb each other.
func TestServers(t *testing.T) {
	t.Parallel()
	for _, version := range rig.MySQLVersions {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			server := startServer(t, version)
			together := func(groups ...tests) {
				var running sync.WaitGroup
				turns := make(chan struct{}, 4)
				for _, group := range groups {
					for name, test := range group {
						turns <- struct{}{}
						running.Go(func() {
							defer func() { <-turns }()
							t.Run(name, func(t *testing.T) { test(newDatabase(t, server)) })
						})
					}
				}
				running.Wait()
			}
			var slow sync.WaitGroup
			slow.Go(func() { together(tests{"bank": keepsABankInBalance, "quiet table": advancesWithOtherTables}) })
			together(sourceTests, snapshotTests(), migrationTests())
			together(gapTests(server))
			together(workerTests)
			slow.Wait()
			for _, name := range slices.Sorted(maps.Keys(serverTests)) {
				if !t.Failed() { // the server may be in any state
					together(tests{name: serverTests[name]})
				}
			}
		})
	}
}

// startServer starts one with the table test.numbers, whose column i holds 0 to 9999: more than two chunks.
func startServer(t *testing.T, version string) *rig.MySQL {
	server := rig.StartMySQL(t, version, "--max-connections=1000", "--default-time-zone=+03:00")
	server.Must(`CREATE TABLE numbers (i int PRIMARY KEY);
		INSERT numbers WITH RECURSIVE h (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM h WHERE i < 99) SELECT a.i * 100 + b.i FROM h a, h b`)
	return server
}

// database is one of a server, for one test. Pipelines connect as a user of the same name.
type database struct {
	*testing.T
	server *rig.MySQL
	name   string
}

var databases atomic.Int64

func newDatabase(t *testing.T, server *rig.MySQL) *database {
	db := &database{t, server, fmt.Sprint("db", databases.Add(1))}
	_, err := server.Query(fmt.Sprintf(`CREATE DATABASE %s CHARSET utf8mb4; CREATE USER %[1]s;
		GRANT ALL ON %[1]s.* TO %[1]s; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO %[1]s`, db.name))
	db.check(err)
	return db
}

func (db *database) url() string {
	return db.urlOf(db.name, db.server.Address()) + "?ssl-mode=DISABLED"
}

func (db *database) urlOf(user, address string) string {
	return "mysql://" + user + "@" + address + "/" + db.name
}

func (db *database) check(err error) {
	if db.Helper(); err != nil {
		db.Fatal(err)
	}
}

// either returns the text for the server's flavour.
func (db *database) either(mysql, mariaDB string) string {
	if db.server.MariaDB {
		return mariaDB
	}
	return mysql
}

func lines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// try runs statements in a new session, and returns their rows with | between the values.
func (db *database) try(statements ...string) ([]string, error) {
	out, err := db.server.Query("USE " + db.name + "; " + strings.Join(statements, "; "))
	return lines(out), err
}

func (db *database) must(statements ...string) []string {
	db.Helper()
	rows, err := db.try(statements...)
	if err != nil {
		db.Fatalf("%.500s: %v", statements, err)
	}
	return rows
}

// session returns a function that runs statements on one connection.
func (db *database) session() func(statements string) {
	conn, err := db.server.DB.Conn(db.Context())
	db.check(err)
	db.Cleanup(func() { _ = conn.Close() })
	run := func(statements string) {
		_, err := conn.ExecContext(db.Context(), statements)
		db.check(err)
	}
	run("USE " + db.name)
	return run
}

// await waits until a query selects some rows, in any order. The workers must not end meanwhile.
func (db *database) await(query string, want []string, workers ...*rig.Process) {
	db.Helper()
	rig.Until(db.T, func() error {
		got, err := db.try(query)
		if err = cmp.Or(err, changefeed.Difference(got, want)); err != nil {
			err = fmt.Errorf("%s: %w", query, err)
		}
		if slices.ContainsFunc(workers, (*rig.Process).Ended) {
			db.Fatalf("a worker has ended; %v", err)
		}
		return err
	})
}

var yes = []string{"1"}

// churn repeats a transaction in two sessions, whatever its outcome, until the function that it returns is called.
func (db *database) churn(transaction string) (stop func()) {
	ctx, cancel := context.WithCancel(db.Context())
	var writers sync.WaitGroup
	for range 2 {
		writers.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				_, _ = db.try("BEGIN", transaction, "COMMIT")
			}
		})
	}
	stop = func() { cancel(); writers.Wait() }
	db.Cleanup(stop)
	return stop
}

// purge removes all binlog files but a new one. A file stays while it has readers.
func (db *database) purge() {
	file, _, _ := strings.Cut(db.must("FLUSH LOCAL BINARY LOGS", db.either("SHOW BINARY LOG STATUS", "SHOW MASTER STATUS"))[0], "|")
	rig.Until(db.T, func() error {
		if files := db.must("PURGE BINARY LOGS TO '"+file+"'", "SHOW BINARY LOGS"); len(files) > 1 {
			return fmt.Errorf("the server still has %v", files)
		}
		return nil
	})
}

// connections follows SELECT in a query for those of the test's user.
const connections = " FROM information_schema.processlist WHERE user = DATABASE()"

func (db *database) disconnect() {
	for _, id := range db.must("SELECT id" + connections) {
		_, _ = db.try("KILL " + id) // it may have ended by itself
	}
}

// obey runs the statements that a message names.
func (db *database) obey(message string) {
	db.Helper()
	statements := regexp.MustCompile(`(SET GLOBAL|SET PERSIST|GRANT|ALTER TABLE) [^;]*;`).FindAllString(message, -1)
	if statements == nil {
		db.Fatalf("no statement in: %s", message)
	}
	db.must(strings.Join(statements, ""))
}

func (db *database) match(text, pattern string) {
	if db.Helper(); !regexp.MustCompile(pattern).MatchString(text) {
		db.Fatalf("want %q in: %s", pattern, text)
	}
}
