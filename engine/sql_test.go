package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	_ "github.com/millrace/millrace/connectors/generate"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

// sqlFile returns a pipeline for a columnsSite, with a query a of the orders s and of the table cities.
func sqlFile(query string) string {
	return fmt.Sprintf(`pipeline: p
options: {state_partitions: 4, epoch_max: 10ms}
sources: {s: {topic: in, schema: {city: string, total: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators:
  named: {from: s, map: {city: city, code: 'upper(city)'}}
  cities: {from: named, table: city}
  a: {sql: {query: %q, keep_rows: true}}
sinks:
  a_out: {from: a, topic: a}
`, query)
}

// keeps checks that a file continues on all state, and runs it.
func (s *columnsSite) keeps(file string) {
	s.t.Helper()
	s.stop()
	states, err := PlanState(s.t.Context(), s.options(file, Options{}))
	s.must(err)
	for _, state := range states {
		if state.Refused || !state.Sink && (state.Fate != StateKept || state.Reason != "" && !strings.HasPrefix(state.Reason, "it was a")) {
			s.t.Fatalf("%s is %s: %s", state.Operator, state.Outlook(), state.Why())
		}
	}
	s.run(file, nil)
}

// refuses stops the running version, and checks that another is refused.
func (s *columnsSite) refuses(file string, policy *StatePolicy, want ...string) {
	s.t.Helper()
	s.stop()
	s.refused(file, Options{State: policy}, want...)
}

func TestSQLRewordedKeepsState(t *testing.T) {
	for name, c := range map[string]struct {
		first, second string
		want          []string
	}{
		"computed key": {"SELECT upper(city) AS c, count(*) AS n, sum(total) FROM s GROUP BY upper(city)",
			"select SUM((o.TOTAL)) revenue,\n Count(*), UPPER(o.city) town from S o group by 3", []string{"15 4 LIMA", "1 1 OSLO"}},
		"two keys": {"SELECT city, total > 1 AS big, count(*) FROM s GROUP BY 1, 2",
			"SELECT total > 1 AS large, city AS town, count(*) FROM s GROUP BY 1, 2", []string{"false lima 1", "false oslo 1", "true lima 3"}},
		"join": {"SELECT c.code, sum(o.total) FROM s o JOIN cities c ON c.city = o.city GROUP BY c.code",
			"SELECT sum(total) AS revenue, code FROM s JOIN cities ON s.city = cities.city GROUP BY ALL", []string{"15 LIMA", "1 OSLO"}},
		"no groups": {"SELECT count(*), sum(total) FROM s", "SELECT sum(total) x, count(*) y FROM s", []string{"16 5"}},
		"limit": {"SELECT city, sum(total) AS t FROM s GROUP BY city ORDER BY t DESC LIMIT 1",
			"SELECT sum(total), city FROM s GROUP BY 2 ORDER BY 1 DESC LIMIT 1", []string{"15 lima"}},
		"values": {"SELECT city, sum(total * rate) FROM s JOIN (VALUES ('lima', 2)) v(town, rate) ON town = city GROUP BY 1",
			"SELECT sum(total * r), city FROM s JOIN (VALUES ('lima', 2)) x(t, r) ON city = t GROUP BY 2", []string{"30 lima"}},
	} {
		t.Run(name, func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				s.run(sqlFile(c.first), nil)
				s.order(1, 1, "lima", "oslo")
				s.trim("in")
				s.keeps(sqlFile(c.second))
				s.order(2, 2, "lima")

				renamed := strings.NewReplacer("  a: {", "  b: {was: a, ", "from: a,", "from: b,").Replace(sqlFile(c.second))
				s.keeps(renamed)
				s.order(3, 4, "lima")

				var parts strings.Builder
				s.must(dsl.Explain(&parts, s.running.options.Graph, dsl.YAML))
				s.dir = s.t.TempDir()
				s.keeps(parts.String())
				s.order(4, 8, "lima")
				s.keeps(renamed)
				s.holds("a", c.want...)
				s.lacks()
			})
		})
	}
}

