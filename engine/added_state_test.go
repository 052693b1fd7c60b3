package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	copiesOrders = `pipeline: p
sources: {orders: {topic: in, schema: {id: int64, amount: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s, idle: never, max_ahead: unlimited}}}
`
	copySink   = "sinks: {copy: {from: orders, topic: copy}}"
	addedTotal = "operators: {total: {from: orders, aggregate: {compute: {n: count()}}}}\nsinks: {copy: {from: orders, topic: copy}, out: {from: total, topic: out}}"
)

// addDays adds an order for each day of January in [from, to].
func (s *site) addDays(from, to int) {
	for day := from; day <= to; day++ {
		s.addOrder(day, time.Date(1999, 1, day, 12, 0, 0, 0, time.UTC))
	}
}

func (s *site) runAWhile(file string, policy *StatePolicy) {
	s.t.Helper()
	w := s.start(file, Options{State: policy})
	time.Sleep(10 * time.Second)
	s.must(w.stop())
}

// An added total had 50 of 100 rows, although the topic still held all of them.
func TestAnAddedTotalCountsEarlierRows(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.addDays(1, 5)
		s.runAWhile(copiesOrders+copySink, nil)
		s.addDays(6, 10)
		s.runUntil(copiesOrders+addedTotal, nil, `{"n":10}`)
		s.expectIncomplete(false)
		if got := s.committedValues("copy"); len(got) != 10 {
			t.Errorf("the older sink has %d rows", len(got))
		}
	})
}

func TestAnAddedTotalWithoutItsInputNeedsAChoice(t *testing.T) {
	for want, policy := range map[string]*StatePolicy{`{"n":8}`: {Rebuild: []string{"total"}}, `{"n":5}`: {Drop: []string{"total"}}} {
		t.Run(want, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.addDays(1, 5)
				s.runAWhile(copiesOrders+copySink, nil)
				s.trimBefore("in", 2)
				s.addDays(6, 10)
				_ = s.refused(copiesOrders+addedTotal, Options{}, "--rebuild-state total", "--drop-state total to begin empty")
				s.runUntil(copiesOrders+addedTotal, policy, want)
				s.expectIncomplete(true)
			})
		})
	}
}

// Building dedup from the input would give the existing sink the rows again that dedup still holds.
func TestAnOperatorInFrontOfASinkNeedsAChoice(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.addDays(1, 5)
		s.runAWhile(copiesOrders+copySink, nil)
		const edited = "operators: {once: {from: orders, dedup: {by: id, within: 1d}}}\nsinks: {copy: {from: once, topic: copy}}"
		_ = s.refused(copiesOrders+edited, Options{}, "a second time", "--drop-state once")
	})
}

func countsOverDays(days ...int) string {
	var calls []string
	for _, d := range days {
		calls = append(calls, fmt.Sprintf("count(*) OVER (ORDER BY at RANGE INTERVAL '%d days' PRECEDING) AS n%[1]d", d))
	}
	return copiesOrders + `operators: {q: {sql: "SELECT id, ` + strings.Join(calls, ", ") + ` FROM orders"}}` + "\nsinks: {out: {from: q, topic: out}}"
}

// A count of two days that was added to those of 7 and 30 days emptied both, because the parts were known by their numbers.
func TestWindowsOfAQueryKeepTheirState(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		atGap := &StatePolicy{Rebuild: []string{"q"}, AcceptGap: true}
		s.addDays(1, 20)
		s.runUntil(countsOverDays(7, 30), nil, `{"id":19,"n7":8,"n30":19}`)
		s.trimBefore("in", 16)
		s.addDays(21, 22)
		s.runUntil(countsOverDays(7, 30, 2), atGap, `{"id":21,"n7":8,"n30":21,"n2":3}`)
		s.addDays(23, 23)
		s.runUntil(countsOverDays(2, 30, 7), nil, `{"id":22,"n2":3,"n30":22,"n7":8}`)
		s.addDays(24, 24)
		s.runUntil(countsOverDays(7, 2), atGap, `{"id":23,"n7":8,"n2":3}`)
		s.addDays(25, 25)
		s.runUntil(countsOverDays(30, 7), atGap, `{"id":24,"n30":8,"n7":8}`)
	})
}

func TestBranchesOfAUnionKeepTheirState(t *testing.T) {
	file := func(bounds ...int) string {
		var branches []string
		for _, bound := range bounds {
			branches = append(branches, fmt.Sprintf("SELECT count(*) AS n FROM orders WHERE id > %d", bound))
		}
		return copiesOrders + `operators: {q: {sql: "SELECT sum(n) AS n FROM (` + strings.Join(branches, " UNION ALL ") + `) u"}}` + "\nsinks: {out: {from: q, topic: out}}"
	}
	inSite(t, func(t *testing.T, s *site) {
		s.addDays(1, 20)
		s.runUntil(file(0, 10), nil, `{"n":30}`)
		s.trimBefore("in", 16)
		s.runUntil(file(18, 0, 10), &StatePolicy{Rebuild: []string{"q"}, AcceptGap: true}, `{"n":32}`)
	})
}

// A source of files that was renamed read them again, and every row counted twice, with only a warning.
func TestARenamedSourceNeedsAChoice(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		path := filepath.Join(t.TempDir(), "in.jsonl")
		s.must(os.WriteFile(path, []byte(`{"v":1}`+"\n"), 0o644))
		file := func(name, was string) string {
			return fmt.Sprintf(`pipeline: p
sources: {%s: {%sfile: {path: %q, follow: true}, schema: {v: int64}}}
operators: {n: {from: %[1]s, aggregate: {compute: {n: count()}}}}
sinks: {out: {from: n, topic: out}}`, name, was, path)
		}
		s.runUntil(file("old", ""), nil, `{"n":1}`)
		_ = s.refused(file("new", ""), Options{}, "`was: old`", "--drop-state old")
		s.runAWhile(file("new", "was: old, "), nil)
		s.expectLast(`{"n":1}`)
		s.runUntil(file("other", ""), &StatePolicy{Drop: []string{"new"}}, `{"n":2}`)
	})
}
