package cli

import (
	"fmt"
	"strings"
	"testing"
)

const (
	agedTotal  = "a: {from: in, aggregate: {compute: {rows: count()}}}"
	agedClosed = "a: {from: in, aggregate: {window: {tumbling: 1h}, compute: {rows: count()}}}"
	agedLive   = "a: {from: in, aggregate: {window: {tumbling: 1h}, emit: on_change, compute: {rows: count()}}}"
)

var rebuildEverything = []string{"--rebuild-state", "all"}

// newAgedPipeline returns a pipeline that has read six rows in five hours, of which the last two are left. Each
// operator has a sink of its name.
func newAgedPipeline(t *testing.T, operators ...string) *queriedPipeline {
	t.Parallel()
	text := queriedRows + "operators:\n  " + strings.Join(operators, "\n  ") + "\nsinks:\n"
	for _, op := range operators {
		text += strings.ReplaceAll("  X: {from: X, topic: X}\n", "X", op[:1])
	}
	p := newQueriedPipeline(t, text)
	p.produce("lima 01", "lima 02", "oslo 02", "lima 03", "lima 04", "lima 05")
	p.run()
	p.command("topic trim in --before 4")
	return p
}

// refusesPlan edits the file, and checks that its plan is refused with some texts.
func (p *queriedPipeline) refusesPlan(from, to string, texts ...string) {
	p.t.Helper()
	p.text = strings.ReplaceAll(p.text, from, to)
	millrace(p.t, "", "plan", file(p.t, "p.yaml", p.text), "-b", p.addr).want(p.t, 1, texts...)
}

// With --accept-gap, a mean divided the sum of the rows that were left by the count of all.
func TestAgedColumnDoesNotMixCalls(t *testing.T) {
	for name, steps := range map[string][2]string{"at once": {"mean: sum(n) / count(), ", ""}, "later": {"", "mean: sum(n) / count(), "}} {
		t.Run(name, func(t *testing.T) {
			p := newAgedPipeline(t, strings.Replace(agedTotal, "compute", "by: city, compute", 1))
			p.edit("rows:", steps[0]+"total: sum(n), rows:", "--rebuild-state", "all", "--accept-gap")
			p.produce("lima 06", "rome 06")
			p.edit("rows:", steps[1]+"rows:")
			p.want("p:a", "--select city, rows, total, mean --where city != 'oslo'", "city,rows,total,mean;lima,6,3,;rome,1,1,1", "incomplete: mean, total of a")
		})
	}
}

// A new column of closed windows was refused for the top that held them, and --accept-gap lost its winner.
func TestAgedHolderOfClosedWindows(t *testing.T) {
	const daily = ", window: {tumbling: 1d}"
	for name, test := range map[string]struct{ window, filter string }{"window": {daily, "true"}, "total": {"", "true"}, "nothing open": {daily, "hour(at) < 5"}} {
		t.Run(name, func(t *testing.T) {
			p := newAgedPipeline(t, "f: {from: in, filter: '"+test.filter+"'}", strings.Replace(agedClosed, "from: in", "from: f", 1),
				"b: {from: a, top: {rows: 1, order: [rows desc, window_start]"+test.window+"}}")
			p.refusesPlan("count()", "count(), cities: count_distinct(city)", "to keep its state, run with --rebuild-state a --rebuild-state b,")
			p.run("--rebuild-state", "a", "--rebuild-state", "b")
			p.produce("lima 06", "lima 26")
			p.run()
			p.want("p:b", "--select rows, cities", "rows,cities;2,", "incomplete: b")
		})
	}
}

// Swapping two columns that share a call left the layout as it was, and was refused for the sink.
func TestAgedReorderingNeedsNoFlag(t *testing.T) {
	p := newAgedPipeline(t, strings.Replace(agedLive, "count()", "count(), mean: sum(n) / count()", 1))
	p.edit("rows: count(), mean: sum(n) / count()", "mean: sum(n) / count(), rows: count()")
	p.want("p:a", "--compute rows: sum(rows), mean: max(mean)", "rows,mean;6,1")
	p.refusesPlan("topic: a}", "topic: a, format: csv}", "--rebuild-state a")
}