func TestSQLAddedAggregateKeepsTheOthers(t *testing.T) {
	for query, want := range map[string][2][]string{ // with all input, and without the first orders
		"SELECT city, count(*) n%s FROM s GROUP BY 1":                                                               {{"lima 2 12", "rome 1 7"}, {"lima 2 null", "rome 1 7"}},
		"SELECT upper(city), count(*) n%s FROM s WHERE city <> '' GROUP BY 1":                                       {{"LIMA 2 12", "ROME 1 7"}, {"LIMA 2 null", "ROME 1 7"}},
		"SELECT count(*) n%s FROM s":                                                                                {{"3 19"}, {"3 null"}},
		"SELECT city, count(*) n%s FROM s GROUP BY 1 ORDER BY n DESC LIMIT 1":                                       {{"lima 2 12"}, {"lima 2 null"}},
		"SELECT city, count(*) n%s FROM s GROUP BY ROLLUP (city)":                                                   {{"lima 2 12", "rome 1 7", "null 3 19"}, {"lima 2 null", "rome 1 7", "null 3 null"}},
		"SELECT code, count(*) n%s FROM (SELECT DISTINCT city, total FROM s) o JOIN cities USING (city) GROUP BY 1": {{"LIMA 2 12", "ROME 1 7"}, {"LIMA 2 12", "ROME 1 7"}},
		"SELECT code, count(total) n%s FROM s JOIN cities USING (city) GROUP BY 1":                                  {{"LIMA 2 12", "ROME 1 7"}, {"LIMA 2 12", "ROME 1 7"}},
		"SELECT code, count(*) n%s FROM s JOIN cities FOR SYSTEM_TIME AS OF proctime() c USING (city) GROUP BY 1":   {{"LIMA 2 12", "ROME 1 7"}, {"LIMA 2 null", "ROME 1 7"}},
	} {
		for deleted, rows := range want {
			t.Run(fmt.Sprint(query, deleted), func(t *testing.T) {
				inColumnsSite(t, func(s *columnsSite) {
					s.run(sqlFile(fmt.Sprintf(query, "")), nil)
					s.order(1, 5, "lima")
					if deleted == 1 {
						s.trim("in")
					}
					edited := sqlFile(fmt.Sprintf(query, ", sum(total) AS revenue"))
					s.refuses(edited, nil, "--rebuild-state a ")
					s.run(edited, rebuildA)
					s.order(2, 7, "lima", "rome")
					s.run(edited, nil)
					s.holds("a", rows...)
				})
			})
		}
	}
}

// A count that lacks rows is null, although that of no rows is 0.
func TestSQLAddedCountWithoutInput(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		s.run(sqlFile("SELECT sum(total) FROM s"), nil)
		s.order(1, 5, "lima")
		s.trim("in")
		s.run(sqlFile("SELECT sum(total), count(*) FROM s"), rebuildA)
		s.order(2, 7, "lima")
		s.holds("a", "12 null")
	})
}

func TestSQLAddedCountInASubquery(t *testing.T) {
	const query = "SELECT code, (SELECT sum(total)%s FROM s WHERE city = c.city) FROM cities c"
	inColumnsSite(t, func(s *columnsSite) {
		s.run(sqlFile(fmt.Sprintf(query, "")), nil)
		s.order(1, 5, "lima")
		s.trim("in")
		s.run(sqlFile(fmt.Sprintf(query, " + count(*)")), rebuildA)
		s.order(2, 7, "lima", "rome")
		s.holds("a", "LIMA null", "ROME 8")
	})
}

