package upgrade

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/dsl"
)

// The operators of the tests' files. Each reads the stream `paid`, or the operator that it names.
const (
	total   = "total: {from: paid, aggregate: {by: [city], compute: {n: count()}}}"
	daily   = "daily: {from: paid, aggregate: {by: [city], window: {tumbling: 1d}, compute: {n: count()}}}"
	early   = "early: {from: paid, aggregate: {by: [city], window: {tumbling: 1d}, emit: on_change, compute: {n: count()}}}"
	hopping = "hopping: {from: paid, aggregate: {by: [city], window: {hopping: {size: 5d, slide: 1d}}, compute: {n: count()}}}"
	visits  = "visits: {from: paid, aggregate: {by: [city], window: {session: 1h}, compute: {n: count()}}}"
	best    = "best: {from: total, top: {rows: 3, order: n desc}}"
	days    = "days: {from: daily, aggregate: {compute: {days: count()}}}"
	weekly  = "weekly: {from: daily, aggregate: {window: {tumbling: 1w}, compute: {n: sum(n)}}}"
	overall = "overall: {from: early, aggregate: {compute: {n: sum(n)}}}"
)

// fileOf returns a pipeline in which each operator has a sink of its own name.
func fileOf(operators ...string) string {
	file := `pipeline: p
sources:
  orders: {topic: orders, schema: {city: string, shop: string, amount: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  paid: {from: orders, filter: amount > 0}
`
	sinks := "sinks:\n  all: {from: paid, topic: all}\n"
	for _, operator := range operators {
		name, _, _ := strings.Cut(operator, ":")
		file, sinks = file+"  "+operator+"\n", sinks+fmt.Sprintf("  %s: {from: %[1]s, topic: %[1]s}\n", name)
	}
	return file + sinks
}

// edit is a change of a file.
type edit func(string) string

func replacing(old, now string) edit {
	return func(file string) string { return strings.ReplaceAll(file, old, now) }
}

func having(operators ...string) edit { return func(string) string { return fileOf(operators...) } }

var (
	noEdit     = replacing("", "")
	newFilter  = replacing("amount > 0", "amount > 5")
	newKey     = replacing("by: [city]", "by: [shop]")
	newCall    = replacing("n: count()", "n: count(), most: max(amount)")
	noCall     = replacing(", most: max(amount)", "")
	dedupFirst = replacing("  total: {from: paid,", "  once: {from: paid, dedup: {by: shop, within: 1d}}\n  total: {from: once,")
	newTopic   = replacing("topic: orders,", "topic: orders-v2,")
)

