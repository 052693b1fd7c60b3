package pgclients

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/conformance/rig"
)

// liveTopics are those of live.yaml.
var liveTopics = map[string]string{"events": "delete", "copies": "delete", "by-many": "compact", "by-few": "compact"}

// countEvents gives three equal numbers at any one commit.
const countEvents = "SELECT (SELECT coalesce(sum(n), 0) FROM by_many), (SELECT coalesce(sum(n), 0) FROM by_few), (SELECT count(*) FROM copies)"

// feed writes the input of live.yaml until the test ends.
func feed(t *testing.T, client *kgo.Client) {
	var feeding sync.WaitGroup
	t.Cleanup(feeding.Wait)
	feeding.Go(func() {
		for id := 0; t.Context().Err() == nil; {
			var records []*kgo.Record
			for range 10 {
				records = append(records, &kgo.Record{Topic: "events", Value: fmt.Appendf(nil, `{"id": %d}`, id)})
				id++
			}
			client.ProduceSync(t.Context(), records...) // the results must agree on whatever arrives
			time.Sleep(20 * time.Millisecond)
		}
	})
}

// watcher asks for countEvents again and again, and checks each answer:
//
//  1. Its numbers are equal, unless it has the notice that it can mix commits.
//  2. Outside a fail-over it has no notice, is no error, and is not older than the one before.
type watcher struct {
	t      *testing.T
	conn   *pgx.Conn
	notice string // of the running statement

	mu                       sync.Mutex // guards the rest
	failingOver              bool
	events                   int64 // the most that an answer had
	commits                  int   // answers that had more events than any before
	answers, notices, errors int
}

// watch checks answers during the function, which starts once the pipeline has results.
func watch(t *testing.T, at server, during func(*watcher)) {
	w := &watcher{t: t}
	config, err := pgx.ParseConfig(at.url("live"))
	must(t, err)
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { w.notice += n.Message }
	rig.Until(t, func() (err error) {
		w.conn, err = pgx.ConnectConfig(t.Context(), config)
		return err
	})
	defer w.conn.Close(t.Context())
	rig.Until(t, func() error {
		counts, err := w.count(t.Context())
		if err == nil && counts[0] == 0 {
			err = fmt.Errorf("the results have %v events", counts)
		}
		return err
	})

	ctx, stop := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	defer asking.Wait()
	defer stop()
	asking.Go(func() {
		for ctx.Err() == nil && !t.Failed() {
			w.ask(ctx)
		}
		t.Logf("%d answers showed %d commits; %d had the notice, and %d statements failed", w.answers, w.commits, w.notices, w.errors)
	})
	during(w)
}

// awaitCommits returns when so many further ones have been seen.
func (w *watcher) awaitCommits(count int) {
	w.t.Helper()
	seen := func() int {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.commits
	}
	for want := seen() + count; seen() < want; {
		before := seen()
		rig.Until(w.t, func() error {
			if seen() == before {
				return fmt.Errorf("the answers show no commit after the first %d", before)
			}
			return nil
		})
	}
}

// failOver runs a function that takes a broker away, and brings it back.
func (w *watcher) failOver(fault func()) {
	w.setFailingOver(true)
	fault()
	w.awaitCommits(2) // the statement of the first may have begun during the fault
	w.setFailingOver(false)
}

func (w *watcher) setFailingOver(to bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failingOver = to
}

func (w *watcher) count(ctx context.Context) (counts [3]int64, err error) {
	w.notice = ""
	err = w.conn.QueryRow(ctx, countEvents).Scan(&counts[0], &counts[1], &counts[2])
	return counts, err
}

func (w *watcher) ask(ctx context.Context) {
	counts, err := w.count(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case ctx.Err() != nil:
	case err != nil && w.failingOver && !w.conn.IsClosed():
		w.errors++
		w.t.Logf("during a fail-over: %v", err)
	case err != nil:
		w.t.Error(err)
	case w.failingOver && strings.Contains(w.notice, "can mix commits"):
		w.answers++
		w.notices++
	case w.notice != "":
		w.t.Errorf("the answer %v has the notice: %s", counts, w.notice)
	case counts[0] != counts[1] || counts[0] != counts[2]:
		w.t.Errorf("the results have %v events, without a notice", counts)
	case counts[0] < w.events && !w.failingOver:
		w.t.Errorf("an answer has %d events, after one with %d", counts[0], w.events)
	default:
		w.answers++
		if counts[0] > w.events {
			w.events = counts[0]
			w.commits++
		}
	}
}
