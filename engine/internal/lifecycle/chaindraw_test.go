package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	millisecond = second / 1000
	// longestOutOfOrder is the highest that a file has.
	longestOutOfOrder = 8 * second
)

// A chainDrawer draws a chainScenario: first the uncut pipeline, then its cuts, and then the steps.
type chainDrawer struct {
	*liveDrawer
	s       chainScenario
	streams []string // the ports that an operator can read
	inputs  []string // a busy one several times
}

func drawChain(seed uint64) chainScenario { return drawChainWith(seed, 2, 2, 3, 3, 3, 4) }

func drawUncutChain(seed uint64) chainScenario { return drawChainWith(seed, 1) }

// drawChainWith draws a chain that has one of some numbers of pipelines.
func drawChainWith(seed uint64, lengths ...int) chainScenario {
	random := rand.New(rand.NewPCG(seed, 17))
	length := lengths[random.IntN(len(lengths))]
	for {
		d := &chainDrawer{liveDrawer: &liveDrawer{drawer: &drawer{Rand: random, clock: firstTime}}}
		d.s.fileOf, d.s.topics = map[string]int{}, map[string]chainTopic{}
		d.drawNodes(max(2, length) + d.IntN(3))
		d.drawCuts(length)
		d.drawSteps()
		if d.s.isValid() && d.s.hasResults() {
			return d.s
		}
	}
}

func (d *chainDrawer) addInput(name string, outOfOrder int64) {
	topic := chainTopic{partitions: pick(d.drawer, 1, 2, 2, 3), idle: d.seconds(0, 1, 1, 1, 2), outOfOrder: outOfOrder}
	d.s.topics[name] = topic
	d.inputs = append(d.inputs, name)
}

func (d *chainDrawer) add(v verb, inputs ...[]string) string {
	name := fmt.Sprint("n", len(d.s.nodes)+1)
	d.s.nodes = append(d.s.nodes, node{name: name, inputs: inputs, verb: v})
	return name
}

// drawNodes draws operators that each read the one before.
func (d *chainDrawer) drawNodes(count int) {
	d.addInput("a", d.seconds(0, 2, 5))
	d.inputs = append(d.inputs, "a")
	d.streams = []string{"a"}
	for len(d.s.nodes) < count {
		last := []string{d.streams[len(d.streams)-1]}
		if len(d.s.nodes) == count-1 && d.oneIn(4) {
			d.add(aggregate{by: []string{"k"}, compute: []computed{{name: "n", function: "count"}, {name: "total", function: "sum", argument: "v"}}}, last)
			return
		}
		name := d.drawNode(last, len(d.s.nodes) == count-1)
		d.streams = append(d.streams, name)
	}
}

// drawNode prefers an operator that needs event time as the last one.
func (d *chainDrawer) drawNode(from []string, isLast bool) string {
	n := d.IntN(16)
	if isLast {
		n = 6 + d.IntN(10)
	}
	switch {
	case n < 3:
		return d.add(filter{pick(d.drawer, expr{}, expr{"v", ">", int64(1)}, expr{"v", ">", int64(3)})}, from)
	case n < 5:
		return d.add(set{"v", expr{"v", "+", 1 + d.Int64N(3)}}, from)
	case n < 6:
		return d.add(filter{}, append(from, d.drawOther(from[0])))
	case n < 8:
		return d.add(dedup{[]string{"k"}, d.seconds(1, 2), 0}, from)
	case n < 12:
		return d.add(d.drawWindow(), from)
	case n < 13:
		sums := aggregate{by: []string{"k"}, window: window{kind: "last", size: unlimited}, compute: []computed{{name: "total", function: "sum", argument: "v"}}}
		return d.add(shaped{verb: sums, ids: []string{"id"}, addend: []string{"total"}, at: "at"}, from)
	case n < 15 || slices.Contains(d.inputs, usersTopic):
		return d.add(d.drawIntervalJoin(), from, []string{d.drawOther(from[0])})
	}
	d.addInput(usersTopic, 0)
	users := d.add(versions{computed: d.oneIn(2)}, []string{usersTopic})
	return d.add(joinByTime(pick(d.drawer, "left", "left", "inner")), from, []string{users})
}