// A partial sum was divided by a complete count, and CASE took a masked null for a small value.
func TestSQLExpressionsOfAnIncompleteAggregate(t *testing.T) {
	const added = ", sum(total) / count(*), CASE WHEN max(total) > 2 THEN 'hi' ELSE 'lo' END, coalesce(sum(total) FILTER (WHERE total > 9), 0)"
	const rome = "rome 1 7 hi 0"
	for _, c := range []struct {
		query, added     string
		masked, accepted []string
	}{
		{"SELECT city, count(*)%s FROM s GROUP BY 1", added, []string{"lima 2 null null null", rome}, []string{"lima 2 null hi null", rome}},
		{"SELECT city, count(*)%s FROM s GROUP BY 1 ORDER BY 2 LIMIT 2", added, []string{"lima 2 null null null", rome}, []string{"lima 2 null hi null", rome}},
		{"SELECT count(*)%s FROM s", added, []string{"3 null null null"}, []string{"3 null hi null"}},
		{"SELECT city, count(*)%s FROM s GROUP BY ROLLUP (city)", ", sum(total) - count(*)", []string{"lima 2 null", "rome 1 6", "null 3 null"}, nil},
		{"SELECT city, count(*) FROM s GROUP BY 1%s", " HAVING coalesce(sum(total), 0) < 8 * count(*)", []string{"rome 1"}, nil},
		{"SELECT city, count(*) FROM s GROUP BY 1%s", " HAVING count(*) > 1 OR sum(total) > 9", []string{"lima 2"}, nil},
		{"SELECT code, (SELECT count(*)%s FROM s WHERE city = c.city) FROM cities c", " + coalesce(sum(total), 0)", []string{"LIMA null", "ROME 8"}, nil},
		{"WITH g AS (SELECT city, count(*) n, 2 * sum(total) t FROM s GROUP BY 1) SELECT code, n%s FROM cities JOIN g USING (city)", " + coalesce(t, 0)", []string{"LIMA null", "ROME 15"}, nil},
	} {
		for _, accept := range []bool{false, true} {
			t.Run(fmt.Sprint(c.query, accept), func(t *testing.T) {
				inColumnsSite(t, func(s *columnsSite) {
					s.run(sqlFile(fmt.Sprintf(c.query, "")), nil)
					s.order(1, 5, "lima")
					s.trim("in")
					edited := fmt.Sprintf(c.query, c.added)
					s.run(sqlFile(edited), &StatePolicy{Rebuild: []string{"a"}, AcceptGap: accept})
					s.order(2, 7, "lima")
					s.run(sqlFile(strings.ReplaceAll(edited, "sum(total)", "SUM(s.total)")), nil)
					s.order(2, 7, "rome")
					if accept && c.accepted != nil {
						s.holds("a", c.accepted...)
					} else {
						s.holds("a", c.masked...)
					}
				})
			})
		}
	}
}

func TestSQLIncompleteAggregateInWindows(t *testing.T) {
	for _, from := range []string{"tumble(s, at, INTERVAL '1 day')", "session(s, at, INTERVAL '5 hours')"} {
		t.Run(from, func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				query := "SELECT city, count(*)%s FROM " + from + " GROUP BY city, window_start"
				s.run(sqlFile(fmt.Sprintf(query, "")), nil)
				s.order(1, 5, "lima")
				s.trim("in")
				edited := sqlFile(fmt.Sprintf(query, ", coalesce(sum(total), 0) / count(*), sum(total)"))
				s.run(edited, rebuildA)
				s.order(2, 7, "lima", "rome")
				s.run(edited, &StatePolicy{AcceptGap: true})
				s.order(49, 1, "oslo")
				s.holds("a", "lima 2 null 7", "rome 1 7 7")
			})
		})
	}
}

