package lifecycle

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/dsl"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testkit/testseed"
)

// Law 2 for joins of tables of which only some columns are read. They get a branch of their own, since any sink
// of such a join would make it store all columns.

func TestNarrowJoinLaws(t *testing.T) { playSeeds(t, narrowScenario, testseed.Size(3, 30)) }

func TestRewindsOfNarrowJoins(t *testing.T) {
	unedited := func(seed uint64) scenario { // no rewind is drawn beside an edit
		s := narrowScenario(seed)
		s.history = slices.DeleteFunc(s.history, func(e event) bool {
			_, edits := e.(edit)
			return edits
		})
		return s
	}
	playSeeds(t, withRewinds(unedited), testseed.Size(1, 4))
}

func narrowScenario(seed uint64) scenario {
	return drawWith(seed, func(d *drawer) {
		d.narrow = true
		if seed%4 == 3 {
			d.drawFleet()
		} else {
			d.drawSingle()
		}
	})
}

// drawNarrowEdit adds such a branch and its edit. A crash may follow, and the edit may be undone.
func (d *drawer) drawNarrowEdit() {
	if d.pipeline.tied {
		panic(undetermined("a pipeline with ties is not edited"))
	}
	events := history{run{}, edit(1)}
	if d.oneIn(2) {
		events = append(events, crash{step: d.step()})
	}
	d.history = slices.Insert(d.history, 1+d.IntN(len(d.history)), events...)
	if !d.tryEdits(1, []func(int){d.readJoinedColumn}) {
		panic(undetermined("no join suits the pipeline"))
	}
	if d.oneIn(3) {
		d.tryUndo(1)
	}
}

// readJoinedColumn adds a column to a map behind a chain of joins. A total beside it must not notice.
func (d *drawer) readJoinedColumn(edit int) {
	port := d.drawPort()
	for range pick(d, 1, 1, 2) {
		port = d.addJoinOfTables(port)
	}
	rows := d.ports[port]
	read := d.some(without(rows.names(), rows.key...), 2, 2)
	if d.oneIn(2) {
		d.addTotal(port, computed{name: "n", function: "count", argument: read[0]})
	}
	n := d.addNode(port, mapping{slices.Concat(rows.key, read[:1])})
	n.edit, n.edited = edit, mapping{slices.Concat(rows.key, read)}
	n.refills = true
	d.addSink(n.name)
}

func (d *drawer) addJoinOfTables(l string) string {
	r := d.asTable(pick(d, d.readable()...))
	if !d.ports[l].table && d.oneIn(4) {
		return d.addEvaluated(d.nextVerb(l, r).regularJoin(), []string{l}, []string{r})
	}
	l = d.asTable(l)
	return d.addEvaluated(d.nextVerb(l, r).join(), []string{l}, []string{r})
}

// checkRefill holds the plan of such an edit to its promise: it needs no flag, and rebuilds nothing.
func (s scenario) checkRefill(e edit, plan []engine.OperatorState) {
	if !slices.ContainsFunc(s.pipeline.nodes, func(n node) bool { return n.edit == int(e) && n.refills }) {
		return
	}
	for _, o := range plan {
		inSteps := strings.Contains(o.Remedy, "first run the previous version")
		if !o.Sink && !inSteps && !strings.HasSuffix(o.Operator, ".gather") && (o.Refused || o.Fate == engine.StateRebuilt) {
			violated("reading another column of a join costs state", "%s is %s: %s", o.Operator, o.Fate, o.Why())
		}
	}
}

func TestNarrowJoinsAreDrawn(t *testing.T) {
	const seeds = 20
	refills := 0
	for seed := range uint64(seeds) {
		p := narrowScenario(seed).pipeline
		if !slices.Equal(narrowLayouts(p.in(nil)), narrowLayouts(p.in(version{1}))) {
			refills++
		}
	}
	if refills < seeds/2 {
		t.Errorf("only %d of %d edits change what a join stores", refills, seeds)
	}
}

// narrowed makes the joins of a pipeline with such a branch store what they would as parts of a query.
func (p pipeline) narrowed(g *dsl.Graph) *dsl.Graph {
	if !slices.ContainsFunc(p.nodes, func(n node) bool { return n.refills }) {
		return g
	}
	var names []string
	for _, n := range g.Nodes {
		names = append(names, n.Name)
	}
	return g.WithNarrowJoins(names)
}

func narrowLayouts(p pipeline) (layouts []string) {
	for _, n := range p.narrowed(must(p.parse())).Nodes {
		if len(n.Inputs) > 1 {
			layouts = append(layouts, n.Op.StateLayout.Encode())
		}
	}
	return layouts
}
