package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connectors"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/access"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const lateTopic = "p.pipeline-late"

// minutesFile counts the rows of addAt by minute.
var minutesFile = trickleFile("", "", "o: {from: s, "+perMinute+"}")

// withSink adds a sink that writes a port to the topic side.
func withSink(file, from string) string {
	return strings.Replace(file, "sinks: {", "sinks: {side: {from: "+from+", topic: side}, ", 1)
}

// addOneLate adds three rows, of which the last is far behind the second.
func (s *site) addOneLate() {
	for _, ms := range []int{0, 300_000, 1000} {
		s.addAt(ms)
	}
}

// committedValues returns a topic's values, or none if it does not exist.
func (s *site) committedValues(topic string) (values []string) {
	s.t.Helper()
	if _, err := s.client.DescribeTopic(s.t.Context(), topic); errors.Is(err, client.ErrUnknownTopic) {
		return nil
	}
	eachRecord(s.t, s.cluster, topic, true, func(_, value string, _ bool) { values = append(values, value) })
	return values
}

// expectKept lets the workers run for a while, and checks the rows or error rows in a topic, by their argument to addAt.
func (s *site) expectKept(topic string, want ...int) {
	s.t.Helper()
	time.Sleep(5 * time.Second)
	var got []int
	for _, value := range s.committedValues(topic) {
		var r struct {
			V    int
			Time time.Time // of an error row
		}
		s.must(json.Unmarshal([]byte(value), &r))
		if !r.Time.IsZero() {
			r.V = int(r.Time.Sub(trickleStart).Milliseconds())
		}
		got = append(got, r.V)
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("topic %s has the rows %v, want %v: %s", topic, got, want, s.committedValues(topic))
	}
}

func (s *site) expectFailure(w *worker, texts ...string) {
	s.t.Helper()
	if err := fmt.Sprint(w.wait()); !hasAll(err, texts) {
		s.t.Fatalf("want %q, got: %s", texts, err)
	}
}

// Late rows were dropped unless a sink read the operator's late port, even if one read the errors.
func TestEveryOperatorKeepsItsLateRows(t *testing.T) {
	const count = "compute: {n: count()}"
	for name, operators := range map[string]string{
		"tumbling":        "o: {from: s, " + perMinute + "}",
		"computed key":    "o: {from: s, aggregate: {by: {odd: k % 2}, window: {tumbling: 1m}, " + count + "}}",
		"session":         "o: {from: s, aggregate: {window: {session: 10s}, " + count + "}}",
		"trailing":        "o: {from: s, aggregate: {by: [k], window: {last: 10s}, " + count + "}}",
		"top":             "o: {from: s, top: {rows: 1, order: v desc, window: {tumbling: 1m}}}",
		"dedup":           "o: {from: s, dedup: {by: [v], within: 10s}}",
		"join":            "r: {from: s, filter: v < 0}, o: {from: {left: s, right: r}, join: {on: k, within: 10s, prefix: r_}}",
		"match":           "o: {from: s, match: {by: [k], within: 10s, steps: {a: v > 1000, b: v < 0}}}",
		"behind a lookup": "r: {from: s, map: {k: k}}, t: {from: r, aggregate: {by: [k], " + count + "}}, j: {from: {left: s, right: t}, join: {on: k, lookup: true, keep: left, prefix: t_}}, o: {from: j, " + perMinute + "}",
		"sql":             `o: {sql: "SELECT window_start, count(*) AS n FROM tumble(s, at, INTERVAL '1 minute') GROUP BY window_start"}`,
	} {
		plain := trickleFile("", "", operators)
		for _, to := range []struct{ name, file, topic string }{
			{"own topic", plain, lateTopic},
			{"errors", withSink(plain, "errors"), "side"},
			{"own errors", withSink(plain, "o.errors"), "side"},
		} {
			t.Run(name+"/"+to.name, func(t *testing.T) {
				inSite(t, func(t *testing.T, s *site) {
					s.addOneLate()
					w := s.start(to.file, Options{})
					s.await(w, StatusRunning)
					s.expectKept(to.topic, 1000)
					if stats := w.Stats(); stats.Late != 1 || stats.Errors != 0 {
						t.Errorf("%d rows are late and %d have failed", stats.Late, stats.Errors)
					}
				})
			})
		}
	}
}

