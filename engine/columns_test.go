package engine

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// columnsSite runs versions of a pipeline that aggregates orders, whose topic forgets.
type columnsSite struct {
	*site
	dir     string
	running *worker
	sent    int64
}

func inColumnsSite(t *testing.T, test func(*columnsSite)) {
	inSite(t, func(t *testing.T, s *site) { test(&columnsSite{site: s, dir: t.TempDir()}) })
}

// columnsFile returns a pipeline with an aggregate a of some settings, whose results go to topic a. more adds
// operators, of which b gets a sink too.
func columnsFile(settings, compute string, more ...string) string {
	file := fmt.Sprintf(`pipeline: p
options: {state_partitions: 4, epoch_max: 10ms}
sources: {s: {topic: in, schema: {city: string, total: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s, on_silence: advance}}}
operators:
  a: {from: s, aggregate: {by: [city], %s compute: {%s}}}
  %s
sinks:
  a_out: {from: a, topic: a}
`, settings, compute, strings.Join(more, "\n  "))
	if more != nil {
		file += "  b_out: {from: b, topic: b}\n"
	}
	return file
}

var (
	rebuildA  = &StatePolicy{Rebuild: []string{"a"}}
	acceptGap = &StatePolicy{AcceptGap: true}
)

// order writes an order for each city, at an hour since 1970, and waits until a running worker has committed them.
func (s *columnsSite) order(hour, total int64, cities ...string) {
	s.t.Helper()
	p := s.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	for _, city := range cities {
		s.must(p.Append("in", 0, time.Now().UnixMilli(), nil, fmt.Appendf(nil, `{"city":%q,"total":%d,"at":%d}`, city, total, hour*3_600_000)))
	}
	s.must(p.Flush(s.t.Context()))
	s.sent += int64(len(cities))
	testwait.Until(s.t, "the commit of the orders", func() bool {
		if s.running.Status() == StatusFailed {
			s.t.Fatal(s.running.wait())
		}
		offsets, err := s.client.FetchOffsets(s.t.Context(), "p", true, client.TopicPartition{Topic: "in"})
		return err == nil && offsets[client.TopicPartition{Topic: "in"}].Offset == s.sent
	})
}

func (s *columnsSite) stop() {
	s.t.Helper()
	if s.running != nil {
		s.must(s.running.stop())
		s.running = nil
	}
}

// run replaces the running version.
func (s *columnsSite) run(file string, policy *StatePolicy) {
	s.t.Helper()
	s.stop()
	s.running = s.start(file, Options{State: policy, StateDir: s.dir, Parallelism: 2})
	s.await(s.running, StatusRunning)
}

// holds waits until a topic has these rows, each as its values without the times; of a table, the last of each key.
func (s *columnsSite) holds(topic string, want ...string) {
	s.t.Helper()
	want = slices.Sorted(slices.Values(want)) // parallel tests share it
	testwait.For(s.t, func() error {
		rows := map[string]string{}
		eachRecord(s.t, s.cluster, topic, true, func(key, value string, deleted bool) {
			if key == "" {
				key = fmt.Sprint(len(rows))
			}
			if rows[key] = rowValues(value); deleted {
				delete(rows, key)
			}
		})
		if got := slices.Sorted(maps.Values(rows)); !slices.Equal(got, want) {
			return fmt.Errorf("topic %s has %q, want %q", topic, got, want)
		}
		return nil
	})
}

// rowValues returns the values of a JSON object in its order, without times and row_id.
func rowValues(object string) string {
	var values []string
	for d := json.NewDecoder(strings.NewReader(object)); ; {
		name, err := d.Token()
		if err != nil {
			return strings.Join(values, " ")
		}
		if _, isName := name.(string); !isName {
			continue
		}
		if value, _ := d.Token(); !slices.Contains([]json.Token{"at", "window_start", "window_end", "row_id"}, name) {
			values = append(values, strings.ReplaceAll(fmt.Sprint(value), "<nil>", "null"))
		}
	}
}

// lacks waits until the status has one loss that begins with each text.
func (s *columnsSite) lacks(want ...string) {
	s.t.Helper()
	observer := Observe("p")
	testwait.For(s.t, func() error {
		o := s.overviewOnceKnown(observer)
		var got []string
		for _, l := range o.Losses {
			got = append(got, l.Text)
		}
		if !slices.EqualFunc(got, want, strings.HasPrefix) {
			return fmt.Errorf("the losses are %q, want %q", got, want)
		}
		return nil
	})
}

