package engine

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
)

// enrichFile gives each click of the topic in the value that its key had in the table users.
const enrichFile = `pipeline: p
sources:
  clicks: {topic: in, schema: {k: int64, at: timestamp(ms)}, event_time: {field: at, on_silence: wait}}
  users: {topic: users, schema: {k: int64, v: int64, at: timestamp(ms)}, event_time: {field: at, %s}, table: {key: k, history: true}}
operators:
  joined: {from: {left: clicks, right: users}, join: {on: k, keep: left, prefix: user_}}
  short: {from: joined, map: {v: user_v}}
sinks: {out: {from: short, topic: out}}`

// addKeyed writes a row whose value is its key, dated now.
func (s *site) addKeyed(topic string, partition int32, k int) {
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	now := time.Now().UnixMilli()
	s.must(p.Append(topic, partition, now, nil, fmt.Appendf(nil, `{"k":%d,"v":%[1]d,"at":%d}`, k, now)))
	s.must(p.Flush(s.t.Context()))
	time.Sleep(10 * time.Millisecond)
}

// While the pipeline that wrote a table was stopped, the join went on after a second, and its rows got null for good.
// When that pipeline caught up, its changes came in no order of time, which did the same.
func TestAJoinWaitsForTheWriterOfItsTable(t *testing.T) {
	const writer = `pipeline: writer
sources: {s: {topic: signups, schema: {k: int64, v: int64, at: timestamp(ms)}, event_time: {field: at, idle: 1s, on_silence: wait}}}
operators: {users: {from: s, table: {key: k}}}
sinks: {out: {from: users, topic: users}}`
	for _, partitions := range []int32{1, 8} {
		t.Run(fmt.Sprint(partitions, " partitions"), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				compacted := map[string]string{"cleanup.policy": "compact"}
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "signups", Partitions: 3}, client.TopicSpec{Name: "users", Partitions: partitions, Configs: compacted}))
				users := s.start(writer, Options{Parallelism: 2})
				w := s.start(fmt.Sprintf(enrichFile, "idle: 1s, on_silence: wait"), Options{})
				s.addKeyed("signups", 0, 0)
				time.Sleep(5 * time.Second)
				s.must(users.stop())
				var want []string
				for k := 1; k <= 30; k++ {
					s.addKeyed("signups", int32(k%3), k)
					s.addKeyed("in", 0, k)
					want = append(want, fmt.Sprintf(`{"v":%d}`, k))
				}
				s.addKeyed("in", 0, 0)
				time.Sleep(time.Minute)
				if delays := w.Stats().Delays; len(delays) != 1 || delays[0].Source != "users" || !strings.Contains(delays[0].Fix, "pipeline writer") {
					t.Errorf("the delays are %+v", delays)
				}
				s.start(writer, Options{Parallelism: 2})
				s.addKeyed("signups", 0, 99)
				time.Sleep(10 * time.Second)
				got := slices.DeleteFunc(s.results(), func(row string) bool { return row == `{"v":0}` })
				if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
					t.Errorf("the results are %q", got)
				}
			})
		})
	}
}

func TestAJoinObeysTheIdleOfItsTable(t *testing.T) {
	for settings, passes := range map[string]time.Duration{
		"idle: 1s":         time.Second,
		"idle: 20s":        20 * time.Second,
		"idle: never":      time.Hour,
		"on_silence: wait": time.Hour,
	} {
		t.Run(settings, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "users", Partitions: 1}))
				s.addKeyed("users", 0, 1)
				s.addKeyed("in", 0, 1)
				s.addKeyed("in", 0, 2)
				s.start(fmt.Sprintf(enrichFile, settings), Options{})
				for _, at := range []time.Duration{5 * time.Second, 15 * time.Second, 25 * time.Second, 90 * time.Second} {
					time.Sleep(time.Until(virtualStart.Add(at)))
					if got := s.results(); (len(got) > 0) != (at > passes) {
						t.Fatalf("after %v the results are %q", at, got)
					}
				}
				s.addKeyed("users", 0, 3)
				time.Sleep(3 * time.Second)
				if got := s.results(); !slices.Contains(got, `{"v":1}`) {
					t.Errorf("after the next change the results are %q", got)
				}
			})
		})
	}
}

