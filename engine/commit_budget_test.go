package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/internal/kafka/client"
)

// These tests run in virtual time, in which a commit takes none.

// trickleFile returns a pipeline at default settings that writes what its operator o emits. A row's v is also its
// event time, in milliseconds.
func trickleFile(options, sources, operators string) string {
	return fmt.Sprintf(`pipeline: p
options: {%s}
sources: {s: {topic: in, schema: {v: int64, k: int64, at: timestamp(ms)}, event_time: {field: at, out_of_order: 0s}}, %s}
operators: {%s}
sinks: {out: {from: o, topic: out}}
`, options, sources, operators)
}

const (
	perMinute = "aggregate: {window: {tumbling: 1m}, compute: {n: count()}}"
	// instant is less than any wait of an epoch but the shortest.
	instant = 5 * time.Millisecond
)

func (s *site) addAt(ms int) {
	s.addText(fmt.Sprintf(`{"v":%d,"k":1,"at":%d}`, ms, 1_700_000_040_000+ms))
}

// trickle adds 100 rows a second for some seconds, and returns the worker's commits meanwhile.
func (s *site) trickle(w *worker, seconds int) int64 {
	s.await(w, StatusRunning)
	time.Sleep(3 * time.Second)
	before := w.Stats().Commits
	for i := range 100 * seconds {
		s.addAt(i)
		time.Sleep(10 * time.Millisecond)
	}
	return w.Stats().Commits - before
}

// TestEpochsWithoutOutputWait: each event of a trickle got a transaction, although results came once a minute.
func TestEpochsWithoutOutputWait(t *testing.T) {
	const names = "names: {topic: names, schema: {k: int64, name: string}}"
	const table = "t: {from: names, table: {key: k}}, "
	for name, test := range map[string]struct{ sources, operators string }{
		"window":  {"", "o: {from: s, " + perMinute + "}"},
		"filter":  {"", "o: {from: s, filter: v > 1000}"},
		"session": {"", "o: {from: s, aggregate: {by: [k], window: {session: 10s}, compute: {n: count()}}}"},
		"dedup":   {"", "d: {from: s, dedup: {by: [v], within: 1h}}, o: {from: d, " + perMinute + "}"},
		"total":   {"", "f: {from: s, filter: v > 1000}, o: {from: f, aggregate: {by: [k], compute: {n: count()}}}"},
		"join":    {names, table + "j: {from: {left: s, right: t}, join: {on: k, lookup: true}}, o: {from: j, " + perMinute + "}"},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "names", Partitions: 1}))
				p := s.client.NewProducer(client.ProducerOptions{})
				s.must(p.Append("names", 0, 1, nil, []byte(`{"k":1,"name":"a"}`)))
				s.must(p.Flush(t.Context()))
				s.must(p.Close())
				w := s.start(trickleFile("", test.sources, test.operators), Options{})
				if commits := s.trickle(w, 3); commits < 2 || commits > 4 {
					t.Errorf("%d commits in 3 s, want one a second", commits)
				}
				time.Sleep(200 * time.Millisecond) // until fetches are no longer held
				s.addAt(61_000)
				time.Sleep(instant)
				if got := s.results(); len(got) != 1 {
					t.Errorf("the results are %q, want one without a delay", got)
				}
			})
		})
	}
}

func TestCommitsHaveABudget(t *testing.T) {
	const each, total = "o: {from: s, filter: v >= 0}", "o: {from: s, aggregate: {by: [k], compute: {n: count()}}}"
	for name, test := range map[string]struct {
		options, operators string
		least, most        int64
	}{
		"stream":         {"", each, 30, 35},
		"table":          {"", total, 30, 35},
		"low epoch_min":  {"epoch_min: 1ms", each, 300, 300},
		"high epoch_min": {"epoch_min: 200ms", each, 14, 16},
		"epoch_max":      {"epoch_max: 200ms", "o: {from: s, " + perMinute + "}", 14, 16},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				w := s.start(trickleFile(test.options, "", test.operators), Options{})
				if commits := s.trickle(w, 3); commits < test.least || commits > test.most {
					t.Errorf("%d commits in 3 s, want %d to %d", commits, test.least, test.most)
				}
			})
		})
	}
}

func TestShardsShareTheBudget(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		file := trickleFile("workers: 2, state_partitions: 2", "", "o: {from: s, "+perMinute+"}")
		a := s.start(file, Options{Worker: "a"})
		s.start(file, Options{Worker: "b"})
		s.awaitShards(a, 2)
		if commits := s.trickle(a, 3); commits < 25 || commits > 37 {
			t.Errorf("%d commits in 3 s, want ten a second", commits)
		}
	})
}

func TestAReadByKeyEndsAnEpochWithoutOutput(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(trickleFile("", "", "o: {from: s, aggregate: {by: [k], window: {tumbling: 1m}, compute: {n: count()}}}"), Options{})
		s.trickle(w, 0)
		s.addAt(1)
		time.Sleep(instant)
		answered := make(chan error, 1)
		go func() {
			_, err := w.Get(t.Context(), "o", KeyValue{Text: "1"})
			answered <- err
		}()
		time.Sleep(instant)
		if len(answered) == 0 {
			t.Error("the read still waits")
		}
		s.must(<-answered)
	})
}

func TestAFullIntakeEndsAnEpochWithoutOutput(t *testing.T) {
	inIntakeSite(t, func(t *testing.T, s *intakeSite) {
		_, r := s.run(`pipeline: p
sources: {s: {pushed: {max_backlog: 1KiB}, schema: {v: int64}}}
operators: {none: {from: s, filter: v < 0}}
sinks: {o: {from: none, topic: out}}
`, Options{})
		s.send(r, valueRecords(1)...)
		for i := range 10 {
			if r.waits(valueRecords(make([]int, 200)...)...) {
				t.Fatalf("request %d waits for room", i)
			}
		}
	})
}

// lastDelta returns the delta in the splits topic, or "".
func (s *site) lastDelta() (delta string) {
	eachRecord(s.t, s.cluster, "p.splits", true, func(key, value string, _ bool) {
		if key == committed.DeltaKey {
			delta = value
		}
	})
	return delta
}

// TestEpochsRecordWhatMoves: each commit repeated 7 kB of names and fingerprints.
func TestEpochsRecordWhatMoves(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		a := s.start(totalsFile, Options{Worker: "a"})
		s.await(a, StatusRunning)
		b := s.start(totalsFile, Options{Worker: "b"})
		s.await(b, StatusStandby)
		for i := range 5 {
			s.addAndExpect(1, i+1)
		}
		if delta := s.lastDelta(); !strings.Contains(delta, `"in/0":5`) || strings.Contains(delta, "names") {
			t.Errorf("the delta is %q", delta)
		}
		thaw := s.holdUp(a)
		s.expel("a")
		for i := range 3 {
			s.addAndExpect(1, i+6)
		}
		thaw()
		s.must(a.stop())
		s.must(b.stop())
		if r := s.lastRecord(); r.Offsets["in/0"] != 8 {
			t.Errorf("the last record is %+v", r)
		}
	})
}
