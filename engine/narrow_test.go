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
	"github.com/millrace/millrace/internal/testseed"
	"github.com/millrace/millrace/internal/testwait"
)

const (
	salesTable = "t: {from: sales, table: at}\n"
	salesJoin  = salesTable + "j: {from: {left: t, right: shops}, join: {on: shop}}\n"
	salesChain = salesJoin + "v: {from: visits, table: shop}\nk: {from: {left: j, right: v}, join: {on: shop, keep: left}}\n" +
		"n: {from: k, aggregate: {by: [shop], compute: {n: count()}}}\nlast: {from: k, map: {at: at, shop: shop«|, city: city»}}"
)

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
		t.Run(name, func(t *testing.T) { inTwinRun(t, edit) })
		t.Run(name+", on disk", func(t *testing.T) {
			testseed.Slow(t)
			inTwinRun(t, func(r *twinRun) {
				r.prepare = func(g *dsl.Graph) { g.Options.StateMemory = 1 << 10 }
				edit(r)
			})
		})
	}
}

func TestRebuildBehindARefilledJoin(t *testing.T) {
	inTwinRun(t, func(r *twinRun) {
		r.edit(salesJoin+"last: {from: j, aggregate: {by: [shop], compute: {n: count()«|, total: sum(amount)»}}}", "")
	})
}

// Either file can follow a refill that was interrupted at any commit.
func TestInterruptedRefill(t *testing.T) {
	for i := range 2 * testseed.Size(2, 6) {
		commit, next := int64(1+i/2), i%2
		t.Run(fmt.Sprintf("at commit %d, then version %d", commit, next), func(t *testing.T) {
			inTwinRun(t, func(r *twinRun) {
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
	inTwinRun(t, func(r *twinRun) {
		r.age(salesJoin + "last: {from: j, filter: amount >= 0}")
		const fewer = salesJoin + "last: {from: j, map: {at: at}}"
		r.wantFreshResults(fewer)
		o := r.options(r.file("p", fewer), Options{})
		if got, want := Version(GraphForPositions(r.t.Context(), o)), Version(o.Graph); got != want {
			r.t.Errorf("the version is %s, want %s", got, want)
		}
	})
}

func TestErrorRowsBehindAJoinHaveAllColumns(t *testing.T) {
	inTwinRun(t, func(r *twinRun) {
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

func TestReadOfAJoinShowsWhatItStores(t *testing.T) {
	const some = salesJoin + "last: {from: j, map: {at: at, city: city}}"
	for operators, want := range map[string]string{
		some: `{"at":"2026-01-01T01:00:00Z","shop":"s1","city":"c1"}`,
		some + "\nserved: {from: j, filter: 'true'}": `{"at":"2026-01-01T01:00:00Z","shop":"s1","amount":2,"city":"c1"}`,
	} {
		read := func(r *twinRun) {
			r.write(0, 2)
			p, err := open(r.options(strings.ReplaceAll(r.file("p", operators), ", end: latest", ""), Options{StateDir: r.dir}))
			r.must(err)
			ctx, cancel := context.WithCancel(r.t.Context())
			done := make(chan error, 1)
			go func() { done <- p.Run(ctx) }()
			var got Rows
			testwait.Until(r.t, "a joined row", func() bool {
				got, _ = p.Get(ctx, "j", KeyValue{Text: "s1"})
				return len(got.Rows) > 0
			})
			cancel()
			<-done
			r.must(p.Close())
			if !slices.Equal(rowTexts(got), []string{want}) {
				r.t.Errorf("the key has %s, want %s", got.Rows, want)
			}
		}
		t.Run(want, func(t *testing.T) { inTwinRun(t, read) })
	}
}

func TestANarrowJoinKeepsTheCallersGraph(t *testing.T) {
	inTwinRun(t, func(r *twinRun) {
		o := r.options(r.file("p", salesJoin+"last: {from: j, map: {at: at, city: city}}"), Options{StateDir: r.dir})
		at := slices.IndexFunc(o.Graph.Nodes, func(n *dsl.Node) bool { return n.Name == "j" })
		o.Graph.Nodes[at].Parallelism = 3
		if j := GraphForPositions(r.t.Context(), o).Nodes[at]; j.Needs[0] == nil || j.Parallelism != 3 {
			r.t.Errorf("the join stores %v, with a parallelism of %d", j.Needs, j.Parallelism)
		}
		p, err := open(o)
		r.must(err)
		defer p.Close()
		if !slices.ContainsFunc(p.Stats().Edges, func(e EdgeStats) bool { return e.Edge.From == o.Graph.Nodes[at] }) {
			r.t.Error("the statistics lack the caller's join")
		}
	})
}
