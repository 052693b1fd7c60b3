package engine

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/internal/kafka/client"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// twinRun gives pipelines p and q the same input in topics of their own. Only p is edited, and loses input.
type twinRun struct {
	*site
	dir string
	// prepare changes the graph of the next runs, if it is not nil.
	prepare func(*dsl.Graph)
}

var twinTopics = []string{"sales", "visits", "shops"}

func inTwinRun(t *testing.T, test func(*twinRun)) {
	inSite(t, func(t *testing.T, s *site) {
		for _, topic := range twinTopics {
			s.must(s.client.EnsureTopics(t.Context(), client.TopicSpec{Name: "p_" + topic, Partitions: 1}, client.TopicSpec{Name: "q_" + topic, Partitions: 1}))
		}
		test(&twinRun{site: s, dir: t.TempDir()})
	})
}

// write adds the rows with some IDs. A day has ten sales, some of which are equal, and every shop moves now and then.
func (r *twinRun) write(from, to int) {
	p := r.client.NewProducer(client.ProducerOptions{})
	defer p.Close()
	add := func(topic, format string, args ...any) {
		for _, pipeline := range []string{"p_", "q_"} {
			r.must(p.Append(pipeline+topic, 0, time.Now().UnixMilli(), nil, fmt.Appendf(nil, format, args...)))
		}
	}
	for id := from; id < to; id++ {
		at := time.Date(2026, 1, 1+id/10, id%10, 0, 0, 0, time.UTC).Format(time.RFC3339)
		for range 1 + id%2 {
			add("sales", `{"at":%q,"shop":"s%d","amount":%d}`, at, id%3, id*id%17+id)
		}
		if id%4 == 0 {
			add("visits", `{"id":%d,"shop":"s%d"}`, id, id%5)
		}
		if id < 4 || id%7 == 0 {
			add("shops", `{"shop":"s%d","city":"c%d"}`, id%4, id%3)
		}
	}
	r.must(p.Flush(r.t.Context()))
}

// file returns a pipeline whose sink reads the operator last.
func (r *twinRun) file(name, operators string) string {
	file := "pipeline: " + name + "\nsources:\n"
	for source, rest := range map[string]string{
		"sales":  "schema: {at: timestamp, shop: string, amount: int64}, event_time: {field: at, out_of_order: 0s, max_ahead: unlimited}",
		"visits": "schema: {id: int64, shop: string}",
		"shops":  "schema: {shop: string, city: string}, table: shop",
	} {
		if strings.Contains(operators, ": "+source) {
			file += fmt.Sprintf("  %s: {topic: {name: %s_%[1]s, end: latest}, %[3]s}\n", source, name, rest)
		}
	}
	return file + "operators:\n  " + strings.ReplaceAll(strings.TrimSpace(operators), "\n", "\n  ") + "\nsinks:\n  out: {from: last, topic: " + name + "_out}\n"
}

// run runs a pipeline to the end of its input.
func (r *twinRun) run(name, operators string, policy *StatePolicy) error {
	o := r.options(r.file(name, operators), Options{StateDir: r.dir + "/" + name, Parallelism: 2, State: policy})
	if r.prepare != nil {
		r.prepare(o.Graph)
	}
	p, err := open(o)
	r.must(err)
	return errors.Join(p.Run(r.t.Context()), p.Close())
}

// rows counts the rows of a sink's table or stream.
func (r *twinRun) rows(topic string) map[string]int {
	rows, byKey := map[string]int{}, map[string]string{}
	eachRecord(r.t, r.cluster, topic, false, func(key, value string, _ bool) {
		if key != "" {
			rows[byKey[key]]--
			byKey[key] = value
		}
		rows[value]++
	})
	maps.DeleteFunc(rows, func(row string, n int) bool { return row == "" || n == 0 })
	return rows
}

// editedVersion returns the old version of a text (0) or the new (1). `«a|b»` is a in the old, and b in the new.
func editedVersion(text string, which int) string {
	for strings.Contains(text, "«") {
		before, rest, _ := strings.Cut(text, "«")
		choices, after, _ := strings.Cut(rest, "»")
		text = before + strings.SplitN(choices, "|", 2)[which] + after
	}
	return text
}

