package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// A drawer draws a scenario: first the sources and the history, then one operator after another.
// It evaluates the model as it goes, so that it can prefer operators that have rows to show.
type drawer struct {
	*rand.Rand
	scenario
	ports model // after the whole history

	keys  int   // how many different ones the input has
	clock int64 // the highest event time so far
	ids   int64

	relational bool // see drawRelational
	regular    bool // see drawRegularJoin
	analytic   bool // see drawAnalytic
	clocked    bool // see drawClockFilter
	corrected  bool // see drawCorrectedWindow
	narrow     bool // see drawNarrowEdit
}

// draw draws a scenario in which one worker at a time runs the pipeline.
func draw(seed uint64) scenario { return drawWith(seed, (*drawer).drawSingle) }

// drawShared draws a scenario in which several workers share the pipeline.
func drawShared(seed uint64) scenario { return drawWith(seed, (*drawer).drawFleet) }

// drawWith completes a scenario whose sources and history come from begin.
func drawWith(seed uint64, begin func(*drawer)) scenario {
	random := rand.New(rand.NewPCG(seed, 0))
	for {
		if d := (&drawer{Rand: random}); determined(func() { begin(d); d.drawRest() }) == nil {
			return d.scenario
		}
	}
}

func (d *drawer) drawSingle() {
	d.keys = 3
	d.pipeline = pipeline{endless: d.IntN(5) < 2, tasks: 1 + d.IntN(3), statePartitions: 1 + d.IntN(3)}
	d.pipeline.tied = !d.pipeline.endless && d.oneIn(8)
	d.drawSources()
	d.drawHistory()
}

func (d *drawer) drawRest() {
	d.evaluate()
	d.ports = d.model(len(d.history))
	for range 1 + d.IntN(6) {
		switch {
		case d.corrected && (d.pipeline.nodes == nil || d.oneIn(5)):
			d.try(8, d.drawCorrectedWindow)
		case d.relational && d.oneIn(2):
			d.drawRelational()
		case d.analytic && d.oneIn(2):
			d.try(8, d.drawAnalytic)
		case d.clocked && d.oneIn(2):
			d.try(8, d.drawClockFilter)
		case d.regular && d.oneIn(2):
			d.try(8, d.drawRegularJoin)
		default:
			d.drawNode()
		}
	}
	d.drawSinks()
	for range d.IntN(3) {
		d.drawNeutralStep()
	}
	switch {
	case d.narrow:
		d.drawNarrowEdit()
	case d.pipeline.tied:
		d.drawNeutralStep()
	default:
		d.drawEdits()
		d.drawLoss()
	}
	d.drawStdout()
	d.drawBudgets()
	d.drawFeeds()
	d.drawRemotes()
	if d.pipeline.workers > 0 {
		d.drawSkew()
	}
	if d.corrected {
		d.requireCorrections()
	}
	d.evaluate()
}

func (d *drawer) oneIn(n int) bool { return d.IntN(n) == 0 }

// pick gives up if there is nothing to pick.
func pick[T any](d *drawer, from ...T) T {
	if len(from) == 0 {
		panic(undetermined("there is nothing to pick"))
	}
	return from[d.IntN(len(from))]
}

// some picks between least and most different names.
func (d *drawer) some(from []string, least, most int) (picked []string) {
	for range least + d.IntN(most-least+1) {
		picked = append(picked, pick(d, without(from, picked...)...))
	}
	return picked
}

func (d *drawer) seconds(from ...int64) int64 { return pick(d, from...) * second }

// readable returns the ports that an operator can read.
func (d *drawer) readable() []string {
	return slices.DeleteFunc(sortedKeys(d.ports), func(port string) bool { return d.ports[port].columns == nil || isRejects(port) })
}

// isRejects reports whether a port has late or failed rows, which only sinks read.
func isRejects(port string) bool {
	return slices.Contains([]string{".late", ".left_late", ".right_late", ".errors"}, port[len(owner(port)):])
}

// drawPort prefers ports that nothing reads yet, which makes pipelines deep.
func (d *drawer) drawPort() string {
	ports := d.readable()
	if unread := slices.DeleteFunc(slices.Clone(ports), func(port string) bool { return d.pipeline.isRead(owner(port)) }); len(unread) > 0 && !d.oneIn(4) {
		ports = unread
	}
	return pick(d, ports...)
}

