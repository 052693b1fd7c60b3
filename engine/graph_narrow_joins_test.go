package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/monitor"
	"github.com/millrace/millrace/internal/testkit/testseed"
	"github.com/millrace/millrace/internal/testkit/testwait"
)

const (
	salesTable = "t: {from: sales, table: at}\n"
	salesJoin  = salesTable + "j: {from: {left: t, right: shops}, join: {on: shop}}\n"
	salesQuery = salesTable + "j: {sql: 'SELECT shop, city, at FROM t JOIN shops USING (shop)'} # from: shops\n"
	byCity     = "last: {from: j, aggregate: {by: [city], compute: {n: count()}}}"
	salesChain = salesJoin + "v: {from: visits, table: shop}\nk: {from: {left: j, right: v}, join: {on: shop, keep: left}}\n" +
		"n: {from: k, aggregate: {by: [shop], compute: {n: count()}}}\nlast: {from: k, map: {at: at, shop: shop«|, city: city»}}"
)

// narrowAll makes every join store only the columns that are read, as release a31245e9 did.
func narrowAll(o *Options) {
	var names []string
	for _, n := range o.Graph.Nodes {
		names = append(names, n.Name)
	}
	o.Graph = o.Graph.WithNarrowJoins(names)
}

// inNarrowRun is inTwinRun with narrowAll.
func inNarrowRun(t *testing.T, test func(*twinRun)) {
	inTwinRun(t, func(r *twinRun) {
		r.tune = narrowAll
		test(r)
	})
}

// storedColumns returns what the joins of pipeline p would store of each input; nothing stands for all.
func (r *twinRun) storedColumns(operators string) string {
	var all []string
	for _, n := range GraphForPositions(r.t.Context(), r.options(r.file("p", operators), Options{})).Nodes {
		if len(n.Inputs) > 1 {
			all = append(all, fmt.Sprint(n.Needs))
		}
	}
	return strings.Join(all, " ")
}

// age runs pipeline p, and deletes its input.
func (r *twinRun) age(operators string) {
	r.write(0, 25)
	r.must(r.run("p", operators, nil))
	for _, topic := range twinTopics {
		r.trim("p_" + topic)
	}
}

// wantFreshResults compares p with a fresh start, before and after more input.
func (r *twinRun) wantFreshResults(operators string) {
	for _, to := range []int{25, 45} {
		r.write(25, to)
		r.must(r.run("p", operators, nil))
		r.must(r.run("q", operators, nil))
		if got, want := r.rows("p_out"), r.rows("q_out"); !maps.Equal(got, want) || len(want) == 0 {
			r.t.Errorf("the sink has\n%v\nwant\n%v", got, want)
		}
	}
}

