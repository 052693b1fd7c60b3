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

	clock int64 // the highest event time so far
	ids   int64
}

func draw(seed uint64) scenario {
	for d := (&drawer{Rand: rand.New(rand.NewPCG(seed, 0))}); ; d = (&drawer{Rand: d.Rand}) {
		d.pipeline = pipeline{endless: d.IntN(5) < 2, tasks: 1 + d.IntN(3), statePartitions: 1 + d.IntN(3)}
		d.pipeline.tied = !d.pipeline.endless && d.oneIn(8)
		d.drawSources()
		d.drawHistory()
		if d.determined() != nil {
			continue
		}
		d.ports = d.model(len(d.history))
		for range 1 + d.IntN(6) {
			d.drawNode()
		}
		d.drawSinks()
		for range d.IntN(3) {
			d.drawNeutralStep()
		}
		if d.pipeline.tied {
			d.drawNeutralStep()
		} else {
			d.drawEdits()
			d.drawLoss()
		}
		d.drawStdout()
		if d.determined() == nil {
			return d.scenario
		}
	}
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

func (d *drawer) drawSources() {
	topics := d.pipeline.endless && !d.oneIn(3)
	for i := range 1 + d.IntN(3) {
		s := source{name: fmt.Sprint("s", i+1), connector: "file", splits: pick(d, 1, 1, 2, 3), table: d.oneIn(5) || i > 0 && d.oneIn(3)}
		if topics && !d.oneIn(5) {
			s.connector, s.history = "topic", s.table && d.oneIn(2)
		}
		switch {
		case s.isReferenceFile():
			s.splits = 1
		case !s.table && !d.pipeline.endless && d.oneIn(15):
			s.connector, s.splits = "generate", 1
		case !s.table:
			s.outOfOrder = d.seconds(0, 2, 5)
		}
		d.pipeline.sources = append(d.pipeline.sources, s)
	}
}

func (d *drawer) drawHistory() {
	d.clock = firstTime
	growing := slices.DeleteFunc(slices.Clone(d.pipeline.sources), func(s source) bool { return s.table && d.oneIn(2) })
	d.history = history{d.drawPiece(d.pipeline.sources, 4)}
	if d.pipeline.tied {
		return
	}
	for range pick(d, 0, 1, 1, 2, 2, 3) {
		d.drawInterlude()
		d.history = append(d.history, d.drawPiece(growing, 0))
	}
	if d.oneIn(2) {
		d.drawInterlude()
	}
	if d.pipeline.endless && !slices.ContainsFunc(d.pipeline.sources, func(s source) bool { return s.connector == "topic" }) && !d.oneIn(3) {
		d.history = slices.Insert(d.history, 1+d.IntN(len(d.history)), history{run{}, follow{}}...)
	}
}

func (d *drawer) step() int { return 1 + d.IntN(pick(d, 8, 16, 40)) }

// drawInterlude draws what happens between two arrivals.
func (d *drawer) drawInterlude() {
	d.history = append(d.history, pick(d, []history{
		{run{}}, {run{}}, {run{}}, {run{}},
		{stop{d.step()}},
		{run{}, stop{d.step()}},
		{run{}, wipe{}},
		{crash{d.step(), d.oneIn(2)}},
		{crash{d.step(), d.oneIn(2)}, run{}},
		{crash{d.step(), false}, wipe{}, crash{d.step(), d.oneIn(2)}},
		{freeze{d.step(), d.oneIn(2)}},
		{freeze{d.step(), d.oneIn(2)}, wake{}},
	}...)...)
}

// drawPiece draws rows of few keys, many of them at equal times and some out of order.
func (d *drawer) drawPiece(sources []source, least int) (piece arrive) {
	var order []source
	for _, s := range sources {
		if s.connector != "generate" {
			order = append(order, slices.Repeat([]source{s}, least+d.IntN(9))...)
		}
	}
	d.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	for _, s := range order {
		key := d.IntN(3)
		r := record{source: s.name, values: values{
			"k": string(rune('a' + key)), "g": pick[any](d, "a", "b", "b", "x", nil), "v": pick[any](d, d.Int64N(10), d.Int64N(10), d.Int64N(4), nil),
		}}
		if s.table {
			d.clock += second // later than any row that may have been joined with the table
			r.time, r.split, r.deletes = d.clock, key%s.splits, d.oneIn(5)
		} else {
			d.clock, d.ids = d.clock+d.seconds(0, 0, 0, 1, 1, 2, 3, 8), d.ids+1
			r.time, r.split = d.clock-d.seconds(0, 0, 0, 0, 0, 0, 0, 1, 3, 6, 25), d.IntN(s.splits)
			r.values["id"], r.values["xs"] = d.ids, []any{d.Int64N(4), d.Int64N(4)}[:d.IntN(3)]
		}
		r.values["at"] = timestamp(r.time)
		piece = append(piece, r)
	}
	return piece
}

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
	before := d.pipeline
	for range attempts {
		d.pipeline = before.clone()
		if determined(change) == nil && d.determined() == nil {
			d.ports = d.model(len(d.history))
			return true
		}
	}
	d.pipeline = before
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
	} else if a, b := d.ports[port], d.ports[other]; other != port && !a.table && !b.table && slices.Equal(a.columns, b.columns) && d.oneIn(2) {
		n.inputs[0] = append(n.inputs[0], other)
	}
	n.verb = d.drawVerb(verb, n)
	return n
}

func (d *drawer) drawVerb(name string, n node) verb {
	var in []relation
	for _, ports := range n.inputs {
		in = append(in, d.ports[ports[0]])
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
	d.pipeline.sinks = append(d.pipeline.sinks, sink{name: name, from: port, connector: pick(d, "topic", "file"), target: name})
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

func (d *drawer) drawLoss() {
	var losses []history
	for _, s := range d.pipeline.sources {
		switch {
		case s.isReferenceFile():
			losses = append(losses, history{emptyReference(s.name)})
		case d.history.version() != nil: // a rebuild would not repeat the edits, nor find what retention has deleted
		case s.connector == "topic" && d.oneIn(2):
			losses = append(losses, history{retentionGap(s.name)})
		default:
			loss := changelogLoss{d.IntN(d.pipeline.statePartitions)}
			losses = append(losses, history{loss}, history{run{}, wipe{}, loss}, history{loss, wipe{}})
		}
	}
	if len(losses) > 0 && d.oneIn(4) {
		d.history = slices.Insert(d.history, 1+d.IntN(len(d.history)), pick(d, losses...)...)
	}
}