// joinByTime adds the id of a user's version to v.
func joinByTime(keep string) shaped {
	j := join{on: [2][]string{{"k"}, {"k"}}, keep: keep, prefix: "r_"}
	return shaped{verb: j, ids: []string{"id"}, addend: []string{"v", "r_id"}, at: "at"}
}

// drawOther returns a second input for an operator.
func (d *chainDrawer) drawOther(first string) string {
	if earlier := without(d.streams, first); len(earlier) > 0 && d.oneIn(2) {
		return pick(d.drawer, earlier...)
	}
	if !slices.Contains(d.inputs, "b") {
		d.addInput("b", d.seconds(0, 2, 5))
	}
	if d.oneIn(2) {
		return d.add(filter{}, []string{"b"})
	}
	return "b"
}

func (d *chainDrawer) drawWindow() shaped {
	size := d.seconds(1, 2, 4)
	w := pick(d.drawer, window{"tumbling", size, size, 0}, window{"tumbling", size, size, 0}, window{"hopping", 2 * size, size, 0}, window{"session", size, 0, 0})
	a := aggregate{by: []string{"k"}, window: w, compute: []computed{{name: "id", function: "max", argument: "id"}, {name: "v", function: "sum", argument: "v"}}}
	return shaped{verb: a, ids: []string{"id"}, addend: []string{"v"}, at: "window_end - duration(1)"}
}

func (d *chainDrawer) drawIntervalJoin() shaped {
	within := d.seconds(1, 2)
	j := join{on: [2][]string{{"k"}, {"k"}}, keep: pick(d.drawer, "inner", "left", "full"), prefix: "r_", within: &[2]int64{within, within}}
	s := shaped{verb: j, ids: []string{"id", "r_id"}, addend: []string{"v", "r_v"}, at: "max(at ?? r_at, r_at ?? at)"}
	if j.keep != "inner" {
		s.lag = within
	}
	return s
}

// drawCuts divides the nodes among files, and draws the topics between them.
func (d *chainDrawer) drawCuts(files int) {
	cuts := d.Perm(len(d.s.nodes) - 1)[:files-1]
	file := 0
	for i, n := range d.s.nodes {
		d.s.fileOf[n.name] = file
		if slices.Contains(cuts, i) {
			file++
		}
	}
	outOfOrder := d.s.topics["a"].outOfOrder
	for range files {
		d.s.files = append(d.s.files, chainFile{pick(d.drawer, 1, 1, 1, 2), pick(d.drawer, 0, 0, outOfOrder, outOfOrder+3*second)})
	}
	compacts := d.oneIn(4)
	for i, n := range d.s.nodes {
		d.s.topics[n.name] = d.drawTopic(n, compacts)
		if !d.oneIn(4) {
			d.s.nodes[i].verb = d.withWindowBound(n)
		}
	}
}

// drawTopic gives every topic keys if some are compacted, since a router passes its input's keys on.
func (d *chainDrawer) drawTopic(n node, compacts bool) chainTopic {
	t := chainTopic{partitions: pick(d.drawer, 1, 1, 2, 3), idle: d.seconds(1, 1, 2), key: pick(d.drawer, "k", "id", ""), forwards: d.oneIn(2)}
	if t.partitions == 1 && d.oneIn(3) {
		t.idle = 0
	}
	_, totals := n.verb.(aggregate)
	switch {
	case totals || d.s.hasVersions(n.name):
		t.key = "k"
	case compacts:
		t.key, t.compacted = pick(d.drawer, "k", "v"), len(d.s.readersOf(n.name)) == 1
	}
	return t
}

