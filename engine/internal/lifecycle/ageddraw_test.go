package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// lifeDays is the time by which the input of every life has ended.
const lifeDays = 30

// A lifeDrawer draws a life. It follows the file as if no edit were refused.
type lifeDrawer struct {
	*drawer
	file  blueprint
	names int

	// byWindow is set if most operators read early results, and have the window in their key.
	byWindow bool
}

func drawLife(seed uint64) life {
	d := &lifeDrawer{drawer: &drawer{Rand: rand.New(rand.NewPCG(seed, 12)), clock: 2 * day}}
	l := life{seed: seed, tasks: 1 + d.IntN(2), statePartitions: 1 + d.IntN(3)}
	d.file = blueprint{bounded: d.oneIn(5), splits: 1, second: pick(d.drawer, secondAbsent, secondAbsent, secondMerged)}
	if !d.file.bounded {
		d.file.latest, d.file.splits = d.oneIn(5), 1+d.IntN(2)
		if d.oneIn(12) {
			l.workers, l.statePartitions = 2, 2+d.IntN(2)
		}
	}
	if d.oneIn(5) {
		l.budget = &budget{pick[int64](d.drawer, 0, 64<<10), 300, time.Hour}
	}
	d.byWindow = seed%4 == 0
	d.file.parts = []part{d.newPart(d.aggregateOf(streamPort), streamPort)}
	if d.byWindow {
		d.revise(func() revision {
			return addParts(d.newPart(pick[verb](d.drawer, d.topOf("n1"), d.aggregateOf("n1")), "n1"))
		})
	}
	for range d.IntN(4) {
		d.revise(func() revision { return addParts(d.newParts(true)...) })
	}
	l.file = d.file.clone()
	l.steps = []step{d.arrival(2 + d.IntN(3))}
	for range 1 + d.IntN(3) {
		if !d.oneIn(4) {
			l.steps = append(l.steps, d.deletion())
		}
		l.steps = append(l.steps, d.change())
		if !d.oneIn(4) {
			l.steps = append(l.steps, d.arrival(d.IntN(3)))
		}
	}
	l.steps = append(l.steps, d.arrival(2))
	return l
}

// revise draws revisions until one gives another valid file, and applies that. It returns nil if it finds none, as for
// an edit of calls once the last aggregate is removed.
func (d *lifeDrawer) revise(draw func() revision) revision {
	for range 1000 {
		var r revision
		if f := d.file.clone(); determined(func() { r = draw() }) == nil && r(&f) && f.String() != d.file.String() && f.isValid() {
			d.file = f
			return r
		}
	}
	return nil
}

func (d *lifeDrawer) newPart(v verb, from ...string) part {
	d.names++
	return part{name: fmt.Sprint("n", d.names), from: from, verb: v}
}

func (d *lifeDrawer) port(name string) relation { return past{file: d.file}.evaluate(reading{})[name] }

// partsThat returns the names of some parts.
func (d *lifeDrawer) partsThat(are func(part) bool) (names []string) {
	for _, p := range d.file.parts {
		if are(p) {
			names = append(names, p.name)
		}
	}
	return names
}

// newParts draws an operator with state, and perhaps a filter before it. Only the first file can add the source t.
func (d *lifeDrawer) newParts(first bool) (parts []part) {
	inputs := d.partsThat(func(p part) bool { return p.hasState() && !p.looksUp() })
	if !d.file.bounded && (first || d.file.behind(tablePort) != nil) {
		inputs = append(inputs, tablePort)
	}
	from := pick(d.drawer, inputs...)
	in, filtered := d.port(from), from
	if in.table && d.oneIn(3) {
		parts = []part{d.newPart(d.filterOf(from), from)}
		filtered = parts[0].name
	}
	on := [2][]string{{"k"}, {"k"}}
	switch kind := d.IntN(9); {
	case kind < 2:
		return []part{d.newPart(d.aggregateOf(streamPort), streamPort)}
	case kind < 4:
		return append(parts, d.newPart(d.aggregateOf(from), filtered))
	case !in.table:
	case kind < 6:
		return append(parts, d.newPart(d.topOf(from), filtered))
	case kind == 6:
		return append(parts, d.newPart(join{on: on, keep: pick(d.drawer, "inner", "left"), prefix: "r_", regular: true}, streamPort, filtered))
	case from == tablePort: // the join would go by time
	case kind == 7:
		return append(parts, d.newPart(join{on: on, keep: "left", prefix: "r_", lookup: true}, probesPort, filtered))
	case slices.Equal(d.file.part(from).from, []string{streamPort}):
		return []part{d.newPart(join{on: on, keep: "inner", prefix: "r_", lookup: true}, streamPort, from)}
	}
	panic(undetermined("the operator does not suit its input"))
}