func TestJoinIsRefilledWithoutInput(t *testing.T) {
	const days = "d: {from: sales, aggregate: {by: [shop], window: {tumbling: 1d}, emit: on_change, compute: {total: sum(amount)}}}\n"
	for name, c := range map[string]struct{ operators, stores string }{
		"one more column": {salesJoin + "last: {from: j, map: {at: at«|, city: city»}}", "[[at shop] [shop]]"},
		"one less":        {salesJoin + "last: {from: j, map: {at: at«, city: city|»}}", "[[at shop] []]"},
		"all":             {salesJoin + "last: {from: j, map: {at: at«|, city: city, amount: amount»}}", "[[at shop] [shop]]"},
		"a chain":         {salesChain, "[[at shop] [shop]] [[at shop] [shop]]"},
		"a condition": {salesTable + "j: {from: {left: t, right: shops}, join: {on: shop, keep: left, where: city != 'c1'}}\n" +
			"last: {from: j, map: {at: at, city: city«|, amount: amount»}}", "[[at shop] []]"},
		"both sides kept": {salesTable + "j: {from: {left: t, right: shops}, join: {on: shop, keep: full}}\n" +
			"last: {from: j, drop: [amount«, city|»]}", "[[at shop] [shop]]"},
		"existence": {salesTable + "j: {from: {left: t, right: shops}, join: {on: shop, keep: matched}}\n" +
			"last: {from: j, map: {at: at«|, amount: amount»}}", "[[at shop] [shop]]"},
		"a single row": {salesTable + "s: {from: t, aggregate: {compute: {n: count(), total: sum(amount)}}}\nj: {from: {left: t, right: s}, join: {on: []}}\n" +
			"last: {from: j, map: {at: at«|, total: total»}}", "[[at] [n]]"},
		"a stream": {"j: {from: {left: sales, right: shops}, join: {on: shop, regular: true}}\n" +
			"last: {from: j, map: {row_id: row_id, shop: shop«|, city: city, amount: amount»}}", "[[] [shop]]"},
		"final windows": {days + "j: {from: {left: d, right: shops}, join: {on: shop}}\n" +
			"last: {from: j, map: {shop: shop, window_start: window_start«|, city: city, total: total»}}", "[[] [shop]]"},
	} {
		edit := func(r *twinRun) {
			was := editedVersion(c.operators, 0)
			r.age(was)
			if got := r.storedColumns(was); got != c.stores {
				r.t.Errorf("the joins store %s, want %s", got, c.stores)
			}
			r.wantFreshResults(editedVersion(c.operators, 1))
		}
		t.Run(name, func(t *testing.T) { inNarrowRun(t, edit) })
		t.Run(name+", on disk", func(t *testing.T) {
			testseed.Slow(t)
			inNarrowRun(t, func(r *twinRun) {
				r.prepare = func(g *dsl.Graph) { g.Options.StateMemory = 1 << 10 }
				edit(r)
			})
		})
	}
}

func TestRebuildBehindARefilledJoin(t *testing.T) {
	inNarrowRun(t, func(r *twinRun) {
		r.edit(salesJoin+"last: {from: j, aggregate: {by: [shop], compute: {n: count()«|, total: sum(amount)»}}}", "")
	})
}

// Either file can follow a refill that was interrupted at any commit.
func TestInterruptedRefill(t *testing.T) {
	for i := range 2 * testseed.Size(2, 6) {
		commit, next := int64(1+i/2), i%2
		t.Run(fmt.Sprintf("at commit %d, then version %d", commit, next), func(t *testing.T) {
			inNarrowRun(t, func(r *twinRun) {
				r.age(editedVersion(salesChain, 0))
				ctx, cancel := context.WithCancel(r.t.Context())
				defer cancel()
				var commits atomic.Int64
				o := r.options(r.file("p", editedVersion(salesChain, 1)), Options{StateDir: r.dir + "/p"})
				o.Graph.Options.UncommittedMaxBytes = 1 << 10
				o.Cluster = intercepted{spying{o.Cluster, func(req kmsg.Request) {
					if req.Key() == kmsg.EndTxn.Int16() && commits.Add(1) == commit {
						cancel()
					}
				}}}
				p, err := open(o)
				r.must(err)
				_ = p.Run(ctx) // it is interrupted
				r.must(p.Close())
				r.wantFreshResults(editedVersion(salesChain, next))
			})
		})
	}
}

// Whole rows are what earlier releases store, and their workers share a pipeline only with those of the same version.
func TestWholeRowsStayWhole(t *testing.T) {
	inNarrowRun(t, func(r *twinRun) {
		r.age(salesJoin + "last: {from: j, filter: amount >= 0}")
		const fewer = salesJoin + "last: {from: j, map: {at: at}}"
		r.wantFreshResults(fewer)
		o := r.options(r.file("p", fewer), Options{})
		if got, want := Version(GraphForPositions(r.t.Context(), o)), Version(o.Graph.WithNarrowJoins(nil)); got != want {
			r.t.Errorf("the version is %s, want %s", got, want)
		}
	})
}

func TestErrorRowsBehindAJoinHaveAllColumns(t *testing.T) {
	inNarrowRun(t, func(r *twinRun) {
		r.write(0, 5)
		file := r.file("p", salesJoin+"last: {from: j, map: {at: at, n: int(shop)}}") + "  failed: {from: errors, topic: failed}\n"
		p, err := open(r.options(file, Options{StateDir: r.dir}))
		r.must(err)
		r.must(errors.Join(p.Run(r.t.Context()), p.Close()))
		rows := slices.Collect(maps.Keys(r.rows("failed")))
		if len(rows) == 0 || !strings.Contains(rows[0], `"amount":`) || !strings.Contains(rows[0], `"city":"c`) {
			r.t.Errorf("the error rows are %q", rows)
		}
	})
}

