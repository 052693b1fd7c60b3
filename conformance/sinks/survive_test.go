//go:build unix

package sinks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
	"github.com/millrace/millrace/internal/wait"
)

// survivor writes the numbers of a topic, and their count and sum for each of 7 keys. The filter deletes rows.
const survivor = `pipeline: survivor
sources:
  numbers: {topic: numbers, schema: {n: int64, k: int64}}
operators:
  sums: {from: numbers, aggregate: {by: k, compute: {seen: count(), total: sum(n)}}}
  some: {from: sums, filter: seen %% 3 != 0}
sinks:
  events: {from: numbers, %s}
  totals: {from: some, %s}
`

// system is the other side of a sink.
type system struct {
	address string
	sink    func(address, table string) string // its keys in YAML
	midway  string                             // is sent in the middle of a delivery
	restart func()
	tables
}

// tables is what a system has received.
type tables interface {
	// events counts the rows of the table events.
	events() (int, error)
	// compare requires the numbers below n once in events, and their sums in the table totals.
	compare(n int, totals string) error
}

// survive interrupts a pipeline under load in every way, and then runs it again with an edit.
func survive(t *testing.T, sys system) {
	node, via := rig.StartNode(t), startProxy(t, sys.address)
	rig.Must(t, "topic", "create", "numbers", "--partitions", "1", "--brokers", node.Brokers)
	run := func(worker, address, totals string) *rig.Process {
		return node.Run(t, fmt.Sprintf(survivor, sys.sink(address, "events"), sys.sink(address, totals)), "--worker", worker, "--session-timeout", "6s")
	}
	stop := produce(t, node.Brokers, 0)
	first := run("first", via.address, "totals")
	advance(t, sys, first)
	first.Kill()
	first.Start()
	advance(t, sys, first)
	sys.restart()
	advance(t, sys, first)

	via.holdAfter(sys.midway)
	until(t, "a delivery is under way", via.held.Load)
	first.Freeze()
	second := run("second", sys.address, "totals")
	n := stop()
	rig.Until(t, func() error { return sys.compare(n, "totals") })
	stop = produce(t, node.Brokers, n)
	via.release()
	first.Wake()
	advance(t, sys, second)
	n = stop()
	rig.Until(t, func() error { return sys.compare(n, "totals") })
	if err := errors.Join(first.Stop(syscall.SIGTERM), second.Stop(syscall.SIGTERM)); err != nil {
		t.Fatal(err)
	}

	stop = produce(t, node.Brokers, n)
	advance(t, sys, run("first", sys.address, "moved"))
	n = stop()
	rig.Until(t, func() error { return sys.compare(n, "moved") })
}

// produce appends the numbers from n on, until stop, which returns the next.
func produce(t *testing.T, brokers string, n int) (stop func() int) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.DefaultProduceTopic("numbers"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		defer client.Close()
		var err error
		for err == nil && wait.For(ctx, 50*time.Millisecond) == nil {
			var records []*kgo.Record
			for range 20 {
				records, n = append(records, kgo.StringRecord(fmt.Sprintf(`{"n":%d,"k":%d}`, n, n%7))), n+1
			}
			err = client.ProduceSync(t.Context(), records...).FirstErr()
		}
		ended <- err
	}()
	return func() int {
		cancel()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		return n
	}
}

// advance waits until a few more deliveries have arrived.
func advance(t *testing.T, sys system, worker *rig.Process) {
	t.Helper()
	last, steps := 0, 0
	until(t, "more rows arrive", func() bool {
		if worker.Ended() {
			t.Fatal("the worker has ended")
		}
		if n, err := sys.events(); err == nil && n > last {
			last, steps = n, steps+1
		}
		return steps > 4
	})
}

func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	rig.Until(t, func() error {
		if !holds() {
			return errors.New("timed out waiting until " + what)
		}
		return nil
	})
}

func await(t *testing.T, db database, sql, row string) {
	t.Helper()
	until(t, sql+" returns "+row, func() bool { return db.Must(sql) == row+"\n" })
}

// sqlTables leaves the comparison to the server's own queries.
type sqlTables struct {
	query func(sql string) (string, error)
	final string // follows the name of a table with changes
}

func (s sqlTables) events() (n int, err error) {
	out, err := s.query("SELECT count(*) FROM events")
	if err == nil {
		_, err = fmt.Sscan(out, &n)
	}
	return n, err
}

func (s sqlTables) compare(n int, totals string) error {
	counts, err1 := s.query("SELECT count(*), count(DISTINCT n), max(n) + 1 FROM events")
	want, err2 := s.query("SELECT k, count(*), sum(n) FROM events GROUP BY k HAVING count(*) % 3 <> 0 ORDER BY k")
	got, err3 := s.query("SELECT k, seen, total FROM " + totals + s.final + " ORDER BY k")
	if err := errors.Join(err1, err2, err3); err != nil || strings.TrimSpace(counts) == fmt.Sprintf("%d|%[1]d|%[1]d", n) && got == want {
		return err
	}
	return fmt.Errorf("of %d numbers, the rows, distinct rows and end are %s; %s has\n%swant\n%s", n, counts, totals, got, want)
}
