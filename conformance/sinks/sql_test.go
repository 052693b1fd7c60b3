//go:build unix

package sinks

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/connectors/connectortest"
	"github.com/millrace/millrace/internal/testkit/sinktest"
	"github.com/millrace/millrace/internal/testkit/testwait"
	"github.com/millrace/millrace/operators/columnar"
)

// sqlServer is an empty database of PostgreSQL, MySQL or MariaDB, for the tests that are the same on all.
type sqlServer interface {
	database
	// URL begins with the sink's verb.
	URL() string
	// sink plans a sink to the table t.
	sink(schema, source, keys, options string) subject
}

func verbOf(db sqlServer) string {
	verb, _, _ := strings.Cut(db.URL(), ":")
	return verb
}

func sqlContract[S sqlServer](_ *testing.T, db S) {
	db.Must("CREATE TABLE t (n bigint CHECK (n % 37 <> 0))")
	db.sink("n: int64", "", "", "").conforms(db)
}

func sqlLostCommits[S sqlServer](t *testing.T, db S) {
	s := db.sink("n: int64", "", "", "create: true")
	d := sinktest.Delivery(s.rows(`{"n":0}`), s.rows(`{"n":1}`), s.rows(`{"n":2}`), s.rows(`{"n":3}`))
	const rewind = "DELETE FROM t WHERE n > 0; UPDATE millrace_deliveries SET delivered = 1"
	s.deliver(part(d, 0, 1))
	s.deliver(part(d, 1, 2))
	db.Must(rewind)
	s.deliver(part(d, 2, 3))
	s.deliver(part(d, 0, 1)) // by a replaced worker
	expect(t, db, "SELECT n FROM t ORDER BY n; "+rewind, "0", "1", "2")

	trimmed := part(d, 3, 4)
	trimmed.Read = func(ctx context.Context, from, to int64) iter.Seq2[connectors.OutboxBatch, error] {
		if from < 2 {
			return func(yield func(connectors.OutboxBatch, error) bool) {
				yield(connectors.OutboxBatch{}, connectors.ErrOutOfRange)
			}
		}
		return d.Read(ctx, from, to)
	}
	_, err := sinktest.Deliver(t, s.open(), trimmed)
	expectBroken(t, err, "no longer in the outbox")
	expect(t, db, "SELECT n FROM t ORDER BY n", "0")
}

// Three workers create the tables and deliver the same rows, and most attempts are cut off at some moment.
func sqlRace[S sqlServer](t *testing.T, db S) {
	s := db.sink("n: int64", "", "", "create: true")
	var batches []*columnar.Batch
	for n := range 12 {
		batches = append(batches, s.rows(fmt.Sprintf(`{"n":%d}`, 2*n), fmt.Sprintf(`{"n":%d}`, 2*n+1)))
	}
	d := sinktest.Delivery(batches...)
	var workers sync.WaitGroup
	for range 3 {
		sink := s.open()
		workers.Go(func() {
			for from, limit := int64(0), time.Millisecond; from < d.To && !t.Failed(); limit *= 2 {
				ctx, cancel := context.WithTimeout(t.Context(), rand.N(limit))
				if err := sink.Deliver(ctx, part(d, from, from+1), nil); err == nil {
					from, limit = from+1, time.Millisecond
				} else if ctx.Err() == nil && !errors.Is(err, connectors.ErrTransient) || limit > testwait.Limit {
					t.Error(err)
				}
				cancel()
			}
		})
	}
	workers.Wait()
	expect(t, db, "SELECT count(*), count(DISTINCT n) FROM t", "24|24")
}

// After the log was restored from a backup, new rows had offsets that the marker had passed, and were skipped.
func sqlRestored[S sqlServer](t *testing.T, db S) {
	s, box := db.sink("n: int64", "", "", "create: true"), connectortest.NewOutbox()
	sink := s.open(ownership{})
	send := func(box *connectortest.Outbox, n int) {
		d := box.Next(connectortest.Rows(n))
		for range 2 {
			if _, err := sinktest.Deliver(t, sink, d); err != nil {
				t.Fatal(err)
			}
		}
	}
	send(box, 1)
	backup := box.Backup()
	send(box, 2)
	send(box, 3)
	_, err := sinktest.Deliver(t, sink, backup.Next(connectortest.Rows(4)))
	expectBroken(t, err, "ahead of the log")
	expect(t, db, "SELECT n FROM t ORDER BY n", "1", "2", "3")
}