func (d *lifeDrawer) filterOf(port string) filter {
	return filter{expr{pick(d.drawer, d.port(port).names(number)...), pick(d.drawer, ">", ">", "<="), 1 + d.Int64N(5)}}
}

// topOf orders last by a column that differs between all rows.
func (d *lifeDrawer) topOf(port string) top {
	in := d.port(port)
	unique := pick(d.drawer, slices.DeleteFunc(in.names(), func(name string) bool { return name != "id" && name != "newest" })...)
	by := slices.DeleteFunc(in.names(), func(name string) bool { return name != "k" && name != "g" && name != "window_start" })
	return top{rows: 1 + d.IntN(3), by: d.withWindow(d.some(by, 0, min(1, len(by))), port), order: append(d.some(without(in.names(number), unique), 0, 1), unique)}
}

// withWindow adds the window to most keys behind early results, if the life is about those.
func (d *lifeDrawer) withWindow(by []string, port string) []string {
	if d.byWindow && d.file.byWindow(port) && !slices.Contains(by, "window_start") && !d.oneIn(5) {
		return append(slices.Clip(by), "window_start")
	}
	return by
}

func (d *lifeDrawer) aggregateOf(port string) aggregate {
	a := aggregate{compute: []computed{{name: "n", function: "count"}}}
	if port == streamPort {
		a.compute = append(a.compute, computed{name: "newest", function: "max", argument: "id"})
		switch d.IntN(8) {
		case 0, 1, 2:
			a.onChange = true
			fallthrough
		case 3:
			a.window.kind = "tumbling"
		case 4:
			a.window.kind = pick(d.drawer, "hopping", "session")
		}
	}
	if port == streamPort && d.byWindow {
		a.window.kind, a.onChange = "tumbling", true
	}
	a = d.reshaped(a, port)
	for range d.IntN(4) {
		if calls := putCall(d.callOf(port), d.IntN(8))(slices.Clone(a.compute)); calls != nil {
			a.compute = calls
		}
	}
	return a
}

// reshaped draws an aggregate's key, and the size of its window.
func (d *lifeDrawer) reshaped(a aggregate, port string) aggregate {
	size := pick(d.drawer, day, day, 6*hour)
	switch a.window.kind {
	case "tumbling":
		a.window.size, a.window.step = size, size
	case "hopping":
		a.window.size, a.window.step = size, size/2
	case "session":
		a.window.size = size / 3
	}
	keys := slices.DeleteFunc(d.port(port).names(), func(name string) bool {
		return !slices.Contains([]string{"k", "g", "day", "window_start"}, name) || name == "day" && a.window.kind != ""
	})
	if a.by = d.some(keys, 0, min(2, len(keys))); slices.Contains(keys, "k") && d.oneIn(2) {
		a.by = []string{"k"}
	}
	a.by = d.withWindow(a.by, port)
	return a
}

// callOf draws a call, under one of few names, so that some edits change a call. Distinct counts share a set.
func (d *lifeDrawer) callOf(port string) computed {
	in := d.port(port)
	c := computed{name: fmt.Sprint("c", 1+d.IntN(5)), function: pick(d.drawer, plainFunctions...), argument: pick(d.drawer, in.names(number)...)}
	if port == streamPort {
		c.argument = "v"
		c.function = pick(d.drawer, c.function, c.function, "count_distinct", "last")
	}
	if d.oneIn(3) {
		c.where = expr{c.argument, ">", d.Int64N(5)}
	}
	return c
}

