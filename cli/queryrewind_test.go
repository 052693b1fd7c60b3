package cli

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit/testseed"
)

// rewoundSinks has a sink of each kind. In each, n adds up to the number of rows so far.
const rewoundSinks = `pipeline: p
sources:
  in: {topic: {name: in, end: latest}, schema: {city: string, n: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
  untimed: {topic: {name: copy, end: latest}, schema: {n: int64}}
operators:
  cities: {from: in, filter: city != 'end'} # that row only closes windows
  named: {from: cities, set: {key: city}}
  visits: {from: named, aggregate: {by: [key], window: {session: 70m}, compute: {n: sum(n)}}}
  first: {from: named, top: {by: [key], rows: 9, order: at, window: {tumbling: 2h}}}
  unique: {from: named, dedup: {by: [key, at], within: 1m}}
  hourly: {from: named, aggregate: {by: [key], window: {tumbling: 1h}, compute: {n: sum(n)}}}
  ranked: {from: hourly, top: {rows: 9, order: n, window: input}}
  hopping: {from: named, aggregate: {by: [key], window: {hopping: {size: 2h, slide: 1h}}, compute: {n: sum(n)}}}
  halves: {from: hopping, map: {key: key, window_start: window_start, n: n / 2}}
  daily: {from: named, aggregate: {by: [key], window: {tumbling: 1d}, compute: {n: sum(n)}, emit: on_change}}
  live: {from: named, aggregate: {by: [key], window: {session: 70m}, compute: {n: sum(n)}, emit: on_change}}
sinks:
  plain: {from: in, topic: plain}
  written: {from: untimed, topic: written}
  sessions: {from: visits, topic: sessions}
  top: {from: first, topic: top}
  dedup: {from: unique, topic: dedup}
  hours: {from: hourly, topic: {name: hours, timestamp: event_time}}
  ranks: {from: ranked, topic: ranks}
  starts: {from: halves, topic: starts}
  days: {from: daily, topic: days}
  drafts: {from: live, topic: drafts}
`

// queriedInputs get the same rows.
var queriedInputs = []string{"in", "copy"}

// queriedPipeline is the pipeline p on a server of its own.
type queriedPipeline struct {
	t                *testing.T
	addr, text, data string
}

func newQueriedPipeline(t *testing.T, text string) *queriedPipeline {
	addr, _ := server(t, t.TempDir())
	for _, topic := range queriedInputs {
		millrace(t, "", "topic", "create", topic, "--partitions", "1", "-b", addr).want(t, 0)
	}
	millrace(t, "", "topic", "create", "hours", "--partitions", "3", "--config", "retention.ms=-1", "-b", addr).want(t, 0)
	return &queriedPipeline{t, addr, text, t.TempDir()}
}

// produce adds a row for each "city hour", where the hours count on through the days. It returns a time between them and the next.
func (p *queriedPipeline) produce(rows ...string) string {
	var lines strings.Builder
	for _, row := range rows {
		city, hour, _ := strings.Cut(row, " ")
		hours, _ := strconv.Atoi(hour)
		fmt.Fprintf(&lines, `{"city":%q,"n":1,"at":"2026-01-%02dT%02d:00:00Z"}`+"\n", city, 1+hours/24, hours%24)
	}
	for _, topic := range queriedInputs {
		millrace(p.t, lines.String(), "produce", topic, "-b", p.addr).want(p.t, 0)
	}
	return nextMillisecond()
}

func nextMillisecond() string {
	time.Sleep(2 * time.Millisecond)
	return time.Now().Format(time.RFC3339Nano)
}

func (p *queriedPipeline) run(flags ...string) {
	p.t.Helper()
	millrace(p.t, "", append([]string{"run", file(p.t, "p.yaml", p.text), "-b", p.addr, "--data", p.data}, flags...)...).want(p.t, 0)
}

func (p *queriedPipeline) rewind(to string) {
	p.t.Helper()
	millrace(p.t, "", "pipeline", "rewind", file(p.t, "p.yaml", p.text), "--to", to, "--yes", "-b", p.addr).want(p.t, 0)
}

