package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

var chainColumns = []column{{"id", number}, {"k", text}, {"v", number}, {"at", instant}}

// A shaped verb is followed by a map that restores chainColumns, with the event time in at.
type shaped struct {
	verb
	ids    []string // the first of these columns that is not null gives id
	addend []string // the columns whose sum gives v
	at     string   // the expression
	// shift is how far at is ahead of the event time. Unless it is 0, only other pipelines may read the rows.
	shift int64
	// lag is how far the operator's watermark stays behind that of its inputs.
	lag int64
}

func (s shaped) mapYAML() string {
	return fmt.Sprintf("map: {id: '%s ?? 0', k: k, v: '(%s ?? 0)', at: '%s'}", strings.Join(s.ids, " ?? "), strings.Join(s.addend, " ?? 0) + ("), s.at)
}

func (s shaped) apply(in ...relation) relation {
	out := relation{columns: chainColumns}
	for _, r := range s.verb.apply(in...).rows {
		var id, v int64
		for _, name := range s.ids {
			n, _ := r.values[name].(int64)
			id = cmp.Or(id, n)
		}
		for _, name := range s.addend {
			n, _ := r.values[name].(int64)
			v += n
		}
		at := r.time + s.shift
		out.rows = append(out.rows, row{values: values{"id": id, "k": r.values["k"], "v": v, "at": timestamp(at)}, time: at})
	}
	return out
}

// versions makes a table with its history of the rows of usersTopic. Its readers are all in its file, or all in others.
type versions struct {
	computed bool // it is written as a table, and not as a stream with a key
}

func (v versions) String() string {
	if v.computed {
		return "table: {key: k}"
	}
	return filter{}.String()
}

func (versions) apply(in ...relation) relation {
	asOf := func(t int64) relation {
		return table{key: []string{"k"}}.apply(where(in[0], func(r row) bool { return r.time <= t }))
	}
	out := asOf(1 << 62)
	out.asOf, out.versioned = asOf, true
	return out
}

// A chainPort has the rows that the uncut pipeline gives at a port once all input is final.
type chainPort struct {
	relation
	watermark int64 // that it reaches without more input
	due       []row // the rows that it has given by then

	waited   int64 // for how much disorder, since an operator has set late rows aside
	setting  int64 // the least out_of_order of its file's sources, or 0 behind such an operator
	decided  bool  // an operator of its file has set late rows aside
	computed bool  // an expression of its file gives the column at
}

// and adds an input of an operator to its others, apart from the rows.
func (p chainPort) and(o chainPort) chainPort {
	return chainPort{
		watermark: min(p.watermark, o.watermark), waited: min(p.waited, o.waited), setting: min(p.setting, o.setting),
		decided: p.decided && o.decided, computed: p.computed || o.computed,
	}
}

// model evaluates the uncut pipeline. The readers of a compacted topic do not get the rows that are unread there.
func (c chain) model(input []record, partitions map[string]int, unread map[string]bag) map[string]chainPort {
	ports := map[string]chainPort{}
	for name, topic := range c.topics {
		if c.isInput(name) {
			ports[name] = topic.read(arrive(input).of(name), partitions[name])
		}
	}
	for _, n := range c.nodes {
		var all, due []relation
		inputs := chainPort{watermark: 1 << 62, waited: 1 << 62, setting: 1 << 62, decided: true}
		for _, names := range n.inputs {
			var merged, mergedDue []relation
			for _, name := range names {
				p := ports[name]
				if !c.isInput(name) && c.isFetched(name, c.fileOf[n.name]) {
					p = p.fetched(c.files[c.fileOf[n.name]].outOfOrder, unread[name])
				}
				merged = append(merged, p.relation)
				mergedDue = append(mergedDue, relation{columns: p.columns, rows: p.due})
				inputs = inputs.and(p)
			}
			all = append(all, union(merged...))
			due = append(due, union(mergedDue...))
		}
		ports[n.name] = outputOf(n.verb, all, due, inputs)
	}
	return ports
}

// read is the model of an input. No row of it is late.
func (t chainTopic) read(records []record, partitions int) chainPort {
	p := chainPort{relation: relation{columns: chainColumns}, waited: t.outOfOrder, setting: t.outOfOrder}
	newest := slices.Repeat([]int64{never}, max(1, partitions))
	for _, r := range records {
		p.rows = append(p.rows, row{values: r.values, time: r.time})
		newest[r.split] = max(newest[r.split], r.time)
	}
	p.due, p.watermark = p.rows, slices.Min(newest)
	if t.idle > 0 {
		p.watermark = slices.Max(newest)
	}
	if p.watermark != never {
		p.watermark -= t.outOfOrder
	}
	return p
}

// fetched returns what another pipeline reads of a port.
func (p chainPort) fetched(outOfOrder int64, unread bag) chainPort {
	p.rows, p.due = p.except(p.rows, unread), p.except(p.due, unread)
	switch {
	case len(p.due) == 0 || p.watermark == never: // an empty topic does not name its writer
		p.watermark = never
	case p.table:
	case p.computed: // the reader cannot tell that the watermark holds for the column
		p.watermark = min(p.watermark-outOfOrder, slices.MaxFunc(p.due, byTime).time-longestOutOfOrder)
		p.waited = max(p.waited, outOfOrder)
	case !p.decided: // it can accept more disorder than its writer
		excess := max(0, outOfOrder-max(p.waited, p.setting))
		p.watermark -= excess
		p.waited += excess
	}
	p.setting = outOfOrder
	p.decided, p.computed = false, false
	return p
}

func (p chainPort) except(rows []row, unwanted bag) (left []row) {
	seen := bag{}
	for _, r := range rows {
		shown := p.show(r.values)
		if seen[shown]++; seen[shown] > unwanted[shown] {
			left = append(left, r)
		}
	}
	return left
}

// outputOf applies a verb to all rows of its inputs, of which some are due.
func outputOf(v verb, all, due []relation, inputs chainPort) chainPort {
	out := inputs
	out.relation = v.apply(all...)
	switch v := v.(type) {
	case filter, set, versions:
		out.due = v.apply(due...).rows
	case aggregate: // a total is due if all its rows are
		missing := out.except(out.rows, out.bagOf(v.apply(due...).rows))
		out.due = out.except(out.rows, out.bagOf(missing))
	default:
		s, isShaped := v.(shaped)
		if isShaped && s.at != "at" {
			out.computed = s.shift == 0
		}
		if out.watermark != never {
			out.watermark += s.shift - s.lag
		}
		out.decided = true
		out.waited, out.setting = 0, 0
		out.due = where(out.relation, func(r row) bool { return r.time < out.watermark }).rows
	}
	return out
}

func (p chainPort) bagOf(rows []row) bag {
	all := bag{}
	for _, r := range rows {
		all[p.show(r.values)]++
	}
	return all
}
