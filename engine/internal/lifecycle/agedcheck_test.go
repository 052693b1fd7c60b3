package lifecycle

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/query/outputs"
)

// A transcript holds what a consumer has read of a sink's topic, including records that were trimmed later.
type transcript struct {
	next    map[int32]int64 // by partition
	records []result
	trimmed int // the last step that has trimmed it; 0 if none
	// finals holds the final windows at the last check, by their slots. It is valid while the operators have the shape.
	finals map[string]result
	shape  string
}

// A result is a record of a sink.
type result struct {
	key    string
	values values // nil for a tombstone
	step   int    // at which it was written
}

func decodeValues(value []byte) (v values) {
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.UseNumber()
	if value != nil && decoder.Decode(&v) != nil {
		violated("a sink is damaged", "it holds %q", value)
	}
	for name, x := range v {
		if n, ok := x.(json.Number); ok {
			if v[name] = must(n.Float64()); !bytes.ContainsAny([]byte(n), ".e") {
				v[name] = must(n.Int64())
			}
		}
	}
	return v
}

func (a *aging) transcript(p part) *transcript {
	if a.archive[p.topic()] == nil {
		a.archive[p.topic()] = &transcript{next: map[int32]int64{}}
	}
	return a.archive[p.topic()]
}

// consume reads the new records of all sinks.
func (a *aging) consume() {
	for _, p := range a.file.shown() {
		t := a.transcript(p)
		for _, m := range a.readTopicFrom(p.topic(), t.next) {
			t.records = append(t.records, result{m.key, decodeValues(m.value), a.now})
			t.next[m.partition] = m.offset + 1
		}
	}
}

// A holding is what a sink holds: each key's last row of a table, and each result's last copy of a stream.
type holding struct {
	identity []string
	rows     map[string]result // by their identities
	slots    map[string]result // also the rows of earlier shapes, by what a later record would replace
}

func (a *aging) holding(p part, shape relation) holding {
	h := holding{a.file.identity(p, shape), map[string]result{}, map[string]result{}}
	reshaped := a.career(p.name).reshaped
	for _, r := range a.transcript(p).records {
		slot := r.key
		if !shape.table {
			if slot = r.values.format(h.identity); r.step < reshaped {
				slot = "former " + r.values.format(slices.DeleteFunc(sortedKeys(r.values), func(name string) bool {
					return !slices.Contains([]string{"k", "g", "window_start", "window_end"}, name)
				}))
			}
			if _, again := h.slots[slot]; again && !a.past.rewound && r.step >= reshaped {
				violated("law 12: a result is written twice", "%s has again\n     %v", p.sink(), r.values)
			}
		}
		if h.slots[slot] = r; r.values == nil {
			delete(h.slots, slot)
		}
	}
	for _, r := range h.slots {
		if r.step < reshaped {
			continue
		}
		identity := r.values.format(h.identity)
		other, twice := h.rows[identity]
		if twice && min(other.step, r.step) < a.transcript(p).trimmed { // no sweep finds a key that was trimmed
			r = slices.MaxFunc([]result{other, r}, func(a, b result) int { return a.step - b.step })
		} else if twice && !a.career(p.name).dropped {
			violated("law 12: a table has a row twice", "%s has\n     %v\n     %v", p.sink(), other.values, r.values)
		}
		h.rows[identity] = r
	}
	return h
}

// tables returns the model's ports, with the rows that their sinks hold in place of those of tables.
func (a *aging) tables() model {
	m := a.evaluate(reading{})
	for _, p := range a.file.parts {
		r := m[p.name]
		switch {
		case !p.hasState():
			r = p.verb.apply(m[p.from[0]])
		case r.table:
			held := a.holding(p, r).rows
			r.rows = nil
			for _, identity := range sortedKeys(held) {
				r.rows = append(r.rows, row{values: a.present(p, held[identity])})
			}
		}
		m[p.name] = r
	}
	return m
}

// present returns the values of a result, without those of calls that its columns no longer have.
func (a *aging) present(p part, r result) values {
	v := maps.Clone(r.values)
	maps.DeleteFunc(v, func(name string, _ any) bool { return r.step < a.career(p.name).calls[name] })
	return v
}

