package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// remoteFile sends the values of topic in to a remote with these settings, and error rows to topic out.
func remoteFile(settings string) string {
	return `pipeline: p
options: {state_partitions: 1, epoch_max: 10ms}
sources: {s: {topic: in, schema: {v: int64}}}
sinks:
  o: {from: s, remote: {` + settings + `}}
  failed: {from: errors, topic: out}
`
}

var outboxPartition = client.TopicPartition{Topic: "p.outbox.o"}

func TestDeliveriesBySizeAndAge(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		w := s.start(remoteFile("rows: 3, every: 1h"), Options{})
		s.add(1, 2)
		s.awaitBacklog(w, 2)
		if at := s.outboxRecord(w); at.To != at.Done {
			t.Fatalf("a delivery that is neither full nor old is open: %+v", at)
		}
		s.add(3)
		s.expectRows(r, 1, 2, 3)
		s.add(4, 5, 6, 7, 8, 9, 10)
		s.expectRows(r, 1, 2, 3, 4, 5, 6, 7, 8, 9)
		s.must(w.stop()) // which delivers the rest
		if got := r.sizes(); !slices.Equal(got, []int{3, 3, 3, 1}) || r.open.Load() != 0 {
			t.Fatalf("the deliveries have %v rows, and %d sinks are open", got, r.open.Load())
		}

		// No row and no end of an epoch follows the one that waits.
		s.start(strings.Replace(remoteFile("every: 50ms"), "10ms", "1m", 1), Options{})
		s.add(11)
		s.expectRows(r, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11)
	})
}

func TestOutageIsShownAndRetried(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		r.fail(errDown)
		w := s.start(remoteFile(""), Options{})
		s.add(1, 2)
		s.await(w, StatusRetrying)
		s.add(3)
		s.awaitBacklog(w, 3) // epochs go on
		if got := nodeOf(w.Stats(), "o").Remote; got.BacklogBytes <= 0 || !strings.Contains(got.Outage, "the target is down") {
			t.Errorf("the sink shows %+v", got)
		}
		r.fail(nil)
		s.expectRows(r, 1, 2, 3)
		s.await(w, StatusRunning)
		testwait.Until(t, "an empty backlog", func() bool { return nodeOf(w.Stats(), "o").Remote.BacklogBytes == 0 })
		if rows, aborts := s.results(), w.Stats().Aborts; len(rows) > 0 || aborts > 0 {
			t.Errorf("an outage has made the error rows %v and %d aborts", rows, aborts)
		}

		r.fail(errors.New("no such table"))
		s.add(4)
		if err := w.wait(); !strings.Contains(fmt.Sprint(err), "sink o: no such table") {
			t.Fatalf("the run ends with %v", err)
		}
		r.fail(nil)
		s.start(remoteFile(""), Options{})
		s.expectRows(r, 1, 2, 3, 4)
	})
}

// A stop during an outage logged that the sinks were available again.
func TestStopInAnOutage(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		var logged bytes.Buffer
		s.tune = func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&logged, nil)) }
		s.opened = func(p *Pipeline) { p.shard.Deliveries.Grace = time.Millisecond }
		r.fail(errDown)
		w := s.start(remoteFile(""), Options{})
		s.add(1)
		s.await(w, StatusRetrying)
		s.must(w.stop())
		if text := logged.String(); !strings.Contains(text, "stopping although rows wait") || strings.Contains(text, "available again") {
			t.Errorf("the run has logged\n%s", text)
		}
	})
}

// A stop during an outage was silent for as long as it waited.
func TestStopNamesWhatItWaitsFor(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		s.tune = func(o *Options) {
			o.Logger = slog.New(slog.NewTextHandler(writerFunc(func(line []byte) {
				if bytes.Contains(line, []byte("waiting for rows to be delivered")) {
					r.fail(nil)
				}
			}), nil))
		}
		r.fail(errDown)
		w := s.start(remoteFile(""), Options{})
		s.add(1)
		s.await(w, StatusRetrying)
		s.must(w.stop())
		s.expectRows(r, 1)
	})
}

