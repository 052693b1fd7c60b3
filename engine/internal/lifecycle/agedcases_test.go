package lifecycle

import (
	"testing"

	"github.com/millrace/millrace/internal/query/ask"
)

// TestAgingCases plays histories that have broken laws 12 to 15, and that few seeds draw.
func TestAgingCases(t *testing.T) {
	counting := func(name string, w window, onChange bool, by ...string) part {
		calls := []computed{{name: "n", function: "count"}, {name: "newest", function: "max", argument: "id"}}
		return part{name: name, from: []string{streamPort}, verb: aggregate{by: by, compute: calls, window: w, onChange: onChange}}
	}
	daily, session := window{kind: "tumbling", size: day, step: day}, window{kind: "session", size: 8 * hour}
	total, closed := counting("total", window{}, false, "k"), counting("closed", daily, false, "g")
	best := part{name: "best", from: []string{"total"}, verb: top{rows: 1, order: []string{"newest"}}}
	reshape := func(p part) revision { return changePart(p.name, func(was *part) { *was = p }) }
	withCall := func(function string) part {
		p := counting("early", daily, true, "k")
		a := p.aggregate()
		a.compute = append(a.compute, computed{name: "c1", function: function, argument: "v"})
		p.verb = a
		return p
	}
	var ids int64
	// rowsAt returns a row of the key a for each time.
	rowsAt := func(times ...int64) (a arrival) {
		for _, t := range times {
			ids++
			a.records = append(a.records, record{source: "s1", time: t, values: values{"id": ids, "k": "a", "g": "a", "v": int64(1), "at": timestamp(t)}})
		}
		return arrival{records: a.records[:len(times)-1], closing: a.records[len(times)-1:]}
	}
	// until returns rows that end at 09:30 of a day, and begin at 11:00 of the day before.
	until := func(days int64) arrival {
		return rowsAt(days*day-13*hour, days*day+5*hour, days*day+9*hour+1830*second)
	}
	probed := until(3)
	probe := probed.closing[0]
	probe.source = probesPort
	probed.records = []record{probe}
	// Compaction leaves the row of b, and so a part of its day.
	twoKeys := until(3)
	twoKeys.records[0].values["k"] = "b"
	twoKeys.records[0].time = twoKeys.records[1].time
	twoKeys.records[0].values["at"] = twoKeys.records[1].values["at"]
	rewindsTwice := agedRewind{to: never, consents: true, killedAt: 1000} // the first attempt ends before that step
	dropsAll := deployment{revision: changeFilter(expr{"v", ">", int64(1)})}
	daysBest := part{name: "best", from: []string{"early"}, verb: top{rows: 1, by: []string{"window_start"}, order: []string{"newest"}}}
	movesEarly := changePart("early", func(p *part) { p.moves++ })
	// The filter drops the last row, so all windows of six hours are emitted, while their day is open.
	emptied := until(3)
	emptied.closing[0].values["v"] = nil
	quarters := counting("closed", window{kind: "tumbling", size: 6 * hour, step: 6 * hour}, false, "g")
	withValues := blueprint{filter: expr{"v", ">", int64(0)}, parts: []part{quarters}}
	closedWith := func(function string) part {
		p := closed
		p.setCalls([]computed{{name: "c1", function: function, argument: "id"}})
		return p
	}
	ofClosed := part{name: "total", from: []string{"closed"}, verb: aggregate{compute: []computed{{name: "c2", function: "sum", argument: "c1"}}}}
	replaceCall := func(function string) deployment {
		return deployment{revision: reshape(closedWith(function)), answer: answerConsent}
	}
	for story, l := range map[string]life{
		"a provisional window was not written under its new key, which had the same value": {
			file:  blueprint{bounded: true, parts: []part{closed}},
			steps: []step{until(3), deployment{revision: reshape(counting("closed", daily, false, "k"))}, until(5)},
		},
		"a provisional window was not written for its new grid, so queries left it out": {
			file:  blueprint{bounded: true, parts: []part{counting("closed", window{kind: "hopping", size: day, step: 12 * hour}, false, "g")}},
			steps: []step{until(3), deployment{revision: reshape(closed)}, queriesFrom(3 * day)},
		},
		"the model expected the final windows of a former filter in the new topic of a ranking": {
			file:  blueprint{parts: []part{withCall("max"), daysBest}},
			steps: []step{until(3), dropsAll, deployment{revision: changePart("best", func(p *part) { p.moves++ })}},
		},
		"a day lacked the rows of shorter windows that had left the state empty": {
			file:  withValues,
			steps: []step{emptied, deployment{revision: reshape(closed)}, until(4), until(5)},
		},
		"the same, while those rows were gone": {
			file:  withValues,
			steps: []step{emptied, trim{[]string{"s1"}, 1}, deployment{revision: reshape(closed), rebuildsAll: true, answer: answerConsent}, until(4), until(5)},
		},
		"the same, with a drop": {
			file:  withValues,
			steps: []step{emptied, deployment{revision: reshape(closed), answer: answerDrop}, until(4), until(5)},
		},
		"the model could not evaluate a filter of a column that had become an average": {
			file: blueprint{parts: []part{
				withCall("max"),
				{name: "some", from: []string{"early"}, verb: filter{expr{"c1", ">", int64(0)}}},
				{name: "best", from: []string{"some"}, verb: daysBest.verb},
			}},
			steps: []step{until(3), deployment{revision: reshape(withCall("avg"))}},
		},
		"a rewind ended the loss of a day that was final, and partial": {
			file:  blueprint{parts: []part{total}},
			steps: []step{until(3), deployment{revision: addParts(counting("early", daily, true, "k"))}, until(4), agedRewind{to: 4*day + 8*hour}},
		},
		"a rebuild ended the loss of a day that had closed after a drop": {
			file:  blueprint{parts: []part{closed}},
			steps: []step{until(3), deployment{revision: reshape(counting("closed", daily, false, "k")), answer: answerDrop}, until(4), deployment{rebuildsAll: true}},
		},
		"while a new topic was empty, a new reader of a table got none of its rows": {
			file:  blueprint{parts: []part{total}},
			steps: []step{until(3), deployment{revision: moveSource}, deployment{revision: addParts(best)}, until(4)},
		},
		"while a new topic was empty, dropped state left no loss": {
			file:  blueprint{parts: []part{total}},
			steps: []step{until(3), deployment{revision: moveSource}, deployment{revision: reshape(counting("total", window{}, false, "g")), answer: answerDrop}, until(4)},
		},
		"an operator that was added after a rewind did not know of a deleted file": {
			file: blueprint{bounded: true, parts: []part{total}},
			steps: []step{
				until(3), until(4), trim{[]string{"s1"}, 0}, agedRewind{to: never, consents: true},
				deployment{revision: addParts(counting("added", window{}, false, "g")), rebuildsAll: true},
			},
		},
		"a call of another type had no remedy, because a ranking held final windows": {
			file:  blueprint{parts: []part{withCall("max"), {name: "best", from: []string{"early"}, verb: top{rows: 2, order: []string{"newest"}}}}},
			steps: []step{until(3), until(4), trim{[]string{"s1"}, 0}, deployment{revision: reshape(withCall("avg")), rebuildsAll: true, answer: answerConsent}},
		},
		"after an edit of the filter, a new topic got other final windows than a ranking had": {
			file:  blueprint{parts: []part{withCall("max"), daysBest}},
			steps: []step{until(3), dropsAll, deployment{revision: movesEarly}},
		},
		"the same, while a part of the open window was gone": {
			file:  blueprint{parts: []part{withCall("max"), daysBest}},
			steps: []step{until(3), until(4), dropsAll, trim{[]string{"s1"}, 1}, deployment{revision: movesEarly}},
		},
		"after a drop, a new reader over a gap silenced the open window of its table": {
			file: blueprint{parts: []part{counting("total", daily, true, "k"), best}},
			steps: []step{
				until(3), deployment{revision: reshape(counting("total", daily, true, "g")), answer: answerDrop}, until(4), until(5), trim{[]string{"s1"}, 1},
				deployment{revision: addParts(part{name: "other", from: best.from, verb: best.verb})}, until(6),
			},
		},
		"after a drop without any file left, no later window was emitted": {
			file: blueprint{bounded: true, parts: []part{withCall("max"), {name: "best", from: []string{"early"}, verb: top{rows: 2, order: []string{"newest"}}}}},
			steps: []step{
				until(3), trim{[]string{"s1"}, 1}, deployment{},
				deployment{revision: reshape(counting("early", daily, true, "g")), answer: answerDrop}, until(6),
			},
		},
		"a window that was added without any file left had no loss": {
			file: blueprint{bounded: true, parts: []part{total}},
			steps: []step{
				until(3), trim{[]string{"s1"}, 1},
				deployment{revision: addParts(counting("early", daily, true, "k")), rebuildsAll: true}, until(4), until(5), queriesFrom(3 * day),
			},
		},
		"after a rewind, a group of the former filter is never final": {
			file: blueprint{parts: []part{counting("early", daily, true, "k")}},
			steps: []step{
				until(3), dropsAll, agedRewind{to: 3*day + hour}, until(5), queriesFrom(3 * day),
			},
		},
		"while no window was open, a new column was missing from the final ones in silence": {
			file:  blueprint{parts: []part{counting("early", daily, true, "k")}},
			steps: []step{until(3), dropsAll, until(5), deployment{revision: reshape(withCall("max"))}},
		},
		"while no window was open, a column kept the values of its former call in silence": {
			file:  blueprint{parts: []part{withCall("max"), daysBest}},
			steps: []step{until(3), trim{[]string{"s1"}, 1}, dropsAll, until(5), deployment{revision: reshape(withCall("count")), answer: answerConsent}},
		},
		"the model applied a replaced call to the windows that a total had already counted": {
			file:  blueprint{parts: []part{closedWith("count"), ofClosed}},
			steps: []step{until(3), until(5), trim{[]string{"s1"}, 0.4}, replaceCall("sum"), until(7), replaceCall("min"), until(9)},
		},
		"a ranking behind a filter has null for the former call of its table": {
			file: blueprint{parts: []part{
				withCall("avg"),
				{name: "some", from: []string{"early"}, verb: filter{expr{"n", ">", int64(0)}}},
				{name: "best", from: []string{"some"}, verb: daysBest.verb},
			}},
			steps: []step{until(3), until(5), trim{[]string{"s1"}, 0.5}, deployment{revision: reshape(withCall("max")), answer: answerConsent}},
		},
		"a query did not mention trimmed results that a rewind could not write again": {
			file:  blueprint{bounded: true, parts: []part{total}},
			steps: []step{probed, trim{[]string{probesPort}, 1}, sinkTrim{probesPort, 1}, agedRewind{to: never}},
		},
		"a second rewind forgot a deleted file": {
			file:  blueprint{bounded: true, parts: []part{total, counting("early", daily, true, "k")}},
			steps: []step{until(3), until(4), until(5), trim{[]string{"s1"}, 0}, agedRewind{to: never, consents: true}, agedRewind{to: never, consents: true}},
		},
		"a second rewind did not see the compacted records that were yet to be read again": {
			file:  blueprint{parts: []part{closed}},
			steps: []step{twoKeys, until(5), compaction{"s1"}, rewindsTwice},
		},
		"a second rewind ended the loss of a total over compacted records": {
			file:  blueprint{parts: []part{total}},
			steps: []step{twoKeys, until(5), compaction{"s1"}, rewindsTwice},
		},
		"a second rewind after a trim keeps the final windows": {
			file:  blueprint{parts: []part{closed, total}},
			steps: []step{twoKeys, until(5), trim{[]string{"s1"}, 0.2}, rewindsTwice},
		},
		"a query counted a provisional session twice that began just after a gap": {
			file: blueprint{bounded: true, parts: []part{counting("visits", session, false, "k")}},
			steps: []step{
				rowsAt(3 * day), trim{[]string{"s1"}, 1}, agedRewind{to: never, consents: true},
				rowsAt(3*day+7*hour, 3*day+14*hour), agedRewind{to: never}, rowsAt(5 * day), queriedRows{"visits", 1},
			},
		},
		"the model expected a longer session to have the rows of a topic that was given up": {
			file: blueprint{parts: []part{counting("visits", session, false, "k")}},
			steps: []step{
				rowsAt(3 * day), deployment{revision: moveSource},
				deployment{revision: reshape(counting("visits", window{kind: "session", size: 2 * hour}, false, "k")), answer: answerConsent},
				deployment{revision: reshape(counting("visits", session, false, "k"))}, rowsAt(3*day+6*hour, 4*day),
			},
		},
		"a query counted an outdated session that a rewind had written again": {
			file:  blueprint{bounded: true, parts: []part{counting("visits", session, false, "k")}},
			steps: []step{until(2), until(3), until(4), trim{[]string{"s1"}, 0}, agedRewind{to: never, consents: true}, until(5)},
		},
	} {
		t.Run(story, func(t *testing.T) {
			t.Parallel()
			l.file.splits, l.tasks, l.statePartitions, l.seed = 1, 1, 1, 1
			if v := l.play(t, nil); v != nil {
				t.Errorf("%s\n\n%s", v.symptom, v.detail)
			}
		})
	}
}

// queriesFrom queries all sinks from a time on.
type queriesFrom int64

func (from queriesFrom) play(a *aging) {
	for _, p := range a.file.shown() {
		a.checkQuery(p, int64(from), never)
	}
}

// queriedRows expects a number of rows from a query of a part's sink.
type queriedRows struct {
	part  string
	count int
}

func (e queriedRows) play(a *aging) {
	if rows, notes := a.ask(ask.Query{Source: "p:" + a.file.part(e.part).sink()}); len(rows) != e.count {
		violated("law 15: a query has the wrong number of rows", "it should have %d, and has %v with the notes %q", e.count, rows, notes)
	}
}
