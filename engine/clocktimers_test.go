package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/operators"
	"github.com/millrace/millrace/operators/typed"
)

// The verb tab adds up v, and emits each total. If after is set, it emits the total negated that long after a key's
// last row, and forgets it. It panics at the value bad.
func init() {
	type config struct {
		After time.Duration `default:"0s"`
		Bad   int           `default:"-1"`
	}
	type row struct{ V int }
	type result struct{ Total int }
	type key = typed.Key[int, result]
	s, err := typed.Keyed("tab", "", func(c config) (p typed.Process[row, int, result]) {
		p.Row = func(k *key, r row) error {
			k.State += r.V
			k.Emit(result{k.State})
			if r.V == c.Bad {
				panic("bad")
			}
			if c.After > 0 {
				k.SetTimer(k.Time().Add(c.After))
			}
			return nil
		}
		if c.After > 0 {
			p.Timer = func(k *key) error {
				k.Emit(result{-k.State})
				k.ClearState()
				return nil
			}
		}
		return p
	})
	if err != nil {
		panic(err)
	}
	operators.Register(s)
}

func tabFile(workers int, source, config string) string {
	return fmt.Sprintf(`pipeline: p
options: {workers: %d}
sources: {s: {topic: in, schema: {v: int64}, %s}}
operators:
  open: {from: s, tab: {%s}}
sinks:
  o: {from: open, topic: out}
  dead: {from: errors, topic: dead}
`, workers, source, config)
}

// startAll starts some workers, and returns a function that stops them.
func (s *site) startAll(workers int, file string) (stop func()) {
	var all []*worker
	for i := range workers {
		all = append(all, s.start(file, Options{Worker: fmt.Sprint("w", i), SessionTimeout: 3 * time.Second}))
	}
	if workers > 1 {
		s.awaitShards(all[0], workers)
	}
	s.await(all[0], StatusRunning)
	return func() {
		for _, w := range all {
			s.must(w.stop())
		}
	}
}

// expectTotals checks all results after some virtual time.
func (s *site) expectTotals(after time.Duration, totals ...int) {
	s.t.Helper()
	time.Sleep(after)
	var want []string
	for _, total := range totals {
		want = append(want, fmt.Sprintf(`{"total":%d}`, total))
	}
	if got := s.results(); !slices.Equal(got, want) {
		s.t.Fatalf("got %v, want %v", got, totals)
	}
}

func withOneAndTwoWorkers(t *testing.T, test func(s *site, workers int)) {
	t.Parallel()
	for _, workers := range []int{1, 2} {
		t.Run(fmt.Sprint(workers), func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "dead", Partitions: 1}))
				test(s, workers)
			})
		})
	}
}

func TestTimersFollowTheClockAndWaitForABacklog(t *testing.T) {
	withOneAndTwoWorkers(t, func(s *site, workers int) {
		file := tabFile(workers, "", "after: 20s")
		stop := s.startAll(workers, file)
		time.Sleep(30 * time.Second) // shards rest, and commit no clock
		s.add(1, 2)
		s.expectTotals(time.Second, 1, 3)
		s.expectTotals(18*time.Second, 1, 3)
		s.expectTotals(2*time.Second, 1, 3, -3)
		s.add(10)
		s.expectTotals(time.Second, 1, 3, -3, 10)
		stop()
		s.add(20) // in time
		time.Sleep(time.Minute)
		stop = s.startAll(workers, file)
		s.expectTotals(time.Second, 1, 3, -3, 10, 30)
		stop()
		time.Sleep(time.Minute)
		s.startAll(workers, file)
		s.expectTotals(2*time.Second, 1, 3, -3, 10, 30, -30)
	})
}

func TestKeysExpireByTheClock(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		s.startAll(1, tabFile(1, "", "expire: 5s"))
		s.add(1)
		s.expectTotals(4*time.Second, 1)
		s.add(1)
		s.expectTotals(6*time.Second, 1, 2)
		s.add(1)
		s.expectTotals(time.Second, 1, 2, 1)
	})
}