// A sum that was added beside a count of sixty days turned that into a count of the seven that the topic still had.
func TestAddedColumnOfTotals(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		s.run(columnsFile("", "n: count()"), nil)
		s.order(1, 5, "lima", "oslo")
		s.trim("in")
		s.order(2, 7, "lima", "rome")
		s.stop()
		edited := columnsFile("", "revenue: sum(total), n: count()")
		s.refused(edited, Options{}, "revenue", "--rebuild-state a")
		s.run(edited, rebuildA)
		s.holds("a", "lima null 2", "oslo null 1", "rome 7 1")
		s.lacks("revenue counts only rows since 1970-01-01T01:")
		s.order(3, 100, "lima", "rome", "quito")
		s.holds("a", "lima null 3", "oslo null 1", "rome 107 2", "quito 100 1")

		s.dir = s.t.TempDir()
		s.run(columnsFile("", "n: count(), income: sum((total))"), nil)
		s.holds("a", "lima 3 null", "oslo 1 null", "rome 2 107", "quito 1 100")
		s.lacks("income counts only")

		s.run(columnsFile("", "n: count(), income: sum(total)"), acceptGap)
		s.holds("a", "lima 3 107", "oslo 1 null", "rome 2 107", "quito 1 100")
		s.run(columnsFile("", "n: count(), income: sum(total)"), nil)
		s.order(4, 1, "oslo")
		s.holds("a", "lima 3 107", "oslo 2 1", "rome 2 107", "quito 1 100")

		s.run(columnsFile("", "n: count()"), nil)
		s.holds("a", "lima 3", "oslo 2", "rome 2", "quito 1")
		s.lacks()
	})
}

// Adding a column to early results deleted the final days whose input was gone.
func TestEditedColumnsOfEarlyResults(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		const daily = "window: {tumbling: 1d}, emit: on_change,"
		s.run(columnsFile(daily, "n: count(), most: max(total)"), nil)
		s.order(1, 5, "lima")
		s.order(25, 6, "lima")
		s.trim("in")
		s.order(26, 7, "lima")
		s.run(columnsFile(daily, "n: count()"), nil)
		s.holds("a", "lima 1 5 true", "lima 2 false")
		if read := s.running.Stats().RowsIn; read > 0 {
			s.t.Errorf("removing a column has read %d rows", read)
		}
		s.run(columnsFile(daily, "n: count(), revenue: sum(total)"), &StatePolicy{Rebuild: []string{AllOperators}})
		s.holds("a", "lima 1 5 true", "lima 2 null false")
		s.order(49, 8, "lima")
		s.holds("a", "lima 1 5 true", "lima 2 null true", "lima 1 8 false")
		s.lacks("revenue counts only rows since 1970-01-03T00:00:00Z")
	})
}

// Dropped state has no watermark until its source has one. A rebuild in between deleted the sink's final windows.
func TestARebuildAfterADropKeepsFinalWindows(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		daily := columnsFile("window: {tumbling: 1d}, emit: on_change,", "n: count()")
		s.run(daily, nil)
		s.order(1, 5, "lima")
		s.order(25, 6, "oslo")
		s.holds("a", "lima 1 true", "oslo 1 false")

		s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: "empty", Partitions: 1}))
		moved := strings.Replace(daily, "topic: in,", "topic: empty,", 1)
		shorter := strings.Replace(moved, "1d", "6h", 1)
		filtered := strings.Replace(shorter, "a: {from: s,", "some: {from: s, filter: total > 0}\n  a: {from: some,", 1)
		s.run(moved, nil)
		time.Sleep(10 * time.Second)
		s.run(shorter, &StatePolicy{Drop: []string{"a"}})
		time.Sleep(10 * time.Second)
		s.run(filtered, &StatePolicy{Rebuild: []string{AllOperators}, AcceptGap: true})
		time.Sleep(10 * time.Second)
		s.holds("a", "lima 1 true", "oslo 1 false")
	})
}