// TestFates is the package's table, row by row. Each pipeline has read 60 days. A fate with a "!" has a warning.
func TestFates(t *testing.T) {
	for _, test := range []struct {
		name      string
		operators []string
		earlier   edit  // has run since
		trim      int64 // days that the topic has lost
		edit      edit
		flags     string
		want      string
	}{
		{"unchanged", []string{total, daily}, nil, 53, noEdit, "rebuild=all accept", "daily kept, total kept"},

		{"stale", []string{total}, nil, 0, newFilter, "", "total kept"},
		{"stale, complete", []string{total}, nil, 0, newFilter, "rebuild=all", "total rebuilt"},
		{"stale, with a gap", []string{total}, nil, 53, newFilter, "rebuild=all", "total kept!"},
		{"stale, whatever is accepted", []string{total}, nil, 53, newFilter, "rebuild=all accept", "total kept!"},
		{"stale since an earlier run", []string{total}, newFilter, 0, noEdit, "rebuild=total", "total rebuilt"},
		{"stale after an edit is undone", []string{total}, newFilter, 0, replacing("amount > 5", "amount > 0"), "rebuild=all", "total rebuilt"},
		{"stale, with open windows that are complete", []string{daily}, nil, 59, newFilter, "rebuild=all", "daily rebuilt"},
		{"stale, with a gap in an open window", []string{daily}, nil, 60, newFilter, "rebuild=all", "daily kept!"},
		{"hopping windows reach further", []string{hopping}, nil, 56, newFilter, "rebuild=all", "hopping kept!"},
		{"hopping windows that are complete", []string{hopping}, nil, 55, newFilter, "rebuild=all", "hopping rebuilt"},
		{"a session can begin at any time", []string{visits}, nil, 1, newFilter, "rebuild=all", "visits kept!"},
		{"a follower stays over a gap", []string{daily, days}, nil, 53, newFilter, "rebuild=daily", "daily rebuilt, days kept!"},
		{"a follower is rebuilt", []string{daily, days}, nil, 0, newFilter, "rebuild=daily", "daily rebuilt, days rebuilt"},
		{"a week that is complete", []string{daily, weekly}, nil, 53, newFilter, "rebuild=daily", "daily rebuilt, weekly rebuilt"},
		{"a week that is not", []string{daily, weekly}, nil, 54, newFilter, "rebuild=daily", "daily rebuilt, weekly kept!"},
		{"it stays for the reader of its table", []string{early, overall}, nil, 53, newFilter, "rebuild=all", "early kept!, overall kept"},

		{"new", nil, nil, 0, having(total), "", "total rebuilt"},
		{"new, and input is gone", nil, nil, 53, having(total), "", "total refused"},
		{"new, and begins empty", nil, nil, 0, having(total), "drop=total", "total lost! with a loss since 03-01"},
		{"new, complete", nil, nil, 0, having(total), "rebuild=total", "total rebuilt"},
		{"new, with a gap", nil, nil, 53, having(total), "rebuild=all", "total rebuilt! with a loss since 02-22"},
		{"new windows that are complete", nil, nil, 53, having(daily), "rebuild=all", "daily rebuilt"},
		{"added in front of state, complete", []string{total}, dedupFirst, 0, noEdit, "rebuild=once", "once rebuilt, total rebuilt"},
		{"added in front of state, with a gap", []string{total}, dedupFirst, 60, noEdit, "rebuild=once", "once kept! with a loss since 03-01, total kept with a loss since 03-01"},
		{"new behind a table", []string{total}, nil, 53, having(total, best), "", "best refused, total kept"},
		{"new behind a table, from its state", []string{total}, nil, 53, having(total, best), "rebuild=best", "best rebuilt, total kept"},
		{"new behind final windows", []string{early}, nil, 53, having(early, overall), "rebuild=all", "early kept, overall rebuilt! with a loss since 02-23"},
		{"new behind stale windows", []string{early}, newFilter, 0, func(string) string { return newFilter(fileOf(early, overall)) }, "rebuild=overall", "early rebuilt, overall rebuilt"},

		{"a column is removed", []string{newCall(total), newCall(early)}, nil, 60, noCall, "", "early migrated!, total migrated!"},
		{"columns are reordered", []string{newCall(daily)}, nil, 60, replacing("n: count(), most: max(amount)", "most: max(amount), n: count()"), "", "daily migrated"},
		{"a column is reworded", []string{newCall(visits)}, nil, 60, replacing("(amount)", "((amount))"), "drop=all", "visits migrated"},
		{"a column is removed, complete", []string{newCall(total)}, nil, 0, noCall, "rebuild=all", "total rebuilt!"},
		{"a column is removed, with a gap", []string{newCall(total)}, nil, 53, noCall, "rebuild=all", "total migrated!"},
		{"a column is removed before a ranking", []string{newCall(total), best}, nil, 53, noCall, "", "best rebuilt, total migrated!"},
		{"a column is removed that its reader does not use", []string{newCall(early), overall}, nil, 53, noCall, "", "early migrated!, overall kept"},

		{"a new call", []string{total}, nil, 53, newCall, "", "total refused"},
		{"a new call, complete", []string{total}, nil, 0, newCall, "rebuild=total", "total rebuilt"},
		{"a new call, with a gap", []string{total}, nil, 53, newCall, "rebuild=total", "total migrated!"},
		{"a new call, with consent", []string{total}, nil, 53, newCall, "rebuild=total accept", "total migrated!"},
		{"a new call, dropped", []string{total}, nil, 53, newCall, "drop=total", "total lost! with a loss since 03-01"},
		{"a new call in windows that are complete", []string{early}, nil, 53, newCall, "rebuild=all", "early rebuilt, sparing early before 02-23"},
		{"a new call spares the reader of its table", []string{early, overall}, nil, 53, newCall, "rebuild=all", "early migrated!, overall kept"},
		{"a new call before a ranking", []string{total, best}, nil, 53, newCall, "rebuild=total", "best rebuilt, total migrated!"},

		{"unfit", []string{total}, nil, 0, newKey, "", "total refused"},
		{"unfit, complete", []string{total}, nil, 0, newKey, "rebuild=total", "total rebuilt"},
		{"unfit, with a gap", []string{total}, nil, 53, newKey, "rebuild=all", "total refused"},
		{"unfit, with consent", []string{total}, nil, 53, newKey, "rebuild=all accept", "total rebuilt! with a loss since 02-22"},
		{"consent alone rebuilds nothing", []string{total}, nil, 53, newKey, "accept", "total refused"},
		{"unfit, dropped", []string{total}, nil, 53, newKey, "drop=total", "total lost! with a loss since 03-01"},
		{"unfit windows that are complete", []string{early}, nil, 53, newKey, "rebuild=all", "early rebuilt, sparing early before 02-23"},
		{"longer windows that are not", []string{daily}, nil, 53, replacing("1d", "1y"), "rebuild=all", "daily refused"},
		{"unfit for the reader of its table", []string{early, overall}, nil, 53, newKey, "rebuild=all", "early refused, overall refused"},
		{"a former topic", []string{total}, newTopic, 0, newKey, "rebuild=all", "total refused"},
		{"a topic that is left in the same edit", []string{total}, nil, 0, func(file string) string { return newTopic(newKey(file)) }, "rebuild=all", "total refused"},
		{"a former topic, with consent", []string{total}, newTopic, 0, newKey, "rebuild=all accept", "total rebuilt! with a loss since 03-01"},
		{"dropped before the new topic has rows", []string{total}, nil, 0, func(file string) string { return newTopic(newKey(file)) }, "drop=total", "total lost! with a loss since 03-01"},
		{"new behind a table of a former topic", []string{total}, nil, 0, func(string) string { return newTopic(fileOf(total, best)) }, "", "best refused, total kept"},
		{"the reader of a dropped table needs no consent", []string{total, best}, nil, 0, newKey, "drop=total rebuild=best", "best rebuilt!, total lost! with a loss since 03-01"},
		{"back at the former topic", []string{total}, newTopic, 0, func(string) string { return newFilter(fileOf(total)) }, "rebuild=all", "total kept!"},

		{"removed", []string{total}, nil, 0, having(), "rebuild=all accept", "total refused"},
		{"removed and dropped", []string{total}, nil, 0, having(), "drop=total", "total lost!"},
	} {
		t.Run(test.name, func(t *testing.T) {
			l, file := newLife(t), fileOf(test.operators...)
			l.run(file)
			if test.earlier != nil {
				file = test.earlier(file)
				l.run(file)
			}
			l.trimmed["orders"] = test.trim
			p := l.planner(test.edit(file), test.flags)
			found, err := p.planAll(t.Context())
			l.must(err)
			if got := describeFates(l, p, found); got != test.want {
				t.Errorf("got  %s\nwant %s", got, test.want)
				for _, s := range found {
					t.Logf("%s: %s", s.Operator, s.Why())
				}
			}
		})
	}
}