// Stored rows got null in a column that allows it, so its sum was partial without consent.
func TestSQLSumOfAColumnThatWasNotStored(t *testing.T) {
	for _, from := range []string{"s WHERE at > now() - INTERVAL '200 years'", "s JOIN cities USING (city)"} {
		t.Run(from, func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				file := func(added string) string {
					return strings.Replace(sqlFile("SELECT city, count(*)"+added+" FROM "+from+" GROUP BY 1"), "total: int64", "total: int64|null", 1)
				}
				s.run(file(""), nil)
				s.order(1, 5, "lima")
				s.trim("in")
				s.refuses(file(", sum(total)"), rebuildA, "the columns that it stores have changed", "null in total", "--rebuild-state a --accept-gap")
				s.run(file(", sum(total)"), &StatePolicy{Rebuild: []string{"a"}, AcceptGap: true})
				s.order(2, 7, "lima")
				s.holds("a", "lima 2 7")
				s.lacks("it counts only rows since")
			})
		})
	}
}

// An inner join of streams gives a stream, so the aggregate behind it is not rebuilt with it.
func TestSQLSumOfAColumnThatAJoinOfStreamsLacks(t *testing.T) {
	file := func(added string) string {
		return strings.Replace(sqlFile("SELECT city, count(*)"+added+" FROM s JOIN s b USING (city) GROUP BY 1"), "total: int64", "total: int64|null", 1)
	}
	inColumnsSite(t, func(s *columnsSite) {
		s.run(file(""), nil)
		s.order(1, 5, "lima")
		s.trim("in")
		s.refuses(file(", sum(b.total)"), rebuildA, "null in total", "--rebuild-state a --accept-gap")
		s.refuses(file(", sum(b.total)"), nil, "a new column counts only the rows that are left")
		s.run(file(", sum(b.total)"), &StatePolicy{Rebuild: []string{"a"}, AcceptGap: true})
		s.order(2, 7, "rome")
		s.holds("a", "lima 1 null", "rome 1 7")
	})
}

// A join stores only those columns of a stream that the query reads.
func TestSQLColumnThatAJoinLacks(t *testing.T) {
	const query = "SELECT code, count(*)%s FROM s JOIN cities USING (city) GROUP BY 1"
	inColumnsSite(t, func(s *columnsSite) {
		s.run(sqlFile(fmt.Sprintf(query, "")), nil)
		s.order(1, 5, "lima")
		s.run(sqlFile(fmt.Sprintf(query, ", sum(total)")), rebuildA)
		s.holds("a", "LIMA 1 5")
		s.trim("in")
		s.refuses(sqlFile(fmt.Sprintf(query, ", sum(total), max(at)")), rebuildA, "a rebuild would be incomplete")
		s.run(sqlFile(fmt.Sprintf(query, "")), rebuildA)
		s.holds("a", "LIMA 1")
	})
}

// As in any pipeline, an edited filter of a stream applies to later rows, also if several parts read it.
func TestSQLEditedCondition(t *testing.T) {
	const query = "SELECT city, sum(total) FROM s WHERE total > %d GROUP BY ROLLUP (city)"
	inColumnsSite(t, func(s *columnsSite) {
		s.run(sqlFile(fmt.Sprintf(query, 0)), nil)
		s.order(1, 5, "lima")
		s.run(sqlFile(fmt.Sprintf(query, 6)), nil)
		s.order(2, 6, "lima")
		s.order(3, 7, "lima")
		s.holds("a", "lima 12", "null 12")
		s.run(sqlFile(fmt.Sprintf(query, 6)), rebuildA)
		s.holds("a", "lima 7", "null 7")
	})
}