// usersFile writes the topic users. Its arguments are the settings of its event time, and its operators.
const usersFile = `pipeline: writer
sources: {s: {topic: signups, schema: {k: int64, v: int64, at: timestamp(ms)}, event_time: {field: at, %s}}}
operators: {%s}
sinks: {out: {from: users, topic: users, key: k}}`

// signUp gives the key 1 a value, and then writes a click that should meet it.
func (s *site) signUp(partition int32, v int) {
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	now := time.Now().UnixMilli()
	s.must(p.Append("signups", partition, now, nil, fmt.Appendf(nil, `{"k":1,"v":%d,"at":%d}`, v, now)))
	s.must(p.Flush(s.t.Context()))
	time.Sleep(100 * time.Millisecond)
	s.addKeyed("in", 0, 1)
}

// A table's sink got only a key's last version of each epoch. So after a backlog, clicks met an older version, or none.
func TestAJoinMeetsEveryVersionOfAnotherPipelinesTable(t *testing.T) {
	const null = 0
	for operators, want := range map[string][]int{
		"users: {from: s, table: {key: k}}":                                    {1, 2, 3, 4, 5, 6, 6},
		"users: {from: s, table: {key: k, order: at}}":                         {1, 2, 3, 4, 5, 6, 6},
		"users: {from: s, table: {key: k, delete: v == 2 || v == 5}}":          {1, null, 3, 4, null, 6, 6},
		"users: {from: s, table: {key: k, expire: 5s}}":                        {1, 2, 3, 4, 5, 6, null},
		"all: {from: s, table: {key: k}}, users: {from: all, set: {v: v + 1}}": {2, 3, 4, 5, 6, 7, 7},
	} {
		for _, partitions := range []int32{1, 3} {
			t.Run(fmt.Sprint(operators, " ", partitions), func(t *testing.T) {
				inSite(t, func(t *testing.T, s *site) {
					s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "signups", Partitions: partitions}, client.TopicSpec{Name: "users", Partitions: 1}))
					for v := 1; v <= 6; v++ {
						s.signUp(int32(v)%partitions, v)
					}
					time.Sleep(10 * time.Second)
					s.addKeyed("in", 0, 1)
					s.start(fmt.Sprintf(usersFile, "idle: 1s, on_silence: wait", operators), Options{})
					reader := strings.NewReplacer( // a tombstone has only the record's key
						"schema: {k: int64, v: int64,", "record: {k: key}, schema: {v: int64,",
						"joined: {from: {left: clicks", "named: {from: clicks, set: {k: string(k)}}\n  joined: {from: {left: named").Replace(enrichFile)
					s.start(fmt.Sprintf(reader, "idle: 1s, on_silence: wait"), Options{})
					for range 2 {
						time.Sleep(5 * time.Second)
						s.addKeyed("signups", 0, 98)
					}
					s.addKeyed("in", 0, 99)
					time.Sleep(10 * time.Second)
					var rows []string
					for _, v := range want {
						rows = append(rows, strings.Replace(fmt.Sprintf(`{"v":%d}`, v), "0", "null", 1))
					}
					if got := s.results(); !slices.Equal(got, rows) {
						t.Errorf("the results are %q, want %q, from the table %q", got, rows, s.readWhole("users"))
					}
				})
			})
		}
	}
}