// A standby and its leader were stopped together, and the next run refused an edit because rows waited for delivery.
// The standby's leaving had made the group refuse one of the leader's last commits, which then ended without a word.
func TestStopDeliversAcrossARebalance(t *testing.T) {
	for refused := range int32(2) { // the commit that opens the delivery, and the one that completes it
		t.Run(fmt.Sprint("commit ", refused), func(t *testing.T) {
			inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
				var untilRebalance atomic.Int32
				s.tune = func(o *Options) { o.Cluster = rebalancing{o.Cluster, &untilRebalance} }
				w := s.start(remoteFile("every: 1h"), Options{})
				s.add(1, 2)
				s.awaitBacklog(w, 2)
				untilRebalance.Store(refused + 1)
				s.must(w.stop())
				if at := s.outboxRecord(w); at.Done != at.End || untilRebalance.Load() > 0 {
					t.Errorf("the record is %+v, %d commits before the rebalance", at, untilRebalance.Load())
				}
				s.expectRows(r, 1, 2)
			})
		})
	}
}

// rebalancing refuses the offsets of the commit that counts down to zero, as a group does in its next generation.
type rebalancing struct {
	client.Cluster
	countdown *atomic.Int32
}

func (c rebalancing) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	commit, ok := req.(*kmsg.TxnOffsetCommitRequest)
	if ok && c.countdown.Add(-1) == 0 {
		stale := *commit
		stale.Generation++
		req = &stale
	}
	return c.Cluster.Request(ctx, req)
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}

func nodeOf(s Stats, name string) NodeStats {
	return s.Nodes[slices.IndexFunc(s.Nodes, func(n NodeStats) bool { return n.Name == name })]
}

// Otherwise a successor would cut the same rows into other deliveries.
func TestRangeIsCommittedBeforeItIsSent(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		w := s.start(remoteFile("rows: 2"), Options{})
		r.before.Store(new(func(_ context.Context, d connectors.Delivery) error {
			_, err := s.client.FetchOffsets(t.Context(), "p", true)
			testwait.Until(t, "the commit to be visible", func() bool { return s.outboxRecord(w).To >= d.To })
			if at := s.outboxRecord(w); at.Done != d.From || at.To != d.To {
				t.Errorf("the offsets %d to %d are sent, and the record is %+v", d.From, d.To, at)
			}
			return err
		}))
		s.add(1, 2, 3, 4, 5)
		s.expectRows(r, 1, 2, 3, 4, 5)
		s.must(w.stop())
	})
}

// Commits abort, or succeed without a reply, and so do deliveries. The remote checks the ranges.
func TestDeliveriesAcrossFailedCommits(t *testing.T) {
	t.Parallel()
	onSeeds(t, 1, 20, func(t *testing.T, rng *rand.Rand) {
		t.Run("", func(t *testing.T) {
			inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
				var mu sync.Mutex
				var calm atomic.Bool
				oneIn := func(n int) bool {
					mu.Lock()
					defer mu.Unlock()
					return !calm.Load() && rng.IntN(n) == 0
				}
				s.tune = func(o *Options) { o.Cluster = unreliable{o.Cluster, oneIn} }
				r.after.Store(new(func() error {
					if oneIn(4) {
						return errDown
					}
					return nil
				}))
				w := s.start(remoteFile("rows: 4"), Options{})
				var want []int
				for v := range 60 {
					if s.add(v); v != 13 {
						want = append(want, v)
					}
					if v%10 == 9 {
						testwait.Until(t, "half of the rows", func() bool { return len(r.got()) > v/2 })
					}
				}
				s.expectRows(r, want...)
				calm.Store(true)
				s.awaitBacklog(w, 0)
				testwait.Until(t, "the error row", func() bool { return len(s.results()) > 0 })
				if rows := s.results(); len(rows) != 1 {
					t.Errorf("the error rows are %v", rows)
				}
			})
		})
	})
}

// unreliable refuses some commits, and loses the replies to others.
type unreliable struct {
	client.Cluster
	oneIn func(int) bool
}

func (c unreliable) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	end, ok := req.(*kmsg.EndTxnRequest)
	if !ok || !end.Commit || !c.oneIn(5) {
		return c.Cluster.Request(ctx, req)
	}
	if c.oneIn(2) {
		if _, err := c.Cluster.Request(ctx, req); err != nil {
			return nil, err
		}
	}
	resp := end.ResponseKind().(*kmsg.EndTxnResponse)
	resp.ErrorCode = kerr.InvalidProducerEpoch.Code
	return resp, nil
}

// holdFirst holds up the next attempt, even if its context ends, until the result is called. Then it
// calls late.
func holdFirst(r *remote, held chan<- connectors.Delivery, late func(connectors.Delivery)) (release func()) {
	released := make(chan struct{})
	r.before.Store(new(func(_ context.Context, d connectors.Delivery) error {
		r.before.Store(nil)
		held <- d
		<-released
		late(d)
		return nil
	}))
	return sync.OnceFunc(func() { close(released) })
}

