package console_test

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/console/internal/consoletest"
	"github.com/millrace/millrace/internal/console/internal/slots"
)

// session is a client of PostgreSQL's protocol.
type session struct {
	fixture
	conn *pgconn.PgConn
	err  error // of its login
}

// serveSQL returns a function that logs in.
func (f fixture) serveSQL() func(user, password string) session {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := f.Console.ServeSQL(l, nil); err != nil {
			f.t.Error(err)
		}
	})
	f.t.Cleanup(func() {
		f.Console.Close()
		serving.Wait()
	})
	return func(user, password string) session {
		config, err := pgconn.ParseConfig("postgres://" + l.Addr().String() + "/sums?sslmode=disable")
		f.must(err)
		config.User, config.Password = user, password
		conn, err := pgconn.ConnectConfig(f.t.Context(), config)
		return session{f, conn, err}
	}
}

// ask returns the rows, or else the SQLSTATE.
func (s session) ask(sql string) string {
	result := &pgconn.Result{Err: s.err}
	if s.err == nil {
		result = s.conn.ExecParams(s.t.Context(), sql, nil, nil, nil, nil).Read()
	}
	if failed, ok := errors.AsType[*pgconn.PgError](result.Err); ok {
		return failed.Code
	}
	return fmt.Sprintf("%s %v", result.Rows, result.Err)
}

const ten = "[[10]] <nil>"

func TestSessionHasTheRightsOfItsLogin(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{Authorize: true})
	f.Run(sums)
	logIn := f.serveSQL()
	anonymous := logIn("anonymous", "")
	f.Until("the total is there", func() bool { return anonymous.ask("SELECT n FROM total") == ten })

	app := logIn("token", consoletest.ReadToken)
	f.equal(ten+" 42501 42501", app.ask("SELECT n FROM sums.table"), app.ask("SELECT n FROM stream"), app.ask("SELECT n FROM other.total"))
	f.equal(ten, logIn("token", consoletest.Token).ask("SELECT sum(n) FROM stream"))
	f.equal("28P01 28P01", logIn("token", "guess").ask(""), logIn("token", "").ask(""))

	f.As("anna")
	anna := logIn("anna", consoletest.Password)
	f.equal("42501", anna.ask("SELECT n FROM total"))
	f.allowAnna(read, topic, "sums.pipeline-status")
	f.allowAnna(read, topic, "total")
	f.equal(ten, anna.ask("SELECT n FROM total"))
	f.SetACL(kmsg.ACLPermissionTypeDeny, "anna", read, topic, "total")
	f.equal("42501", anna.ask("SELECT n FROM total"))
	f.equal("28P01", logIn("anna", "guess").ask(""))
}

// Node's drivers give a bigint as text, so count(*)::int + 1 was "31".
func TestNarrowNumbers(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	f.Run(sums)
	s := f.serveSQL()("anonymous", "")
	f.Until("the total is there", func() bool { return s.ask("SELECT n FROM total") == ten })
	for expression, want := range map[string]string{
		"n":                           "20 000000000000000a",
		"n + 1":                       "20 000000000000000b",
		"n::int + 1":                  "23 0000000b",
		"-n::smallint":                "21 fff6",
		"n::smallint * 10000":         "23 000186a0",
		"n::real":                     "700 41200000",
		"n::real * 1":                 "701 4024000000000000",
		"length(n::text)":             "23 00000002",
		"sum(n::int)":                 "20 000000000000000a",
		"coalesce(1, n)":              "20 0000000000000001",
		"(n::int * 1000000000)::int8": "20 00000002540be400",
		"ARRAY[n::int]":               "1007 0000000100000000000000170000000100000001000000040000000a",
	} {
		result := s.conn.ExecParams(t.Context(), "SELECT "+expression+" FROM total", nil, nil, nil, []int16{1}).Read()
		f.must(result.Err)
		f.equal(expression+": "+want, fmt.Sprintf("%s: %d %x", expression, result.FieldDescriptions[0].DataTypeOID, result.Rows[0][0]))
	}
	for _, expression := range []string{"(n * 1000000000)::int", "(n * 10000)::smallint", "ARRAY[n * 10000]::smallint[]", "(n * 1e300)::real"} {
		f.equal("22003", s.ask("SELECT "+expression+" FROM total"))
	}
	f.equal("[[-2147483648 32767 0.33333334 1e+06 0.0001]] <nil>", s.ask("SELECT (-2147483648)::int, 32767::int2, (1 / 3.0)::real, 1000000::real, 0.0001::real"))
}

func TestDateStyleDecidesWhichIsTheDay(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	s := f.serveSQL()("anonymous", "")
	const dates = "SELECT '01/02/2026'::date, '2026-01-02'::date"
	f.equal("[[2026-01-02 2026-01-02]] <nil>", s.ask(dates))
	s.ask("SET DateStyle = 'ISO, DMY'")
	f.equal("[[2026-02-01 2026-01-02]] <nil> 22000", s.ask(dates), s.ask("SELECT '01/13/2026'::date"))
}