// Final windows are only in the sink, so an edit of the select list must not ask for them again.
func TestSQLEditedEarlyResults(t *testing.T) {
	early := func(columns string) string {
		query := "SELECT window_start, " + columns + " FROM tumble(s, at, INTERVAL '1 day') GROUP BY ALL"
		return strings.Replace(sqlFile(query), "keep_rows: true", "emit: on_change", 1)
	}
	inColumnsSite(t, func(s *columnsSite) {
		s.run(early("city, count(*) AS n"), nil)
		s.order(1, 5, "lima")
		s.order(25, 6, "lima", "lima")
		s.trim("in")
		s.keeps(early("count(*) AS orders, city"))
		s.holds("a", "lima 1", "2 lima")

		added := early("count(*) AS orders, city, SUM(s.total)")
		s.refuses(added, nil, "SUM(s.total)")
		s.run(added, rebuildA)
		s.order(49, 8, "lima")
		s.holds("a", "lima 1", "2 lima null", "1 lima 8")
		s.lacks("SUM(s.total) counts only rows since")
	})
}

// Each edit would give wrong rows on the old state, although most of them leave its layout as it is.
func TestSQLEditsThatNeedARebuild(t *testing.T) {
	const lima, oslo = "(SELECT sum(total) FROM s WHERE city = 'lima')", "(SELECT sum(total) FROM s WHERE city = 'oslo')"
	const rated = "SELECT sum(total * rate) FROM s JOIN (VALUES ('lima', %d)) v(town, rate) ON town = city"
	for name, c := range map[string]struct {
		first, second string
		want          []string
	}{
		"computed key": {"SELECT left(city, 1) k, count(*) FROM s GROUP BY k", "SELECT left(city, 2) k, count(*) FROM s GROUP BY k", []string{"li 3", "os 1"}},
		"key of a subquery": {"SELECT k, count(*) FROM (SELECT left(city, 1) k FROM s) t GROUP BY k",
			"SELECT k, count(*) FROM (SELECT left(city, 2) k FROM s) t GROUP BY k", []string{"li 3", "os 1"}},
		"key of a union": {"SELECT left(city, 1) k FROM s UNION SELECT city FROM s", "SELECT left(city, 2) k FROM s UNION SELECT city FROM s", []string{"li", "os", "lima", "oslo"}},
		"fewer parts":    {"SELECT " + lima + " - " + oslo, "SELECT " + oslo, []string{"5"}},
		"more parts":     {"SELECT " + oslo, "SELECT " + lima + " - " + oslo, []string{"12"}},
		"swapped parts":  {"SELECT x - y FROM " + oslo + " a(x), " + lima + " b(y)", "SELECT x - y FROM " + lima + " a(x), " + oslo + " b(y)", []string{"12"}},
		"constants":      {fmt.Sprintf(rated, 2), fmt.Sprintf(rated, 3), []string{"51"}},
		"renamed CTE":    {"WITH x AS (SELECT count(*) FROM s) TABLE x", "WITH y AS (SELECT count(*) FROM s) TABLE y", []string{"4"}},
	} {
		t.Run(name, func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				s.run(sqlFile(c.first), nil)
				s.order(1, 5, "lima", "lima", "oslo")
				s.refuses(sqlFile(c.second), nil, "--rebuild-state a")
				s.run(sqlFile(c.second), rebuildA)
				s.order(2, 7, "lima")
				s.keeps(sqlFile(c.second))
				s.holds("a", c.want...)
			})
		})
	}
}

// The state of a part that has vanished can be the only copy of a total.
func TestSQLVanishedPartWithoutInput(t *testing.T) {
	for _, consent := range []*StatePolicy{{Drop: []string{"a"}}, {Rebuild: []string{"a"}, AcceptGap: true}} {
		t.Run(fmt.Sprint(consent), func(t *testing.T) {
			inColumnsSite(t, func(s *columnsSite) {
				s.run(sqlFile("WITH x AS (SELECT city, count(*) FROM s GROUP BY 1) TABLE x"), nil)
				s.order(1, 5, "lima")
				s.trim("in")
				edited := sqlFile("SELECT city, count(*) FROM s GROUP BY 1")
				s.refuses(edited, rebuildA, "no longer has this part", "--rebuild-state a --accept-gap", "--drop-state a")
				s.refuses(edited, nil, "--rebuild-state a --accept-gap to read")
				s.run(edited, consent)
				s.order(2, 7, "lima")
				s.holds("a", "lima 1")

				removed, _, _ := strings.Cut(edited, "  a: ")
				removed += "sinks: {c: {from: s, topic: c}}"
				s.refuses(removed, nil, "--drop-state a")
				s.run(removed, &StatePolicy{Drop: []string{"a"}})
			})
		})
	}
}