func TestKeyedWithoutEventTimeIsRewoundAndRebuilt(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		file := tabFile(1, "", "")
		stop := s.startAll(1, file)
		s.add(1, 2)
		s.expectTotals(time.Second, 1, 3)
		to := time.Now()
		s.add(4)
		s.expectTotals(time.Second, 1, 3, 7)
		stop()
		s.must(Rewind(t.Context(), s.options(file, Options{}), to, PauseInfo{}))
		stop = s.startAll(1, file)
		s.expectTotals(time.Second, 1, 3, 7, 7)
		stop()
		// A timer that fired in the backfill would be lost.
		for range 2 { // the flag acts once
			w := s.start(tabFile(1, "", "after: 1us, bad: 2"), Options{State: &StatePolicy{Rebuild: []string{"open"}}})
			s.expectTotals(3*time.Second, 1, 3, 7, 7, -5)
			s.must(w.stop())
		}
	})
}

func TestNoRebuildPretendsToHaveTheResultsOfTimers(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		counted := func(by string) string {
			return strings.Replace(tabFile(1, "", "after: 1s"), "sinks:\n",
				"  n: {from: open, aggregate: {by: {k: "+by+"}, compute: {n: count()}}}\nsinks:\n  counts: {from: n, topic: counts}\n", 1)
		}
		stop := s.startAll(1, counted("total > 0"))
		s.add(1)
		s.expectTotals(2*time.Second, 1, -1)
		stop()
		_ = s.refused(counted("total > 1"), Options{State: &StatePolicy{Rebuild: []string{"n"}}}, "nothing records when the timers of open fired")
	})
}

func TestKeyedKeepsItsStateWhenEventTimeIsRemoved(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		timed := tabFile(1, "event_time: {arrival: true}", "lateness: 1h")
		stop := s.startAll(1, timed)
		s.add(1, 2)
		s.expectTotals(time.Second)
		stop()
		s.add(4)
		stop = s.startAll(1, tabFile(1, "", ""))
		s.expectTotals(time.Second, 1, 3, 7)
		stop()
		_ = s.refused(timed, Options{}, "its input has event time now")
	})
}

// replay-errors said that such a row had failed downstream of an operator with state.
func TestRowOfAFailedCallbackIsReplayed(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"", "event_time: {arrival: true}"} {
		t.Run(source, func(t *testing.T) {
			withOneAndTwoWorkers(t, func(s *site, workers int) {
				stop := s.startAll(workers, tabFile(workers, source, "bad: 2"))
				s.add(1, 2, 4)
				s.expectTotals(5*time.Second, 1, 5)
				stop()
				letters := &letterSite{site: s, file: tabFile(workers, source, "")}
				s.startAll(workers, letters.file)
				letters.replay(ErrorFilter{}, 1, 0, 0, 0)
				s.expectTotals(5*time.Second, 1, 5, 7)
			})
		})
	}
}

// The guide joins rules to each row, and the rows wait in that join while it loads them.
func TestRowsKeepTheirOrderThroughAJoinWithRules(t *testing.T) {
	withOneAndTwoWorkers(t, func(s *site, workers int) {
		s.must(s.client.EnsureTopics(s.t.Context(), client.TopicSpec{Name: "rules", Partitions: 1}))
		(&letterSite{site: s}).write("rules", `a|{"name":"a"}`, `b|{"name":"b"}`)
		var values, totals []int
		for v, total := 0, 0; v < 5000; v++ {
			total += v % 7
			values, totals = append(values, v%7), append(totals, total)
		}
		s.add(values[:3000]...)
		s.startAll(workers, strings.NewReplacer(
			"sources: {", "sources: {rules: {topic: rules, schema: {name: string}, table: {key: name}}, ",
			"  open: {from: s,", `  all: {from: rules, aggregate: {compute: {rules: 'collect({name: name})'}}}
  ruled: {from: {left: s, right: all}, join: {on: [], lookup: true, keep: left}}
  whole: {from: ruled, filter: len(rules) == 2}
  open: {from: whole,`).Replace(tabFile(workers, "", "")))
		s.add(values[3000:]...)
		s.expectTotals(5*time.Second, totals...)
	})
}
