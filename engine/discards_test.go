package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

var (
	rebuildEvery     = &StatePolicy{Rebuild: []string{AllOperators}}
	rebuildAAnyway   = &StatePolicy{Rebuild: []string{"a"}, AcceptGap: true}
	rebuildAllAnyway = &StatePolicy{Rebuild: []string{AllOperators}, AcceptGap: true}
)

// age runs a file on two orders, of which the topic then forgets the first.
func (s *columnsSite) age(file string) {
	s.t.Helper()
	s.run(file, nil)
	s.order(1, 5, "lima")
	s.trim("in")
	s.order(2, 7, "lima")
}

// announces checks that a file is not refused, and that its plan has a text.
func (s *columnsSite) announces(file string, policy *StatePolicy, text string) {
	s.t.Helper()
	s.stop()
	states, err := PlanState(s.t.Context(), s.options(file, Options{State: policy}))
	s.must(err)
	if slices.ContainsFunc(states, func(state OperatorState) bool { return state.Refused }) ||
		!slices.ContainsFunc(states, func(state OperatorState) bool { return strings.Contains(state.Reason, text) }) {
		s.t.Errorf("the plan is %+v, want one with %q", states, text)
	}
}

// With --rebuild-state in the command, an edit of a sum turned a lifetime total into null, also for the previous file.
func TestChangedCallNeedsConsent(t *testing.T) {
	const calls = "n: count(), revenue: sum(total)"
	file := columnsFile("", calls)
	for name, c := range map[string]struct{ from, to, want string }{
		"type":         {"total: int64", "total: float64", "lima 3 8"},
		"condition":    {"sum(total)", "sum(total) where total > 0", "lima 3 8"},
		"function":     {"sum(total)", "max(total)", "lima 3 7"},
		"argument":     {"sum(total)", "sum(total * 2)", "lima 3 16"},
		"name too":     {"revenue: sum(total)", "income: sum(total + 1)", "lima 3 10"},
		"to a sibling": {"sum(total)", "count()", "lima 3 3"},
	} {
		t.Run(name, func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				s.age(file)
				edited := strings.Replace(file, c.from, c.to, 1)
				for _, policy := range []*StatePolicy{nil, rebuildEvery} {
					s.refuses(edited, policy, "cannot be computed again", "the values of sum(total: int64)", "those of revenue", "--rebuild-state a --accept-gap")
				}
				s.run(file, rebuildEvery)
				s.order(3, 1, "lima")
				s.holds("a", "lima 3 13")
				s.run(edited, rebuildAAnyway)
				s.holds("a", c.want)
			})
		})
	}
}

func TestChangedCallOfEachWindow(t *testing.T) {
	for _, settings := range []string{
		"window: {tumbling: 1d},", "window: {tumbling: 1d}, emit: on_change,", "window: {hopping: {size: 4h, slide: 2h}},",
		"window: {session: 3h},", "window: {last: 3h},", "window: {last: unlimited}, expire: never,", "expire: 30d,",
	} {
		t.Run(settings, func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				s.age(columnsFile(settings, "n: count(), v: sum(total)"))
				s.refuses(columnsFile(settings, "n: count(), v: max(total)"), rebuildEvery, "those of v", "--accept-gap")
				s.refuses(columnsFile(settings, "n: count(), v: count() * 2"), nil, "those of v", "--accept-gap")
				s.announces(columnsFile(settings, "n: count()"), nil, "those of v")
				s.run(columnsFile(settings, "n: count(), v: max(total)"), rebuildAAnyway)
			})
		})
	}
}

func TestChangedCallOtherWaysOn(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		s.age(columnsFile("", "n: count(), v: sum(total)"))
		s.run(columnsFile("", "n: count(), v: sum(total), most: max(total)"), rebuildA)
		s.holds("a", "lima 2 12 null")
		swapped := columnsFile("", "n: count(), v: sum(total), mean: avg(total)")
		s.announces(swapped, rebuildA, "those of most")
		s.run(swapped, rebuildA)
		s.run(columnsFile("", "n: count(), v: min(total)"), &StatePolicy{Drop: []string{"a"}})
		s.order(3, 9, "lima")
		s.holds("a", "lima 1 9")
	})
}

// The refusal's remedy, where the source's column must change.
func TestChangedTypeIsConvertedBack(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		s.age(columnsFile("", "v: sum(total)"))
		edited := strings.NewReplacer("total: int64", "total: float64", "operators:\n", "operators:\n  back: {from: s, map: {city: city, at: at, total: int(total), exact: total}}\n",
			"a: {from: s,", "a: {from: back,").Replace(columnsFile("", "v: sum(total), w: sum(exact)"))
		s.run(edited, rebuildA)
		s.order(3, 1, "lima")
		s.holds("a", "lima 13 null")
	})
}

// Input that only final windows have needed is no reason to ask.
func TestChangedCallWithItsInput(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		const daily = "window: {tumbling: 1d}, emit: on_change,"
		s.run(columnsFile(daily, "v: sum(total)"), nil)
		s.order(1, 5, "lima")
		s.trim("in")
		s.order(25, 7, "lima", "lima")
		s.run(columnsFile(daily, "v: max(total)"), rebuildA)
		s.holds("a", "lima 5 true", "lima 7 false")
	})
}