// TestAddedColumnOfEachWindow adds a column after the order of hour 1 is gone, and before that of hour 3 has closed.
func TestAddedColumnOfEachWindow(t *testing.T) {
	for settings, want := range map[string][2][]string{
		"window: {tumbling: 4h},":                                {{"lima 2 null", "lima 1 4"}, {"lima 2 2", "lima 1 4"}},
		"window: {hopping: {size: 4h, slide: 2h}},":              {{"lima 1", "lima 2 null", "lima 2 6", "lima 1 4"}, {"lima 1", "lima 2 2", "lima 2 6", "lima 1 4"}},
		"window: {cumulative: {size: 4h, step: 2h}},":            {{"lima 1", "lima 2 null", "lima 1 4", "lima 1 4"}, {"lima 1", "lima 2 2", "lima 1 4", "lima 1 4"}},
		"window: {session: 3h},":                                 {{"lima 3 null"}, {"lima 3 6"}},
		"window: {session: 3h}, emit: on_change,":                {{"lima 3 null true", "oslo 1 8 false"}, {"lima 3 6 true", "oslo 1 8 false"}},
		"window: {last: 3h},":                                    {{"lima 1 1", "lima 2 2 null", "lima 4 2 null"}, {"lima 1 1", "lima 2 2 2", "lima 4 2 6"}},
		"window: {last: unlimited}, expire: never,":              {{"lima 1 1", "lima 2 2 null", "lima 4 3 null"}, {"lima 1 1", "lima 2 2 2", "lima 4 3 6"}},
		"expire: 30d,":                                           {{"lima 3 null", "oslo 1 8"}, {"lima 3 6", "oslo 1 8"}},
		"window: {tumbling: 4h}, fill: {with: 'null', for: 4h},": {{"lima 2 null", "lima 1 4", "lima 0 null"}, {"lima 2 2", "lima 1 4", "lima 0 null"}},
	} {
		for consent, rows := range want {
			t.Run(fmt.Sprint(settings, consent), func(t *testing.T) {
				inColumnsSite(t, func(s *columnsSite) {
					s.run(columnsFile(settings, "n: count()"), nil)
					s.order(1, 1, "lima")
					s.trim("in")
					s.order(3, 2, "lima")
					s.run(columnsFile(settings, "n: count(), revenue: sum(total)"), &StatePolicy{Rebuild: []string{"a"}, AcceptGap: consent == 1})
					s.order(5, 4, "lima")
					s.order(30, 8, "oslo")
					s.holds("a", rows...)
					s.lacks("revenue counts only")
				})
			})
		}
	}
}

// TestReadersOfEditedColumns: an operator behind the table keeps its state, or gets the table's rows again.
func TestReadersOfEditedColumns(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		const sums = "b: {from: a, aggregate: {compute: {orders: sum(n)%s}}}"
		s.run(columnsFile("", "n: count(), most: max(total)", fmt.Sprintf(sums, ", cities: count()")), nil)
		s.order(1, 5, "lima", "lima", "oslo")
		s.trim("in")
		s.run(columnsFile("", "n: count()", fmt.Sprintf(sums, "")), nil)
		s.holds("b", "3")
		s.order(2, 7, "lima", "rome")
		both := columnsFile("", "n: count(), revenue: sum(total)", fmt.Sprintf(sums, ", revenue: sum(revenue)"))
		s.run(both, &StatePolicy{Rebuild: []string{AllOperators}})
		s.holds("b", "5 7")
		s.run(both, acceptGap)
		s.holds("b", "5 14")
		s.order(3, 1, "lima")
		s.holds("b", "6 15")
		s.run(columnsFile("", "revenue: count(), n: sum(total)", fmt.Sprintf(sums, ", revenue: sum(revenue)")), &StatePolicy{Rebuild: []string{"b"}})
		s.holds("b", "15 6")
	})
}

func TestRankingOfEditedColumns(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		const top = "b: {from: a, top: {rows: 1, order: n desc}}"
		s.run(columnsFile("", "n: count(), most: max(total)", top), nil)
		s.order(1, 5, "lima", "lima", "oslo")
		s.trim("in")
		s.run(columnsFile("", "n: count()", top), nil)
		s.holds("b", "lima 2 1")
		s.run(columnsFile("", "n: count(), least: min(total)", top), rebuildA)
		s.order(2, 3, "oslo", "oslo")
		s.holds("b", "oslo 3 null 1")
	})
}

// A reader of windows has counted final ones that nothing can give again.
func TestReaderOfEditedWindows(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		const (
			daily = "window: {tumbling: 1d}, emit: on_change,"
			sums  = "b: {from: a, aggregate: {compute: {%s}}}"
		)
		s.run(columnsFile(daily, "n: count(), most: max(total)", fmt.Sprintf(sums, "days: count(), orders: sum(n)")), nil)
		s.order(1, 5, "lima", "lima")
		s.order(25, 6, "lima")
		s.trim("in")
		s.run(columnsFile(daily, "n: count()", fmt.Sprintf(sums, "orders: sum(n)")), nil)
		s.order(26, 7, "lima")
		s.holds("b", "4")
		s.run(columnsFile(daily, "n: count(), revenue: sum(total)", fmt.Sprintf(sums, "orders: sum(n), busiest: max(n)")), &StatePolicy{Rebuild: []string{AllOperators}})
		s.order(27, 1, "lima")
		s.order(49, 1, "lima")
		s.holds("b", "6 null")
	})
}