func TestALateRowGoesToOnePlace(t *testing.T) {
	both := strings.Replace(withSink(minutesFile, "o.late"), "sinks: {", "sinks: {dead: {from: errors, topic: dead}, ", 1)
	for name, test := range map[string]struct{ file, topic string }{
		"late port":            {both, "side"},
		"errors":               {withSink(minutesFile, "errors"), "side"},
		"fail":                 {minutesFile + "on_error: fail", lateTopic},
		"fail, with errors":    {withSink(minutesFile, "errors") + "on_error: fail", "side"},
		"drop":                 {minutesFile + "on_error: drop", ""},
		"drop, with late port": {both + "on_error: drop", "side"},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.addOneLate()
				s.await(s.start(test.file, Options{}), StatusRunning)
				for _, topic := range []string{"side", "dead", lateTopic} {
					if topic == test.topic {
						s.expectKept(topic, 1000)
					} else {
						s.expectKept(topic)
					}
				}
			})
		})
	}
}

func TestALateRowStopsARunWithoutALog(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.addOneLate()
		w := s.start(minutesFile, Options{Services: service{connectors.TemporaryLog{}}})
		s.expectFailure(w, "the row is late", "keeps no log", "from: o.late", "--data", "on_error: drop")
	})
}

func TestLateRowsWithoutABoundFail(t *testing.T) {
	file := strings.Replace(minutesFile, "out_of_order: 0s", "idle: 1s", 1)
	inSite(t, func(t *testing.T, s *site) {
		s.addOneLate()
		s.expectFailure(s.start(file, Options{}), "the row is late", "source s does not state", "set out_of_order")
		w := s.start(withSink(file, "errors"), Options{})
		s.expectKept("side", 1000)
		if failed := w.Stats().Errors; failed != 1 {
			t.Errorf("%d rows have failed", failed)
		}
	})
}

// A reader behind a pipeline without event time counted a quarter of its rows, and did not stop.
func TestAReaderTakesItsBoundFromTheWriter(t *testing.T) {
	const writer = `pipeline: first
sources: {s: {topic: in, schema: {v: int64, k: int64, at: timestamp(ms)}%s}}
sinks: {o: {from: s, topic: middle}}`
	reader := strings.NewReplacer("out_of_order: 0s", "idle: 1s, on_silence: wait", "topic: in", "topic: middle", "timestamp(ms)", "timestamp").Replace(minutesFile)
	for eventTime, bounded := range map[string]bool{
		"":                 false,
		", event_time: at": false,
		", event_time: {field: at, on_silence: wait}": false,
		", event_time: {field: at, out_of_order: 5s}": true,
	} {
		t.Run(eventTime, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "middle", Partitions: 1}))
				s.await(s.start(fmt.Sprintf(writer, eventTime), Options{}), StatusRunning)
				w := s.start(reader, Options{})
				for _, ms := range []int{0, 300_000, 301_000, 1000} {
					s.addAt(ms)
					time.Sleep(3 * time.Second)
				}
				if bounded {
					s.expectKept(lateTopic, 1000)
				} else {
					s.expectFailure(w, "the row is late", "set out_of_order")
				}
			})
		})
	}
}

func TestALateRowIsKeptOnceThroughEdits(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.addOneLate()
		run := func(file string, o Options, want ...int) {
			t.Helper()
			w := s.start(file, o)
			s.await(w, StatusRunning)
			s.expectKept(lateTopic, want...)
			s.must(w.stop())
		}
		run(minutesFile, Options{}, 1000)
		run(minutesFile, Options{}, 1000)
		edited := strings.Replace(minutesFile, "tumbling: 1m", "tumbling: 2m", 1)
		run(edited, Options{State: &StatePolicy{Rebuild: []string{AllOperators}}}, 1000)

		s.must(Rewind(t.Context(), s.options(edited, Options{}), time.Time{}, PauseInfo{}))
		s.addAt(2000)
		run(edited, Options{}, 1000, 2000)
	})
}

func TestTheTopicOfLateRowsIsCreatedAgain(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.addOneLate()
		s.await(s.start(minutesFile, Options{}), StatusRunning)
		s.expectKept(lateTopic, 1000)
		s.must(s.client.DeleteTopics(t.Context(), lateTopic))
		s.addAt(2000)
		testwait.Until(t, "the topic", func() bool { return len(s.committedValues(lateTopic)) > 0 })
		s.expectKept(lateTopic, 2000)
	})
}