// A ranking of all days had the only copy of its winner's sum.
func TestChangedCallInHeldWindows(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		file := func(call string) string {
			return columnsFile("window: {tumbling: 1d}, emit: on_change,", "n: count(), v: "+call, "b: {from: a, top: {rows: 1, order: n desc}}")
		}
		s.run(file("sum(total)"), nil)
		s.order(1, 5, "lima", "lima")
		s.trim("in")
		s.order(25, 7, "lima")
		s.refuses(file("max(total)"), rebuildEvery, "former values of v", "--rebuild-state b --accept-gap")
		s.run(file("sum(total)"), nil)
		s.holds("b", "lima 2 10 true 1")
		s.run(file("max(total)"), rebuildAllAnyway)
		s.holds("b", "lima 2 null true 1")
	})
}

// The new windows had all their rows, so a rebuild replaced a lifetime total without asking.
func TestShorterMemoryNeedsConsent(t *testing.T) {
	const hourly = "window: {tumbling: 1h},"
	for settings, asks := range map[string]bool{
		"": true, "window: {session: 2d},": true, "window: {last: unlimited}, expire: never,": true, "window: {last: 2d},": true,
		"window: {tumbling: 1w},": true, "window: {hopping: {size: 2d, slide: 1h}},": true, "window: {cumulative: {size: 2d, step: 1h}},": true,
		"window: {tumbling: 2h},": false, "window: {hopping: {size: 2h, slide: 1h}},": false, "window: {last: 2h},": false,
	} {
		t.Run(settings, func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				s.age(columnsFile(settings, "v: sum(total)"))
				s.order(30, 1, "lima")
				policy := rebuildEvery
				if asks {
					s.refuses(columnsFile(hourly, "v: sum(total)"), policy, "--rebuild-state a --accept-gap")
					policy = rebuildAllAnyway
				}
				s.run(columnsFile(hourly, "v: sum(total)"), policy)
			})
		})
	}
}

func TestSQLDiscardsNeedConsent(t *testing.T) {
	const joined = " FROM s JOIN cities USING (city) GROUP BY 1"
	for name, c := range map[string]struct{ first, second, had string }{
		"function":         {"SELECT city, sum(total) v FROM s GROUP BY 1", "SELECT city, max(total) v FROM s GROUP BY 1", "lima 13"},
		"filter":           {"SELECT sum(total) v FROM s", "SELECT sum(total) FILTER (WHERE total > 0) v FROM s", "13"},
		"to a sibling":     {"SELECT count(*) n, sum(total) v FROM s", "SELECT count(*) n, count(*) * 2 v FROM s", "3 13"},
		"behind a join":    {"SELECT code, sum(total) v" + joined, "SELECT code, count(*) v" + joined, "LIMA 13"},
		"no aggregate":     {"SELECT city, sum(total) v FROM s GROUP BY 1", "SELECT city, total v FROM s", "lima 13"},
		"windows in a CTE": {"SELECT sum(total) v FROM s", "WITH w AS (SELECT sum(total) v FROM tumble(s, at, INTERVAL '1 minute') GROUP BY window_start) TABLE w", "13"},
	} {
		t.Run(name, func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				s.age(sqlFile(c.first))
				s.refuses(sqlFile(c.second), rebuildEvery, "--rebuild-state a --accept-gap")
				s.run(sqlFile(c.first), nil)
				s.order(3, 1, "lima")
				s.holds("a", c.had)
				s.run(sqlFile(c.second), rebuildAAnyway)
			})
		})
	}
}

func TestSQLRemovedColumnIsNamed(t *testing.T) {
	for _, from := range []string{"s", "s JOIN cities USING (city)"} {
		t.Run(from, func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				query := "SELECT city, count(*)%s FROM " + from + " GROUP BY 1"
				s.age(sqlFile(fmt.Sprintf(query, ", sum(total), max(total)")))
				s.announces(sqlFile(fmt.Sprintf(query, ", max(total)")), nil, "the values of sum(")
				s.announces(sqlFile(fmt.Sprintf(query, "")), rebuildA, "sum(total: int64) are discarded")
			})
		})
	}
}

func TestChangedCallOnSeveralWorkers(t *testing.T) {
	skipIfShort(t)
	inColumnsSite(t, func(s *columnsSite) {
		file := func(compute string) string {
			return strings.Replace(columnsFile("", compute), "options: {", "options: {workers: 2, ", 1)
		}
		s.age(file("v: sum(total)"))
		other := s.start(file("v: sum(total)"), Options{Worker: "1"})
		s.awaitShards(other, 2)
		s.refused(file("v: max(total)"), Options{Worker: "2", State: rebuildEvery}, "--accept-gap")
		s.order(3, 1, "lima")
		s.holds("a", "lima 13")
		s.must(other.stop())
		s.run(file("v: max(total)"), rebuildAAnyway)
		s.holds("a", "lima 7")
	})
}