func (a *aging) outputs() *outputs.Outputs { return must(outputs.Read(a.ctx, a.client.Cluster(), "p")) }

// A verdict judges the sink of one part.
type verdict struct {
	*aging
	part   part
	held   holding
	losses []outputs.SinkLoss
}

// checkResults checks laws 12 to 14 for every sink.
func (a *aging) checkResults() {
	published, readings := a.outputs(), a.readings()
	models := make([]model, len(readings))
	if determined(func() {
		for i, r := range readings {
			models[i] = a.evaluate(r)
		}
	}) != nil {
		violated("the test panics", "the model has no result")
	}
	tables := a.tables()
	for _, p := range a.file.shown() {
		c := a.career(p.name)
		v := verdict{a, p, a.holding(p, models[0][p.name]), must(published.Sink(p.sink())).Losses}
		var wants []relation
		for i, r := range readings {
			if r.rebuiltAfter >= c.rebuilt {
				wants = append(wants, models[i][p.name])
			}
		}
		v.checkFinals(wants[0])
		if a.followsModel(p) {
			v.compare("", wants, a.inherited(p))
		}
		v.checkQueryOverTable(tables)
		v.checkLosses()
	}
}

// followsModel reports whether each value of a part is that of one reading. Behind an operator whose results mix
// readings or shapes, only law 14 applies.
func (p *past) followsModel(part part) bool {
	direct := len(part.from) == 0 || part.looksUp() || len(part.from) == 1 && p.file.part(part.from[0]) == nil
	return direct || p.filters == nil && !p.career(part.name).unjudged
}

// covers reports whether the sink publishes a loss for a column, or for whole rows if that is "".
func (v verdict) covers(column string) bool {
	return slices.ContainsFunc(v.losses, func(l outputs.SinkLoss) bool {
		return l.Operator != v.part.name || l.Columns == nil || slices.Contains(l.Columns, column)
	})
}

// leeway reports whether a column of a result may be null or absent, and whether it may be wrong, given a loss.
func (v verdict) leeway(identity string, x values, column string, inherited taint) (absent, wrong bool) {
	absent, wrong = inherited.has(column), inherited.has(column)
	for _, s := range v.career(v.part.name).shortfalls {
		if (s.column == "" || s.column == column) && s.concerns(v.part, identity, x) {
			absent, wrong = true, wrong || s.partial
		}
	}
	return absent, wrong
}

// compare checks that each value is that of one of the wanted relations, and that no row of all of them is absent.
// Without a law, a violation names law 12 or 13.
func (v verdict) compare(law string, wants []relation, inherited taint) {
	wanted := map[string][]values{}
	for _, r := range wants {
		for _, x := range r.rows {
			identity := x.values.format(v.held.identity)
			wanted[identity] = append(wanted[identity], x.values)
		}
	}
	judge := func(identity string, x values, column string, isAbsent bool) {
		mayBeAbsent, mayBeWrong := v.leeway(identity, x, column, inherited)
		symptom := "law 12: a result differs from the model"
		switch {
		case isAbsent && mayBeAbsent:
			return
		case mayBeWrong && v.covers(column):
			return
		case law != "":
			symptom = law
		case mayBeAbsent:
			symptom = "law 13: a result is partial in silence"
		case v.career(v.part.name).shortfalls != nil:
			symptom = "law 13: a group that has all its rows lacks its values"
		}
		violated(symptom, "in %q of %s, %s has\n     %v\nand should have\n     %v\nIts losses are %s",
			column, identity, v.part.sink(), v.held.rows[identity].values, wanted[identity], must(json.Marshal(v.losses)))
	}
	for _, identity := range sortedKeys(wanted) {
		if _, held := v.held.rows[identity]; !held && len(wanted[identity]) == len(wants) && !v.mayBeOpen(wants[0], wanted[identity][0], v.closed) && !v.file.awaitsEndFlush(v.part) {
			judge(identity, wanted[identity][0], "", true)
		}
	}
	for _, identity := range sortedKeys(v.held.rows) {
		got := v.held.rows[identity]
		if got.step < v.transcript(v.part).trimmed && len(wanted[identity]) < len(wants) {
			continue // a sweep finds only the keys that the topic still has
		}
		if v.mayBeOpen(wants[0], got.values, v.watermark) {
			violated("law 12: a stream has an open window", "%s has\n     %v", v.part.sink(), got.values)
		}
		if wanted[identity] == nil {
			judge(identity, got.values, "", false)
			continue
		}
		// A rewind to a time deletes no row of emit: on_change, so a group that only a former filter had stays as it was.
		stays := got.step < v.partlyRewound && v.part.aggregate().onChange && len(wanted[identity]) < len(wants)
		for _, column := range wants[0].names(text, number, instant, other) {
			if stays && column == "final" {
				continue
			}
			if !slices.ContainsFunc(wanted[identity], func(x values) bool { return same(x[column], got.values[column]) }) {
				judge(identity, got.values, column, v.present(v.part, got)[column] == nil)
			}
		}
	}
}