// The successor repeats the open delivery although more rows wait, and goes on. The replaced worker then
// sends the same again or, if that is trimmed by now, nothing.
func TestReplacedWorkerWakesInADelivery(t *testing.T) {
	for _, trimmed := range []bool{false, true} {
		t.Run(fmt.Sprint("trimmed=", trimmed), func(t *testing.T) {
			inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
				held, read := make(chan connectors.Delivery, 1), make(chan error, 1)
				release := holdFirst(r, held, func(d connectors.Delivery) {
					var failed error
					for b, err := range d.Batches(context.WithoutCancel(t.Context())) {
						if failed = err; trimmed && err == nil {
							t.Errorf("offset %d of a trimmed delivery is sent", b.Offset)
						}
					}
					read <- failed
				})
				a := s.start(remoteFile("rows: 2, every: 1h"), Options{Worker: "a"})
				defer release()
				s.add(13)
				s.awaitBacklog(a, 1)
				s.add(1)
				d := testwait.Receive(t, "a delivery", held)
				s.add(2, 3)
				s.awaitBacklog(a, 4)
				a.paused.Lock()
				thaw := sync.OnceFunc(a.paused.Unlock)
				defer thaw()
				s.expel("a")

				b := s.start(remoteFile(""), Options{Worker: "b"})
				s.expectRows(r, 1, 2, 3)
				s.awaitBacklog(b, 0)
				if trimmed {
					s.must(s.client.DeleteRecords(t.Context(), outboxPartition, d.From+1))
				}
				thaw()
				release()
				if err := testwait.Receive(t, "the late read", read); errors.Is(err, connectors.ErrOutOfRange) != trimmed {
					t.Errorf("the replaced worker reads its delivery with %v", err)
				}
				s.await(a, StatusStandby)
				s.add(4)
				s.expectRows(r, 1, 2, 3, 4)
				if got := r.sizes(); !slices.Equal(got, []int{2, 2, 1}) || r.open.Load() != 1 || len(s.results()) != 1 {
					t.Errorf("the deliveries have %v rows, %d sinks are open, and the error rows are %v", got, r.open.Load(), s.results())
				}
			})
		})
	}
}

// A worker that read the record first could miss what the last one commits before it is fenced.
func TestRecordIsReadAfterFencing(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		a := s.start(remoteFile(""), Options{Worker: "a"})
		s.add(1)
		s.expectRows(r, 1)
		b := s.start(remoteFile(""), Options{Worker: "b"})
		s.await(b, StatusStandby) // it has seen the record
		s.add(2, 13)
		s.expectRows(r, 1, 2)
		s.must(a.stop())
		s.add(3)
		s.expectRows(r, 1, 2, 3)
		s.must(b.stop())
		if rows := s.results(); len(rows) != 1 || len(r.uids) != 1 {
			t.Errorf("the error rows are %v, and the UIDs %v", rows, r.uids)
		}
	})
}

func TestOnlyCompletedRowsAreTrimmed(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		s.opened = func(p *Pipeline) { p.shard.Outboxes.Keep = 0 }
		start := func() int64 {
			starts, err := s.client.ListOffsets(t.Context(), client.Earliest, outboxPartition)
			s.must(err)
			return starts[outboxPartition]
		}
		w := s.start(remoteFile(""), Options{})
		s.add(1)
		s.expectRows(r, 1)
		s.awaitBacklog(w, 0)
		done := s.outboxRecord(w).Done
		testwait.Until(t, "a trim", func() bool { return start() == done })

		// The target has the next delivery, but no commit says so.
		var attempts atomic.Int32
		r.after.Store(new(func() error { attempts.Add(1); return errDown }))
		s.add(2)
		testwait.Until(t, "some attempts", func() bool { return attempts.Load() > 2 })
		if got := start(); got != done {
			t.Fatalf("the outbox starts at %d, and its completion is at %d", got, done)
		}
		r.after.Store(nil)
		s.must(w.stop())

		// By default they stay for a while, also across runs. The first run's last trim may still be on its way.
		s.opened, done = nil, s.outboxRecord(w).Done
		w = s.start(remoteFile(""), Options{})
		s.add(3)
		s.expectRows(r, 1, 2, 3)
		s.must(w.stop())
		if got := start(); got > done {
			t.Errorf("the outbox starts at %d, want at most %d", got, done)
		}
	})
}