// The source of constant rows has no event time, and is read once.
func TestSQLConstantsBesideWindows(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		file := sqlFile("SELECT city, count(*) FROM tumble(s, at, INTERVAL '1 hour') GROUP BY city, window_start UNION ALL SELECT 'none', 0")
		s.run(file, nil)
		s.order(1, 5, "lima", "lima")
		s.order(2, 5, "oslo")
		s.holds("a", "lima 2", "none 0")
		s.keeps(file)
		s.order(3, 5, "rome")
		s.holds("a", "lima 2", "none 0", "oslo 1")
	})
}

// A join that dropped its state lost the rows of VALUES too, and never matched again.
func TestSQLDroppedStateGetsConstantsAgain(t *testing.T) {
	const query = "SELECT city, sum(%s) FROM s JOIN (VALUES ('lima', 2)) v(town, rate) ON town = city GROUP BY 1"
	inColumnsSite(t, func(s *columnsSite) {
		s.run(sqlFile(fmt.Sprintf(query, "rate")), nil)
		s.order(1, 5, "lima")
		s.trim("in")
		s.run(sqlFile(fmt.Sprintf(query, "rate * total")), &StatePolicy{Drop: []string{"a"}})
		s.order(2, 7, "lima")
		s.holds("a", "lima 14")
	})
}

func TestSQLIsReadByKey(t *testing.T) {
	inColumnsSite(t, func(s *columnsSite) {
		s.run(sqlFile("SELECT upper(city) AS town, sum(total) + 1 AS revenue FROM s GROUP BY 1"), nil)
		s.order(1, 5, "lima", "lima", "oslo")
		rows, err := s.running.Get(s.t.Context(), "a", KeyValue{Text: "LIMA"})
		s.must(err)
		if got := fmt.Sprintf("%s", rows.Rows); got != `[{"town":"LIMA","revenue":11}]` {
			s.t.Errorf("got %s", got)
		}
		if slices.ContainsFunc(s.running.Tables(), func(t Table) bool { return strings.HasPrefix(t.Name, "a__") }) {
			s.t.Errorf("parts are listed: %v", s.running.Tables())
		}
	})
}

func TestSQLOnTwoWorkers(t *testing.T) {
	inSpreadSite(t, func(t *testing.T, s *spreadSite) {
		const file = `pipeline: p
options: {workers: 2, state_partitions: 4, epoch_max: 50ms}
sources: {s: {topic: events, schema: {k: int64, t: timestamp}, event_time: {field: t, out_of_order: 0s}}}
operators:
  a:
    sql:
      keep_rows: true
      query: |
        WITH counts AS (SELECT k, count(*) AS n FROM tumble(s, t, INTERVAL '10 seconds') GROUP BY k, window_start)
        SELECT kind, sum(n) FROM counts JOIN (VALUES (0, 'even'), (1, 'odd')) kinds(rest, kind) ON k % 2 = rest GROUP BY kind
sinks: {o: {from: a, topic: a}}
`
		results := &columnsSite{site: s.site}
		a, b := s.start(file, Options{Worker: "a"}), s.start(file, Options{Worker: "b"})
		s.awaitShards(a, 2)
		s.fill()
		s.fill()
		results.holds("a", "even 40", "odd 40")
		testwait.Until(t, "rows at both workers", func() bool { return a.Stats().RowsIn > 1 && b.Stats().RowsIn > 1 })
		s.fill()
		s.must(a.stop())
		s.fill()
		results.holds("a", "even 120", "odd 120")
	})
}