// wantSum checks the sum of n in some sinks, and whether a note doubts it.
func (p *queriedPipeline) wantSum(want int, doubted bool, sinks ...string) {
	p.t.Helper()
	for _, sink := range sinks {
		o := query(p.t, "p:"+sink, "--brokers "+p.addr+" --compute n: int(sum(n))")
		if o.want(p.t, 0); o.stdout != fmt.Sprintf("n\n%d\n", want) || strings.Contains(o.stderr, "figures can be wrong") != doubted {
			p.t.Errorf("%s: want %d, doubted %t:\n%s%s", sink, want, doubted, o.stdout, o.stderr)
		}
	}
}

// A sink's topic keeps the results that a rewind writes again. Queries counted both copies, unless they had the same key.
func TestQueryCountsRewoundResultsOnce(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	p := newQueriedPipeline(t, rewoundSinks)
	streams, windows := []string{"plain", "written"}, []string{"sessions", "top", "dedup", "hours", "ranks", "starts", "days", "drafts"}
	want := func(sum int, doubted bool) {
		t.Helper()
		p.wantSum(sum, false, windows...)
		p.wantSum(sum+1, doubted, streams...)
	}
	p.produce("oslo 01", "lima 02")
	p.run()
	early := nextMillisecond()
	p.produce("lima 05", "lima 06")
	p.run()
	late := nextMillisecond()
	p.produce("lima 07", "lima 10", "end 14")
	p.run()
	want(6, false)

	p.text = strings.Replace(p.text, "key: city", "key: upper(city)", 1)
	p.rewind(late)
	p.wantSum(6, false, "days", "hours") // nothing is written again yet
	p.wantSum(7, false, "plain")
	p.rewind(early)
	p.run()
	want(6, false)

	p.rewind("earliest")
	p.run()
	want(6, false)
	query(t, "p:hours", "--brokers "+p.addr+" --by key --compute n: sum(n)").wantAnswer(t, "key,n;LIMA,5;OSLO,1", "count only once")

	p.rewind(nextMillisecond()) // it moves no partition, but opens the last windows again
	p.run()
	want(6, false)
}

// The open window of emit: on_change has keys that do not change after the rewind's time, and its old keys stay in the topic.
func TestQueryOfAnOpenWindowAfterRewinds(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	p := newQueriedPipeline(t, strings.ReplaceAll(rewoundSinks, ", end: latest", "")+"options: {workers: 2}\n")
	await := func(answer string) {
		t.Helper()
		untilOutput(t, "key,n\n"+answer+"\n", "query", "p:days", "-b", p.addr, "--select", "key,n", "-o", "csv")
		p.wantSum(3, false, "days")
	}
	both := func() []*background {
		path := file(t, "p.yaml", p.text)
		return []*background{start(t, "run", path, "-b", p.addr, "--data", t.TempDir()), start(t, "run", path, "-b", p.addr, "--data", t.TempDir())}
	}
	to := p.produce("oslo 01", "lima 02")
	p.produce("lima 05")
	workers := both()
	await("lima,2\noslo,1")
	for _, w := range workers {
		w.stop(t)
	}
	following := start(t, "query", "p:sessions", "-b", p.addr, "--follow")
	following.until(t, "only when it closes")

	p.text = strings.Replace(p.text, "key: city", "key: upper(city)", 1)
	p.rewind(to)
	both()
	await("LIMA,2\nOSLO,1")
	following.until(t, "start the query again")

	p.rewind(to)
	p.produce("pisa 09")
	untilOutput(t, "key,n\nLIMA,2\nOSLO,1\nPISA,1\n", "query", "p:days", "-b", p.addr, "--select", "key,n", "-o", "csv")
	untilOutput(t, "n\n3\n", "query", "p:sessions", "-b", p.addr, "--compute", "n: sum(n)", "-o", "csv")
}

