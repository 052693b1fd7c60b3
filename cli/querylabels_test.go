package cli

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testkit/testwait"
)

var labelNote = regexp.MustCompile(`(?m)^note: ((?:range|estimated|unfinished): .*)`)

// wantLabels checks the beginnings of all notes about the figures, which are separated by "|".
func (o outcome) wantLabels(t *testing.T, asked, labels string) {
	t.Helper()
	o.want(t, 0)
	got, want := labelNote.FindAllStringSubmatch(o.stderr, -1), strings.FieldsFunc(labels, func(r rune) bool { return r == '|' })
	same := len(got) == len(want)
	for i := range want {
		same = same && strings.HasPrefix(got[i][1], want[i])
	}
	if !same {
		t.Errorf("%s: want the labels %q, got\n%s%s", asked, want, o.stdout, o.stderr)
	}
}

func TestQueryLabelsTheFiguresOfAFile(t *testing.T) {
	t.Parallel()
	path := file(t, "sales.csv", strings.ReplaceAll(queriedSales, "2026", "2020"))
	for _, c := range [][3]string{
		{"FILE", "--window 1d --from 2020-03-28 --to 2020-03-30 --compute median(qty)", ""},
		{"FILE", "--from 2020-03-28T23:00 --select date(at)", ""},
		{"FILE", "--window 1d --from 2020-03-27T23:00", ""},
		{"FILE", "--window 1d --from 2020-03-28T23:00 --to 2020-03-29T12:00",
			"range: the window of 2020-03-28T00:00:00Z has only the rows since 2020-03-28T23:00:00Z|range: the window of 2020-03-29T00:00:00Z has only the rows before"},
		{"FILE", "--by day: date(at) --from 2020-03-29T01:00 --zone Europe/Berlin", "range: the window of 2020-03-29T00:00:00+01:00 has"},
		{"FILE", "--window 1d --time add_days(at, 1) --from 2020-03-29T23:00", "range: the window of 2020-03-29T"},
		{"FILE", "--window 200y", "unfinished: windows from 1970-01-01T00:00:00Z on"},
		{"FILE", "--window 200y --to 2021-01-01", "range: the window of 1970"},
		{"FILE", "--compute n: count(), u: 2 * approx_count_distinct(city) --select n, r: n / u", "estimated: r, because approx"},
		{"FILE", "--by city --compute u: approx_count_distinct(qty) --having u > 1 --select city", "estimated: the choice"},
		{"SELECT median(qty), count(DISTINCT city) FROM 'FILE'", "", ""},
		{"SELECT count(*), approx_count_distinct(city) + 1 AS u, p95(qty) AS p FROM 'FILE'", "", "estimated: p, because|estimated: u, because"},
		{"SELECT date_trunc('month', at), count(*) FROM 'FILE' GROUP BY 1", "--from 2020-03-29", "range: the window of 2020-03-01T"},
		{"SELECT date_trunc('month', at)::date, count(*) FROM 'FILE' GROUP BY 1", "--from 2020-03-29", "range: the window of 2020-03-01T"},
		{"SELECT date_bin('7 days', at, '2020-03-01 06:00'), count(*) FROM 'FILE' GROUP BY 1", "--from 2020-03-28 --zone Asia/Kolkata", "range: the window of 2020-03-22T06:00:00+05:30"},
		{"SELECT date_bin('36500 days', at, timestamp '2020-01-01'), count(*) FROM 'FILE' GROUP BY 1", "", "unfinished: windows from 2020-01-01T00:00:00Z"},
		{"SELECT window_start, count(*) FROM tumble('FILE', at, INTERVAL '1 day') GROUP BY 1", "--from 2020-03-28T23:00", "range: the window of 2020-03-28T"},
	} {
		query(t, strings.ReplaceAll(c[0], "FILE", path), c[1]).wantLabels(t, c[0]+" "+c[1], c[2])
	}
}

