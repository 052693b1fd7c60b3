package upgrade

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	_ "github.com/millrace/millrace/connectors/postgres"
	_ "github.com/millrace/millrace/connectors/topic"
	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine/internal/committed"
	"github.com/millrace/millrace/engine/internal/plan"
	"github.com/millrace/millrace/internal/contract/statelayout"
	_ "github.com/millrace/millrace/operators/builtin"
)

// suppliedSources are the sources of the pipelines here. One is left out unless an operator reads it.
var suppliedSources = map[string]string{
	"sales":  `{topic: sales, schema: {at: timestamp, shop: string, amount: int64}, event_time: {field: at, out_of_order: 0s}}`,
	"visits": `{topic: visits, schema: {shop: string|null, door: string}}`,
	"shops":  `{topic: shops, schema: {shop: string, city: string}, table: shop, event_time: {idle: 1s}}`,
	"stores": `{postgres: {url: "postgres://127.0.0.1/db", table: stores}, schema: {shop: string, city: string}, table: shop, event_time: {idle: 1s}}`,
}

// suppliedEdit is two versions of some operators, of which the last has a sink. `«a|b»` is a in the old version, and b in the new.
type suppliedEdit struct {
	operators string
	released  bool // an earlier release has recorded the old version
}

// version returns the plan of the old version (0) or the new (1).
func (e suppliedEdit) version(t *testing.T, which int) *plan.Plan {
	t.Helper()
	text := e.operators
	for strings.Contains(text, "«") {
		before, rest, _ := strings.Cut(text, "«")
		choices, after, _ := strings.Cut(rest, "»")
		text = before + strings.SplitN(choices, "|", 2)[which] + after
	}
	file, last := "pipeline: p\nsources:\n", ""
	for name, source := range suppliedSources {
		if strings.Contains(text, ": "+name) {
			file += "  " + name + ": " + source + "\n"
		}
	}
	file += "operators:\n"
	sinks := "sinks:\n"
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			last, _, _ = strings.Cut(line, ":")
			file += "  " + line + "\n"
		}
	}
	g, err := dsl.Parse("p.yaml", []byte(file+sinks+"  out: {from: "+last+", topic: out}\n"), dsl.Catalog{})
	if err != nil {
		t.Fatal(err)
	}
	return plan.New(g)
}

// load returns the new version, and the state that the old one has left.
func (e suppliedEdit) load(t *testing.T) (*plan.Plan, oldState) {
	t.Helper()
	was, is := e.version(t, 0), e.version(t, 1)
	before, last := committed.NewEpoch(was), committed.NewEpoch(is)
	if _, err := before.Load(&committed.Recorded{}); err != nil {
		t.Fatal(err)
	}
	log := &committed.Recorded{Epoch: committed.Record{Epoch: 1, Names: before.Names.StableNames, Fingerprints: before.Fingerprints.Next, UpstreamHashes: map[string]string{}}}
	if f := log.Epoch.Fingerprints; e.released {
		f.Paths, f.Columns = nil, nil
		f.Streams = nil
	}
	old := oldState{last: last, recorded: &log.Epoch, layouts: map[*dsl.Node]statelayout.Stored{}}
	for _, f := range was.Stages {
		log.Epoch.UpstreamHashes[f.Head.Name] = committed.UpstreamHash(was.Graph, f.Head)
		for _, n := range suppliedNodes(is, f.Head.Name) {
			old.layouts[n] = statelayout.Stored{Version: f.Head.Op.StateVersion, Layout: f.Head.Op.StateLayout}
		}
	}
	if _, err := last.Load(log); err != nil {
		t.Fatal(err)
	}
	return is, old
}

func suppliedNodes(p *plan.Plan, names string) []*dsl.Node {
	return slices.DeleteFunc(slices.Clone(p.Graph.Nodes), func(n *dsl.Node) bool { return !slices.Contains(strings.Fields(names), n.Name) })
}

