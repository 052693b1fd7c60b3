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
	"github.com/millrace/millrace/internal/sinktest"
	"github.com/millrace/millrace/internal/testwait"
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