const labelledPipeline = `pipeline: p
zone: Europe/Berlin
sources:
  in: {topic: in, schema: {city: string, n: int64, at: timestamp}, event_time: {field: at, idle: never}}
operators:
  daily: {from: in, aggregate: {window: {tumbling: 1d}, emit: on_change, compute: {n: sum(n), slow: p95(n)}}}
  keyed: {from: in, aggregate: {by: {d: day(at)}, window: {tumbling: 1d}, emit: on_change, compute: {n: sum(n)}}}
  utc: {from: in, aggregate: {window: {tumbling: 2h}, compute: {n: sum(n)}}}
  local: {from: in, aggregate: {window: {tumbling: 2h, zone: Europe/Berlin}, compute: {n: sum(n)}}}
  renamed: {from: daily, map: {window_start: window_start, twice: 2 * slow, slow: n}}
  hopping: {from: in, aggregate: {window: {hopping: {size: 2d, slide: 1d}, offset: 6h}, compute: {n: sum(n)}}}
  growing: {from: in, aggregate: {window: {cumulative: {size: 1d, step: 6h}}, compute: {n: sum(n)}}}
  totals: {from: in, aggregate: {by: city, compute: {n: sum(n), seen: max(at), began: min(at)}}}
  ages: {from: in, aggregate: {by: {age: 'truncate(at, "200y")'}, compute: {n: sum(n)}}}
  dates: {sql: 'SELECT at::date AS day, count(*) AS n, approx_count_distinct(city) AS cities FROM "in" GROUP BY 1'}
  recent: {sql: 'SELECT city, sum(n) AS n FROM "in" WHERE at > now() - INTERVAL ''200 years'' GROUP BY city'}
  active: {from: totals, filter: 'seen > now() - duration("73000d")'}
sinks:
`

// The last 24 hours of daily windows were only today, an open week looked like a collapse, and a sketch looked exact.
func TestQueryLabelsTheFiguresOfASink(t *testing.T) {
	t.Parallel()
	text, sinks := labelledPipeline, strings.Fields("daily keyed utc local renamed hopping growing totals ages dates recent active")
	for _, name := range sinks {
		text += fmt.Sprintf("  %s: {from: %[1]s, topic: %[1]s}\n", name)
	}
	p, path := newQueriedPipeline(t, text), file(t, "p.yaml", text)
	start(t, "run", path, "-b", p.addr, "--data", p.data)
	for i, day := range []string{"02", "06", "07"} { // each day is first written as open
		p.send("in", `k {"city":"lima","n":1,"at":"2020-01-`+day+`T12:00:00Z"}`)
		for _, sink := range []string{"p:daily", "p:keyed", "p:ages"} {
			testwait.Until(t, "the results", func() bool {
				return query(t, sink, "--compute n: sum(n) --brokers "+p.addr).stdout == fmt.Sprintf("n\n%d\n", i+1)
			})
		}
	}
	testwait.Until(t, "two final windows", func() bool {
		return query(t, "p:daily", "--where final --select n --brokers "+p.addr).stdout == "n\n1\n1\n"
	})
	testwait.Until(t, "two closed windows", func() bool {
		return query(t, "p:local", "--select n --brokers "+p.addr).stdout == "n\n1\n1\n"
	})
	const open = "unfinished: windows from 2020-01-07T00:00:00+01:00 on"
	for _, c := range [][3]string{
		{"p:daily", "", "estimated: slow, because percentiles|" + open},
		{"p:daily", "--compute sum(n)", open},
		{"p:daily", "--compute sum(n) --where final", ""},
		{"p:daily", "--compute sum(n) --from 2020-01-02 --to 2020-01-07", ""},
		{"p:daily", "--select window_start, n --limit 2", ""},
		{"p:daily", "--compute sum(n) --from 2020-01-06T15:00", "range: since 2020-01-07T00:00:00+01:00, because|" + open},
		{"p:daily", "--compute sum(n) --to 2020-01-02T01:00", "range: until 2020-01-03T00:00:00+01:00"},
		{"p:daily", "--compute sum(n) --from 2020-01-06T09:00 --to 2020-01-06T15:00", "range: no window of p:daily begins in it"},
		{"p:daily", "--window 1w --from 2020-01-02", "range: the window of 2019-12-30T|unfinished: windows from 2020-01-06T"},
		{"p:daily", "--window 1h --where final", "range: the windows of p:daily do not fit"},
		{"p:keyed", `--compute sum(n) --match {"d":2}`, open},
		{"p:keyed", `--compute sum(n) --match {"d":2} --where final`, ""},
		{"p:keyed", "--compute sum(n) --where d == 2", open},
		{"p:keyed", "--compute sum(n) --where d == 2 and final", ""},
		{"p:keyed", "--compute sum(n) --where d == 2 or d == 6 and final", open},
		{"p:keyed", "--compute sum(n) --where d == 2 --to 2020-01-07", ""},
		{"p:keyed", "--where d == 2", ""},
		{"SELECT sum(n) FROM 'p:keyed' WHERE d = 2 AND window_start > '2020-01-01'", "", open},
		{"SELECT sum(n) FROM 'p:keyed' WHERE d = 2 AND window_end <= '2020-01-07'", "", ""},
		{"p:utc", "--window 1d --limit 1", "range: the windows of p:utc do not fit into those of 1d, so each counts whole where its time falls; write zone: Europe/Berlin in"},
		{"p:local", "--window 1d --limit 1", ""},
		{"p:local", "", ""},
		{"p:local", "--compute sum(n)", ""},
		{"p:local", "--window 1w", "unfinished: windows from 2020-01-06T00"},
		{"p:local", "--window 1w --to 2020-01-06", ""},
		{"p:renamed", "", "estimated: twice, because"},
		{"p:hopping", "--from 2020-01-01 --to 2020-01-03", "range: since 2020-01-01T06:00:00+01:00 and until 2020-01-04T06:00:00+01:00"},
		{"p:growing", "--from 2020-01-02T15:00", "range: since 2020-01-02T00:00:00+01:00"},
		{"p:totals", "", ""},
		{"p:totals", "--from 2020-01-07", "range: all time for n, which"},
		{"p:totals", "--from 2020-01-07 --time record_time --compute n: sum(n)", "range: all time for n, which"},
		{"p:totals", "--from 2020-01-07 --compute count()", ""},
		{"p:totals", "--from 2020-01-01 --time began", ""},
		{"p:recent", "", ""},
		{"p:recent", "--from 2020-01-07 --compute n: sum(n)", "range: set by a filter by the clock for n, which"},
		{"p:active", "--from 2020-01-07 --time seen", "range: all time for n, which"},
		{"p:ages", "--compute sum(n)", "unfinished: windows from 1970"},
		{"p:dates", "--from 2020-01-06T15:00", "estimated: cities, because|range: since 2020-01-07T00:00:00+01:00"},
		{"SELECT sum(n) FROM 'p:daily'", "", open},
		{"SELECT sum(n) FROM 'p:daily' WHERE window_start < '2020-01-07'", "", ""},
		{"SELECT * FROM 'p:daily' WHERE final", "", "estimated: slow"},
		{"SELECT date_trunc('week', window_start), max(slow) AS worst FROM 'p:daily' GROUP BY 1", "", "estimated: worst,|unfinished: windows from 2020-01-06T"},
		{"SELECT a.n, b.cities AS c FROM 'p:daily' a JOIN 'p:dates' b ON a.window_start::date = b.day", "", "estimated: c,|" + open},
		{"SELECT n FROM 'p:totals' UNION ALL SELECT cities FROM 'p:dates' ORDER BY 1", "", "estimated: n,"},
		{"SELECT * FROM (SELECT day, cities, lag(cities) OVER (ORDER BY day) AS was FROM 'p:dates' ORDER BY day LIMIT 2)", "", "estimated: cities, was,"},
		{path, "--node daily --from 2020-01-06T15:00", "estimated: slow|range: since 2020-01-07T"},
		{path, "--node totals --time seen --from 2020-01-07", "range: all time for n,"},
	} {
		query(t, c[0], strings.TrimSpace(c[1]+" --brokers "+p.addr)).wantLabels(t, c[0]+" "+c[1], c[2])
	}
	// An aggregate that gets a zone keeps such windows.
	p.send("local", `k {"window_start":"2020-01-01T22:00:00Z","window_end":"2020-01-02T00:00:00Z","n":1}`)
	query(t, "p:local", "--window 1d --limit 1 --brokers "+p.addr).wantLabels(t, "a window of UTC", "range: the windows of p:local do not fit")
}