// supplies lists where the rows of a backfill come from, and what they lack.
func supplies(g *backfillGraph) string {
	var all []string
	for _, n := range g.nodes {
		switch rows, added := g.added[n]; {
		case n.Kind == dsl.Source && !added:
			all = append(all, "replay "+n.Name)
		case g.replaysFinals(g.original(n)):
			all = append(all, "finals of "+n.Name)
		case rows == nil:
		case rows.StoredRows == nil:
			all = append(all, "scan "+rows.owner.Name)
		case rows.keep != nil:
			all = append(all, "finals in "+rows.owner.Name)
		default:
			all = append(all, "rows in "+rows.owner.Name)
		}
	}
	for n, lack := range g.lacking {
		if _, columns, nulls := strings.Cut(lack, "null in "); nulls {
			all = append(all, fmt.Sprintf("%s lacks %s", n.Name, columns))
		} else {
			all = append(all, n.Name+" mixes")
		}
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

const (
	suppliedTotals = "totals: {from: sales, aggregate: {by: [shop], compute: {total: sum(amount)}}}\n"
	suppliedDays   = "days: {from: sales, aggregate: {by: [shop], window: {tumbling: 1d}, emit: on_change, compute: {total: sum(amount)}}}\n"
)

func TestBackfillReplaysOnlyWhatNoStateHas(t *testing.T) {
	for name, c := range map[string]struct {
		operators, rebuilt, reloaded string
		released, rewinds            bool
		want                         string
		withGaps                     string // if that is something else
	}{
		"a stream": {operators: suppliedTotals, rebuilt: "totals", want: "replay sales"},
		"a table":  {operators: suppliedTotals + "«|best: {from: totals, top: {rows: 3, order: total}}»", rebuilt: "best", want: "scan totals"},
		"a table that is rebuilt too": {
			operators: suppliedTotals + "best: {from: totals, top: {rows: 3, order: total}}", rebuilt: "totals best", want: "replay sales"},

		"a new lookup": {
			operators: suppliedTotals + "«|j: {from: {left: visits, right: totals}, join: {on: shop, lookup: true}}»", rebuilt: "j", want: "scan totals"},
		"a lookup keeps the rows that wait": {
			operators: suppliedTotals + "some: {from: totals, filter: total > «0|1»}\nj: {from: {left: visits, right: some}, join: {on: shop, lookup: true}}",
			rebuilt:   "j", want: "rows in j, scan totals"},
		"a lookup whose results are needed": {
			operators: suppliedTotals + "j: {from: {left: visits, right: totals}, join: {on: shop, lookup: true}}\nn: {from: j, aggregate: {compute: {n: sum(total)}}}",
			rebuilt:   "n", want: "replay visits, scan totals"},

		"a table that only a join stores": {
			operators: "j: {from: {left: visits, right: shops}, join: {on: shop, lookup: true}}\n«|n: {from: shops, aggregate: {compute: {n: count()}}}»",
			rebuilt:   "shops.table n", want: "rows in j"},
		"the same after an earlier release": {
			operators: "j: {from: {left: visits, right: shops}, join: {on: shop, lookup: true}}\n«|n: {from: shops, aggregate: {compute: {n: count()}}}»",
			rebuilt:   "shops.table n", released: true, want: "rows in j"},
		"a filter is put before that join": {
			operators: "«|some: {from: shops, filter: city != ''}»\nj: {from: {left: visits, right: «shops|some»}, join: {on: shop, lookup: true}}",
			rebuilt:   "j", want: "rows in j, rows in j"},
		"the join has only some of its rows": {
			operators: "some: {from: shops, filter: city != '«a|b»'}\nj: {from: {left: visits, right: some}, join: {on: shop, lookup: true}}",
			rebuilt:   "j", want: "replay shops, rows in j"},
		"a join by time replays the versions": {
			operators: "n: {from: shops, aggregate: {compute: {n: count()}}}\n«|j: {from: {left: sales, right: shops}, join: {on: shop}}»",
			rebuilt:   "j", want: "replay sales, replay shops"},
		"a database has no versions": {
			operators: "n: {from: stores, aggregate: {compute: {n: count()}}}\n«|j: {from: {left: sales, right: stores}, join: {on: shop}}»",
			rebuilt:   "j", want: "replay sales, scan stores.table"},
		"a snapshot serves every holder": {
			operators: "n: {from: stores, aggregate: {compute: {n: count()}}}\nj: {from: {left: visits, right: stores}, join: {on: shop, lookup: true}}",
			rebuilt:   "stores.table n", reloaded: "j", want: "replay stores", withGaps: "replay stores"},

		"a new reader of early results": {
			operators: suppliedDays + "«|best: {from: days, top: {rows: 3, order: total}}»", rebuilt: "best", want: "finals of days, replay sales, scan days"},
		"a ranking has the final windows": {
			operators: suppliedDays + "best: {from: days, top: {rows: «3|5», order: total}}", rebuilt: "best", want: "finals in best, scan days"},
		"no column tells which are final": {
			operators: suppliedDays + "m: {from: days, map: {total: total}}\nbest: {from: m, top: {rows: «3|5», order: total}}", rebuilt: "best", want: "rows in best"},
		"they have come another way": {
			operators: suppliedDays + "m: {from: days, filter: total > «0|1»}\nbest: {from: m, top: {rows: 3, order: total}}",
			rebuilt:   "best", want: "finals of days, replay sales, scan days"},
		"they lack a column": {
			operators: strings.Replace(suppliedDays, "}}}", "«|, most: 'max(amount) where amount > 1'»}}}", 1) + "best: {from: days, top: {rows: 3, order: total}}",
			rebuilt:   "best", want: "finals of days, replay sales, scan days", withGaps: "best lacks most, finals in best, scan days"},
		"they have a column too many": {
			operators: strings.Replace(suppliedDays, "}}}", "«, n: count()|»}}}", 1) + "best: {from: days, top: {rows: 3, order: total}}",
			rebuilt:   "best", want: "finals in best, scan days"},
		"a column means something else": {
			operators: strings.Replace(suppliedDays, "sum(", "«sum|max»(", 1) + "best: {from: days, top: {rows: 3, order: total}}",
			rebuilt:   "best", want: "finals of days, replay sales, scan days"},

		"a regular join has its stream": {
			operators: "some: {from: shops, filter: city != '«a|b»'}\nj: {from: {left: sales, right: some}, join: {on: shop, regular: true}}",
			rebuilt:   "j", want: "rows in j, scan shops.table"},
		"an earlier release does not say which side was edited": {
			operators: "some: {from: shops, filter: city != '«a|b»'}\nj: {from: {left: sales, right: some}, join: {on: shop, regular: true}}",
			rebuilt:   "j", released: true, want: "replay sales, scan shops.table", withGaps: "j mixes, rows in j, scan shops.table"},
		"its stream was edited": {
			operators: "big: {from: sales, filter: amount > «1|2»}\nj: {from: {left: big, right: shops}, join: {on: shop, regular: true}}",
			rebuilt:   "j", want: "replay sales, scan shops.table", withGaps: "j mixes, rows in j, scan shops.table"},
		"its stream has a new column that cannot be null": {
			operators: "big: {from: sales, set: {a: 1«|, b: 2»}}\nj: {from: {left: big, right: shops}, join: {on: shop, regular: true}}",
			rebuilt:   "j", want: "replay sales, scan shops.table"},
		"it has dropped rows with a null key": {
			operators: "j: {from: {left: sales, right: visits}, join: {on: shop, regular: true, prefix: r_«|, keep: right»}}",
			rebuilt:   "j", want: "replay visits, rows in j"},
		"a kept join of streams gives its pairs again": {
			operators: "j: {from: {left: sales, right: visits}, join: {on: shop, regular: true}}\n«|n: {from: j, aggregate: {compute: {n: count()}}}»",
			rebuilt:   "n", want: "rows in j, rows in j"},
		"a reload has no stream": {
			operators: "j: {from: {left: sales, right: shops}, join: {on: shop, regular: true}}", reloaded: "j", want: "scan shops.table"},
		"a rewind has no state": {
			operators: "j: {from: {left: sales, right: shops}, join: {on: shop, regular: true}}", rebuilt: "shops.table j", rewinds: true, want: "replay sales, replay shops"},

		"the latest rows of a stream": {
			operators: "t: {from: sales, table: shop}", rebuilt: "t", want: "replay sales", withGaps: "rows in t, t mixes"},
		"those of another key": {operators: "t: {from: sales, table: «shop|amount»}", rebuilt: "t", want: "replay sales"},
		"late rows of a table": {
			operators: suppliedDays + "n: {from: days.late, aggregate: {compute: {n: count()}}}", rebuilt: "n", want: "replay sales"},
	} {
		t.Run(name, func(t *testing.T) {
			p, old := suppliedEdit{c.operators, c.released}.load(t)
			if c.rewinds {
				old.layouts = nil
			}
			g := newBackfillGraph(inputs{plan: p, oldState: old, rebuilt: suppliedNodes(p, c.rebuilt), reloaded: suppliedNodes(p, c.reloaded)}, nil)
			if got := supplies(g); got != c.want {
				t.Errorf("the rows come from: %s\nwant: %s", got, c.want)
			}
			gaps := slices.DeleteFunc(g.sources(), func(n *dsl.Node) bool { return n.Source.ReplaysAhead })
			if got, want := supplies(g.avoidingReplayOf(gaps...)), cmp.Or(c.withGaps, c.want); got != want {
				t.Errorf("with gaps, the rows come from: %s\nwant: %s", got, want)
			}
		})
	}
}

// TestReaderIsConcernedOnlyByItsColumns: any new column of a table made all of its readers need a rebuild.
func TestReaderIsConcernedOnlyByItsColumns(t *testing.T) {
	const sum = "r: {from: totals, aggregate: {compute: {all: sum(total)}}}"
	totals := func(compute string) string {
		return "totals: {from: sales, aggregate: {by: [shop], compute: {" + compute + "}}}\n"
	}
	for name, c := range map[string]struct {
		operators           string
		released, concerned bool
	}{
		"no edit":                          {operators: totals("total: sum(amount)") + sum},
		"no edit since an earlier release": {operators: totals("total: sum(amount), half: count() / 2") + sum, released: true},
		"another column is added":          {operators: totals("total: sum(amount)«|, n: count()»") + sum},
		"so is one with an expression":     {operators: totals("total: sum(amount)«|, twice: 2 * count()»") + sum},
		"columns change places":            {operators: totals("«n: count(), |»total: sum(amount)«|, n: count()»") + sum},
		"its column is reworded":           {operators: totals("total: sum(«amount|(amount)»)") + sum},
		"it gets a call itself":            {operators: totals("total: sum(amount), n: count()") + strings.Replace(sum, "}}}", "«|, m: max(n)»}}}", 1)},
		"a map keeps the new column out": {
			operators: totals("total: sum(amount)«|, n: count()»") + "m: {from: totals, map: {total: total}}\nr: {from: m, top: {rows: 1, order: total}}"},

		"its column has another call":       {operators: totals("total: «sum|max»(amount)") + sum, concerned: true},
		"its column has another expression": {operators: totals("total: sum(amount) + «1|2»") + sum, concerned: true},
		"a filter reads the changed column": {
			operators: totals("total: sum(amount), n: «min|max»(amount)") + "f: {from: totals, filter: n > 1}\n" + strings.Replace(sum, "totals", "f", 1), concerned: true},
		"it stores whole rows": {
			operators: totals("total: sum(amount)«|, n: count()»") + "r: {from: totals, top: {rows: 1, order: total}}", concerned: true},
		"the new column can remove rows": {
			operators: strings.Replace(totals("total: sum(amount)«|, rest: count() % min(amount)»"), "from:", "on_error: drop, from:", 1) + sum, concerned: true},
	} {
		t.Run(name, func(t *testing.T) {
			p, old := suppliedEdit{c.operators, c.released}.load(t)
			if got := old.last.RetractsOtherRows(suppliedNodes(p, "r")[0], old.recorded); got != c.concerned {
				t.Errorf("it needs a rebuild: %t, want %t", got, c.concerned)
			}
		})
	}
}
