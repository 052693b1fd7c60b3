package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// What these verbs emit on the way depends on watermarks and epochs, which the model does not know. So
// they stand in short pipelines whose last table it does know, under any history.
func TestTimes(t *testing.T) {
	playSeeds(t, func(seed uint64) scenario { return drawTimes(seed, (*drawer).drawSingle) }, testseed.Size(3, 60))
}

func TestTimesOnShards(t *testing.T) {
	testseed.Slow(t)
	playSeeds(t, func(seed uint64) scenario { return drawTimes(seed, (*drawer).drawFleet) }, 8)
}

func drawTimes(seed uint64, begin func(*drawer)) scenario {
	random := rand.New(rand.NewPCG(seed, 0))
	for {
		if d := (&drawer{Rand: random}); determined(func() { begin(d); d.drawTimedChain(); d.evaluate() }) == nil {
			return d.scenario
		}
	}
}

func (d *drawer) drawTimedChain() {
	s := &d.pipeline.sources[0]
	if len(d.pipeline.sources) > 1 || s.table || s.ends || s.connector == "generate" || d.pipeline.tied || count[follow](d.history) > 0 {
		panic(undetermined("the chain needs one stream"))
	}
	by, n := []string{"k"}, computed{name: "n", function: "count"}
	var chain []verb
	if s.byArrival = !d.pipeline.endless && d.oneIn(4); s.byArrival { // one that follows its input never comes to rest
		chain = []verb{perMillisecond{}, aggregate{by: by, compute: []computed{{name: "total", function: "sum", argument: "n"}}}}
	} else {
		e := expiring{source: *s, endless: d.pipeline.endless, after: d.seconds(2, 5, 12), verb: pick[verb](d, table{key: by}, table{key: by, order: "v"},
			aggregate{by: by, compute: []computed{n, {name: "d", function: "count_distinct", argument: "v"}, {name: "l", function: "last", argument: "id"}}})}
		if e.endless { // its last rows would leave no key
			e.after = d.pipeline.lastRows()[0].time - d.clock + d.seconds(0, 3, 8)
		}
		chain = pick(d, []verb{e}, []verb{e, changes{read: true}, mirror{}})
	}
	from := s.name
	for i, v := range chain {
		d.pipeline.nodes = append(d.pipeline.nodes, node{name: fmt.Sprint("n", i+1), inputs: [][]string{{from}}, verb: v})
		from = d.pipeline.nodes[i].name
	}
	if k := d.addSink(from); slices.ContainsFunc(chain, func(v verb) bool { return verbName(v) == "changes" }) {
		k.connector = "topic" // a file would add a second column change
	}
}

// An expiring is a table or an aggregate by k, with expire, that reads a source.
type expiring struct {
	verb    verb
	after   int64
	source  source
	endless bool
}

func (e expiring) String() string {
	return strings.TrimSuffix(e.verb.String(), "}") + ", expire: " + duration(e.after) + "}"
}

func (e expiring) apply(in ...relation) relation {
	counted := func(r row) int64 { return max(r.time, r.watermark) }
	if t, isTable := e.verb.(table); isTable && t.order == "" {
		counted = func(r row) int64 { return r.time }
	}
	living, watermark := in[0].emptied(), e.lastWatermark(in[0].rows)
	for _, group := range groups(in[0].rows, []string{"k"}) {
		group = sorted(group, func(a, b row) int { return int(counted(a) - counted(b)) })
		first := len(group) - 1
		for first > 0 && counted(group[first])-counted(group[first-1]) < e.after {
			first--
		}
		if counted(group[len(group)-1])+e.after > watermark {
			living.rows = append(living.rows, group[first:]...)
		}
	}
	return e.verb.apply(living)
}

func (e expiring) lastWatermark(rows []row) int64 {
	latest := slices.Repeat([]int64{never}, e.source.splits)
	for _, r := range rows {
		if latest[r.place.split] == never && r.piece > 0 {
			panic(undetermined("a new split can have rows behind the watermark"))
		}
		latest[r.place.split] = r.latest
	}
	if slices.Min(latest) == never {
		panic(undetermined("a split has no watermark"))
	}
	if e.endless {
		return pipeline{sources: []source{e.source}}.lastRows()[0].time - e.source.outOfOrder
	}
	return slices.Max(latest) - e.source.outOfOrder
}

// The model of changes has only each key's last row. So nothing but a mirror may read it.
type changes struct{ read bool }

func (d verbDrawer) changes() verb {
	d.require(d.in.key != nil && d.in.table)
	return changes{}
}

func (changes) String() string { return "changes: {before: old_}" }

func (c changes) apply(in ...relation) relation {
	if !c.read {
		return relation{}
	}
	out := in[0].keyedOutput()
	out.rows = in[0].rows
	return out
}

// A mirror makes a table again from its changes.
type mirror struct{}

func (mirror) String() string { return `table: {key: k, delete: 'change == "delete"'}` }

func (mirror) apply(in ...relation) relation { return table{key: []string{"k"}}.apply(in...) }

// A perMillisecond counts by the time of arrival. The model has one window for all, so only sums may be compared.
type perMillisecond struct{}

func (perMillisecond) String() string {
	return "aggregate: {by: [k], window: {tumbling: 1ms}, compute: {n: count()}}"
}

func (perMillisecond) apply(in ...relation) relation {
	out := aggregate{by: []string{"k"}, compute: []computed{{name: "n", function: "count"}}}.apply(in...)
	out.table, out.key = false, nil
	return out
}