// November in Berlin was labelled 2019-10-31T23:00:00Z.
func TestQueryShowsTimesInItsZone(t *testing.T) {
	t.Parallel()
	path, flags := file(t, "in.csv", "at,n\n2019-11-15T10:00:00Z,1\n"), "--zone Europe/Berlin --window 1mo --select window_start"
	query(t, path, flags+" --output text").wantAnswer(t, "window_start;2019-11-01T00:00:00+01:00")
	query(t, path, flags).wantAnswer(t, "window_start;2019-10-31T23:00:00Z", "begin on the day before")
}

// Parquet files that had gained a column gave "the rows of a source look wrong, error=…".
func TestQueryNotesASourcesWarningAsASentence(t *testing.T) {
	t.Parallel()
	path, dir := file(t, "sales.csv", queriedSales), t.TempDir()
	query(t, path, "--select city --out "+filepath.Join(dir, "a.parquet")).want(t, 0)
	query(t, path, "--select city,qty --out "+filepath.Join(dir, "b.parquet")).want(t, 0)
	query(t, filepath.Join(dir, "*.parquet"), "--compute n: sum(qty)").wantAnswer(t, "n;8", "note: a file lacks columns, which are null in its rows: qty\n")
}

func TestQueryDividesASumAsItsTypeDoes(t *testing.T) {
	t.Parallel()
	query(t, "SELECT sum(qty::int) / 5 AS a, sum(qty) / 5 AS b FROM '-'", "").wantAnswer(t, "a,b;1,1.6", "note:")
}