// A delivery that stopped the run had committed its other rows, and a later change could not replace the rejected one.
func sqlStrict[S sqlServer](t *testing.T, db S) {
	const all = "SELECT id, n FROM t ORDER BY id"
	db.Must("CREATE TABLE t (id smallint PRIMARY KEY, n smallint CHECK (n <> 13))")
	s := db.sink("id: int64, n: int64", "table: id", "", "")
	rows := []*columnar.Batch{
		s.rows(`{"id":1,"n":1}`, `{"id":2,"n":99999}`, `{"id":3,"n":13}`, `{"id":99999,"n":4}`, `{"id":5,"n":99999}`),
		s.rows(`{"id":2,"n":2}`, `-{"id":3,"n":13}`, `-{"id":99999,"n":4}`),
		s.rows(`{"id":5,"n":5}`),
	}
	extended := func(d connectors.Delivery, to int64) connectors.Delivery {
		d.Nonce, d.Resent = fmt.Sprint(to), to > 1
		return part(d, 0, to)
	}
	d := strict(sinktest.Delivery(rows...))
	s.deliver(extended(d, 1), "0/1: ", "0/2: ", "0/3: ", "0/4: ")
	s.deliver(extended(d, 2), "0/4: ")
	expect(t, db, "SELECT (SELECT count(*) FROM t) + (SELECT count(*) FROM millrace_deliveries)", "0")
	s.deliver(extended(d, 3))
	s.deliver(extended(d, 3))
	s.deliver(extended(d, 2)) // by a replaced worker
	expect(t, db, all+"; DELETE FROM t", "1|1", "2|2", "5|5")

	// An earlier release has committed the first part without its rejected rows.
	d = sinktest.Delivery(rows...)
	s.deliver(extended(d, 1), "0/1: ", "0/2: ", "0/3: ", "0/4: ")
	s.deliver(extended(strict(d), 2), "0/4: ")
	expect(t, db, all, "1|1")
	s.deliver(extended(strict(d), 3))
	expect(t, db, all, "1|1", "2|2", "5|5")
}

// Each sink kept a connection, so 120 tables took all that a server had.
func sqlManyTables[S sqlServer](t *testing.T, db S) {
	connection := map[string]string{"postgres": "ALTER TABLE t%d ALTER connection SET DEFAULT pg_backend_pid()",
		"mysql": "CREATE TRIGGER note%[1]d BEFORE INSERT ON t%[1]d FOR EACH ROW SET NEW.connection = connection_id()"}[verbOf(db)]
	var setup, selects []string
	for i := range 20 {
		setup = append(setup, fmt.Sprintf("CREATE TABLE t%d (n bigint PRIMARY KEY, connection bigint)", i), fmt.Sprintf(connection, i))
		selects = append(selects, fmt.Sprint("SELECT * FROM t", i))
	}
	db.Must(strings.Join(setup, "; "))
	var writers sync.WaitGroup
	for i := range selects {
		s := newSubject(t, verbOf(db), "n: int64", "table: n", fmt.Sprintf("%s: {url: %q, table: t%d}", verbOf(db), db.URL(), i))
		sink, d := s.open(), sinktest.Delivery(s.rows(`{"n":1}`), s.rows(`{"n":2}`))
		writers.Go(func() {
			for from := range d.To {
				if err := sink.Deliver(t.Context(), part(d, from, from+1), nil); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	expect(t, db, "SELECT count(connection), greatest(count(DISTINCT connection), 8) FROM ("+strings.Join(selects, " UNION ALL ")+") a", "40|8")
}

// An empty table got no copy. Until it has rows, dropping the copy loses nothing.
func sqlNoRows[S sqlServer](t *testing.T, db S) {
	createsWithoutRows(t, db, db.sink("n: int64", "table: n", "", "create: true"))
}

func createsWithoutRows(t *testing.T, db database, s subject) {
	d := sinktest.Delivery()
	for range 2 {
		for _, behind := range []bool{true, false} {
			if found, err := s.verify(d); err != nil || found != (connectors.Finding{Behind: behind}) {
				t.Fatalf("found %+v, %v; want behind: %t", found, err, behind)
			}
			s.deliver(d)
		}
		expect(t, db, "SELECT count(*) FROM t", "0")
		db.Must("DROP TABLE t")
	}
}

// The printed statements left the old key in place, or had a cast that the server refused.
func sqlEdits[S sqlServer](t *testing.T, db S) {
	for _, edit := range []struct{ schema, key, rows, count string }{
		{"a: string, b: string, v: bool", "a", `{"a":"1","b":"1","v":true}`, "1"},
		{"a: string, b: string, v: int64", "a, b", `{"a":"1","b":"2","v":7}`, "2"},
		{"a: string, b: string, v: bool", "a, b", `{"a":"1","b":"3","v":true}`, "3"},
		{"a: string, b: string", "a", `{"a":"1","b":"1"} {"a":"2","b":"1"}`, "2"},
		{"c: int64", "c", `{"c":1} {"c":2}`, "2"},
		{"c: int64, d: int64", "c, d", `{"c":1,"d":1} {"c":1,"d":2}`, "2"},
	} {
		s := db.sink(edit.schema, "table: {key: ["+edit.key+"]}", "", "create: true")
		for _, fix := range fixesOf(t, s.plan.Check(t.Context(), connectors.Env{})) {
			db.Must(fix)
		}
		s.send(strings.Fields(edit.rows)...)
		expect(t, db, "SELECT count(*) FROM t", edit.count)
	}
}
