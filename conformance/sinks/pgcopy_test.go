//go:build unix

package sinks

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/testkit/sinktest"
)

const (
	emails       = "id: int64, email: string"
	createEmails = `CREATE TABLE t (id int PRIMARY KEY, email text UNIQUE, note text, serial int GENERATED ALWAYS AS IDENTITY, twice int GENERATED ALWAYS AS (2 * id) STORED);
		INSERT INTO t (id, email, note) VALUES (1, 'a', 'one'), (2, 'b', 'two'), (3, 'c', 'three'), (4, 'd', 'four');`
	allEmails = "SELECT string_agg(id || email, ' ' ORDER BY id) FROM t"
)

// changes turns "1a 2b" into rows that give the key 1 the email a, and so on.
func changes(text string) (objects []string) {
	for change := range strings.FieldsSeq(text) {
		objects = append(objects, fmt.Sprintf(`{"id":%s,"email":%q}`, change[:1], change[1:]))
	}
	return objects
}

// Two keys swapped a unique value. Both changes were rejected, although their result was valid, and the copy stayed wrong.
func pgSwaps(t *testing.T, db postgres) {
	s := db.sink(emails, "table: id", "", "")
	for _, c := range []struct {
		changes, want string
		rejected      []string
	}{
		{"1b 2a", "1b 2a 3c 4d", nil},
		{"1b 2c 3d 4e", "1b 2c 3d 4e", nil},
		{"5a 1b 2c 3x 4d", "1b 2c 3x 4d 5a", nil},
		{"1b 2c 3a 5d", "1b 2c 3a 4d", []string{"0/3: 23505"}},
		{"1b 2a 3d", "1b 2a 3c 4d", []string{"0/2: 23505"}},
		{"1b 2d", "1a 2b 3c 4d", []string{"0/0: 23505", "0/1: 23505"}}, // 2 keeps the value that 1 needs
		{"1b 3d 1x 2y", "1x 2y 3c 4d", []string{"0/1: 23505"}},         // the retry must not undo 1x
	} {
		db.Must(createEmails)
		s.deliver(sinktest.Delivery(s.rows(changes(c.changes)...)), c.rejected...)
		expect(t, db, allEmails, c.want)
		expect(t, db, "SELECT note, serial, twice FROM t WHERE id < 3 ORDER BY id; DROP TABLE t", "one|1|2", "two|2|4")
	}
}

func pgReferencedSwaps(t *testing.T, db postgres) {
	db.Must(createEmails + "CREATE TABLE child (id int REFERENCES t ON DELETE CASCADE); INSERT INTO child SELECT id FROM t")
	s := db.sink(emails, "table: id", "", "")
	s.deliver(sinktest.Delivery(s.rows(changes("1b 2a")...)), "0/0: 23505", "0/1: 23505")
	s.send(changes("2c 1b 3d 4e")...)
	expect(t, db, allEmails, "1b 2c 3d 4e")
	db.Must("ALTER TABLE t DROP CONSTRAINT t_email_key, ADD UNIQUE (email) DEFERRABLE")
	s.send(changes("1c 2b")...)
	expect(t, db, allEmails, "1c 2b 3d 4e")
	expect(t, db, "SELECT count(*) FROM child", "4")
}

func sqlEarlierResults[S sqlServer](t *testing.T, db S) {
	plan := func(table, source, key string) subject {
		return newSubject(t, verbOf(db), emails, source, fmt.Sprintf("%s%s: {url: %q, table: %s, create: true}", key, verbOf(db), db.URL(), table))
	}
	findsEarlierResults(t, plan("e", "", ""), []string{"test"}, func() { db.Must("TRUNCATE e") })
	findsEarlierResults(t, plan("t", "table: id", ""), nil, func() { db.Must("DELETE FROM t") })
	if plan("u", "", "key: id, ").plan.Outbox.EarlierResults != nil {
		t.Error("a stream that replaces its rows by key is asked for earlier results")
	}
}

// A fresh start appended all rows to the table a second time, or kept the keys that had been deleted meanwhile. empty
// deletes the table's rows.
func findsEarlierResults(t *testing.T, s subject, writers []string, empty func()) {
	expect := func(hasRows bool) {
		t.Helper()
		found, err := s.plan.Outbox.EarlierResults(t.Context(), connectors.Env{Pipeline: "renamed"})
		if err != nil || (found != nil) != hasRows || hasRows && !slices.Equal(found.Writers, writers) {
			t.Errorf("found %v: %v", found, err)
		}
	}
	expect(false)
	if _, err := sinktest.Deliver(t, s.open(), sinktest.Delivery(s.rows(changes("1a")...))); err != nil {
		t.Fatal(err)
	}
	expect(true)
	empty()
	expect(false)
}

// A frozen server kept a delivery waiting without end, so no outage was shown.
func pgSilent(t *testing.T, db postgres) {
	via := startProxy(t, "127.0.0.1:"+db.Port)
	s := newSubject(t, "postgres", emails, "", fmt.Sprintf(`postgres: {url: "postgres://postgres@%s/postgres", table: t, create: true, timeout: 1s}`, via.address))
	via.holdAfter("RELEASE part\x00")
	defer via.release()
	_, err := sinktest.Deliver(t, s.open(), sinktest.Delivery(s.rows(changes("1a")...)))
	if !errors.Is(err, connectors.ErrTransient) || !strings.Contains(err.Error(), "has not answered") {
		t.Errorf("got %v", err)
	}
}
