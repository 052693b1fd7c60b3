//go:build unix

package sinks

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/sinktest"
)

// A value was too long, which stopped the run. After the column was widened, every run failed with the old message.
func pgCorrected(t *testing.T, db postgres) {
	db.Must("CREATE TABLE t (id int CONSTRAINT positive CHECK (id > 0), email varchar(1))")
	s := db.sink(emails, "", "", "")
	d := sinktest.Delivery(s.rows(changes("1a 2long")...), s.rows(changes("0b 3c")...))
	s.deliver(d, "0/1: 4 characters", "1/0: 23514")
	s.deliver(strict(d), "0/1: 4 characters", "1/0: 23514")
	db.Must("ALTER TABLE t ALTER email TYPE text; UPDATE millrace_deliveries SET rejected = rejected::json->>'rows'") // as earlier releases stored it

	// They may be dead letters by now.
	s.deliver(d, "0/1: 4 characters", "1/0: 23514")
	replaced := errors.New("replaced")
	if _, err := sinktest.Deliver(t, s.open(ownership{err: replaced}), strict(d)); !errors.Is(err, replaced) {
		t.Errorf("a replaced worker got %v", err)
	}
	expect(t, db, allEmails, "1a 3c")

	s.deliver(strict(d), "1/0: 23514")
	db.Must("ALTER TABLE t DROP CONSTRAINT positive")
	s.deliver(strict(d))
	s.deliver(strict(d))
	expect(t, db, allEmails, "0b 1a 2long 3c")
}

func pgCorrectedUpserts(t *testing.T, db postgres) {
	db.Must("CREATE TABLE t (id int PRIMARY KEY, email varchar(1))")
	s := db.sink(emails, "table: id", "", "")
	d := sinktest.Delivery(s.rows(changes("1long 2a 2long 3long 4d")...), s.rows(`{"id":1,"email":"b"}`, `-{"id":3,"email":""}`))
	s.deliver(d, "0/0: characters", "0/2: characters", "0/3: characters")
	db.Must("ALTER TABLE t ALTER email TYPE text; UPDATE t SET email = 'untouched' WHERE id = 4")
	s.deliver(strict(d))
	expect(t, db, allEmails, "1b 2long 4untouched")
}

// fixIn returns the statement that ends a message.
func fixIn(t *testing.T, message string) string {
	t.Helper()
	_, statement, ok := strings.Cut(message, "run: ")
	if !ok {
		t.Fatalf("%q has no statement", message)
	}
	return statement
}

// The total of a group of null stopped the run, and lint had found nothing.
func pgNullKeys(t *testing.T, db postgres) {
	s := db.sink("a: string|null, b: int64|null, n: int64", "table: {key: [a, b]}", "", "create: true")
	const all = "SELECT * FROM t ORDER BY a, b"
	first := strict(sinktest.Delivery(s.rows(`{"a":"x","b":1,"n":1}`, `{"a":"x","n":2}`, `{"b":1,"n":3}`, `{"n":4}`)))
	for _, create := range []string{"", "CREATE TABLE t (a text, b int, n int, PRIMARY KEY (a, b))", "CREATE TABLE t (a text NOT NULL, b int NOT NULL, n int, UNIQUE (b, a)); ALTER TABLE t REPLICA IDENTITY FULL"} {
		db.Must("CREATE PUBLICATION everything FOR ALL TABLES; " + create)
		if create != "" {
			s.deliver(first, "0/1: cannot be null", "0/2: cannot be null", "0/3: cannot be null")
			db.Must(fixIn(t, s.warnings()))
		}
		s.deliver(first)
		if got, want := s.keys(), []string{"(null)|(null)", "(null)|1", "x|(null)", "x|1"}; !slices.Equal(got, want) || s.warnings() != "" {
			t.Errorf("%s: got the keys %q, and the warning %q", create, got, s.warnings())
		}
		s.send(`{"n":5}`, `-{"a":"x","n":0}`, `{"b":1,"n":6}`)
		expect(t, db, all, "x|1|1", "|1|6", "||5")
		s.send(`-{"n":0}`, `-{"a":"x","b":1,"n":0}`)
		expect(t, db, all+"; DROP TABLE t, millrace_deliveries; DROP PUBLICATION everything", "|1|6")
	}

	db.Must("CREATE TABLE t (a text, b int, n int UNIQUE, UNIQUE NULLS NOT DISTINCT (a, b))")
	s.send(`{"n":1}`, `{"b":1,"n":2}`)
	s.send(`{"n":2}`, `{"b":1,"n":1}`) // a swap
	expect(t, db, all, "|1|1", "||2")
}

// On the night when 02:00 comes twice, the count of the second hour replaced that of the first.
func pgRepeatedHour(t *testing.T, db postgres) {
	db.Must("CREATE TABLE t (at timestamp PRIMARY KEY, n int)")
	s := db.sink("at: timestamp, n: int64", "table: at", "", "zone: Europe/Berlin")
	d := strict(sinktest.Delivery(s.rows(`{"at":"2026-03-29T01:30:00Z","n":0}`, `{"at":"2026-10-25T00:00:00Z","n":1}`, `{"at":"2026-10-25T01:00:00Z","n":2}`, `{"at":"2026-10-25T02:00:00Z","n":3}`)))
	rejected, err := sinktest.Deliver(t, s.open(), d)
	if err != nil || len(rejected) != 1 || !strings.HasPrefix(rejected[0], "0/2: ") {
		t.Fatalf("rejected %q: %v", rejected, err)
	}
	lenient := d
	lenient.Strict = false
	s.deliver(lenient, "0/2: ")
	if got := s.keys(); !strings.HasPrefix(got[1], "2026-10-25T00:00:00") {
		t.Errorf("the keys are %q", got)
	}
	db.Must(fixIn(t, rejected[0]))
	s.deliver(d)
	expect(t, db, "SELECT to_char(at AT TIME ZONE 'UTC', 'HH24:MI'), n FROM t ORDER BY at", "01:30|0", "00:00|1", "01:00|2", "02:00|3")
}