// In a session in Berlin, a report in UTC failed for any range with the hour that Berlin skips.
func TestLocalTimesThatTheSessionsZoneSkips(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	s := f.serveSQL()("anonymous", "")
	s.ask("SET TIME ZONE 'Europe/Berlin'")
	const times = "(VALUES ('2026-03-29 02:30Z'::timestamptz), ('2026-03-29 03:10Z'), ('2026-03-29 02:10Z')) AS t(at)"
	for sql, want := range map[string]string{
		"SELECT timezone('UTC', at) FROM " + times + " ORDER BY 1":                                                                           "[[2026-03-29 02:10:00] [2026-03-29 02:30:00] [2026-03-29 03:10:00]]",
		"SELECT extract(minute FROM at) FROM " + times + " ORDER BY timezone('UTC', at)":                                                     "[[10] [30] [10]]",
		"SELECT date_trunc('hour', timezone('UTC', at)), count(*) FROM " + times + " GROUP BY 1 ORDER BY 1":                                  "[[2026-03-29 02:00:00 2] [2026-03-29 03:00:00 1]]",
		"SELECT u, u::text FROM (SELECT at AT TIME ZONE 'UTC' AS u FROM " + times + ") q WHERE u < '2026-03-29 02:20'":                       "[[2026-03-29 02:10:00 2026-03-29 02:10:00]]",
		"SELECT DISTINCT u::timestamptz FROM (SELECT DISTINCT at AT TIME ZONE 'UTC' AS u FROM " + times + ") q WHERE u > '2026-03-29 03:00'": "[[2026-03-29 03:10:00+02]]",
	} {
		f.equal(want+" <nil>", s.ask(sql))
	}
	binary := s.conn.ExecParams(t.Context(), "SELECT '2026-03-29 02:30'::timestamp", nil, nil, nil, []int16{1}).Read()
	f.must(binary.Err)
	f.equal("0002f11f478b1a00", fmt.Sprintf("%x", binary.Rows[0][0]))
}

// While slow queries had all slots, a pool's SELECT 1 and the list of tables waited until those had timed out.
func TestHealthChecksWaitForNoSlowQuery(t *testing.T) {
	f, dir := startQueries(t, consoletest.Options{})
	f.Run(sums)
	logIn := f.serveSQL()
	s := logIn("anonymous", "")
	f.Until("the total is there", func() bool { return s.ask("SELECT n FROM total") == ten })
	var slow sync.WaitGroup
	defer slow.Wait()
	defer f.Console.Close()
	for i, sql := range []string{"SELECT hangs(n) FROM total", "SELECT hangs(n) FROM generate_series(1, 2) n"} {
		analyst := logIn("anonymous", "")
		slow.Go(func() { analyst.ask(sql) })
		f.Until("the slow query runs", func() bool {
			files, _ := filepath.Glob(filepath.Join(dir, "*", "hanging*"))
			return len(files) > i
		})
		pool := logIn("anonymous", "")
		_, err := pool.conn.Prepare(t.Context(), "", "SELECT $1::int", nil)
		f.must(err)
		f.equal("[[1]] <nil> [[table]] <nil>", pool.ask("SELECT 1"), pool.ask("SELECT tablename FROM pg_tables WHERE tablename = 'table'"))
	}
}

func TestNobodyIsAnonymousWhereALoginIsNeeded(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{Login: true})
	f.equal("28P01", f.serveSQL()("anonymous", "").ask(""))
}

func TestSessionOutlivesItsQueries(t *testing.T) {
	f, _ := startQueries(t, consoletest.Options{})
	f.Run(sums)
	logIn := f.serveSQL()
	s := logIn("anonymous", "")
	f.Until("the total is there", func() bool { return s.ask("SELECT n FROM total") == ten })
	for sql, code := range map[string]string{
		"SELECT (":             "42601",
		"SELECT nn FROM total": "42703",
		"SELECT n FROM u":      "42P01",
		"SELECT 'x' || n::text::date::text FROM total": "22000",
		"SELECT fills(n) FROM total":                   "53000",
		"SELECT fills(n) FROM generate_series(1, 2) n": "53000",
		"SELECT exits(n) FROM total":                   "XX000",
		"DELETE FROM total":                            "25006",
	} {
		f.equal(code+" "+ten, s.ask(sql), s.ask("SELECT n FROM total"))
	}
	s.ask("SET statement_timeout = 50")
	f.equal("57014", s.ask("SELECT hangs(n) FROM total"))

	var pool sync.WaitGroup // is larger than the queue of HTTP requests
	for i := range 2 * slots.MaxWaiting {
		member := logIn("anonymous", "")
		pool.Go(func() { f.equal(ten, member.ask(fmt.Sprint("SELECT n FROM total LIMIT ", i+1))) })
	}
	pool.Wait()
}