// TestRebuildTakesRowsFromState: once retention had deleted input, a rebuilt operator had other rows than its table, or
// had lost the rows of a stream that it stored.
func TestRebuildTakesRowsFromState(t *testing.T) {
	const (
		totals = "totals: {from: sales, aggregate: {by: [shop], compute: {total: sum(amount)}}}\n"
		days   = "days: {from: sales, aggregate: {by: [shop], window: {tumbling: 1d}, emit: on_change, compute: {total: sum(amount), kinds: count_distinct(amount)}}}\n"
		some   = "some: {from: shops, filter: city != '«c0|c1»'}\n"
		later  = "last: {from: j, filter: id >= 25}"
		count  = "last: {from: j, aggregate: {by: [shop], compute: {n: count()}}}"
	)
	sessions := strings.Replace(days, "tumbling: 1d", "session: 4h", 1)
	for name, operators := range map[string]string{
		"a ranking behind an open month": strings.Replace(days, "1d", "1mo", 1) + "last: {from: days, «filter: total > 0|top: {rows: 2, by: [window_start], order: total desc}»}",
		"a month that had no early results": strings.NewReplacer("1d", "1mo", "on_change", "«on_close|on_change»").Replace(days) +
			"last: {from: days, «filter: total < 0|top: {rows: 2, by: [window_start], order: total desc}»}",
		"a longer ranking of days":     days + "last: {from: days, top: {rows: «2|20», order: total desc}}",
		"a ranking of sessions":        sessions + "last: {from: days, top: {rows: «2|20», order: total desc}}",
		"one that gets ties and a key": days + "last: {from: days, top: {rows: 4, order: total desc«|, ties: true, by: [shop]»}}",
		"one that loses them":          days + "last: {from: days, top: {rows: 4, order: total desc«, ties: true, by: [shop]|»}}",
		"one without the column final": days + "m: {from: days, drop: [final]}\nlast: {from: m, top: {rows: «2|20», order: total desc}}",
		"one without any time":         days + "m: {from: days, map: {total: total}}\nlast: {from: m, top: {rows: «2|20», order: total desc}}",
		"days by another key":          days + "last: {from: days, table: {key: «shop|window_start», order: total}}",
		"days in a join of tables":     days + some + "last: {from: {left: days, right: some}, join: {on: shop}}",

		"over a total":              totals + "last: {from: totals, over: {order: total«| desc», compute: {n: rank()}}}",
		"over days":                 days + "last: {from: days, over: {by: [shop], order: window_start, compute: {n: «sum|max»(total)}}}",
		"over a stream":             "last: {from: sales, over: {«|by: [shop], »order: amount, compute: {n: «count()|sum(amount)»}}}",
		"row_id of a stream":        "m: {from: sales, map: {shop: shop}}\nlast: {from: m, table: {row_id: id}}",
		"row_id of days":            days + "m: {from: days, map: {kinds: kinds}}\nlast: {from: m, table: {row_id: id}}",
		"row_id of a total":         totals + "m: {from: totals, map: {n: total % «2|3»}}\nlast: {from: m, table: {row_id: id}}",
		"an exact percentile stays": "last: {from: sales, aggregate: {by: [shop], compute: {«d: count_distinct(amount), |»m: 'exact_percentile(amount, 50)'}}}",

		"a lookup in a total": totals + "some: {from: totals, filter: total > «0|1»}\nj: {from: {left: visits, right: some}, join: {on: shop, keep: left}}\n" + later,
		"a lookup that waits for the flush": days + "t: {from: days, table: {key: shop, order: total}}\nsome: {from: t, filter: total > «0|1»}\n" +
			"j: {from: {left: visits, right: some}, join: {on: shop}}\nlast: {from: j, table: id}",
		"a filter before the only holder": "«|some: {from: shops, filter: city != 'c9'}\n»j: {from: {left: visits, right: «shops|some»}, join: {on: shop}}\n" + later,
		"a reader of what a lookup holds": "j: {from: {left: visits, right: shops}, join: {on: shop}}\n" +
			"last: {from: «j, filter: id < 0|shops, aggregate: {by: [city], compute: {n: count()}}»}",
		"a reader of what a join by time holds": "j: {from: {left: sales, right: shops}, join: {on: shop}}\n" +
			"last: {from: «j, filter: amount < 0|shops, aggregate: {by: [city], compute: {n: count()}}»}",

		"rows that wait in a join by time": "some: {from: shops, filter: shop != '«s8|s9»'}\nlast: {from: {left: sales, right: some}, join: {on: shop, keep: matched}}",

		"a regular join":             some + "j: {from: {left: sales, right: some}, join: {on: shop, regular: true}}\n" + count,
		"one that keeps both sides":  some + "j: {from: {left: some, right: sales}, join: {on: shop, regular: true, keep: full}}\n" + count,
		"one that counts its stream": some + "last: {from: {left: some, right: sales}, join: {on: shop, regular: true, keep: matched, where: amount > 9 and shop != ''}}",
		"one that filters it":        some + "j: {from: {left: sales, right: some}, join: {on: shop, regular: true, keep: unmatched}}\n" + count,
		"two streams, kept now":      "j: {from: {left: visits, right: sales}, join: {on: shop, regular: true, prefix: r_«|, keep: left»}}\n" + count,
		"a new total of their pairs": "j: {from: {left: sales, right: visits}, join: {on: shop, regular: true}}\n" +
			"last: {from: j, «filter: id < 0|aggregate: {by: [id], compute: {n: sum(amount)}}»}",
	} {
		t.Run(name, func(t *testing.T) {
			inTwinRun(t, func(r *twinRun) { r.edit(operators, name) })
		})
		t.Run(name+", on disk", func(t *testing.T) {
			testseed.Slow(t)
			inTwinRun(t, func(r *twinRun) {
				r.prepare = func(g *dsl.Graph) { g.Options.StateMemory = 1 << 10 }
				r.edit(operators, name)
			})
		})
	}
}