// try draws changes to the pipeline until the model can follow one, and keeps that one.
func (d *drawer) try(attempts int, change func()) bool {
	before, ports := d.pipeline, d.ports
	for range attempts {
		d.pipeline, d.ports = before.clone(), ports
		if determined(change) == nil && determined(d.evaluate) == nil {
			d.ports = d.model(len(d.history))
			return true
		}
	}
	d.pipeline, d.ports = before, ports
	return false
}

func (d *drawer) drawNode() {
	name := d.drawVerbName()
	d.try(8, func() {
		n := d.newNode(name, d.drawPort())
		d.pipeline.nodes = append(d.pipeline.nodes, n)
		out := d.model(len(d.history))[n.name]
		if few := out.columns != nil && len(out.rows) < 2 && !d.pipeline.tied; few && !d.oneIn(8) || len(out.rows) > 150 {
			panic(undetermined("the operator has too few rows, or too many"))
		}
	})
}

func (d *drawer) drawVerbName() string {
	var names []string
	for _, name := range sortedKeys(verbs) {
		names = append(names, slices.Repeat([]string{name}, verbs[name].weight)...)
	}
	return pick(d, names...)
}

// newNode draws an operator that reads a port, and perhaps another one.
func (d *drawer) newNode(verb, port string) node {
	n := node{name: fmt.Sprint("n", len(d.pipeline.nodes)+1), inputs: [][]string{{port}}}
	if other := pick(d, d.readable()...); verb == "join" {
		n.inputs = append(n.inputs, []string{other})
	} else if a, b := d.ports[port], d.ports[other]; other != port && a.table == b.table && slices.Equal(a.columns, b.columns) && d.oneIn(2) {
		n.inputs[0] = append(n.inputs[0], other)
	}
	n.verb = d.drawVerb(verb, n)
	return n
}

func (d *drawer) drawVerb(name string, n node) verb {
	var in []relation
	for _, ports := range n.inputs {
		in = append(in, d.ports.merged(ports))
	}
	return verbs[name].draw(verbDrawer{d, n.name, in[0], in[len(in)-1]})
}

// drawSinks gives a sink to every port that nothing reads, and to some others.
func (d *drawer) drawSinks() {
	read := d.pipeline.clone()
	for _, port := range sortedKeys(d.ports) {
		r := d.ports[port]
		wanted := !read.isRead(owner(port)) || d.oneIn(5)
		if isRejects(port) {
			wanted = len(r.rows) > 0 && d.oneIn(2) || strings.HasSuffix(port, ".errors")
		}
		if wanted && r.columns != nil && (!r.table || r.key != nil) {
			d.addSink(port)
		}
	}
	if len(d.pipeline.sinks) == 0 {
		d.addSink(d.pipeline.sources[0].name)
	}
}

func (d *drawer) addSink(port string) *sink {
	name := fmt.Sprint("out", len(d.pipeline.sinks)+1)
	connector := pick(d, "topic", "file")
	if d.ports[port].unbound { // a file cannot take a corrected result back
		connector = "topic"
	}
	d.pipeline.sinks = append(d.pipeline.sinks, sink{name: name, from: port, connector: connector, target: name})
	return &d.pipeline.sinks[len(d.pipeline.sinks)-1]
}

// drawStdout lets a sink print its rows, if the history suits a sink that is at most once.
func (d *drawer) drawStdout() {
	d.try(d.IntN(2), func() { d.pipeline.sinks[d.IntN(len(d.pipeline.sinks))].connector = "stdout" })
}

// drawEdge returns the name of a port in some `from`, except those of late or failed rows.
func (d *drawer) drawEdge() *string {
	return pick(d, slices.DeleteFunc(d.pipeline.edges(), func(from *string) bool { return isRejects(*from) })...)
}

// insert puts a node on an edge.
func (d *drawer) insert(edge *string, n node) {
	n.name, n.inputs = fmt.Sprint("n", len(d.pipeline.nodes)+1), [][]string{{*edge}}
	at := 1 + slices.IndexFunc(d.pipeline.nodes, func(o node) bool { return o.name == owner(*edge) })
	*edge = n.name
	d.pipeline.nodes = slices.Insert(d.pipeline.nodes, at, n)
}

// drawNeutralStep inserts operators that the model passes every row through unchanged.
func (d *drawer) drawNeutralStep() {
	d.try(1, func() {
		edge := d.drawEdge()
		names := d.ports[*edge].names()
		name, aside := pick(d, names...), fmt.Sprint("aside", len(d.pipeline.nodes))
		for _, v := range pick(d, []verb{filter{}}, []verb{mapping{names}}, []verb{rename{name, aside}, rename{aside, name}}) {
			d.insert(edge, node{verb: v, neutral: true})
		}
	})
}