// A file joined carts with users and summed by city. A read of the join by key had four of its six columns.
func TestReadOfAJoinHasAllColumns(t *testing.T) {
	const sale = `"at":"2026-01-01T01:00:00Z","shop":"s1","amount":2,"city":"c1"`
	joinWith := func(keep string) string { return strings.Replace(salesJoin, "on: shop", "on: shop, keep: "+keep, 1) }
	for name, c := range map[string]struct{ operators, want string }{
		"inner": {salesJoin + byCity, sale},
		"left":  {joinWith("left") + byCity, sale},
		"full":  {joinWith("full") + byCity, sale},
		"a chain": {strings.Replace(salesJoin, "j:", "i:", 1) + "v: {from: visits, table: shop}\n" +
			"j: {from: {left: i, right: v}, join: {on: shop, keep: left}}\n" + byCity, sale + `,"id":null`},
		"a query": {strings.Replace(salesQuery, "shop, city, at", "at, shop, amount, city", 1) + byCity, sale},
	} {
		for _, upgraded := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", upgraded=", upgraded), func(t *testing.T) {
				inTwinRun(t, func(r *twinRun) {
					r.write(0, 2)
					if upgraded {
						r.tune = narrowAll
						r.must(r.run("p", c.operators, nil))
						r.tune = nil
						r.trim("p_sales")
					}
					w := r.start(strings.ReplaceAll(r.file("p", c.operators), ", end: latest", ""), Options{})
					var got, all Rows
					testwait.Until(r.t, "a joined row", func() bool {
						got, _ = w.Get(r.t.Context(), "j", KeyValue{Text: "s1"})
						all, _ = w.Scan(r.t.Context(), "j", "", 100)
						return strings.Contains(fmt.Sprint(rowTexts(got)), `"c1"`) && strings.Contains(fmt.Sprint(rowTexts(all)), `"c1"`)
					})
					for _, rows := range []Rows{got, all} {
						if !strings.Contains(fmt.Sprint(rowTexts(rows)), c.want) {
							r.t.Errorf("the rows are %s, want %s", rows.Rows, c.want)
						}
					}
				})
			})
		}
	}
}

func TestAJoinWithinAQueryStoresWhatIsSelected(t *testing.T) {
	inTwinRun(t, func(r *twinRun) {
		const query = salesTable + "j: {sql: 'SELECT shop, city«|, amount» FROM t JOIN shops USING (shop)'} # from: shops\n" + byCity
		for version, want := range []string{"[[at shop] []]", "[]"} {
			if got := strings.ReplaceAll(r.storedColumns(editedVersion(query, version)), "[[] []]", "[]"); got != want {
				r.t.Errorf("the join stores %s, want %s", got, want)
			}
		}
	})
}

func TestANarrowJoinKeepsTheCallersGraph(t *testing.T) {
	inTwinRun(t, func(r *twinRun) {
		o := r.options(r.file("p", salesQuery+byCity), Options{StateDir: r.dir})
		at := slices.IndexFunc(o.Graph.Nodes, func(n *dsl.Node) bool { return len(n.Inputs) > 1 })
		o.Graph.Nodes[at].Parallelism = 3
		if j := GraphForPositions(r.t.Context(), o).Nodes[at]; !isNarrow(j) || j.Parallelism != 3 {
			r.t.Errorf("the join stores %v, with a parallelism of %d", j.Needs, j.Parallelism)
		}
		p, err := open(o)
		r.must(err)
		defer p.Close()
		if !slices.ContainsFunc(p.Stats().Edges, func(e monitor.EdgeStats) bool { return e.Edge.From == o.Graph.Nodes[at] }) {
			r.t.Error("the statistics lack the caller's join")
		}
	})
}