// arrival draws some days of input, and a part of the next. No two rows of streams have the same time.
func (d *lifeDrawer) arrival(days int) (a arrival) {
	end := (d.clock/day+int64(days))*day + pick[int64](d.drawer, 0, 3, 9, 20)*hour
	end = max(end, d.clock/hour*hour+2*hour) + 1830*second
	newRecord := func(source string, t int64) record {
		d.ids++
		key := d.IntN(2 + int(d.clock/(3*day))) // later keys begin after an edit
		return record{source: source, split: d.IntN(d.file.splits), time: t, values: values{
			"id": d.ids, "k": string(rune('a' + key)), "g": pick[any](d.drawer, "a", "b", "b", nil), "v": pick[any](d.drawer, d.Int64N(10), d.Int64N(10), d.Int64N(4), nil), "at": timestamp(t),
		}}
	}
	for t := d.clock / hour * hour; ; {
		if t += pick[int64](d.drawer, 40, 50, 130, 290, 610) * 60 * second; t >= end {
			break
		}
		a.records = append(a.records, newRecord(pick(d.drawer, "s1", "s1", "s2"), t))
		if n := len(a.records); n > 1 && t-a.records[n-2].time < disorder && d.oneIn(2) {
			a.records[n-2], a.records[n-1] = a.records[n-1], a.records[n-2]
		}
	}
	for i := range 2 * d.file.splits {
		r := newRecord([]string{"s1", "s2"}[i/d.file.splits], end+int64(i)*second)
		r.split = i % d.file.splits
		a.closing = append(a.closing, r)
	}
	if !d.file.bounded && d.oneIn(4) {
		a.late = []record{newRecord("s1", end-disorder-day-hour+10*second)}
	}
	for range 1 + d.IntN(5) {
		r := newRecord(tablePort, end-disorder) // or its watermark would close windows while a new topic has none
		r.split, r.deletes = 0, d.oneIn(5)
		a.records = append(a.records, r)
	}
	for i := range 1 + d.Int64N(3) {
		a.records = append(a.records, newRecord(probesPort, end+i*second))
	}
	d.clock = end
	return a
}

func (d *lifeDrawer) deletion() step {
	source, share := pick(d.drawer, "s1", "s1", pick(d.drawer, d.file.sources()...)), pick(d.drawer, 1, d.Float64(), d.Float64())
	switch d.IntN(10) {
	case 0:
		return compaction{source}
	case 1:
		return sinkTrim{pick(d.drawer, d.file.shown()...).name, share}
	case 2:
		return deployment{revision: d.revise(func() revision {
			return pick(d.drawer, moveSource, retireSecond(secondAbsent), retireSecond(secondDetached))
		})}
	case 3, 4, 5:
		return trim{d.file.sources(), share}
	}
	return trim{[]string{source}, share}
}

// change draws an edit, a run with flags, or a rewind.
func (d *lifeDrawer) change() step {
	e := deployment{answer: pick(d.drawer, answerDecline, answerConsent, answerConsent, answerDrop), killed: d.oneIn(6), rebuildsAll: d.oneIn(3), acceptsGap: d.oneIn(6)}
	switch d.IntN(10) {
	case 0, 1:
		to := pick(d.drawer, never, d.clock-second, d.clock-d.Int64N(day), 2*day+d.Int64N(d.clock-2*day))
		return agedRewind{to: to, consents: d.oneIn(2), killedAt: pick(d.drawer, 0, 0, d.step())}
	case 2:
		e.rebuildsAll = true
	case 3, 4, 5:
		e.revision = d.revise(d.columnRevision)
	default:
		e.revision = d.revise(d.otherRevision)
	}
	return e
}

func (d *lifeDrawer) columnRevision() revision {
	name := pick(d.drawer, d.partsThat(func(p part) bool { return p.calls() != nil })...)
	index := d.IntN(60)
	switch d.IntN(7) {
	case 0:
		return changePart(name, func(p *part) { p.reworded = !p.reworded })
	case 1:
		return changeCalls(name, func(calls []computed) []computed { return slices.Concat(calls[1:], calls[:1]) })
	case 2, 3:
		return changeCalls(name, func(calls []computed) []computed { return removed(calls, index%len(calls), index%len(calls)+1) })
	}
	return changeCalls(name, putCall(d.callOf(d.file.part(name).from[0]), index))
}

func (d *lifeDrawer) otherRevision() revision {
	p := pick(d.drawer, d.file.parts...)
	switch d.IntN(10) {
	case 0, 1:
		return changeFilter(pick(d.drawer, expr{}, expr{"v", ">", int64(2)}, expr{"v", "<=", int64(6)}))
	case 2, 3, 4:
		return addParts(d.newParts(false)...)
	case 5:
		return pick(d.drawer, removePart(p.name), changePart(p.name, func(p *part) { p.moves++ }))
	}
	var edited verb
	switch v := p.verb.(type) {
	case aggregate:
		a := d.reshaped(v, p.from[0])
		return changePart(p.name, func(p *part) {
			a.compute = p.calls()
			p.verb = a
		})
	case filter:
		edited = d.filterOf(p.from[0])
	case top:
		edited = d.topOf(p.from[0])
	case join:
		if v.regular {
			v.keep = pick(d.drawer, "inner", "left")
		}
		edited = v
	}
	return changePart(p.name, func(p *part) { p.verb = edited })
}