func TestWorkersKeepEachLateRowOnce(t *testing.T) {
	inBadSite(t, func(t *testing.T, s *badSite) {
		a, b := s.spread(Options{})
		s.continues()
		s.addLate()
		s.continues()
		s.addLate()
		resume := s.catchRows(a, b)
		s.abortCommits(a, b)
		resume()
		s.continues()
		s.addLate()
		s.crash(a, b)
		s.spread(Options{})
		s.continues()
		kept := s.committedValues(lateTopic)
		slices.Sort(kept)
		if want := 3 * eventPartitions; len(kept) != want || len(slices.Compact(kept)) != want {
			t.Errorf("want %d different rows, got:\n%s", want, strings.Join(kept, "\n"))
		}
	})
}

// The row stays late, so it must neither stop the pipeline nor count twice in the branch that had it.
func TestReplayOfALateRow(t *testing.T) {
	inLetterSite(t, `topic: in, schema: {v: int64, k: int64, at: timestamp(ms)}, event_time: {field: at, out_of_order: 0s}`,
		`operators: {w: {from: s, `+perMinute+`}, sum: {from: s, aggregate: {compute: {total: sum(v)}}}}
sinks: {o: {from: sum, topic: out}, windows: {from: w, topic: wide}, dead: {from: errors, topic: dead}}`, func(t *testing.T, s *letterSite) {
			s.addOneLate()
			s.deploy("", Options{})
			s.awaitLetters(1)
			s.replay(ErrorFilter{}, 0, 1, 0, 0)
			s.expectKept("dead", 1000, 1000)
			s.wantTotal(301_000)
		})
}

// Only a pipeline that can keep late rows needs rights on their topic.
func TestTheRightsForLateRowsAreNamed(t *testing.T) {
	t.Parallel()
	admin, anna := guarded(t)
	grant(t, admin, []string{
		allowAnna + "create,read,write --topic out --topic p.splits --topic p.changelog", allowAnna + "read --group p", allowAnna + "write --transactional-id p/0",
	})
	run := func() error {
		g := newTestGraph("p", &memSource{splits: [][]memRow{{{"a", 1, 9000}, {"a", 2, 10}}}, step: 1}).graph
		g.Nodes = slices.DeleteFunc(g.Nodes, func(n *dsl.Node) bool { return n.Name == "late_out" })
		p, err := open(Options{Graph: g, Cluster: anna, StateDir: t.TempDir(), Principal: "User:anna", Logger: slog.New(slog.DiscardHandler)})
		noError(t, err)
		defer p.Close()
		return p.Run(t.Context())
	}
	missing, is := errors.AsType[*access.RightsMissing](run())
	if !is || len(missing.Commands()) != 1 || !strings.HasSuffix(missing.Commands()[0], "--topic "+lateTopic) {
		t.Fatalf("the run asks for: %v", missing)
	}
	grant(t, admin, missing.Commands())
	noError(t, run())
	if kept := readTopic(t, admin, lateTopic); len(kept) != 1 {
		t.Errorf("the topic has %q", kept)
	}
}

// The warning advised a sink for late or misdated rows, though the file's sink of errors got them.
func TestLateRowsAdviseNoSinkThatTheFileHas(t *testing.T) {
	for name, times := range map[string][]int{"late": {0, 300_000, 1000}, "misdated": {900_000, 1000, 2000}} {
		for file, want := range map[string]bool{minutesFile: true, withSink(minutesFile, "errors"): false} {
			t.Run(fmt.Sprint(name, "/", want), func(t *testing.T) {
				inSite(t, func(t *testing.T, s *site) {
					for _, ms := range times {
						s.addAt(ms)
					}
					w := s.start(file, Options{})
					testwait.Until(t, "a loss", func() bool { return len(w.Stats().Losses) > 0 })
					if text := w.Stats().Losses[0].Text; strings.Contains(text, "add a sink") != want || strings.Contains(text, "max_ahead") != (name == "misdated") {
						t.Errorf("the warning is %q", text)
					}
				})
			})
		}
	}
}
