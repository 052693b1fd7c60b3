package engine

import (
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

const (
	earlyDays = "days: {from: sales, aggregate: {by: [shop], window: {tumbling: 1d}, emit: on_change, compute: {total: sum(amount)«, n: count()|»}}}\n"
	// Its windows are final a day later.
	slowDays = "slow: {from: sales, aggregate: {by: [shop], window: {tumbling: 1d, lateness: 1d}, emit: on_change, compute: {total: max(amount)}}}\n"
)

// byWindow holds operators behind earlyDays that forget. The last is f.
var byWindow = map[string]string{
	"top":          "f: {from: days, top: {rows: 2, by: [window_start], order: [total desc, shop]}}",
	"ties, by end": "f: {from: days, top: {rows: 2, by: [window_end], order: total desc, ties: true}}",
	"aggregate":    "f: {from: days, aggregate: {by: {first: shop == 's0', day: window_end}, compute: {total: max(total), shops: count_distinct(shop)}}}",
	"sum":          "f: {from: days, aggregate: {by: [window_start], compute: {total: sum(total)}}}",
	"over":         "f: {from: days, over: {by: [window_start], order: total, compute: {share: total / sum(total), place: rank()}}}",
	"table":        "f: {from: days, table: {key: window_start, order: total}}",
	"full join":    slowDays + "f: {from: {left: days, right: slow}, join: {on: [shop, window_start], keep: full, prefix: r_}}",
	"many to many": slowDays + "f: {from: {left: days, right: slow}, join: {on: window_start, keep: left, prefix: r_}}",
	"existence":    slowDays + "f: {from: {left: days, right: slow}, join: {on: window_start, keep: matched}}",
	"share of a day": "sums: {from: days, aggregate: {by: [window_start], compute: {whole: sum(total)}}}\n" +
		"j: {from: {left: days, right: sums}, join: {on: window_start}}\nf: {from: j, top: {rows: 1, by: [window_start], order: [total / whole desc, shop]}}",
}

// eachByWindow runs a test for each entry of byWindow. The operators that it gets have an edit of columns.
func eachByWindow(t *testing.T, test func(r *twinRun, operators string)) {
	for name, operators := range byWindow {
		t.Run(name, func(t *testing.T) {
			inTwinRun(t, func(r *twinRun) { test(r, earlyDays+operators+"\nlast: {from: f, filter: total > 0}") })
		})
	}
}

// stateKeys counts the keys in the changelog of p.
func (r *twinRun) stateKeys() int {
	live := map[string]bool{}
	eachRecord(r.t, r.cluster, "p.changelog", true, func(key, _ string, deleted bool) { live[key] = !deleted })
	maps.DeleteFunc(live, func(_ string, is bool) bool { return !is })
	return len(live)
}

// keepAllWindows makes a graph run as in the releases that forgot no window.
func keepAllWindows(g *dsl.Graph) {
	for _, n := range g.Nodes {
		n.ByWindow = nil
	}
}

// expectFreshStart compares the sink of p with that of q, which forgets nothing. The column n does not count.
func (r *twinRun) expectFreshStart(operators string) {
	r.t.Helper()
	r.prepare = keepAllWindows
	r.must(r.run("q", operators, nil))
	r.prepare = nil
	rows := func(topic string) map[string]int {
		all := map[string]int{}
		for row, n := range r.rows(topic) {
			all[columnN.ReplaceAllString(row, "")] += n
		}
		return all
	}
	if got, want := rows("p_out"), rows("q_out"); !maps.Equal(got, want) || len(want) == 0 {
		r.t.Errorf("the sink has\n%v\nwant\n%v", got, want)
	}
}

var columnN = regexp.MustCompile(`,"n":\d+`)

// A ranking of hours kept all rows of every closed hour.
func TestFinalWindowsAreForgotten(t *testing.T) {
	for name, memory := range map[string]int64{"in memory": 1 << 30, "on disk": 1 << 10} {
		t.Run(name, func(t *testing.T) {
			eachByWindow(t, func(r *twinRun, operators string) {
				operators = editedVersion(operators, 0)
				r.write(0, 1005)
				r.prepare = keepAllWindows
				r.must(r.run("p", operators, nil))
				before := r.stateKeys()
				r.prepare = func(g *dsl.Graph) { g.Options.StateMemory = memory }
				r.must(r.run("p", operators, nil))
				after := r.stateKeys()
				r.write(1005, 2005)
				r.must(r.run("p", operators, nil))
				if later := r.stateKeys(); after > before-99 || later > after+10 {
					r.t.Errorf("100 days had %d keys, then %d, and 200 days have %d", before, after, later)
				}
				r.expectFreshStart(operators)
			})
		})
	}
}

// The sink has the only copy of a forgotten window, once its input is gone.
func TestEditsKeepForgottenWindows(t *testing.T) {
	all := &StatePolicy{Rebuild: []string{AllOperators}}
	for name, c := range map[string]struct {
		edit   func(operators string) string
		policy *StatePolicy
	}{
		"a column is removed":   {func(s string) string { return editedVersion(s, 1) }, nil},
		"the way to the sink":   {strings.NewReplacer("total > 0", "total > -1").Replace, all},
		"the way from the days": {strings.NewReplacer(": days,", ": some,", "\nlast:", "\nsome: {from: days, filter: total > 0}\nlast:").Replace, all},
		"a reader of all days":  {func(s string) string { return s + "\never: {from: f, aggregate: {compute: {n: count()}}}" }, &StatePolicy{Rebuild: []string{"ever"}}},
	} {
		t.Run(name, func(t *testing.T) {
			testseed.Slow(t)
			eachByWindow(t, func(r *twinRun, operators string) {
				is := editedVersion(c.edit(operators), 0)
				r.write(0, 25)
				r.must(r.run("p", editedVersion(operators, 0), nil))
				r.trim("p_sales")
				r.write(25, 55)
				r.must(r.run("p", editedVersion(operators, 0), nil))
				r.must(r.run("p", is, c.policy))
				r.write(55, 85)
				r.must(r.run("p", is, nil))
				r.expectFreshStart(is)
			})
		})
	}
}

func TestRewindKeepsForgottenWindows(t *testing.T) {
	eachByWindow(t, func(r *twinRun, operators string) {
		operators = editedVersion(operators, 0)
		r.write(0, 25)
		r.must(r.run("p", operators, nil))
		r.trim("p_sales")
		r.write(25, 55)
		r.must(r.run("p", operators, nil))
		r.must(Rewind(r.t.Context(), r.options(r.file("p", operators), Options{State: &StatePolicy{AcceptGap: true}}), time.Time{}, PauseInfo{}))
		r.must(r.run("p", operators, nil))
		r.expectFreshStart(operators)
	})
}

// No input is left, so a window that is final in only one table of a join is nowhere but in that join.
func TestOpenWindowsNeedNoInput(t *testing.T) {
	eachByWindow(t, func(r *twinRun, operators string) {
		r.write(0, 35)
		r.must(r.run("p", editedVersion(operators, 0), nil))
		r.trim("p_sales")
		is := editedVersion(operators, 1)
		r.must(r.run("p", is, &StatePolicy{Rebuild: []string{"f"}}))
		r.write(35, 65)
		r.must(r.run("p", is, nil))
		r.expectFreshStart(is)
	})
}

// The key of a new window replaced the only copy of the window before it.
func TestKeysKeepTheirBoundOverAGap(t *testing.T) {
	inTwinRun(t, func(r *twinRun) {
		const ranking = "last: {from: days, top: {rows: 2, by: [«window_start|window_end»], order: [total desc, shop]}}"
		days, all := editedVersion(earlyDays, 0), &StatePolicy{Rebuild: []string{AllOperators}}
		byStart, byEnd := days+editedVersion(ranking, 0), days+editedVersion(ranking, 1)
		r.write(0, 35)
		r.must(r.run("p", byStart, nil))
		r.must(r.run("p", byEnd, all))
		r.trim("p_sales")
		if err := r.run("p", byStart, all); err == nil || !strings.Contains(err.Error(), "keep window_end in the key") {
			t.Errorf("the edit ends with %v", err)
		}
		r.expectFreshStart(byEnd)
	})
}