// edit deletes the input that the old version of some operators has read, rebuilds them, and compares them with a fresh start.
func (r *twinRun) edit(operators, name string) {
	was, is := editedVersion(operators, 0), editedVersion(operators, 1)
	r.write(0, 25)
	r.must(r.run("p", was, nil))
	for _, topic := range twinTopics {
		if topic != "shops" || !strings.Contains(name, "wait in a join by time") { // that replays the versions
			r.trim("p_" + topic)
		}
	}
	r.must(r.run("p", is, &StatePolicy{Rebuild: []string{"all", "last"}}))
	r.write(25, 45)
	r.must(r.run("p", is, nil))
	r.must(r.run("q", is, nil))
	got, want := r.rows("p_out"), r.rows("q_out")
	if !maps.Equal(got, want) || len(want) == 0 {
		r.t.Errorf("the sink has\n%v\nwant\n%v", got, want)
	}
}

// TestStoredRowsGetNullInANewColumn: a column that was added upstream cost an operator all rows that it had stored, once
// their input was deleted.
func TestStoredRowsGetNullInANewColumn(t *testing.T) {
	const in = "in: {from: sales, map: {at: at, shop: shop, amount: amount«|, extra: 'amount < 0 ? 1 : nil'»}}\n"
	const sums = "\nlast: {from: j, aggregate: {by: [shop], compute: {n: count()}}}"
	for name, operators := range map[string]string{
		"regular join":  "j: {from: {left: in, right: shops}, join: {on: shop, regular: true}}" + sums,
		"table":         "last: {from: in, table: amount}",
		"top":           "last: {from: in, top: {rows: 3, order: amount}}",
		"over":          "last: {from: in, over: {order: amount, compute: {n: rank()}}}",
		"row_id":        "j: {from: in, table: {row_id: id}}" + sums,
		"top with ties": "last: {from: in, top: {rows: 3, order: amount, ties: true}}",
		"top of a day":  "last: {from: in, top: {rows: 2, by: [shop], order: amount, window: {tumbling: 1d}}}",
	} {
		t.Run(name, func(t *testing.T) {
			inTwinRun(t, func(r *twinRun) {
				r.write(0, 25)
				r.must(r.run("p", editedVersion(in, 0)+operators, nil))
				r.trim("p_sales")
				is := editedVersion(in, 1) + operators
				r.must(r.run("p", is, &StatePolicy{Rebuild: []string{"all"}}))
				r.write(25, 45)
				r.must(r.run("p", is, nil))
				r.must(r.run("q", is, nil))
				got, want := r.rows("p_out"), r.rows("q_out")
				if name == "top of a day" { // a stream keeps what the old version has written
					maps.DeleteFunc(got, func(row string, _ int) bool { return want[row] == 0 })
					maps.DeleteFunc(want, func(row string, _ int) bool { return row < `{"at":"2026-01-03` })
				}
				if !maps.Equal(got, want) || len(want) == 0 {
					r.t.Errorf("the sink has\n%v\nwant\n%v", got, want)
				}
			})
		})
	}
}