// Other tables keep their one record for each key and epoch. A join behind them met older versions, and only warned.
func TestAJoinRefusesATableThatLacksVersions(t *testing.T) {
	const (
		table    = "users: {from: s, table: {key: k}}"
		filtered = "all: {from: s, table: {key: k}}, users: {from: all, filter: v >= 0}"
		counted  = table + ", n: {from: users, aggregate: {compute: {n: count()}}}"
		waits    = "idle: 1s, on_silence: wait"
		lacks    = "pipeline writer has written only the last of several versions"
	)
	for name, test := range map[string]struct {
		writer, operators, reader string
		backlog, acceptGap        bool
		records                   int
		stops, warns              bool
	}{
		"the writer does not wait": {writer: "idle: 1s", operators: table, reader: waits, backlog: true, records: 2, stops: true},
		"another consumer":         {writer: waits, operators: counted, reader: waits, backlog: true, records: 2, stops: true},
		"a filter":                 {writer: waits, operators: filtered, reader: waits, backlog: true, records: 2, stops: true},
		"accepted once":            {writer: waits, operators: filtered, reader: waits, backlog: true, acceptGap: true, records: 2, warns: true},
		"the reader does not wait": {writer: waits, operators: filtered, reader: "idle: 1s", backlog: true, records: 2, stops: true},
		"no version is left out":   {writer: waits, operators: filtered, reader: waits, records: 4},
		"every version is written": {writer: waits, operators: table, reader: waits, backlog: true, records: 4},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "signups", Partitions: 1}, client.TopicSpec{Name: "users", Partitions: 1}))
				file := fmt.Sprintf(usersFile, test.writer, test.operators)
				if test.operators == counted {
					file = strings.Replace(file, "sinks: {", "sinks: {n: {from: n, topic: n}, ", 1)
				}
				s.signUp(0, 0)
				writer := s.start(file, Options{})
				time.Sleep(5 * time.Second)
				var said strings.Builder
				s.tune = func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&said, nil)) }
				reader := s.start(fmt.Sprintf(enrichFile, test.reader), Options{State: &StatePolicy{AcceptGap: test.acceptGap}})
				s.tune = nil
				time.Sleep(5 * time.Second)
				if test.backlog {
					s.must(writer.stop())
				}
				for v := range 3 {
					s.signUp(0, 1+v)
					time.Sleep(5 * time.Second)
				}
				if test.backlog {
					s.start(file, Options{})
				}
				time.Sleep(10 * time.Second)
				err := reader.stop()
				if (err != nil) != test.stops || test.stops && !strings.Contains(err.Error(), lacks) {
					t.Errorf("the reader ends with %v", err)
				}
				if got := len(s.readWhole("users")); got != test.records || !test.stops && strings.Contains(said.String(), lacks) != test.warns {
					t.Errorf("the topic has %d records, and the reader says %q", got, said.String())
				}
				if !test.stops {
					return
				}
				for _, acceptGap := range []bool{true, false} { // one run with --accept-gap is enough
					reader = s.start(fmt.Sprintf(enrichFile, test.reader), Options{State: &StatePolicy{AcceptGap: acceptGap}})
					time.Sleep(10 * time.Second)
					s.must(reader.stop())
				}
			})
		})
	}
}

// Consumers that mirror a table must not notice whether it writes every version.
func TestEveryVersionAddsUpToTheSameTable(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "signups", Partitions: 3}))
		for name, settings := range map[string]string{"net": "out_of_order: 1h", "every": "out_of_order: 1h, on_silence: wait"} {
			file := fmt.Sprintf(usersFile, settings, "users: {from: s, table: {key: k}}")
			s.start(strings.NewReplacer("writer", name, "topic: users", "topic: "+name).Replace(file), Options{})
		}
		mirror := func(topic string) map[string]string {
			rows := map[string]string{}
			for _, row := range s.readWhole(topic) {
				fields := strings.Fields(row) // partition, timestamp, key, value
				rows[fields[2]] = fields[3]
			}
			return rows
		}
		random := rand.New(rand.NewPCG(1, 0))
		p := s.client.NewProducer(client.ProducerOptions{})
		defer p.Close()
		for round := range 20 {
			for i := range 10 {
				row := fmt.Appendf(nil, `{"k":%d,"v":%d,"at":%d}`, random.IntN(4), 10*round+i, 1000*round+random.IntN(5000))
				s.must(p.Append("signups", random.Int32N(3), 0, nil, row))
			}
			s.must(p.Flush(t.Context()))
			time.Sleep(5 * time.Second)
			if net, every := mirror("net"), mirror("every"); len(net) == 0 || !maps.Equal(net, every) {
				t.Fatalf("the net changes add up to %v, and the versions to %v", net, every)
			}
		}
		if len(s.readWhole("every")) <= len(s.readWhole("net")) {
			t.Error("no version was added")
		}
	})
}