// An edit of the key or window hid the earlier windows for good, and plan did not say so.
func TestAgedWindowsReturnWithTheirShape(t *testing.T) {
	for name, test := range map[string]struct{ op, was, other string }{
		"more keys":  {agedClosed, "{window", "{by: city, window"},
		"fewer keys": {strings.Replace(agedClosed, "{window", "{by: city, window", 1), "{by: city, window", "{window"},
		"closed":     {agedClosed, "1h", "2h"},
		"live":       {agedLive, "1h", "2h"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newAgedPipeline(t, test.op)
			shown := map[bool]int{false: 5, true: 6}[test.op == agedLive] // the last hour is open
			for range 2 {
				p.refusesPlan(test.was, test.other, "queries and charts leave out", "`millrace query a`")
				p.run(rebuildEverything...)
				p.want("a", "--compute rows: max(rows) --where hour(window_start) == 1", "rows;1")
				p.edit(test.other, test.was, rebuildEverything...)
				query(t, "p:a", "--brokers "+p.addr+" --compute rows: sum(rows)").wantAnswer(t, fmt.Sprint("rows;", shown), "were changed are left out")
			}
			p.produce("lima 06")
			p.run()
			query(t, "p:a", "--brokers "+p.addr+" --compute rows: sum(rows)").wantAnswer(t, fmt.Sprint("rows;", shown+1))
		})
	}
}

// A rewind named only the operator that lost nothing, and gave it a loss.
func TestAgedRewindNamesAllThatLose(t *testing.T) {
	p := newAgedPipeline(t, agedLive, "b"+agedTotal[1:], "c"+agedTotal[1:])
	p.command("pipeline rewind FILE --to earliest --yes --accept-gap").want(t, 0, "the state of b, c needs those rows", "the final windows of a")
	p.run()
	p.want("p:a", "--compute rows: sum(rows)", "rows;6", "left out")
	p.want("p:b", "", "rows;2", "incomplete: b counts")

	p.text = strings.Replace(p.text, "from: b", "from: d", 1)
	p.edit("b: {from: in", "d: {was: b, from: in")
	p.want("p:b", "", "rows;2", "incomplete: d counts")

	p.text = strings.Replace(p.text, "a: {from: in", "f: {from: in, filter: n > 0}\n  a: {from: f", 1) // the final windows have not passed it
	p.command("pipeline rewind FILE --to earliest --yes --accept-gap")
	p.run()
	p.want("p:a", "--compute rows: sum(rows)", "rows;6", "incomplete: a counts", "left out")
}

// A query showed the values of two functions as one column, without a word.
func TestAgedChangedFunctionIsNoted(t *testing.T) {
	const note = "incomplete: rows was computed in another way"
	p := newAgedPipeline(t, agedClosed)
	p.refusesPlan("count()", "sum(n * 100)", "the values of count() are discarded")
	p.produce("lima 06")
	p.run(rebuildEverything...)
	p.want("p:a", "--select rows", "rows;1;2;1;1;100", note)
	p.edit("sum(n * 100)", "sum((n*100))")
	p.want("p:a", "--select rows --from 2026-01-01T05:00:00Z", "rows;100")
}

// The only advice for a recreated topic was to start over.
func TestAgedSourceTopicIsRecreated(t *testing.T) {
	p := newAgedPipeline(t, agedTotal)
	p.command("topic delete in")
	p.command("topic create in")
	p.command("topic create next")
	p.refusesPlan("", "", "run with --accept-gap")
	p.send("next", `k {"city":"rome","n":1,"at":"2026-01-01T06:00:00Z"}`)
	p.edit("name: in", "name: next")
	p.want("p:a", "", "rows;7")
}

// A source could continue only under another topic's name, which its producers would have had to follow.
func TestAgedRecreatedTopicIsAdopted(t *testing.T) {
	for _, name := range []string{"filled", "empty", "edited", "sought"} {
		t.Run(name, func(t *testing.T) {
			p := newAgedPipeline(t, agedLive, "b"+agedTotal[1:])
			p.command("topic delete in")
			p.refusesPlan("", "", "run with --accept-gap once it exists")
			p.command("topic create in -p 1")
			flags := []string{"--accept-gap"}
			p.command("plan FILE --accept-gap").want(t, 0, "continuing with the records of the new topic")
			switch name {
			case "empty":
				p.run(flags...)
				flags = nil
			case "edited":
				p.text = strings.ReplaceAll(p.text, "count()", "count(), n: sum(n)")
				flags = append(flags, rebuildEverything...)
			case "sought":
				p.produce("lima 05")
				p.command("group seek p --topic in --to 1")
			}
			p.produce("lima 05", "lima 06", "lima 07")
			p.run(flags...)
			p.run()
			p.edit("count()", "count(), most: max(n)", rebuildEverything...)
			p.want("p:a", "--select rows", "rows;1;2;1;1;2;1;1")
			p.want("p:b", "--select rows", "rows;9")
			p.refusesPlan("{compute", "{by: city, compute", "topic in was deleted and created again, with event times up to 2026-01-01T05:00:00Z")
		})
	}
}