// withWindowBound lets other pipelines take a bound of a node's windows as their time, if only they read it.
func (d *chainDrawer) withWindowBound(n node) verb {
	s, _ := n.verb.(shaped)
	a, aggregates := s.verb.(aggregate)
	if !aggregates || a.window.trails() || d.s.isReadWithinFile(n.name) {
		return n.verb
	}
	s.at, s.shift = "window_end", 1
	if a.window.kind != "session" && d.oneIn(2) {
		s.at, s.shift = "window_start", 1-a.window.size
	}
	return s
}

func (d *chainDrawer) then(steps ...chainStep) {
	d.s.steps = append(d.s.steps, steps...)
}

func (d *chainDrawer) drawSteps() {
	if d.oneIn(2) {
		d.then(d.drawBacklog())
	}
	for _, file := range d.Perm(len(d.s.files)) {
		d.then(launch{file: file})
	}
	for range 2 + d.IntN(2) {
		d.then(d.drawFlow())
		d.drawIncident()
	}
	for _, name := range sortedKeys(d.s.topics) {
		if d.s.topics[name].compacted {
			d.then(compactTopic{name, inflow{d.drawRows(6+d.IntN(10), 2*second), 200 * time.Millisecond}})
		}
	}
	d.then(d.drawFlow())
}

func (d *chainDrawer) drawFlow() inflow {
	return inflow{d.drawRows(1+d.IntN(6), second), d.upTo(400 * time.Millisecond)}
}

func (d *chainDrawer) drawBacklog() inflow {
	return inflow{rows: d.drawRows(4+d.IntN(16), d.seconds(1, 3))}
}

// drawRows draws rows that are out of order by less than their input allows, whichever partitions are idle.
func (d *chainDrawer) drawRows(n int, longestGap int64) (rows []record) {
	for range n {
		d.ids++
		d.clock += millisecond * (1 + d.Int64N(longestGap/millisecond))
		name, k := pick(d.drawer, d.inputs...), pick(d.drawer, liveKeys[:3]...)
		split := d.IntN(12) // modulo the partitions that the topic has by then
		if name == usersTopic {
			split = slices.Index(liveKeys, k)
		}
		at := d.clock
		if most := d.s.topics[name].outOfOrder; most > 0 && d.oneIn(2) {
			at -= millisecond * d.Int64N(most/millisecond)
		}
		rows = append(rows, chainRecord(name, split, d.ids, k, 1+d.Int64N(6), at))
	}
	return rows
}

func (d *chainDrawer) drawIncident() {
	file := d.IntN(len(d.s.files))
	switch n := d.IntN(15); {
	case n < 2:
		d.then(pauseFile(file), lull(time.Second), d.drawBacklog(), lull(d.lasting(1, 3)), launch{file: file})
	case n < 5:
		d.then(halt{file, pick(d.drawer, 1, 2, 2), d.oneIn(2)}, d.drawBacklog(), lull(d.lasting(0, 3)))
		if d.oneIn(4) {
			d.then(launch{file, 1 + d.IntN(40)})
		}
		d.then(launch{file: file})
	case n < 7:
		d.drawGrowth()
	case n < 9:
		d.then(rewindFile{len(d.s.files) - 1, d.lasting(0, 2, 5), pick(d.drawer, 0, 0, 1+d.IntN(30))})
	case n < 12:
		d.drawBadDeploy()
	default:
		d.then(catchUp{})
	}
}

// drawGrowth leaves out the topics of tables, whose keys would move, and those whose readers would wait for an empty partition.
func (d *chainDrawer) drawGrowth() {
	topics := slices.DeleteFunc(d.s.usedTopics(), func(name string) bool {
		return d.s.readersOf(name) == nil || name == usersTopic || d.s.hasVersions(name) || d.s.topics[name].idle == 0
	})
	if len(topics) > 0 {
		d.then(addPartition(pick(d.drawer, topics...)))
	}
}

// hasResults reports whether the last node has some rows to show.
func (s chainScenario) hasResults() bool {
	return len(s.finalModel()[s.nodes[len(s.nodes)-1].name].rows) >= 3
}