// mayBeOpen reports whether a row of a stream is a window of bounded input that ends after a watermark.
func (v verdict) mayBeOpen(r relation, x values, watermark int64) bool {
	return v.file.bounded && !r.table && x["window_end"] != nil && instantOf(x["window_end"]) > watermark
}

// awaitsEndFlush reports whether a part looks up windows of bounded input. All its results are then provisional.
func (f blueprint) awaitsEndFlush(p part) bool {
	return f.bounded && p.looksUp() && slices.ContainsFunc(f.upstream(p.from[right]), func(name string) bool {
		return f.part(name) != nil && f.part(name).aggregate().window.kind != ""
	})
}

// same compares two values, of which one may be a float that JSON has written as an integer.
func same(a, b any) bool { return values{"": a}.String() == values{"": b}.String() }

// checkQueryOverTable checks law 14 for an operator that turns a table into another.
func (v verdict) checkQueryOverTable(tables model) {
	p := v.part
	if len(p.from) == 0 || p.looksUp() || !tables[p.from[len(p.from)-1]].table {
		return
	}
	input := p.from[len(p.from)-1]
	if in := v.file.part(input); in != nil && !in.hasState() {
		input = in.from[0]
	}
	// The table's own shortfalls excuse nothing, as long as its state keeps the rows that its sink shows.
	c, inherited := v.career(input), taint{}
	forgets := v.file.forgets(input)
	if c.reshaped > 0 || forgets && v.transcript(*v.file.part(input)).trimmed > 0 || forgets && slices.ContainsFunc(c.shortfalls, func(s shortfall) bool { return !s.spreads }) {
		return // the sink does not show the table
	}
	if v.file.byWindow(input) && v.past.rewound && v.filters != nil {
		return // the sink keeps the final windows of the former filter, but their readers were computed with the present one
	}
	// After a rewind with a gap, a sink keeps the final windows that the state has lost, if its key has their start.
	spares := v.past.rewound && input != tablePort && slices.Contains(v.file.part(input).aggregate().by, "window_start")
	if forgets || spares || input == tablePort {
		inherited = v.inherited(p)
	}
	var wants []relation
	if determined(func() {
		for _, r := range v.readings() {
			wants = append(wants, v.apply(p, r, model{streamPort: v.stream(r, 0), p.from[len(p.from)-1]: tables[p.from[len(p.from)-1]]}))
		}
	}) == nil { // a column that is null can leave ties
		v.compare("law 14: an operator differs from its query over a table", wants, inherited)
	}
}

// checkLookups checks law 14 for the rows that have just arrived. before holds the tables as they were until then.
func (a *aging) checkLookups(before model) {
	tables := a.tables()
	for _, p := range a.file.parts {
		if !p.looksUp() || a.file.awaitsEndFlush(p) || slices.ContainsFunc(a.file.upstream(p.from[right]), func(name string) bool { return a.career(name).reshaped > 0 }) {
			continue
		}
		stream, held := tables[p.from[left]], a.holding(p, tables[p.name]).rows
		stream = where(stream, func(x row) bool { return x.piece == a.now })
		table := tables[p.from[right]]
		if p.from[left] == streamPort {
			table = before[p.from[right]]
		}
		table.lineage = lineage{}
		j := p.verb.(join)
		j.keep = "left"
		want := j.apply(stream, table)
		for _, x := range want.rows {
			got := held[x.values.format([]string{"id"})].values
			counted, _ := x.values["r_n"].(int64)
			switch n, counts := got["r_n"].(int64); {
			case p.from[left] == probesPort && want.show(got) != want.show(x.values):
				violated("law 14: a lookup differs from its table", "%s has\n     %v\nand should have\n     %v", p.sink(), got, x.values)
			case p.from[left] == streamPort && (got == nil || counts && n <= counted && a.career(p.from[right]).calls["n"] == 0):
				violated("law 14: a row does not find itself", "%s has\n     %v\nand before that row the table gave\n     %v", p.sink(), got, x.values)
			}
		}
	}
}

