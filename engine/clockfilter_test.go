package engine

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/vfs/vfstest"
)

// recentFile keeps a row from v seconds after virtualStart, for a minute.
const recentFile = `
pipeline: p
options: {state_partitions: 3}
sources: {rows: {topic: in, schema: {v: int64}}}
operators:
  dated: {from: rows, set: {at: 'timestamp("2026-01-01T00:00:00Z") + duration("1s") * v'}}
  recent: {from: dated, filter: at <= now() and at > now() - duration("60s")}
  counts: {from: recent, aggregate: {by: [v], compute: {n: count()}}}
sinks: {out: {from: counts, topic: out}}`

// expectRecent waits until some seconds after virtualStart, and checks the values that recentFile has kept.
func (s *site) expectRecent(second int, want ...int) {
	s.t.Helper()
	time.Sleep(time.Until(virtualStart.Add(time.Duration(second) * time.Second)))
	table := map[string]string{}
	eachRecord(s.t, s.cluster, "out", true, func(key, value string, _ bool) { table[key] = value })
	var got []int
	for _, value := range table {
		var row struct{ V, N int }
		if value != "" {
			s.must(json.Unmarshal([]byte(value), &row))
		}
		got = append(got, slices.Repeat([]int{row.V}, row.N)...)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		s.t.Fatalf("after %d s the table has %d rows, want %d:\n%.200s\n%.200s", second, len(got), len(want), fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (s *site) expectNoEntries(file, operator string) {
	s.t.Helper()
	states, err := PlanState(s.t.Context(), s.options(file, Options{}))
	s.must(err)
	if slices.ContainsFunc(states, func(o OperatorState) bool { return o.Operator == operator && o.Entries > 0 }) {
		s.t.Errorf("%s still has state: %+v", operator, states)
	}
}

func TestClockFilterOnQuietInput(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		w := s.start(recentFile, Options{})
		s.add(-100, -30, 0, 0, 20, 1000, 1030, 5000)
		s.expectRecent(19, -30, 0, 0)
		s.expectRecent(22, -30, 0, 0, 20)
		s.expectRecent(32, 0, 0, 20)
		s.pause()
		s.expectRecent(65, 0, 0, 20)
		s.resume()
		s.expectRecent(75, 20)
		s.expectRecent(82)
		before := w.Stats().Commits
		s.expectRecent(400)
		if commits := w.Stats().Commits - before; commits > 0 {
			t.Errorf("an idle pipeline has made %d commits", commits)
		}
		s.must(w.stop())
		s.expectRecent(1070)
		w = s.start(recentFile, Options{})
		s.expectRecent(1075, 1030)
		s.must(w.stop())
		s.expectRecent(6000, 1030)
		w = s.start(recentFile, Options{})
		s.expectRecent(6005)
		s.must(w.stop())
		s.expectNoEntries(recentFile, "recent")
	})
}

func TestClockFilterOnShards(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		file := strings.NewReplacer("state_partitions: 3", "state_partitions: 3, workers: 3", "topic: in", "topic: events").Replace(recentFile)
		workers := s.spread(file, 0)
		p := s.client.NewProducer(client.ProducerOptions{})
		defer p.Close()
		for i, v := range []int{100, 100, 101, 102, 130, 400} {
			s.must(p.Append("events", int32(i%3), 1, nil, fmt.Appendf(nil, `{"v":%d}`, v)))
		}
		s.must(p.Flush(t.Context()))
		s.expectRecent(99)
		s.expectRecent(105, 100, 100, 101, 102)
		s.pause()
		s.expectRecent(165, 100, 100, 101, 102)
		s.resume()
		s.expectRecent(180, 130)
		s.expectRecent(195)
		before := workers[0].Stats().Commits
		s.expectRecent(395)
		if commits := workers[0].Stats().Commits - before; commits > 2 {
			t.Errorf("an idle shard has made %d commits", commits)
		}
		s.expectRecent(403, 400)
		s.must(workers[1].stop())
		s.expectRecent(459, 400)
		s.expectRecent(463)
	})
}

