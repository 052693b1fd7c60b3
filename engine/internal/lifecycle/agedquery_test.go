package lifecycle

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/query/ask"
	"github.com/millrace/millrace/internal/query/held"
)

// The other laws have compared the sinks with the model. So law 15 compares a query with its sink's transcript,
// and asks for a note wherever they or the model differ.

// checkQueries queries some of the sinks, half of them by a range of days.
func (a *aging) checkQueries(count int) {
	random := rand.New(rand.NewPCG(a.seed, uint64(a.clock)+uint64(count)))
	shown := a.file.shown()
	for _, i := range random.Perm(len(shown))[:min(count, len(shown))] {
		from, to := int64(never), int64(never)
		if random.IntN(2) == 0 {
			if from = (1 + random.Int64N(a.clock/day)) * day; random.IntN(2) == 0 {
				to = from + (1+random.Int64N(3))*day
			}
		}
		a.checkQuery(shown[i], from, to)
	}
}

// timeColumn returns the column that dates the results of a part, or "" if the laws leave that open.
func timeColumn(p part, results relation) string {
	switch {
	case p.verb == nil || p.looksUp():
		return "at"
	case slices.Contains(results.names(), "window_start"):
		return "window_start"
	case slices.Contains(results.key, "day"):
		return "day"
	}
	return ""
}

// checkQuery checks law 15 for the sink of a part. from and to can be never.
func (a *aging) checkQuery(p part, from, to int64) {
	var models []relation
	for _, r := range a.readings() {
		models = append(models, a.evaluate(r)[p.name])
	}
	shape, q := models[0], ask.Query{Source: "p:" + p.sink()}
	dated := timeColumn(p, shape)
	if dated != "" && from != never {
		if q.From = timestamp(from); to != never {
			q.To = timestamp(to)
		}
	}
	inRange := func(x values) bool {
		return q.From == "" || x[dated] != nil && instantOf(x[dated]) >= from && (q.To == "" || instantOf(x[dated]) < to)
	}
	answer, notes := a.ask(q)
	says := func(words ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(strings.Join(notes, "\n"), word) })
	}
	namesLoss := says("counts only", "count only a", "count only rows", "lacks some rows of")
	fail := func(symptom string, x values) {
		violated("law 15: "+symptom, "the query of %s from %q to %q has the notes %q, and concerns\n     %v", q.Source, q.From, q.To, notes, x)
	}
	if a.past.rewound && says("figures can be wrong") {
		return
	}
	t, held := a.transcript(p), a.holding(p, shape)
	unmatched := bag{}
	columns := shape.names(text, number, instant, other)
	for _, x := range answer {
		unmatched[x.format(columns)]++
	}
	// The newest come first, since a row of a former shape can look like one of them.
	slots := sortedKeys(held.slots)
	slices.SortStableFunc(slots, func(x, y string) int { return held.slots[y].step - held.slots[x].step })
	for _, slot := range slots {
		r := held.slots[slot]
		former := r.step < a.career(p.name).reshaped
		wanted := modelRows(models, held.identity, r.values)
		shown := r.values.format(columns)
		if unmatched[shown] == 0 { // the values of a former call can be null
			shown = a.present(a.file.columnsFrom(p), r).format(columns)
		}
		switch {
		case !inRange(r.values):
		case unmatched[shown] > 0:
			unmatched[shown]--
			if !former && !namesLoss && a.isPartial(p, a.present(p, r), wanted, columns) {
				fail("a query does not say that a result is incomplete", r.values)
			}
		case t.trimmed > 0 && (former || namesLoss || says("has deleted its oldest records")):
		case r.step < t.trimmed && shape.table && held.rows[r.values.format(held.identity)].step > r.step: // under a former key
		case r.step < t.trimmed && q.From != "" && t.overtook(r, dated, from): // a query can judge a trim only by the first record left
		case namesLoss && t.finals[slot].values == nil: // a final window stays in spite of a loss
		case namesLoss && a.file.bounded && a.wasWrittenPartial(p, r): // it was provisional, so a rebuild can take it back
		case former && (a.past.rewound || a.file.bounded || says("changed are left out")):
		case !former && len(wanted) < len(models): // a later version or run has taken it back
		default:
			fail("a query lacks a row", r.values)
		}
	}
	for _, x := range answer {
		if unmatched[x.format(columns)] > 0 {
			fail("a query has a row too many", x)
		}
	}
}

// columnsFrom returns the part that computes the columns of p. Rankings and filters pass on those of their input.
func (f blueprint) columnsFrom(p part) part {
	switch p.verb.(type) {
	case top, filter:
		if in := f.part(p.from[0]); in != nil {
			return f.columnsFrom(*in)
		}
	}
	return p
}

// wasWrittenPartial reports whether the window of a result may already have lacked rows when that was written.
func (a *aging) wasWrittenPartial(p part, r result) bool {
	return r.values["window_start"] != nil && slices.ContainsFunc(a.career(p.name).shortfalls, func(s shortfall) bool {
		return s.partial && s.step <= r.step && instantOf(r.values["window_start"]) <= s.gapEnd
	})
}

// overtook reports whether a result was written ahead of one of the same step from before a time, as parallel tasks do.
func (t *transcript) overtook(r result, dated string, before int64) bool {
	at := slices.IndexFunc(t.records, func(o result) bool { return o.step == r.step && o.values.String() == r.values.String() })
	return slices.ContainsFunc(t.records[at:], func(o result) bool {
		return o.step == r.step && o.values[dated] != nil && instantOf(o.values[dated]) < before
	})
}

// modelRows returns the row with the identity of x from each relation that has one.
func modelRows(models []relation, identity []string, x values) (all []values) {
	for _, r := range models {
		if i := slices.IndexFunc(r.rows, func(o row) bool { return o.values.format(identity) == x.format(identity) }); i >= 0 {
			all = append(all, r.rows[i].values)
		}
	}
	return all
}

// isPartial reports whether a result has a value that the model does not give.
func (a *aging) isPartial(p part, x values, wanted []values, columns []string) bool {
	return a.followsModel(p) && slices.ContainsFunc(columns, func(name string) bool {
		return x[name] != nil && !slices.ContainsFunc(wanted, func(w values) bool { return same(w[name], x[name]) })
	})
}

// ask returns the answer of a fresh read of the log. It also checks that held rows give the same.
func (a *aging) ask(q ask.Query) (rows []values, notes []string) {
	if a.memory == nil {
		a.memory = held.NewStore(64 << 20)
	}
	text, notes := a.answer(q, nil)
	held, heldNotes := a.answer(q, a.memory)
	if !slices.Equal(slices.Sorted(strings.Lines(held)), slices.Sorted(strings.Lines(text))) || !slices.Equal(heldNotes, notes) {
		violated("law 15: held rows differ from the log", "%s from %q to %q:\n%s%q\nthe log has:\n%s%q", q.Source, q.From, q.To, held, heldNotes, text, notes)
	}
	for line := range strings.Lines(text) {
		rows = append(rows, decodeValues([]byte(line)))
	}
	return rows, notes
}

func (a *aging) answer(q ask.Query, memory *held.Store) (rows string, notes []string) {
	var out strings.Builder
	var summary ask.Summary
	plan, err := ask.Topic(a.ctx, q, ask.Env{Cluster: a.client.Cluster(), TempDir: a.dir, Memory: memory})
	if err == nil {
		summary, err = plan.Run(a.ctx, ask.NewWriter(&out, "json", false, nil))
	}
	if err != nil {
		violated("law 15: a query fails", "%s from %q to %q: %v", q.Source, q.From, q.To, err)
	}
	return out.String(), summary.Notes
}
