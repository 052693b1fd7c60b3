package lifecycle

import (
	"maps"
	"slices"
)

// A past is the model of an aging pipeline: all input ever sent, and what the steps may have done to its results.
// Steps are numbered from 1.
type past struct {
	file  blueprint
	now   int   // the step
	clock int64 // the highest event time
	// Windows have closed at least up to closed, and at most up to watermark. These differ only for files.
	closed, watermark int64

	sent    []sentRecord
	filters []filterEdit
	careers map[string]*career // by the name of a part, or of the source t
	rewound bool
	// partlyRewound is the last step that has rewound to a time, or over a gap; 0 if none.
	partlyRewound int
}

// A sentRecord is a record that the pipeline has read.
type sentRecord struct {
	record
	step   int
	offset int64 // in its partition, or the number of its file
	late   bool  // for every window

	lost    bool  // no replay can give it
	gapEnd  int64 // at most this is what the engine knows of its time, once a replay may lack it; 0 until then
	retired int   // the step at which its topic or folder ceased to feed the stream; 0 if none
}

type filterEdit struct {
	step int
	was  expr
}

// A callEdit has replaced a call of windows that are emitted as a stream, while some input was gone.
type callEdit struct {
	was    computed
	closed int64 // the windows that end by then were emitted with the former call
}

// A career is what has happened to a part.
type career struct {
	born       int
	reshaped   int            // its sink can keep rows of another shape from before this step
	calls      map[string]int // the step since which a column has its call
	rebuilt    int            // its table has applied at least this many edits of the filter to all rows
	dropped    bool
	unjudged   bool // it holds results of windows of two shapes, which no model gives
	shortfalls []shortfall
	callEdits  []callEdit
}

// A shortfall describes the results that a step may have left without some of their rows. All other results must
// equal the model.
type shortfall struct {
	step   int
	column string // "" for whole rows
	// The windows that end by the watermark or begin by gapEnd are concerned. Without windows, the groups of the keys
	// are, or all if that is nil.
	watermark, gapEnd int64
	keys              map[string]bool
	// byWindow is set if it concerns only the windows up to gapEnd, of an operator that forgets them.
	byWindow bool

	spreads bool // the operator lacks them, and so do those behind it; otherwise only its sink does
	partial bool // values can be wrong, given a loss; otherwise they can only be null or absent
}

// A reading is one way to apply the edits of the stream: a rebuild makes an edit of the filter apply to earlier rows,
// and an operator that is younger than a former input may or may not get its rows.
type reading struct {
	rebuiltAfter int // this many edits of the filter
	allInputs    bool
	// formerCalls is set if the readers of windows have kept their state through each callEdit, as a gap can require.
	formerCalls bool
}

func (p past) readings() (all []reading) {
	for edits := range len(p.filters) + 1 {
		all = append(all, reading{rebuiltAfter: edits})
		if slices.ContainsFunc(p.sent, func(r sentRecord) bool { return r.retired > 0 }) {
			all = append(all, reading{rebuiltAfter: edits, allInputs: true})
		}
	}
	if slices.ContainsFunc(p.file.parts, func(part part) bool { return p.career(part.name).callEdits != nil }) {
		for _, r := range slices.Clone(all) {
			r.formerCalls = true
			all = append(all, r)
		}
	}
	return all
}

func (p *past) career(name string) *career {
	if p.careers[name] == nil {
		if p.careers == nil {
			p.careers = map[string]*career{}
		}
		p.careers[name] = &career{calls: map[string]int{}}
	}
	return p.careers[name]
}

// evaluate returns what one run over all input gives, before its end if it is endless.
func (p past) evaluate(r reading) model {
	m := model{
		streamPort: p.stream(r, 0),
		probesPort: p.rowsOf(func(r sentRecord) bool { return r.source == probesPort }),
		tablePort:  p.table(),
	}
	received := maps.Clone(m)
	for _, part := range p.file.parts {
		m[part.name] = p.apply(part, r, received)
		if received[part.name] = m[part.name]; r.formerCalls {
			received[part.name] = p.asEmitted(part, r, received)
		}
	}
	return m
}

// asEmitted returns the results of a part in m, with the values of the calls that it had when each window closed.
func (p past) asEmitted(part part, r reading, m model) relation {
	out := m[part.name]
	if out.table {
		return out
	}
	out.rows = slices.Clone(out.rows)
	for _, e := range slices.Backward(p.career(part.name).callEdits) {
		part.setCalls([]computed{e.was})
		for i, x := range p.apply(part, r, m).rows {
			if instantOf(x.values["window_end"]) <= e.closed {
				out.rows[i] = out.rows[i].with(e.was.name, x.values[e.was.name])
			}
		}
	}
	return out
}

// apply returns the results of a part. Those of a lookup have only the stream's columns.
func (p past) apply(part part, r reading, m model) relation {
	var in []relation
	for _, from := range part.from {
		if in = append(in, m[from]); from == streamPort && !r.allInputs {
			in[len(in)-1] = p.stream(r, p.career(part.name).born)
		}
	}
	if part.looksUp() {
		return in[left]
	}
	out := part.verb.apply(in...)
	if part.aggregate().window.kind == "" || p.file.bounded {
		return out
	}
	for i, x := range out.rows {
		out.rows[i] = x.with("final", instantOf(x.values["window_end"]) <= p.watermark)
	}
	return where(out, func(x row) bool { return out.table || x.values["final"] == true })
}