func TestEditsOfAClockFilter(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		run := func(bound string, policy *StatePolicy, second int, want ...int) {
			t.Helper()
			w := s.start(strings.Replace(recentFile, "60s", bound, 1), Options{State: policy})
			s.expectRecent(second, want...)
			s.must(w.stop())
		}
		s.add(-5000, -500, -100, -100)
		run("60s", nil, 5)
		_ = s.refused(strings.Replace(recentFile, "60s", "1000s", 1), Options{}, "further back", "--rebuild-state recent")
		run("1000s", &StatePolicy{Rebuild: []string{"recent"}}, 15, -500, -100, -100)
		s.trim("in")
		run("300s", nil, 20, -100, -100)
		run("5m", nil, 25, -100, -100)
		_ = s.refused(strings.Replace(recentFile, "60s", "1000s", 1), Options{State: &StatePolicy{Rebuild: []string{"recent"}}}, "--accept-gap")
		run("1000s", &StatePolicy{Rebuild: []string{"recent"}, AcceptGap: true}, 40, -100, -100)
	})
}

// The end of the input leaves the table as of the run, and a later run brings it up to date.
func TestClockFilterOverFiles(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		dir := t.TempDir()
		s.must(os.WriteFile(filepath.Join(dir, "rows.csv"), []byte("v\n-100\n-10\n-10\n70\n"), 0o600))
		file := strings.Replace(recentFile, "topic: in", "file: rows.csv, format: csv", 1)
		s.must(s.start(file, Options{Dir: dir}).wait())
		s.expectRecent(100, -10, -10)
		s.must(s.start(file, Options{Dir: dir}).wait())
		s.expectRecent(200, 70)
	})
}

// More rows enter and leave at once than an epoch or the memory holds.
func TestClockFilterTakesSteps(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.tune = func(o *Options) { o.Graph.Options.StateMemory = 4 << 20 }
		w := s.start(recentFile, Options{})
		rows := slices.Repeat([]int{30}, 40_000)
		s.add(rows...)
		s.expectRecent(29)
		s.expectRecent(40, rows...)
		before := w.Stats().Commits
		s.expectRecent(100)
		if commits := w.Stats().Commits - before; commits < 2 {
			t.Errorf("the rows have left in %d commits", commits)
		}
		s.must(w.stop())
		s.expectNoEntries(recentFile, "recent")
	})
}

// Rows of a table change before they enter, while they are shown, and after they have left.
func TestClockFilterOverChangingTables(t *testing.T) {
	for name, columns := range map[string]string{"with a key": "k: k, ", "without": ""} {
		t.Run(name, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(testseed.Get(t), 0))
			inSite(t, func(t *testing.T, s *site) {
				file := strings.NewReplacer("{v: int64}", "{k: int64, v: int64|null}, table: {key: k}", "set: {", "map: {v: v, "+columns).Replace(recentFile)
				w, table := s.start(file, Options{}), make([]int, 12)
				for now := 5; now < 400; now += 10 {
					var want []int
					for k := range table {
						if now == 5 || rng.IntN(6) == 0 {
							table[k] = now + 35 - 10*rng.IntN(12)
							s.addText(fmt.Sprintf(`{"k":%d}`, k))
							s.addText(fmt.Sprintf(`{"k":%d,"v":%d}`, k, table[k]))
						}
						if v := table[k]; v <= now && v > now-60 {
							want = append(want, v)
						}
					}
					slices.Sort(want)
					s.expectRecent(now, want...)
					if rng.IntN(10) == 0 {
						s.must(w.stop())
						w = s.start(file, Options{})
					}
				}
				s.expectRecent(500)
				s.must(w.stop())
				s.expectNoEntries(file, "recent")
			})
		})
	}
}

func TestClockFilterAfterAClockWasAhead(t *testing.T) {
	for _, remedy := range []*StatePolicy{{Rebuild: []string{"recent"}}, {Drop: []string{"recent"}}} {
		disk := vfstest.NewMem()
		withClockAt(t, disk, 1000*time.Second, func(s *site) {
			w := s.start(recentFile, Options{})
			s.add(0, 1000)
			s.expectRecent(1005, 1000)
			s.must(w.stop())
		})
		withClockAt(t, disk, 0, func(s *site) {
			states, err := PlanState(s.t.Context(), s.options(recentFile, Options{}))
			s.must(err)
			if !slices.ContainsFunc(states, func(o OperatorState) bool { return strings.Contains(o.Why(), "now() stays at 2026-01-01T00:16") }) {
				s.t.Errorf("the plan does not name the clock: %+v", states)
			}
			w := s.start(recentFile, Options{})
			s.expectRecent(5, 1000)
			s.must(w.stop())
			w = s.start(recentFile, Options{State: remedy})
			s.add(1)
			s.expectRecent(15, []int{0, 1}[len(remedy.Drop):]...)
			s.must(w.stop())
		})
	}
}