// After --drop-state, a sink showed old ranks among the new ones.
func TestAgedDroppedRankingLeavesNoRanks(t *testing.T) {
	p := newAgedPipeline(t, strings.Replace(agedTotal, "compute", "by: city, compute", 1),
		"w"+strings.Replace(agedLive[1:], "{window", "{by: city, window", 1),
		"b: {from: a, top: {rows: 3, order: city}}",
		"c: {from: in, top: {rows: 3, order: city, by: n}}",
		"d: {from: w, top: {rows: 3, order: city, by: window_start}}",
		"e: {from: in, top: {rows: 3, order: city, by: at}}")
	p.produce("oslo 05")
	p.run()
	p.text = strings.ReplaceAll(p.text, "rows: 3, order: city", "rows: 1, order: city desc")
	p.produce("lima 05")
	p.command("run FILE --drop-state all --data "+p.data).want(t, 0, "sink e: its target keeps the rows")
	p.want("p:b", "--select city", "city;oslo")
	p.want("p:c", "--select city", "city;lima", "incomplete: c")
	query(t, "p:d", "--brokers "+p.addr+" --select city").wantAnswer(t, "city;lima;lima;oslo;lima;lima;oslo")
	p.want("p:e", "--compute n: count() --where hour(at) < 5", "n;5", "incomplete: e")
}

// A count was called incomplete because another column was, and so were final windows that had all their rows.
func TestAgedNotesClaimOnlyWhatIsLost(t *testing.T) {
	p := newAgedPipeline(t, agedLive, "b"+agedTotal[1:], "c: {from: b, filter: rows > 0}")
	p.text = strings.Replace(p.text, "rows > 0", "total > 0", 1)
	p.edit("count()", "count(), total: sum(n)", "--rebuild-state", "all", "--accept-gap")
	p.want("p:a", "--compute rows: sum(rows)", "rows;6")
	p.want("p:b", "--select rows", "rows;6")
	p.want("p:b", "--select rows --where total > 0", "rows;6", "incomplete: total of b")
	p.want("p:b", "", "rows,total;6,2", "incomplete: total of b")
	p.want("p:c", "--select rows", "rows;6", "incomplete: total of b")
	p.edit("a: {from: in", "f: {from: in, filter: n > 0}\n  a: {from: f", rebuildEverything...)
	p.want("p:a", "--compute rows: sum(rows)", "rows;6", "incomplete: a", "already had keep their values")
}

// A total over windows had two notes with different dates, of which one was that of another sink.
func TestAgedTotalOfWindowsHasItsOwnDate(t *testing.T) {
	p := newAgedPipeline(t, agedLive, "b: {from: a, aggregate: {compute: {rows: sum(rows)}}}")
	p.text = strings.Replace(p.text, "sum(rows)", "sum(rows), n: sum(n)", 1)
	p.edit("count()", "count(), n: sum(n)", "--rebuild-state", "all", "--accept-gap")
	o := query(t, "p:b", "--brokers "+p.addr)
	o.wantAnswer(t, "rows,n;6,2", "n of b counts only rows since 2026-01-01T04:00:00Z")
	if strings.Count(o.stderr, "note:") != 1 {
		t.Errorf("want one note:\n%s", o.stderr)
	}
}

// Only the status told of records that were deleted before they were read.
func TestAgedUnreadRecordsAreALoss(t *testing.T) {
	const note = "incomplete: source in lacks some rows"
	p := newAgedPipeline(t, agedLive, "b"+agedTotal[1:], "c: {from: in, map: {rows: n}}")
	for _, before := range []string{"7", "9"} {
		p.produce("lima 06", "lima 06")
		p.command("topic trim in --before " + before)
		p.run("--accept-gap")
	}
	p.run(rebuildEverything...)
	for _, sink := range []string{"p:a", "p:b", "p:c"} {
		p.want(sink, "--compute rows: sum(rows)", "rows;8", note)
	}
	p.want("p:a", "--select rows --from 2200-01-01", "rows")
	if o := p.command("plan FILE"); strings.Count(o.stdout, "lacks some rows") != 2 {
		t.Errorf("want one loss for each operator:\n%s", o.stdout)
	}
}

// With --quiet, a run that removed a lifetime total printed nothing.
func TestAgedRemovedColumnIsNamed(t *testing.T) {
	p := newAgedPipeline(t, strings.Replace(agedTotal, "count()", "count(), total: sum(n)", 1))
	p.text = strings.Replace(p.text, ", total: sum(n)", "", 1)
	p.command("plan FILE").want(t, 0, "those of total")
	p.command("run FILE --quiet --data "+p.data).want(t, 0, "the values of sum(n: int64) are discarded", "those of total")
	p.want("p:a", "", "rows;6")
}