// describeFates returns the fate of each operator, with what the next epoch would record of it.
func describeFates(l *life, p *planner, found []OperatorState) string {
	date := func(t int64) string { return time.UnixMicro(t).UTC().Format("01-02") }
	if !slices.ContainsFunc(found, func(s OperatorState) bool { return s.Refused }) {
		w := p.schedule(found)
		l.must(w.planBackfills(l.t.Context(), p))
		recordLosses(p, found)
		if w.backfill != nil {
			w.backfill.record(w.backfill.graph.operators, p.policy.AcceptGap)
		}
	}
	var fates []string
	for _, s := range found {
		if s.Sink || s.isUnlisted() {
			continue
		}
		fate := string(s.Fate)
		if s.Refused || s.waits {
			fate = "refused"
		} else if s.warn {
			fate += "!"
		}
		for _, loss := range lossesOf(p, s.node) {
			fate += " with a loss since " + date(loss)
		}
		fates = append(fates, s.Operator+" "+fate)
	}
	for _, s := range found {
		if s.refresh != nil && s.refresh.stale == sweepStale && !s.waits {
			if before := sparedKeysOf(p.plan.Graph, p.last, s.refresh.sink).before; before > 0 {
				fates = append(fates, fmt.Sprintf("sparing %s before %s", s.Operator, date(before)))
			}
		}
	}
	return strings.Join(fates, ", ")
}