func TestTargetRejectsRows(t *testing.T) {
	s, r := newRemoteSite(t)
	w := s.start(remoteFile(""), Options{})
	s.add(12, 13, 14)
	s.expectRows(r, 12, 14)
	testwait.Until(t, "the error row", func() bool { return len(s.results()) > 0 })
	s.must(w.stop())
	if row := s.results()[0]; !strings.Contains(row, `"node":"o","cause":"unlucky"`) || !strings.Contains(row, `"row":{"v":13}`) || nodeOf(w.Stats(), "o").Errors != 1 {
		t.Errorf("the error row is %s", row)
	}

	w = s.start(strings.Replace(remoteFile(""), "from: s,", "from: s, on_error: fail,", 1), Options{})
	s.add(130, 15)
	if err := w.wait(); !errors.As(err, new(*RowFailure)) || !strings.Contains(err.Error(), "the row waits") {
		t.Fatalf("with on_error: fail the run ends with %v", err)
	}
	w = s.start(remoteFile(""), Options{}) // the delivery is still open
	testwait.Until(t, "the second error row", func() bool { return len(s.results()) > 1 })
	s.expectRows(r, 12, 14, 15)
	s.must(w.stop())

	w = s.start(strings.Replace(remoteFile(""), "topic: out", "remote: {target: failures}", 1), Options{})
	s.add(131)
	if err := w.wait(); !strings.Contains(fmt.Sprint(err), "failed: its target rejects an error row") {
		t.Fatalf("an error row that comes back ends the run with %v", err)
	}
}

func TestRowTooLargeForTheOutbox(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		spec := client.TopicSpec{Name: "p.outbox.o", Partitions: 1, Configs: map[string]string{"max.message.bytes": "500", "retention.ms": "3600000"}}
		s.must(s.client.EnsureTopics(t.Context(), spec))
		file := strings.Replace(remoteFile(""), "sinks:\n  o: {from: s,", "operators: {m: {from: s, map: {text: 'v == 2 ? \""+strings.Repeat("x", 600)+"\" : \""+strings.Repeat("y", 200)+"\"'}}}\nsinks:\n  o: {from: m,", 1)
		if err := s.start(file, Options{}).wait(); !strings.Contains(fmt.Sprint(err), "could lose rows that wait: run `millrace config set") {
			t.Fatalf("on a topic with a short retention the run ends with %v", err)
		}
		s.must(s.client.DeleteTopics(t.Context(), spec.Name))
		spec.Configs["retention.ms"] = "-1"
		s.must(s.client.EnsureTopics(t.Context(), spec))
		s.add(1, 2, 3, 4, 5)
		s.start(file, Options{})
		testwait.Until(t, "the rows", func() bool { return len(r.got()) == 4 && len(s.results()) == 1 })
		if row := s.results()[0]; !strings.Contains(row, "does not fit the sink's outbox") {
			t.Errorf("the error row is %s", row)
		}
	})
}

func TestKeysKeepTheirWriter(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		file := func(writers int) string {
			return fmt.Sprintf(`pipeline: p
options: {epoch_max: 10ms}
sources: {s: {topic: in, schema: {v: int64}}}
operators:
  keyed: {from: s, map: {k: v %% 10, v: v}}
  t: {from: keyed, aggregate: {by: [k], compute: {top: max(v)}}}
sinks: {o: {from: t, remote: {writers: %d, rows: 2}}}`, writers)
		}
		for round, writers := range []int{2, 4, 1} {
			w := s.start(file(writers), Options{})
			var want []string
			for v := 20 + 20*round; v < 40+20*round; v++ {
				s.add(v)
				want = append(want, fmt.Sprint(v%10, " ", v))
			}
			testwait.Until(t, "the last rows", func() bool { return slices.Equal(r.latest(), want[10:]) })
			s.must(w.stop())
		}
		if len(r.uids) != 3 || len(r.markers) != 7 {
			t.Errorf("%d UIDs have used %d partitions", len(r.uids), len(r.markers))
		}
	})
}

func TestOutboxWithoutTransactions(t *testing.T) {
	inRemoteSite(t, func(t *testing.T, s *site, r *remote) {
		r.fail(errDown)
		s.opened = func(p *Pipeline) { p.shard.Deliveries.Grace = time.Nanosecond }
		w := s.start(remoteFile("rows: 2"), Options{AtLeastOnce: true})
		s.add(1, 2, 3, 4, 5)
		s.awaitBacklog(w, 5)
		s.must(w.stop())
		r.fail(nil)
		s.start(remoteFile("rows: 2"), Options{AtLeastOnce: true})
		s.add(6)
		s.expectRows(r, 1, 2, 3, 4, 5, 6)
	})
}