// A window counts once, also if a rebuild has changed its keys.
func TestQueryAfterAKeyHasAnotherExpression(t *testing.T) {
	testseed.Slow(t)
	t.Parallel()
	const rows = "city,at\nlima,2026-01-01T01:00:00Z\nlima,2026-01-01T02:00:00Z\n"
	sales := file(t, "sales.csv", rows)
	p := newQueriedPipeline(t, `pipeline: p
sources: {in: {file: `+sales+`, format: csv, schema: {city: string, at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
operators:
  named: {from: in, set: {name: trim(city), other: 1}}
  hourly: {from: named, aggregate: {by: {key: name + "x"}, window: {tumbling: 1h}, compute: {n: count()}}}
sinks: {hours: {from: hourly, topic: hours}}`)
	p.run()
	p.text = strings.Replace(p.text, "other: 1", "other: 2", 1)
	p.run("--rebuild-state", "hourly")
	p.wantSum(1, false, "hours")
	for _, edit := range [][2]string{{"trim(", "upper("}, {`"x"`, `"y"`}} {
		p.text = strings.Replace(p.text, edit[0], edit[1], 1)
		p.run("--rebuild-state", "hourly")
		p.wantSum(1, false, "hours")
		p.rewind("earliest")
		p.run()
		p.wantSum(1, false, "hours")
	}
	if err := os.WriteFile(sales, []byte(rows+"lima,2026-01-01T03:00:00Z\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	p.run()
	p.wantSum(2, false, "hours")
}

// The results of input that is gone are not written again, so the topic has their only copy.
func TestQueryKeepsResultsOfDeletedInput(t *testing.T) {
	t.Parallel()
	p := newQueriedPipeline(t, `pipeline: p
sources: {in: {topic: {name: in, end: latest}, schema: {n: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}}
sinks: {plain: {from: in, topic: plain}}`)
	p.produce("lima 01", "lima 02", "lima 03")
	p.run()
	millrace(t, "", "topic", "trim", "in", "--before", "1", "-b", p.addr).want(t, 0)
	p.rewind("earliest")
	p.run()
	p.wantSum(3, true, "plain")
}

// A note advises a zone and a rewind. That was refused for emit: on_change, and advised again afterwards.
func TestRewindFitsWindowsToAZone(t *testing.T) {
	t.Parallel()
	p := newQueriedPipeline(t, `pipeline: p
sources:
  in: {topic: {name: in, end: latest}, schema: {n: int64, at: timestamp}, event_time: {field: at, out_of_order: 0s}}
operators:
  evening: {from: in, filter: hour(at) > 12}
  closed: {from: evening, aggregate: {window: {tumbling: 2h}, compute: {n: sum(n)}}}
  changing: {from: evening, aggregate: {window: {tumbling: 2h}, compute: {n: sum(n)}, emit: on_change}}
sinks:
  hours: {from: closed, topic: hours}
  drafts: {from: changing, topic: drafts}
`)
	sinks := []string{"p:hours", "p:drafts"}
	byDay := "--brokers " + p.addr + " --window 1d --zone Asia/Kolkata --compute n: sum(n) --select window_start,n"
	p.produce("oslo 18", "oslo 19", "oslo 23", "oslo 26") // India's day begins at 18:30
	p.run()
	for _, sink := range sinks {
		query(t, sink, byDay).wantAnswer(t, "window_start,n;2025-12-31T18:30:00Z,2;2026-01-01T18:30:00Z,1", "write zone: Asia/Kolkata", "rewind the pipeline to earliest")
	}

	p.text = strings.ReplaceAll(p.text, "2h", "2h, zone: Asia/Kolkata")
	p.rewind("earliest")
	run := millrace(t, "", "run", file(t, "p.yaml", p.text), "-b", p.addr, "--data", p.data)
	run.want(t, 0)
	said := run.stderr
	for _, sink := range sinks {
		answer := query(t, sink, byDay)
		answer.wantAnswer(t, "window_start,n;2025-12-31T18:30:00Z,1;2026-01-01T18:30:00Z,2")
		said += answer.stderr
	}
	if strings.Contains(said, "earliest") {
		t.Errorf("another rewind is advised:\n%s", said)
	}
}