// stream returns the rows for an operator that was added at a step.
func (p past) stream(r reading, born int) relation {
	return p.dated(func(s sentRecord) bool {
		keeps := p.file.filter
		if i := slices.IndexFunc(p.filters[r.rebuiltAfter:], func(e filterEdit) bool { return e.step > s.step }); i >= 0 {
			keeps = p.filters[r.rebuiltAfter+i].was
		}
		return (s.retired == 0 || s.retired > born) && keeps.holds(row{values: s.values})
	})
}

// dated returns some rows of s1 and s2, with the columns of the stream.
func (p past) dated(include func(sentRecord) bool) relation {
	out := p.rowsOf(func(r sentRecord) bool { return r.feedsStream() && include(r) })
	out.columns = append(slices.Clone(out.columns), column{"day", text})
	for i, x := range out.rows {
		out.rows[i] = x.with("day", dateOf(x.time))
	}
	return out
}

func (r sentRecord) feedsStream() bool { return r.source != tablePort && r.source != probesPort }

func (p past) rowsOf(include func(sentRecord) bool) relation {
	out := relation{columns: streamColumns}
	for _, r := range p.sent {
		if include(r) {
			out.rows = append(out.rows, row{values: r.values, time: r.time, piece: r.step, undecided: r.late, watermark: 1 << 62, watermarkAtMost: 1 << 62})
		}
	}
	return out
}

func (p past) table() relation {
	out := relation{columns: keyedColumns, table: true, key: []string{"k"}}
	for _, r := range p.sent {
		if r.source != tablePort {
			continue
		}
		if out.rows = slices.DeleteFunc(out.rows, func(x row) bool { return x.values["k"] == r.values["k"] }); !r.deletes {
			out.rows = append(out.rows, row{values: r.values})
		}
	}
	return out
}

// gap returns the latest end that the engine can assume for the input of a part that a replay may lack, and the
// highest time of what it surely lacks. Both are never if there is none.
func (p *past) gap(name string) (end, surely int64) {
	end, surely = never, never
	for _, reader := range p.file.upstream(name) {
		part := p.file.part(reader)
		for _, r := range p.sent {
			reads := r.source == reader || r.feedsStream() && part != nil && part.from[0] == streamPort
			if reads && r.gapEnd > 0 {
				end = max(end, min(r.gapEnd, p.clock))
			}
			if reads && r.lost && (r.retired == 0 || r.retired > p.career(reader).born) {
				surely = max(surely, r.time)
			}
		}
	}
	return end, surely
}

// isWhole reports whether all input of a part is still there.
func (p *past) isWhole(name string) bool {
	end, _ := p.gap(name)
	return end == never
}

// fallShort records that the present results of a part may lack the rows up to gapEnd.
func (p *past) fallShort(part part, s shortfall) {
	a := part.aggregate()
	s.step, s.watermark = p.now, p.watermark
	if a.window.kind == "session" && s.gapEnd != never {
		s.gapEnd = p.clock + a.window.size
	}
	if a.window.kind == "" && s.keys == nil && (part.from[0] == streamPort || part.looksUp()) {
		s.keys = p.keysOf(part, func(sentRecord) bool { return true })
	}
	c := p.career(part.name)
	c.shortfalls = append(c.shortfalls, s)
}

// lastReplaced returns the last step that has replaced the state of a part, or of one before it, by less.
func (p *past) lastReplaced(name string) (step int) {
	for _, name := range p.file.upstream(name) {
		for _, s := range p.career(name).shortfalls {
			if s.partial && s.column == "" {
				step = max(step, s.step)
			}
		}
	}
	return step
}

// keysOf returns the identities of the results that some records contribute to, in a part that reads a source's stream.
func (p past) keysOf(part part, include func(sentRecord) bool) map[string]bool {
	in, by := p.dated(include), part.aggregate().by
	if part.from[0] == probesPort {
		in = p.rowsOf(include)
	}
	if len(part.from) == 2 {
		by = []string{"id"}
	}
	keys := map[string]bool{}
	for _, x := range in.rows {
		keys[x.values.format(by)] = true
	}
	return keys
}

func (s shortfall) concerns(p part, identity string, x values) bool {
	if p.aggregate().window.kind != "" {
		return instantOf(x["window_end"]) <= s.watermark || instantOf(x["window_start"]) <= s.gapEnd
	}
	if s.byWindow && x["window_start"] != nil {
		return instantOf(x["window_start"]) <= s.gapEnd
	}
	return s.keys == nil || s.keys[identity]
}

// A taint is the set of the columns that can lack rows; "" stands for whole rows.
type taint map[string]bool

func (t taint) has(column string) bool { return t[""] || t[column] }

// taintOf returns what the readers of a part inherit.
func (p *past) taintOf(name string) taint {
	t := taint{}
	if part := p.file.part(name); part != nil {
		t = p.inherited(*part)
	}
	for _, s := range p.career(name).shortfalls {
		if s.spreads {
			t[s.column] = true
		}
	}
	return t
}

// inherited returns the columns of a part that can lack rows because its inputs do.
func (p *past) inherited(part part) taint {
	if part.verb == nil {
		return taint{}
	}
	in := p.taintOf(part.from[len(part.from)-1])
	out := maps.Clone(in)
	switch v := part.verb.(type) {
	case aggregate:
		out = taint{"": in[""]}
		for _, c := range v.compute {
			out[c.name] = in.has(c.argument)
		}
	case filter:
		out[""] = in.has(v.where.column)
	case top:
		out[""] = slices.ContainsFunc(v.order, in.has)
	case join:
		if out = (taint{}); v.regular {
			for name, tainted := range in {
				out[map[bool]string{true: v.prefix}[name != ""]+name] = tainted
			}
		}
	}
	return out
}