// checkFinals checks that the final windows whose input is gone are as they were.
func (v verdict) checkFinals(results relation) {
	t, windows := v.transcript(v.part), v.file.windowOf(v.part.name)
	if windows.window.kind == "" || !slices.Contains(v.held.identity, "window_start") {
		t.finals = nil
		return
	}
	shape := ""
	for _, name := range v.file.upstream(v.part.name) {
		if p := v.file.part(name); p != nil && verbName(p.verb) == "top" && !slices.Contains(p.verb.(top).by, "window_start") {
			t.finals = nil
			return // a later window can outrank a final one
		}
		if p := v.file.part(name); p != nil && (v.part.aggregate().window.kind == "" || !results.table) {
			shape += p.shape()
		}
	}
	_, lostUntil := v.gap(v.part.name)
	for _, slot := range sortedKeys(t.finals) {
		was, now := t.finals[slot], v.held.slots[slot]
		if shape != t.shape || instantOf(was.values["window_start"]) > lostUntil {
			continue
		}
		if now.values != nil && was.step < v.career(v.part.name).reshaped && now.values["window_end"] != was.values["window_end"] {
			continue // a window of another size has the same key
		}
		kept := now.values != nil
		for name, value := range v.present(v.part, was) {
			if _, has := now.values[name]; has && value != nil && !v.inherited(v.part).has(name) && !same(now.values[name], value) {
				kept = false
			}
		}
		if !kept {
			violated("law 12: a final window changes although its input is gone", "%s had\n     %v\nand has\n     %v", v.part.sink(), was.values, now.values)
		}
	}
	known, replaced := t.finals, v.lastReplaced(v.part.name)
	t.finals, t.shape = maps.Clone(v.held.slots), shape
	maps.DeleteFunc(t.finals, func(slot string, r result) bool {
		if r.step < replaced && known[slot].values == nil { // its window was open, and has lost its rows
			return true
		}
		if end, ok := r.values["window_end"]; ok {
			return instantOf(end) > v.closed
		}
		return r.values["window_start"] == nil || instantOf(r.values["window_start"])+day > v.closed || windows.window.kind == "session"
	})
}

// checkLosses checks that a sink has no loss without a cause.
func (v verdict) checkLosses() {
	if v.losses == nil || !v.isWhole(v.part.name) {
		return
	}
	for _, name := range v.file.upstream(v.part.name) {
		if slices.ContainsFunc(v.career(name).shortfalls, func(s shortfall) bool { return s.spreads || s.byWindow && name == v.part.name }) {
			return
		}
	}
	if v.transcript(v.part).trimmed == 0 {
		violated("law 13: a loss remains while all input is there", "%s has %s", v.part.sink(), must(json.Marshal(v.losses)))
	}
}

// checkRefreshed checks that a run has given a trimmed topic all rows of a table again.
func (a *aging) checkRefreshed(p part) {
	r := a.evaluate(reading{})[p.name]
	if !r.table || a.file.forgets(p.name) || a.career(p.name).reshaped > 0 || a.lastReplaced(p.name) > 0 && a.file.windowOf(p.name).onChange {
		return // the topic had the only copy of some windows
	}
	left := a.readTopic(p.topic())
	for _, row := range a.holding(p, r).rows {
		if !slices.ContainsFunc(left, func(m message) bool { return m.key == row.key }) {
			violated("law 12: a trimmed table is not written again", "%s lacks\n     %v", p.topic(), row.values)
		}
	}
}