// TestOldInputIsOutOfReach: match and trailing windows were taken to need every row that they had ever read.
func TestOldInputIsOutOfReach(t *testing.T) {
	for operator, needsAll := range map[string]bool{
		"match: {by: [shop], within: «3h|4h», steps: {a: amount > 9, b: amount > 9}}":               false,
		"aggregate: {by: [shop], window: {last: «3h|4h»}, compute: {n: count()}}":                   false,
		"aggregate: {by: [shop], window: {last_rows: «3|4»}, expire: never, compute: {n: count()}}": true,
	} {
		t.Run(operator, func(t *testing.T) {
			inTwinRun(t, func(r *twinRun) {
				const last = "last: {from: sales, %s}"
				r.write(0, 10)
				r.must(r.run("p", fmt.Sprintf(last, editedVersion(operator, 0)), nil))
				r.trim("p_sales")
				r.write(10, 25)
				r.must(r.run("p", fmt.Sprintf(last, editedVersion(operator, 0)), nil))
				err := r.run("p", fmt.Sprintf(last, editedVersion(operator, 1)), &StatePolicy{Rebuild: []string{"all"}})
				if refused := strings.Contains(fmt.Sprint(err), "--accept-gap"); refused != needsAll || err != nil && !refused {
					r.t.Errorf("the rebuild ends with %v; it needs all rows: %t", err, needsAll)
				}
			})
		})
	}
}

// TestStrayRetractionStopsTheRun: an operator whose state was computed from other rows than its table has gave wrong
// results for good, without a word.
func TestStrayRetractionStopsTheRun(t *testing.T) {
	const totals = "totals: {from: sales, aggregate: {by: [shop], compute: {total: sum(amount)}}}\nsome: {from: totals, set: {total: total + 0}}\n"
	for name, reader := range map[string]string{
		"count":    "last: {from: some, aggregate: {by: [total], compute: {n: count()}}}",
		"max":      "last: {from: some, aggregate: {compute: {most: max(total)}}}",
		"top":      "last: {from: some, top: {rows: 2, order: total}}",
		"ties":     "last: {from: some, top: {rows: 2, order: total, ties: true}}",
		"table":    "last: {from: some, table: total}",
		"over":     "last: {from: some, over: {order: total, compute: {n: rank()}}}",
		"row_id":   "last: {from: some, table: {row_id: id}}",
		"many":     "last: {from: {left: some, right: shops}, join: {on: shop}}",
		"single":   "last: {from: {left: shops, right: some}, join: {on: shop}}",
		"both":     "last: {from: {left: shops, right: some}, join: {on: [], prefix: r_}}",
		"filtered": "last: {from: {left: some, right: shops}, join: {on: shop, keep: matched}}",
		"counted":  "last: {from: {left: shops, right: some}, join: {on: shop, keep: matched, where: total > 0}}",
	} {
		t.Run(name, func(t *testing.T) {
			inTwinRun(t, func(r *twinRun) {
				operators := totals + reader
				other := r.options(r.file("p", strings.Replace(operators, "+ 0", "+ 1000", 1)), Options{}).Graph
				some := func(g *dsl.Graph) *dsl.Node {
					return g.Nodes[slices.IndexFunc(g.Nodes, func(n *dsl.Node) bool { return n.Name == "some" })]
				}
				r.prepare = func(g *dsl.Graph) { some(g).Op.New = some(other).Op.New }
				r.write(0, 25)
				r.must(r.run("p", operators, nil))
				r.prepare = nil
				r.write(25, 45)
				for _, when := range []string{"at the retraction", "at the next start"} {
					err := r.run("p", operators, nil)
					if text := fmt.Sprint(err); !strings.Contains(text, "retracted a row that it never had") || !strings.Contains(text, "--rebuild-state last") {
						r.t.Fatalf("%s the run ends with: %v", when, err)
					}
				}
				r.must(r.run("p", operators, &StatePolicy{Rebuild: []string{"last"}}))
				r.must(r.run("p", operators, nil))
				r.must(r.run("q", operators, nil))
				if got, want := r.rows("p_out"), r.rows("q_out"); !maps.Equal(got, want) || len(want) == 0 {
					r.t.Errorf("the sink has\n%v\nwant\n%v", got, want)
				}
			})
		})
	}
}