func lossesOf(p *planner, n *dsl.Node) (since []int64) {
	if n == nil {
		return nil
	}
	for _, loss := range p.last.Provenance.Losses(n) {
		since = append(since, *loss.Since)
	}
	return since
}

// TestRefusalNamesTheGap: the refusal used to advise a rebuild that deleted 53 of 60 days.
func TestRefusalNamesTheGap(t *testing.T) {
	l := newLife(t)
	l.run(fileOf(total))
	l.trimmed["orders"] = 53
	found, err := l.planner(newKey(fileOf(total)), "").planAll(t.Context())
	l.must(err)
	for _, want := range []string{"orders/0 before offset 53", "up to 2026-02-22T12:00:00Z", "--rebuild-state total --accept-gap", "--drop-state total", "go back"} {
		if !strings.Contains(found[0].Why(), want) {
			t.Errorf("the refusal lacks %q: %s", want, found[0].Why())
		}
	}
}

// TestReplayBeginsAtTheOpenWindows checks where a rebuild begins to read, by the index of event times.
func TestReplayBeginsAtTheOpenWindows(t *testing.T) {
	for _, test := range []struct {
		operators []string
		want      int64
	}{{[]string{daily}, 59}, {[]string{hopping}, 55}, {[]string{daily, weekly}, 53}, {[]string{daily, days}, 0}, {[]string{early}, 0}, {[]string{visits}, 0}} {
		l := newLife(t)
		l.run(fileOf(test.operators...))
		p := l.planner(newFilter(fileOf(test.operators...)), "rebuild=all")
		found, err := p.planAll(t.Context())
		l.must(err)
		w := p.schedule(found)
		l.must(w.planBackfills(t.Context(), p))
		for split, start := range w.backfill.starts {
			if start != test.want {
				t.Errorf("%v: %s begins at %d, want %d", test.operators, split.Split, start, test.want)
			}
		}
	}
}

// TestSparedRecordKeys covers the keys that this and earlier versions of a sink can have written.
func TestSparedRecordKeys(t *testing.T) {
	p := newLife(t).planner(fileOf(early), "")
	spared := sparedKeys{sink: p.plan.TableSinks()[0], column: "window_start", before: noon(10)}
	for key, want := range map[string]bool{
		`["lima","2026-01-03T00:00:00Z"]`:                                    true,
		`["lima","2026-02-03T00:00:00Z"]`:                                    false,
		`["1980-05-01T00:00:00Z","2026-02-03T00:00:00Z"]`:                    false,
		`["lima","north","2026-01-03T00:00:00.5Z"]`:                          true,
		`"2026-01-03T00:00:00Z"`:                                             true,
		`{"window_start":"2026-01-03T00:00:00Z","z":"2026-02-03T00:00:00Z"}`: true,
		`{"window_start":"2026-02-03T00:00:00Z","z":"1980-05-01T00:00:00Z"}`: false,
		`{"city":"lima","w":{"start":"2026-01-03T00:00:00Z"}}`:               true,
		`{"window_start":1767398400000}`:                                     true,
		`{"city":"lima"}`:                                                    false,
		"lima":                                                               false,
		"[]":                                                                 false,
		"\x00\x00\x00\x00\x01\x08lima":                                       true,
	} {
		if got := spared.hasRecordKey([]byte(key)); got != want {
			t.Errorf("%q: spared is %t", key, got)
		}
	}
}