// A total kept the values of a replaced function without a warning, if its own argument came to allow null.
func TestTotalOfReplacedColumnWarns(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		const (
			hourly = "window: {tumbling: 1h},"
			total  = "b: {from: a, aggregate: {compute: {sum: sum(x)}}}"
		)
		file := func(compute string) string {
			return strings.Replace(columnsFile(hourly, compute, total), "total: int64", "total: int64|null", 1)
		}
		s.run(file("x: count_distinct(total)"), nil)
		s.order(1, 5, "lima")
		s.trim("in")
		s.order(5, 7, "lima")
		s.stop()
		edited := file("x: last(total)")
		all, err := PlanState(s.t.Context(), s.options(edited, Options{State: rebuildA}))
		s.must(err)
		if !slices.ContainsFunc(all, func(o OperatorState) bool {
			return o.Operator == "b" && strings.Contains(o.Reason, "cannot be rebuilt")
		}) {
			s.t.Errorf("the plan does not mention that b keeps its former rows: %+v", all)
		}
		s.run(edited, rebuildA)
		s.order(9, 1, "lima")
		s.holds("b", "8")
	})
}

// While all input is there, an added column is rebuilt, and keeps its type.
func TestAddedColumnWithAllInput(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		s.run(columnsFile("", "n: count()"), nil)
		s.order(1, 5, "lima", "lima")
		s.run(columnsFile("", "n: count(), revenue: sum(total)"), rebuildA)
		s.holds("a", "lima 2 10")
		s.lacks()
		if schema := s.running.options.Graph.Nodes[1].Schema.String(); strings.Contains(schema, "null") {
			s.t.Errorf("the columns are %s", schema)
		}
	})
}

// A worker that was opened before the edit has planned the column without null.
func TestWorkerThatMissedAnAddedColumn(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		s.run(columnsFile("", "n: count()"), nil)
		s.order(1, 5, "lima")
		s.trim("in")
		edited := columnsFile("", "n: count(), revenue: sum(total)")
		early, err := open(s.options(edited, Options{}))
		s.must(err)
		s.run(edited, rebuildA)
		s.holds("a", "lima 1 null")
		s.stop()
		w := &worker{Pipeline: early}
		s.launch(w)
		if err := w.wait(); err == nil || !strings.Contains(err.Error(), "start it again") {
			s.t.Errorf("the worker has ended with %v", err)
		}
	})
}

// Columns that share their calls with others leave the state as it is.
func TestRearrangedColumnsOfEarlyResults(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		const daily = "window: {tumbling: 1d}, emit: on_change,"
		s.run(columnsFile(daily, "n: count(), twice: count() * 2"), nil)
		s.order(1, 5, "lima")
		s.order(25, 6, "lima", "lima")
		s.trim("in")
		s.run(columnsFile(daily, "double: count() * 2"), nil)
		s.holds("a", "lima 1 2 true", "lima 4 false")
	})
}

// TestInterruptedEditOfColumns stops the run at each of its commits in turn. Either version must then continue.
func TestInterruptedEditOfColumns(t *testing.T) {
	for commits := range 4 {
		t.Run(fmt.Sprint(commits), func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				const daily = "window: {tumbling: 1d}, emit: on_change,"
				s.run(columnsFile(daily, "n: count()"), nil)
				s.order(1, 5, "lima")
				s.order(25, 5, "lima", "oslo")
				s.stop()
				s.trim("in")
				edited := columnsFile(daily, "n: count(), revenue: sum(total)")
				o, left := s.options(edited, Options{State: rebuildA, StateDir: s.dir}), commits
				w := &worker{}
				o.Cluster = spying{o.Cluster, func(req kmsg.Request) {
					if _, ends := req.(*kmsg.EndTxnRequest); ends {
						if left--; left < 0 {
							w.cancel()
						}
					}
				}}
				var err error
				w.Pipeline, err = open(o)
				s.must(err)
				s.launch(w)
				testwait.Until(s.t, "the end of the edit", func() bool { return w.Status() == StatusRunning || w.Status() == StatusStopped })
				s.must(w.stop())
				s.run(edited, rebuildA)
				s.holds("a", "lima 1 true", "lima 1 null false", "oslo 1 null false")
			})
		})
	}
}

// TestEditedColumnsOnSeveralWorkers: workers that start later plan the column from the log, and its mask survives partials.
func TestEditedColumnsOnSeveralWorkers(t *testing.T) {
	skipIfShort(t)
	inColumnsSite(t, func(s *columnsSite) {
		file := func(compute string) string {
			return strings.Replace(columnsFile("", compute), "options: {", "options: {workers: 2, ", 1)
		}
		both := func(compute string, policy *StatePolicy) *worker {
			s.run(file(compute), policy)
			other := s.start(file(compute), Options{Worker: "1"})
			s.awaitShards(other, 2)
			return other
		}
		other := both("n: count()", nil)
		s.order(1, 5, "lima", "oslo", "rome")
		s.holds("a", "lima 1", "oslo 1", "rome 1")
		s.must(other.stop())
		s.trim("in")
		both("n: count(), revenue: sum(total)", rebuildA)
		s.order(2, 7, "lima", "oslo", "rome", "quito", "quito")
		s.holds("a", "lima 2 null", "oslo 2 null", "rome 2 null", "quito 2 14")
	})
}
